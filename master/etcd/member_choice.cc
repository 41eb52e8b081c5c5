#include "master/etcd/member_choice.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <set>
#include <string>
#include <tuple>

namespace cairn::master {
namespace {

Status ExplainEtcdOutage(const std::vector<EtcdMemberView>& members) {
  size_t answering = 0;
  bool denied = false;
  std::map<std::string, std::string> endpoints_by_problem;
  for (const EtcdMemberView& member : members) {
    const Status& status = member.reported.status;
    denied |= status.code() == StatusCode::kAccessDenied;
    if (status.ok() && !member.late) {
      ++answering;
      continue;
    }
    std::string& endpoints = endpoints_by_problem[status.ok() ? "no answer in time" : status.message()];
    endpoints += (endpoints.empty() ? "" : ", ") + member.reported.endpoint;
  }
  std::string details;
  for (const auto& [problem, endpoints] : endpoints_by_problem)
    details += (details.empty() ? " (" : "; ") + endpoints + ": " + problem;
  if (!details.empty()) details += ")";
  if (answering > 0) {
    return {StatusCode::kUnavailable, fmt::format("no leader among the {} of {} members within reach{}",
                                                  answering, members.size(), details)};
  }
  if (denied) return {StatusCode::kAccessDenied, "etcd cannot be used" + details};
  return {StatusCode::kUnavailable, "etcd is unreachable" + details};
}

}  // namespace

void RejectForeignMembers(std::vector<EtcdMemberView>& members) {
  // Separate installations with the default configuration all have the same cluster id and member id.
  std::map<uint64_t, std::set<uint64_t>> clusters;
  size_t answering = 0;
  for (const EtcdMemberView& member : members) {
    if (!member.reported.status.ok()) continue;
    clusters[member.cluster_id].insert(member.member_id);
    ++answering;
  }
  for (EtcdMemberView& member : members) {
    if (!member.reported.status.ok()) continue;
    const size_t distinct = clusters[member.cluster_id].size();
    if (distinct == answering || distinct > members.size() / 2) continue;
    member.reported = {
        .endpoint = member.reported.endpoint,
        .status = {StatusCode::kAccessDenied,
                   "--etcd must list distinct members of one etcd cluster; see `etcdctl member list`"}};
  }
}

Result<size_t> ChooseEtcdMember(const std::vector<EtcdMemberView>& members) {
  // A leader that was cut off claims to lead for a while, but in an older term.
  const auto best = std::ranges::max_element(members, {}, [](const EtcdMemberView& member) {
    return std::tuple(member.serves(), !member.late, member.term, -member.failed_ns, member.reported.leads);
  });
  // Foreign members can be told only when every endpoint has had its chance to answer.
  if (std::ranges::any_of(members,
                          [](const EtcdMemberView& member) { return member.asked_ns == 0 && !member.late; }))
    return Status(StatusCode::kUnavailable, "still connecting to etcd");
  if (!best->serves()) return ExplainEtcdOutage(members);
  return static_cast<size_t>(best - members.begin());
}

Status CheckWorthWaiting(const std::vector<EtcdMemberView>& members, size_t chosen, uint64_t term) {
  const EtcdMemberView& used = members[chosen];
  for (const EtcdMemberView& other : members) {
    if (!other.serves() || other.late) continue;
    // etcd drops what it had forwarded to the old leader, and says so only after several seconds.
    if (other.term > term) return {StatusCode::kUnavailable, "etcd elected another leader"};
    if (used.late || !used.reported.status.ok()) return {StatusCode::kUnavailable, "it stopped answering"};
    if (!used.reported.has_leader) return {StatusCode::kUnavailable, "it lost etcd's leader"};
  }
  return Status::Ok();
}

}  // namespace cairn::master
