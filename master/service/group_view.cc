#include "master/service/group_view.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>

#include "common/escape.h"
#include "common/security/certificates.h"
#include "master/health/master_findings.h"
#include "master/health/peer_findings.h"
#include "master/log/event_log.h"
#include "master/service/host_watch.h"

namespace cairn::master {
namespace {

constexpr size_t kLogEndsKept = 3600;
constexpr size_t kEtcdStallSamples = 8;
constexpr int64_t kMasterSkewSeconds = 60;

const char* RoleOfMember(const MemberView& member, const ReplicationView& view) {
  if (member.record.name() == view.leader) return "leader";
  if (!view.etcd.ok() && view.leader.empty()) return "unknown";
  if (!member.alive || member.record.state() == proto::LogMember::STOPPED) return "down";
  if (member.follows()) return "standby";
  return member.record.state() == proto::LogMember::SEEDING ? "seeding" : "blocked";
}

proto::MasterStatus StatusOfMember(const MemberView& member, const ReplicationView& view) {
  const proto::LogMember& record = member.record;
  proto::MasterStatus status;
  if (!status.ParseFromString(record.details())) status.Clear();
  status.set_name(EscapeInvalidUtf8(record.name()));
  status.set_role(RoleOfMember(member, view));
  status.set_address(EscapeInvalidUtf8(record.address()));
  status.set_applied_sequence(record.applied().sequence());
  status.set_durable_sequence(record.durable().sequence());
  status.set_lag_entries(status.role() == "leader" ? 0 : member.lag_batches);
  status.set_last_seen_ms(static_cast<uint64_t>(member.silent_ns / kNanosPerMilli));
  status.set_version(EscapeInvalidUtf8(record.version()));
  status.set_max_feature_level(record.max_feature_level());
  status.set_console_url(EscapeInvalidUtf8(record.console_url()));
  if (status.role() == "down") {
    status.clear_warnings();
    status.clear_unfit();
    status.set_detail(record.state() == proto::LogMember::STOPPED ? "stopped" : "it does not report to etcd");
  } else if (status.role() == "blocked" || (status.role() == "seeding" && status.detail().empty())) {
    status.set_detail(EscapeInvalidUtf8(record.reason()));
  } else if (status.role() != "seeding") {
    status.clear_detail();
  }
  return status;
}

proto::EtcdMemberStatus StatusOfEtcdMember(const KvMemberStatus& member) {
  proto::EtcdMemberStatus status;
  status.set_address(member.endpoint);
  if (!member.status.ok()) {
    status.set_role("down");
    status.set_problem(EscapeInvalidUtf8(member.status.message()));
    return status;
  }
  status.set_role(member.leads ? "leader" : "follower");
  status.set_problem(EscapeInvalidUtf8(fmt::format("{}", fmt::join(member.alarms, ", "))));
  if (status.problem().empty() && !member.has_leader) status.set_problem("no etcd leader");
  status.set_version(EscapeInvalidUtf8(member.version));
  status.set_database_bytes(member.database_bytes);
  status.set_database_used_bytes(member.used_bytes);
  return status;
}

}  // namespace

proto::MasterDirectory DirectoryOf(const ReplicationView& view) {
  proto::MasterDirectory directory;
  directory.set_log_id(view.end.log_id());
  directory.set_epoch(view.epoch);
  for (const MemberView& member : view.members) {
    const std::string address = EscapeInvalidUtf8(member.record.address());
    if (std::count(directory.addresses().begin(), directory.addresses().end(), address) == 0)
      directory.add_addresses(address);
  }
  return directory;
}

std::vector<std::string> StandbysThatPeersAsk(const ReplicationView& view) {
  std::vector<std::string> names;
  for (const MemberView& member : view.members) {
    proto::MasterStatus details;
    if (!member.follows() || member.record.name() == view.leader) continue;
    if (details.ParseFromString(member.record.details()) && details.detail() == kPeersSearchDetail)
      names.push_back(member.record.name());
  }
  return names;
}

std::optional<proto::SecurityRecord> NewestSecurityRecord(const ReplicationView& view) {
  std::optional<proto::SecurityRecord> newest;
  for (const MemberView& member : view.members) {
    const proto::LogPosition& applied = member.record.applied();
    if (applied.log_id() != view.end.log_id() || applied.sequence() > view.end.sequence()) continue;
    proto::MemberSecurity told;
    if (!told.ParseFromString(member.record.security()) || told.blank()) continue;
    if (!newest || told.record().version() > newest->version()) newest = told.record();
  }
  return newest;
}

bool GroupView::Settled(const std::string& name) const {
  const auto since = up_since_ns_.find(name);
  return since != up_since_ns_.end() && clock_.NowNanos() - since->second >= kPeerReportAgeNanos;
}

// A member with a hung disk reports a good status, but its revision stands still.
void GroupView::JudgeEtcdMembers() {
  int64_t highest = 0;
  for (const KvMemberStatus& member : etcd_members_) highest = std::max(highest, member.revision);
  revisions_.push_back(highest);
  if (revisions_.size() > kEtcdStallSamples) revisions_.pop_front();
  etcd_warnings_.clear();
  etcd_reasons_.clear();
  const auto parsed = std::exchange(expiries_, {});
  for (KvMemberStatus& member : etcd_members_) {
    if (Settled(member.endpoint) && member.revision < std::ranges::min(revisions_))
      member.alarms.emplace_back(
          "it no longer applies changes; check its disk and its links to the other members");
    const auto known = parsed.find(member.certificate);
    std::vector<int64_t>& expiries = expiries_[member.certificate];
    expiries = known != parsed.end() ? known->second : security::ExpiriesOf(member.certificate);
    for (const int64_t expiry : expiries) {
      const int64_t left_seconds = expiry - clock_.WallNanos() / kNanosPerSecond;
      const std::string finding =
          ExpiryFinding("the certificate of etcd member " + member.endpoint, left_seconds);
      std::vector<std::string>& findings = left_seconds <= 0 ? etcd_reasons_ : etcd_warnings_;
      if (!finding.empty()) findings.push_back(finding + "; replace it and restart that member");
    }
  }
}

void GroupView::SamplePeers(const ReplicationView& view, const ServerRegistry& servers,
                            const SessionRegistry& sessions) {
  MutexLock lock(mu_);
  unreached_epoch_ = view.epoch;
  cut_off_.clear();
  for (const MemberView& member : view.members) {
    unreached_[member.record.name()] = WhoCannotReach(servers, member.record.name(), member.record.address());
    if (member.record.name() != view.leader)
      cut_off_[member.record.name()] = ClientsThatCannotReach(sessions, member.record.address());
  }
}

void GroupView::Report(proto::MasterStatus* details) const {
  details->set_unix_seconds(clock_.WallNanos() / kNanosPerSecond);
  MutexLock lock(mu_);
  for (const KvMemberStatus& member : etcd_members_) {
    if (!member.status.ok()) details->add_etcd_unreached(member.endpoint);
  }
}

void GroupView::AddRisks(const MemberView& member, const ReplicationView& view,
                         proto::MasterStatus* status) const {
  if (!member.follows() || !view.etcd.ok()) return;
  const auto add_risk = [status](const std::string& risk) {
    status->add_warnings(risk);
    status->set_handover_risk(risk);
  };
  const int64_t skew_seconds = status->unix_seconds() - clock_.WallNanos() / kNanosPerSecond;
  if (status->unix_seconds() != 0 && std::abs(skew_seconds) > kMasterSkewSeconds)
    add_risk(fmt::format("the clock differs from the leader's by {} minutes; check the time service of both",
                         skew_seconds / 60));
  if (!Settled(member.record.name())) return;
  const auto unreached = unreached_.find(member.record.name());
  if (status->unfit().empty() && unreached_epoch_ == view.epoch && unreached != unreached_.end())
    status->set_unfit(unreached->second);

  const auto cut_off = cut_off_.find(member.record.name());
  if (status->unfit().empty() && unreached_epoch_ == view.epoch && cut_off != cut_off_.end() &&
      !cut_off->second.empty())
    add_risk(cut_off->second);
  for (const std::string& endpoint : status->etcd_unreached()) {
    if (Settled(endpoint))
      status->add_warnings("etcd member " + endpoint + " cannot be reached; check the network between them");
  }
}

void GroupView::Sample(const ReplicationView& view, std::vector<KvMemberStatus> etcd_members) {
  const uint64_t end_sequence = view.end.sequence();
  MutexLock lock(mu_);
  etcd_members_ = std::move(etcd_members);
  std::map<std::string, int64_t> up;
  for (const MemberView& member : view.members) {
    if (member.follows()) up[member.record.name()] = clock_.NowNanos();
  }
  for (const KvMemberStatus& member : etcd_members_) {
    if (member.status.ok()) up[member.endpoint] = clock_.NowNanos();
  }
  std::erase_if(up_since_ns_, [&](const auto& each) { return !up.contains(each.first); });
  up_since_ns_.merge(up);
  JudgeEtcdMembers();
  if (!ends_.empty() && ends_.back().sequence > end_sequence) ends_.clear();  // another log
  if (ends_.empty() || ends_.back().sequence < end_sequence)
    ends_.push_back({clock_.NowNanos(), end_sequence});
  if (ends_.size() > kLogEndsKept) ends_.pop_front();
}

// The age of the oldest entry that the member lacked when it reported, or lacks now if it is down.
uint64_t GroupView::LagMillis(const MemberView& member) const {
  const auto lacked =
      std::ranges::upper_bound(ends_, member.record.applied().sequence(), {}, &LogEnd::sequence);
  if (lacked == ends_.end()) return 0;
  const int64_t lag_ns = clock_.NowNanos() - (member.alive ? member.silent_ns : 0) - lacked->time_ns;
  return static_cast<uint64_t>(std::max<int64_t>(lag_ns, 0) / kNanosPerMilli);
}

proto::MasterGroupStatus GroupView::Describe(const ReplicationView& view, const std::string& own_name) const {
  proto::MasterGroupStatus group;
  group.set_leader(EscapeInvalidUtf8(view.leader));
  group.set_epoch(view.epoch);
  group.set_answered_by(own_name);
  if (view.leader.empty()) group.set_no_leader_reason(EscapeInvalidUtf8(view.reason));
  proto::EtcdStatus* etcd = group.mutable_etcd();
  etcd->set_quorum(view.etcd.ok());
  etcd->set_problem(EscapeInvalidUtf8(view.etcd.message()));
  etcd->set_quota_bytes(quota_bytes_);
  MutexLock lock(mu_);
  for (const KvMemberStatus& member : etcd_members_) {
    *etcd->add_members() = StatusOfEtcdMember(member);
    if (member.leads || etcd->voters() == 0) etcd->set_voters(member.voters);
  }
  for (const MemberView& member : view.members) {
    proto::MasterStatus* status = group.add_masters();
    *status = StatusOfMember(member, view);
    AddRisks(member, view, status);
    if (status->lag_entries() != 0) status->set_lag_ms(LagMillis(member));
  }
  JudgeMasterGroup(&group);
  for (const std::string& warning : etcd_warnings_) group.add_warnings(warning);
  for (const std::string& reason : etcd_reasons_) group.add_reasons(reason);
  return group;
}

void MemberEvents::Record(const ReplicationView& view, EventLog& events) {
  const bool first = !std::exchange(began_, true);
  if (first) {
    const bool other = !predecessor_.empty() && predecessor_ != view.leader;
    events.Add(Severity::kInfo, "master.elected",
               fmt::format("master {} ({}) leads{}, epoch {}", view.leader, view.leader_address,
                           other ? " in place of " + predecessor_ : "", view.epoch));
  }
  if (!first && !view.etcd.ok()) return;  // the others' silence proves nothing then
  std::map<std::string, bool> follows;
  for (const MemberView& member : view.members) {
    const std::string& name = member.record.name();
    if (name == view.leader) continue;
    follows[name] = member.follows();
    const bool followed = first ? member.follows() || name == predecessor_ : follows_[name];
    if (followed == member.follows()) continue;
    const proto::MasterStatus status = StatusOfMember(member, view);
    if (member.follows()) {
      events.Add(Severity::kInfo, "master.standby",
                 fmt::format("master {} ({}) is a standby", status.name(), status.address()));
    } else {
      events.Add(Severity::kWarning, "master.down",
                 fmt::format("master {} ({}) is {}: {}", status.name(), status.address(), status.role(),
                             status.detail()));
    }
  }
  follows_ = std::move(follows);
}

}  // namespace cairn::master
