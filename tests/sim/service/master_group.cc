#include "tests/sim/service/master_group.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <utility>

#include "master/replication/batch_codec.h"
#include "master/replication/log_client.h"
#include "master/replication/log_position.h"
#include "master/seed/migration.h"

namespace cairn::sim::service {
namespace {

constexpr std::string_view kMachineNameKey = "local/simulated_machine";

std::map<std::string, std::string> SharedRecords(const master::MetaStore& store, master::Family family) {
  std::map<std::string, std::string> records;
  const auto reader = store.Latest();
  for (auto it = reader->Scan(family, "", ""); it->Valid(); it->Next()) {
    if (!master::IsMachineLocal(family, it->key())) records.emplace(it->key(), it->value());
  }
  return records;
}

}  // namespace

MasterGroup::MasterGroup(World* world, Network* network, const Options& options)
    : world_(*world), etcd_(world), checker_(world) {
  replication_.rules = options.rules;
  ChooseLimits();
  etcd_.OnWrite([this] { CheckEtcd(); });
  const auto peer = [this](const std::string& address) -> ReplicatedMaster& {
    return **std::ranges::find(members_, address,
                               [](const auto& member) { return NodeName(member->node()); });
  };
  const bool configured_alike = world_.Chance(600);
  for (int i = 0; i < options.count; ++i) {
    master::CoreOptions core = options.core;
    master::ReplicationOptions replication = replication_;
    if (!configured_alike) {
      core.session_lease_ms = world_.Between(2'000, 8'000);
      replication.window_ns = world_.Between(1'000, 2'500) * kNanosPerMilli;
    }
    const int64_t origin_ns = world_.Between(1, 1'000'000) * kNanosPerSecond;
    const NodeClock clock(world, origin_ns, world_.Chance(500) ? options.drift_ppm : -options.drift_ppm);
    members_.push_back(std::make_unique<ReplicatedMaster>(
        ReplicatedMaster::Deps{world_, *network, etcd_, checker_, peer, options.tails}, kFirstMaster + i,
        clock, core, replication));
  }
}

// Scaled down, so that a run of seconds splits batches, reads in pages and leaves absent masters behind.
void MasterGroup::ChooseLimits() {
  if (world_.Chance(700)) {
    replication_.part_bytes = size_t{256} << world_.Random(3);
    replication_.page_bytes = replication_.part_bytes << world_.Between(2, 5);
    replication_.trim_batches = 32;
    etcd_.model().limits().request_bytes = 2'048;
    etcd_.model().limits().operations = 8;
  }
  replication_.keep_for_absent_ns = world_.Between(3, 6) * kNanosPerSecond;
  replication_.compact_ns = 2 * kNanosPerSecond;
  replication_.healthy_ns = 300 * kNanosPerMilli;
  replication_.idle_ns = 500 * kNanosPerMilli;
}

std::vector<NodeId> MasterGroup::nodes() const {
  std::vector<NodeId> all(members_.size());
  std::ranges::transform(members_, all.begin(), &ReplicatedMaster::node);
  return all;
}

std::optional<MasterTerm> MasterGroup::TermAt(NodeId node) {
  if (At(node).epoch() == 0 || !At(node).leads()) return std::nullopt;
  return MasterTerm{node, At(node).epoch()};
}

proto::MasterProbe MasterGroup::Probe(NodeId node) {
  proto::MasterProbe probe;
  probe.set_leads(TermAt(node).has_value());
  *probe.mutable_directory() = At(node).Directory();
  return probe;
}

// As `--recover-etcd` does it.
void MasterGroup::Restore(master::MetaStore* store) {
  std::ranges::for_each(members_, &ReplicatedMaster::Wipe);
  const master::ModelKv::Limits limits = std::exchange(etcd_.model().limits(), {});
  proto::LogPosition left;
  CAIRN_CHECK(left.ParseFromString(*store->Latest()->Get(master::Family::kMeta, master::kLeftLogKey)));
  CAIRN_CHECK(etcd_.model().ReclaimSpace(0).ok());
  master::LogClient log(&etcd_.model(), replication_);
  CAIRN_CHECK(*log.Close(*log.Read(), store->cluster(), left));
  etcd_.model().limits() = limits;
  CAIRN_CHECK(master::PrepareMigration(store, "restored").ok());
  master::MetaTxn txn(store->Latest());
  txn.Delete(master::Family::kMeta, kMachineNameKey);
  CAIRN_CHECK(store->Commit(&txn).ok());
  leader().Install(*store);
  checker_.OnNewLog();
  std::ranges::for_each(members_, &ReplicatedMaster::Boot);
}

void MasterGroup::Push(const MasterTerm& term, master::Event event) {
  At(term.node).Push(term.epoch, std::move(event));
}

void MasterGroup::OnOutput(const MasterTerm& term) {
  const ReplicatedMaster& sender = At(term.node);
  checker_.OnOutput(term, sender.Position());
  // The next batch may be open. MasterWatch compares what is said with the store.
  if (sender.Core(term.epoch) == nullptr) world_.Fail(NodeName(term.node) + " sends output outside its term");
}

void MasterGroup::Post(std::function<void(master::TestMaster&)> call) {
  Push(checker_.newest(), master::CallEvent{[target = core(), call = std::move(call)] { call(*target); }});
}

ReplicatedMaster& MasterGroup::AnyStandby() const {
  return *members_[(node() - kFirstMaster + 1 + world_.Random(members_.size() - 1)) % members_.size()];
}

void MasterGroup::WriteBatchOf(int64_t bytes) {
  Post([name = NodeName(node()), bytes](master::TestMaster& target) {
    target.parts().pipeline.Put(master::Family::kMeta, "simulated/large", std::string(bytes, 'x'));
    target.parts().pipeline.Put(master::Family::kMeta, kMachineNameKey, name);
  });
}

void MasterGroup::RestoreEtcd(const master::ModelKv& snapshot) {
  before_restore_ = std::exchange(etcd_.model(), snapshot);
}

void MasterGroup::UndoRestore() { etcd_.model() = *std::exchange(before_restore_, std::nullopt); }

void MasterGroup::CheckEtcd() {
  if (!world_.cases.Judge(Checked::kLog, ExcuseIf(before_restore_.has_value(), Excuse::kEtcdRestored)))
    return;
  checker_.OnHead(etcd_.Head());
  const uint64_t trimmed = etcd_.Trimmed();
  if (std::exchange(checked_trim_, trimmed) == trimmed) return;
  const auto holds = [&](const auto& member) { return member->DurablePosition().sequence() >= trimmed; };
  if (std::ranges::none_of(members_, holds))
    world_.Fail(fmt::format("batch {} was trimmed, but is on no master's disk", trimmed));
}

void MasterGroup::CheckWindows() const {
  const ReplicatedMaster* first = nullptr;
  for (const auto& member : members_) {
    if (!member->leads()) continue;
    if (first != nullptr)
      world_.Fail(fmt::format("two leaders: {} and {} may both send output", NodeName(first->node()),
                              NodeName(member->node())));
    first = member.get();
  }
}

std::string MasterGroup::WhyNotInStep() {
  const proto::LogPosition end = etcd_.Head().end();
  for (const auto& member : members_) {
    const auto role = member->node() == node() ? master::MasterRole::kLeader : master::MasterRole::kStandby;
    const uint64_t applied = member->Position().sequence();
    if (member->role() != role || applied != end.sequence() || member->Position().ahead_bytes() != 0)
      return fmt::format("{} holds batch {} of {}: {}", NodeName(member->node()), applied, end.sequence(),
                         member->Reason());
  }
  return up() && leader().leads() ? "" : "no master leads";
}

void MasterGroup::CheckStoresAreEqual() const {
  for (const auto& member : members_) {
    const std::string name = NodeName(member->node());
    for (size_t number = 0; number < master::kFamilyCount; ++number) {
      const auto family = static_cast<master::Family>(number);
      if (SharedRecords(member->store(), family) != SharedRecords(leader().store(), family))
        world_.Fail(fmt::format("the stores of {} and {} differ in {}", name, NodeName(node()),
                                master::FamilyName(family)));
    }
    if (member->store().Latest()->Get(master::Family::kMeta, kMachineNameKey).value_or(name) != name)
      world_.Fail("the store of " + name + " holds a key of another machine");
  }
}

}  // namespace cairn::sim::service
