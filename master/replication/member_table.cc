#include "master/replication/member_table.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "master/replication/log_position.h"

namespace cairn::master {
namespace {

// More than this could not be applied within the successor's head start.
constexpr uint64_t kMaxSuccessorLagBatches = 10'000;

const std::string& MemberName(const MemberView& member) { return member.record.name(); }

}  // namespace

Result<LogState> MemberTable::Refresh() {
  const ReplicationOptions& options = client_.options();
  const int64_t sent_ns = clock_.NowNanos();
  CAIRN_ASSIGN_OR_RETURN(LogState state, client_.Read());
  MutexLock lock(mu_);
  if (sent_ns < read_ns_) return state;
  // A long gap may be an outage of etcd, during which nobody could write.
  const int64_t passed_ns = std::min(sent_ns - read_ns_, 2 * options.report_ns);
  read_ns_ = sent_ns;
  std::vector<MemberView> members;
  for (const auto& stored : state.members) {
    MemberView member{.record = stored.value};
    const auto old = std::ranges::find(members_, stored->name(), MemberName);
    if (old != members_.end() && old->record.instance() == stored->instance() &&
        old->record.beat() == stored->beat())
      member.silent_ns = old->silent_ns + passed_ns;
    member.alive = stored->state() != proto::LogMember::STOPPED && stored->instance() != 0 &&
                   (member.silent_ns < options.silence_ns || stored->instance() == options.instance);
    // The age of a running standby's record is not lag.
    member.lag_batches =
        member.follows() ? stored->lag_batches() : BatchesBehind(stored->applied(), state.head->end());
    members.push_back(std::move(member));
  }
  members_ = std::move(members);
  return state;
}

void MemberTable::Wrote(const proto::LogMember& record) {
  MutexLock lock(mu_);
  auto at = std::ranges::lower_bound(members_, record.name(), {}, MemberName);
  if (at == members_.end() || MemberName(*at) != record.name()) at = members_.emplace(at);
  *at = {.record = record, .alive = true, .lag_batches = record.lag_batches()};
}

std::vector<MemberView> MemberTable::All() const {
  MutexLock lock(mu_);
  return members_;
}

std::optional<MemberView> MemberTable::Find(const std::string& name) const {
  MutexLock lock(mu_);
  const auto member = std::ranges::find(members_, name, MemberName);
  if (member == members_.end()) return std::nullopt;
  return *member;
}

Status MemberTable::Unknown(const std::string& name) const {
  std::string names;
  for (const MemberView& member : All()) names += (names.empty() ? "" : ", ") + MemberName(member);
  return {StatusCode::kNotFound,
          fmt::format("there is no master named '{}'; the masters are {}", name, names)};
}

Status MemberTable::CheckSuccessor(const MemberView& member) const {
  const auto refuse = [&](const std::string& why) {
    return Status(StatusCode::kFailedPrecondition, MemberName(member) + " cannot take over: " + why);
  };
  if (MemberName(member) == client_.options().name) return refuse("it leads already");
  if (!member.alive) return refuse("it is down");
  if (!member.follows()) return refuse(member.record.reason());
  if (member.lag_batches > kMaxSuccessorLagBatches)
    return refuse(fmt::format("it is {} batches behind; try again later", member.lag_batches));
  if (member.record.free_bytes() < client_.options().min_free_bytes) return refuse("its disk is nearly full");
  return Status::Ok();
}

Result<std::string> MemberTable::Successor(const std::string& name) const {
  if (name.empty()) return BestStandby(0);
  const std::optional<MemberView> member = Find(name);
  if (!member) return Unknown(name);
  CAIRN_RETURN_IF_ERROR(CheckSuccessor(*member));
  return name;
}

Result<std::string> MemberTable::BestStandby(uint64_t free_bytes) const {
  std::vector<MemberView> members = All();
  std::erase_if(members, [&](const MemberView& member) {
    return !CheckSuccessor(member).ok() || member.record.free_bytes() < free_bytes;
  });
  if (members.empty())
    return Status(StatusCode::kFailedPrecondition, "no standby can take over; see `cairn master list`");
  const auto rank = [](const MemberView& member) { return std::pair(member.silent_ns, member.lag_batches); };
  return MemberName(*std::ranges::min_element(members, {}, rank));
}

Status MemberTable::Remove(const std::string& name) {
  CAIRN_ASSIGN_OR_RETURN(const LogState state, Refresh());
  const auto stored =
      std::ranges::find_if(state.members, [&](const auto& one) { return one->name() == name; });
  const std::optional<MemberView> member = Find(name);
  if (stored == state.members.end() || !member) return Unknown(name);
  if (!member->alive) {
    const std::string key = client_.keys().Member(name);
    const KvTxn txn{.compares = {{key, stored->bytes}}, .deletes = {SingleKey(key)}};
    CAIRN_ASSIGN_OR_RETURN(const KvReply reply, client_.Txn(txn));
    (void)Refresh();
    if (reply.succeeded) return Status::Ok();
  }
  return {StatusCode::kFailedPrecondition,
          name + " is running, or was a few seconds ago; stop it first, or it would join again"};
}

}  // namespace cairn::master
