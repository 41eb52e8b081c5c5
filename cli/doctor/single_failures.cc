#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <set>

#include "cli/doctor/checks.h"
#include "common/net/address.h"

namespace cairn::cli {
namespace {

using WeakPoints = std::vector<std::string>;

void FindWeakMasters(const proto::MasterGroupStatus& group, WeakPoints& found) {
  if (!group.has_etcd()) {
    found.emplace_back("the loss of the only master stops service; add standbys");
    return;
  }
  std::multiset<std::string> hosts;
  for (const proto::MasterStatus& master : group.masters()) {
    if (master.role() == "leader" || (master.role() == "standby" && master.unfit().empty()))
      hosts.insert(net::HostOf(master.address()));
  }
  if (hosts.size() < 2) {
    found.push_back("the loss of master " + group.leader() + " stops service; no standby can take over");
  } else if (*hosts.begin() == *hosts.rbegin()) {
    found.push_back("the loss of host " + *hosts.begin() + " stops service; run a master elsewhere");
  }

  std::map<std::string, uint32_t> votes;
  uint32_t working = 0;
  for (const proto::EtcdMemberStatus& member : group.etcd().members()) {
    if (member.role() == "down" || !member.problem().empty()) continue;
    ++votes[net::HostOf(member.address())];
    ++working;
  }
  const uint32_t voters =
      group.etcd().voters() != 0 ? group.etcd().voters() : static_cast<uint32_t>(group.etcd().members_size());
  const uint32_t quorum = voters / 2 + 1;
  if (std::min(working, voters) <= quorum) {
    found.push_back(fmt::format(
        "the loss of an etcd member stops service; it needs {} of {}, so repair or add one", quorum, voters));
    return;
  }
  for (const auto& [host, count] : votes) {
    if (working - count < quorum)
      found.push_back("the loss of host " + host + " takes etcd's quorum; move members elsewhere");
  }
}

// The check may have to read the record of every replica.
bool TooLargeToWalk(const proto::StatusResponse& status) { return status.chunks() > 1'000'000; }

void FindWeakServers(const proto::StatusResponse& status, AdminClient& admin, WeakPoints& found) {
  for (const proto::PolicyStatus& policy : status.policies()) {
    if (policy.writable_domains() > policy.policy().write_quorum()) continue;
    found.push_back(fmt::format("the loss of one {} stops writes below {}; start or add chunkservers",
                                policy.policy().failure_domain(), policy.path()));
  }
  std::map<std::string, proto::WhatIfRequest> hosts;
  uint32_t up = 0;
  for (const proto::ServerStatus& server : status.servers()) {
    if (server.state() != "up") continue;
    hosts[server.host_id()].add_servers(server.server());
    hosts[server.host_id()].set_quick(true);
    ++up;
  }
  for (const auto& [host, request] : hosts) {
    std::string names;
    for (const uint32_t server : request.servers())
      names += (names.empty() ? "" : ", ") + ToString(ServerId(server));
    if (request.servers_size() > 1 && up - request.servers_size() < status.root_policy().write_quorum()) {
      found.push_back("the loss of the host of " + names + " stops writes; add chunkservers elsewhere");
      continue;
    }
    if (status.without_names() || TooLargeToWalk(status)) continue;
    const auto answer = admin.WhatIf(request);
    if (!answer.ok()) {
      found.push_back("existing files were not checked: " + answer.status().message());
      return;
    }
    const proto::Impact& impact = answer->impact();
    if (impact.files_unreadable() + impact.files_unwritable() == 0) continue;
    found.push_back(fmt::format(
        "the loss of the host of {} leaves {}{} files unreadable and {} unwritable; give them more "
        "replicas or the failure domain host",
        names, impact.files_incomplete() ? "at least " : "", impact.files_unreadable(),
        impact.files_unwritable()));
  }
}

}  // namespace

void CheckSingleFailures(const proto::StatusResponse& status, AdminClient& admin, DoctorResults& results) {
  WeakPoints found;
  FindWeakMasters(status.master_group(), found);
  FindWeakServers(status, admin, found);
  for (const std::string& text : found) results.push_back({"failures", CheckState::kWarning, text});
  if (!found.empty()) return;
  results.push_back({"failures", CheckState::kOk,
                     std::string("no single server or host stops service") +
                         (status.without_names()   ? "; only an administrator can check existing files"
                          : TooLargeToWalk(status) ? "; files were not checked: use `cairn whatif`"
                                                   : "")});
}

}  // namespace cairn::cli
