#include "master/machines/machine_registry.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "common/input_text.h"
#include "master/access/access_records.h"
#include "master/log/commit_pipeline.h"
#include "master/state/records.h"

namespace cairn::master {

Status MachineRegistry::Start() {
  const MetaReader& meta = pipeline_.reader();
  started_ns_ = time_.now();
  for (const proto::MachineRecord& machine : AllMachines(meta)) Remember(machine);
  founding_ =
      Load<proto::EtcdFounding>(meta, Family::kMeta, kEtcdFoundingKey).value_or(proto::EtcdFounding());
  return meta.status();
}

void MachineRegistry::Remember(const proto::MachineRecord& machine) {
  machines_[machine.id()] = machine;
  if (machine.roles().master()) master_ids_.insert(machine.id());
}

const proto::MachineRecord* MachineRegistry::Find(const std::string& id) const {
  const auto found = machines_.find(id);
  return found == machines_.end() ? nullptr : &found->second;
}

Result<proto::MachineRecord> MachineRegistry::Named(const std::string& name) const {
  const auto rank = [](const proto::MachineRecord& machine) {
    return std::pair(machine.state(), -machine.changed_unix_seconds());
  };
  const proto::MachineRecord* found = nullptr;
  for (const auto& [id, machine] : machines_) {
    if (machine.name() == name && (found == nullptr || rank(machine) < rank(*found))) found = &machine;
  }
  if (found != nullptr) return *found;
  return Status(StatusCode::kNotFound,
                "there is no machine " + QuoteInput(name) + ": see `cairn machine list`");
}

std::vector<proto::MachineRecord> MachineRegistry::Masters() const {
  std::vector<proto::MachineRecord> masters;
  masters.reserve(master_ids_.size());
  for (const std::string& id : master_ids_) masters.push_back(machines_.at(id));
  std::ranges::stable_sort(masters, {}, &proto::MachineRecord::name);
  return masters;
}

const proto::MachineRecord* MachineRegistry::OldestRemoved() const {
  const proto::MachineRecord* oldest = nullptr;
  for (const auto& [id, machine] : machines_) {
    if (machine.state() != proto::MachineRecord::REMOVED) continue;
    if (oldest == nullptr || machine.changed_unix_seconds() < oldest->changed_unix_seconds())
      oldest = &machine;
  }
  return oldest;
}

Status MachineRegistry::CheckRoom() const {
  if (machines_.size() < kMaxMachines || OldestRemoved() != nullptr) return Status::Ok();
  return {StatusCode::kResourceExhausted,
          fmt::format("the cluster has {} machines, which is the limit: see `cairn machine remove`",
                      kMaxMachines)};
}

void MachineRegistry::Save(proto::MachineRecord machine) {
  const proto::MachineRecord* before = Find(machine.id());
  if (before == nullptr || before->state() != machine.state())
    machine.set_changed_unix_seconds(time_.wall() / kNanosPerSecond);
  pipeline_.Put(Family::kMeta, MachineKey(machine.id()), machine.SerializeAsString());
  Remember(machine);
  if (const auto* oldest = machines_.size() > kMaxMachines ? OldestRemoved() : nullptr) {
    pipeline_.Delete(Family::kMeta, MachineKey(oldest->id()));
    master_ids_.erase(oldest->id());
    seen_ns_.erase(oldest->id());
    machines_.erase(machines_.find(oldest->id()));
  }
  pipeline_.SyncRound();  // machines act on an answer at once
}

void MachineRegistry::SaveReport(const std::string& id, const proto::MachineReport& report) {
  proto::MachineRecord& machine = machines_.at(id);
  if (machine.report().SerializeAsString() == report.SerializeAsString()) return;
  *machine.mutable_report() = report;
  pipeline_.Put(Family::kMeta, MachineKey(id), machine.SerializeAsString());
}

void MachineRegistry::SaveFounding(const proto::EtcdFounding& founding) {
  founding_ = founding;
  if (founding.token().empty()) {
    pipeline_.Delete(Family::kMeta, kEtcdFoundingKey);
  } else {
    pipeline_.Put(Family::kMeta, kEtcdFoundingKey, founding.SerializeAsString());
  }
  pipeline_.SyncRound();
}

void MachineRegistry::NoteSeen(const std::string& id) { seen_ns_[id] = time_.now(); }

int64_t MachineRegistry::SeenUnixSeconds(const std::string& id) const {
  const auto seen = seen_ns_.find(id);
  return seen == seen_ns_.end() ? 0 : (time_.wall() - (time_.now() - seen->second)) / kNanosPerSecond;
}

bool MachineRegistry::IsSilent(const std::string& id) const {
  const auto seen = seen_ns_.find(id);
  const int64_t since_ns = seen == seen_ns_.end() ? started_ns_ : seen->second;
  return time_.now() - since_ns > kMachineSilenceMinutes * 60 * kNanosPerSecond;
}

}  // namespace cairn::master
