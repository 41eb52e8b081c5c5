#include "master/health/master_findings.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <string>
#include <utility>

namespace cairn::master {
namespace {

// Masters report once a second, so a smaller lag is noise.
constexpr uint64_t kStandbyLagWarningMs = 5'000;
constexpr uint64_t kEtcdNearlyFullPercent = 80;

std::string WithCause(const std::string& finding, const std::string& cause) {
  return cause.empty() ? finding : finding + ": " + cause;
}

void JudgeMaster(const proto::MasterStatus& master, proto::MasterGroupStatus* group) {
  const std::string who = fmt::format("master {} ({})", master.name(), master.address());
  if (master.role() == "down") {
    group->add_reasons(
        fmt::format("{} is down: start it. If it is gone for good, run `cairn machine invite --replace "
                    "MACHINE`, or `cairn master remove {}` if `cairn machine` did not set it up",
                    who, master.name()));
  } else if (master.role() == "blocked") {
    group->add_reasons(WithCause(who + " cannot follow the log", master.detail()));
  } else if (master.role() == "seeding") {
    group->add_warnings(
        WithCause(who + " is still copying the metadata and cannot take over yet", master.detail()));
  } else if (master.role() == "standby" && master.lag_ms() >= kStandbyLagWarningMs) {
    group->add_warnings(fmt::format("{} is {} s ({} log entries) behind: check its disk and its network", who,
                                    master.lag_ms() / 1000, master.lag_entries()));
  }
  if (!master.unfit().empty())
    group->add_reasons(who + (master.role() == "leader" ? " is at risk: " : " cannot take over: ") +
                       master.unfit());
  // The status of the metadata reports the leader's.
  if (master.role() == "standby" && !master.backup_error().empty()) {
    group->add_warnings(WithCause("the scheduled backup of " + who + " failed", master.backup_error()));
  }
}

// Masters often share a certificate or a name service, so equal warnings become one.
void AddHostWarnings(proto::MasterGroupStatus* group) {
  std::map<std::string, std::string> names;
  for (const proto::MasterStatus& master : group->masters()) {
    for (const std::string& warning : master.warnings())
      names[warning] += (names[warning].empty() ? "" : ", ") + master.name();
  }
  for (const auto& [warning, who] : names) group->add_warnings(fmt::format("on {}, {}", who, warning));
}

void JudgeEtcdLayout(proto::MasterGroupStatus* group) {
  const uint32_t voters = group->etcd().voters();
  if (voters == 0) return;
  if (voters < 3)
    return group->add_warnings(fmt::format(
        "etcd cannot lose a member, because only {} can vote: add or promote members until three can",
        voters));
  if (std::cmp_greater(voters, group->etcd().members_size())) {
    group->add_warnings(
        fmt::format("etcd has {} voting members, but --etcd lists {}: list them all, or remove those that "
                    "are gone (`etcdctl member list`)",
                    voters, group->etcd().members_size()));
  }
  std::map<std::string, uint32_t> by_host;
  for (const proto::EtcdMemberStatus& member : group->etcd().members())
    ++by_host[member.address().substr(0, member.address().rfind(':'))];
  for (const auto& [host, count] : by_host) {
    // All on one host is a trial cluster, and no accident.
    if (by_host.size() > 1 && 2 * count >= voters)
      group->add_warnings(
          fmt::format("etcd loses its quorum with host {}, which has {} of its {} members: move one", host,
                      count, voters));
  }
}

void JudgeEtcdMember(const proto::EtcdMemberStatus& member, proto::MasterGroupStatus* group) {
  const std::string who = "etcd member " + member.address();
  if (member.role() == "down") {
    group->add_reasons(WithCause(who + " is down", member.problem()));
    return;
  }
  if (!member.problem().empty()) group->add_reasons(WithCause(who + " reports", member.problem()));
  const uint64_t quota = group->etcd().quota_bytes();
  if (quota != 0 && member.database_bytes() >= quota / 100 * kEtcdNearlyFullPercent) {
    group->add_warnings(
        fmt::format("{} is nearly full: {} of {} MiB, {} MiB in use; `etcdctl defrag` frees the rest", who,
                    member.database_bytes() >> 20, quota >> 20, member.database_used_bytes() >> 20));
  }
}

}  // namespace

void JudgeMasterGroup(proto::MasterGroupStatus* group) {
  group->clear_reasons();
  group->clear_warnings();
  AddHostWarnings(group);
  if (!group->has_etcd()) return;
  if (!group->etcd().quorum()) {
    group->add_reasons(
        WithCause("master " + group->answered_by() + " cannot serve", group->etcd().problem()));
    group->add_warnings(
        "if etcd or most masters are gone for good, run `cairn machine recover` "
        "(docs/operations/backups.md)");
  } else if (group->leader().empty()) {
    group->add_reasons(WithCause("there is no leader", group->no_leader_reason()));
  } else if (std::none_of(group->masters().begin(), group->masters().end(),
                          [](const proto::MasterStatus& master) { return master.role() == "standby"; })) {
    group->add_warnings("there is no standby: the cluster stops if master " + group->leader() + " fails");
  }
  for (const proto::MasterStatus& master : group->masters()) JudgeMaster(master, group);
  for (const proto::EtcdMemberStatus& member : group->etcd().members()) JudgeEtcdMember(member, group);
  JudgeEtcdLayout(group);
}

void AddMasterGroup(const proto::MasterGroupStatus& group, proto::StatusResponse* status) {
  *status->mutable_master_group() = group;
  status->mutable_reasons()->MergeFrom(group.reasons());
  status->mutable_warnings()->MergeFrom(group.warnings());
  if (!group.reasons().empty() && status->health() == "healthy") status->set_health("degraded");
  proto::MetadataStatus* metadata = status->mutable_metadata();
  for (const proto::MasterStatus& master : group.masters()) {
    const uint64_t interval = master.backup_interval_seconds();
    if (interval == 0) continue;
    if (metadata->backup_interval_seconds() == 0 || interval < metadata->backup_interval_seconds()) {
      metadata->set_backup_interval_seconds(interval);
    }
    metadata->set_last_backup_unix_seconds(
        std::max(metadata->last_backup_unix_seconds(), master.last_backup_unix_seconds()));
  }
}

}  // namespace cairn::master
