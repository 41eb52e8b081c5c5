#include "master/replication/member_reporter.h"

#include <fmt/format.h>

#include <utility>

#include "common/features.h"
#include "master/replication/log_position.h"
#include "master/replication/witness.h"

namespace cairn::master {

void MemberReporter::SetReport(std::optional<Report> report) {
  MutexLock lock(mu_);
  if (report && (!report_ || report_->state != report->state)) changed_ = true;
  report_ = std::move(report);
}

void MemberReporter::SetDetails(std::string details) {
  MutexLock lock(mu_);
  details_ = std::move(details);
}

void MemberReporter::SetSecurity(std::string security) {
  MutexLock lock(mu_);
  if (security != security_) changed_ = true;
  security_ = std::move(security);
}

std::optional<proto::LogMember::State> MemberReporter::published() const {
  MutexLock lock(mu_);
  return published_;
}

Status MemberReporter::status() const {
  MutexLock lock(mu_);
  return status_;
}

Status MemberReporter::Sync() {
  {
    MutexLock lock(mu_);
    if (report_ && report_->disk_full)
      return Status::Ok();  // the store may refuse syncs until a write succeeds
  }
  CAIRN_ASSIGN_OR_RETURN(proto::LogPosition applied, ReadLogPosition(*store_.Latest()));
  if (applied.log_id() == durable_.log_id() && applied.sequence() == durable_.sequence()) return Status::Ok();
  if (client_.Holds(LogRule::kTrimOnlyDurable)) CAIRN_RETURN_IF_ERROR(store_.SyncLog());
  durable_ = std::move(applied);
  return Status::Ok();
}

bool MemberReporter::MayReplace(const proto::LogMember& holder) const {
  const ReplicationOptions& options = client_.options();
  if (holder.instance() == options.instance || !client_.Holds(LogRule::kNamesAreUnique)) return true;
  // The same address on the same machine means a restart. Should both processes run after all, the older one
  // takes the name back.
  const bool same_place =
      !options.boot_id.empty() && holder.boot_id() == options.boot_id && holder.address() == options.address;
  if (same_place && (beat_ == 0 || beat_ > holder.beat())) return true;
  const std::optional<MemberView> seen = members_.Find(options.name);
  return seen && !seen->alive;
}

// Of two running masters with one address, the one that has reported for longer keeps it.
bool MemberReporter::HoldsOwnAddress(const proto::LogMember& other) const {
  const ReplicationOptions& options = client_.options();
  if (other.name() == options.name || other.address() != options.address) return false;
  const std::optional<MemberView> seen = members_.Find(other.name());
  if (seen && !seen->alive) return false;
  return std::pair(other.beat(), other.name()) > std::pair(beat_, options.name);
}

void MemberReporter::YieldTo(const proto::LogMember& holder) {
  if (rival_.instance() != holder.instance()) rival_ = holder;
  MutexLock lock(mu_);
  published_.reset();
  // One write may be a late request of a dead process.
  if (holder.beat() <= rival_.beat() + 1) return;
  status_ = Status(
      StatusCode::kAlreadyExists,
      fmt::format("a master named '{}' is already running at {}; give each master its own {}", holder.name(),
                  holder.address(), holder.name() == client_.options().name ? "--name" : "--advertise"));
}

std::optional<proto::LogMember> MemberReporter::Draft() const {
  MutexLock lock(mu_);
  if (!report_) return std::nullopt;
  const ReplicationOptions& options = client_.options();
  proto::LogMember record;
  record.set_name(options.name);
  record.set_address(options.address);
  record.set_console_url(options.console_url);
  record.set_version(options.version);
  record.set_max_feature_level(kMaxFeatureLevel);
  record.set_instance(options.instance);
  record.set_boot_id(options.boot_id);
  record.set_state(report_->state);
  record.set_reason(report_->reason);
  record.set_details(details_);
  record.set_security(security_);
  if (options.witness != nullptr) *record.mutable_tail() = options.witness->Report();
  *record.mutable_seeding_since() = report_->seeding_since;
  *record.mutable_durable() = durable_;
  return record;
}

Status MemberReporter::Publish(const LogState& state) {
  std::optional<proto::LogMember> record = Draft();
  if (!record) return Status::Ok();
  KvCompare unchanged{client_.keys().Member(record->name()), std::nullopt};
  for (const auto& holder : state.members) {
    if (holder->name() != record->name()) continue;
    if (!MayReplace(holder.value)) {
      YieldTo(holder.value);
      return Status::Ok();
    }
    if (holder->instance() == record->instance()) beat_ = holder->beat();
    unchanged.value = holder.bytes;
  }
  for (const auto& other : state.members) {
    if (!HoldsOwnAddress(other.value)) continue;
    YieldTo(other.value);
    return Status::Ok();
  }
  CAIRN_ASSIGN_OR_RETURN(*record->mutable_applied(), ReadLogPosition(*store_.Latest()));
  record->set_beat(beat_ + 1);
  if (record->state() != proto::LogMember::LEADER)
    record->set_lag_batches(BatchesBehind(record->applied(), state.head->end()));
  record->set_free_bytes(store_.free_bytes());
  short_of_space_ = record->free_bytes() < client_.options().min_free_bytes;

  const Result<KvReply> reply =
      client_.Txn({.compares = {unchanged}, .puts = {{unchanged.key, record->SerializeAsString()}}});
  const bool written = reply.ok() && reply->succeeded;
  if (written) {
    beat_ = record->beat();
    members_.Wrote(*record);
  }
  MutexLock lock(mu_);
  status_ = reply.status();
  if (written) published_ = record->state();
  return Status::Ok();
}

}  // namespace cairn::master
