// Turns the replicated log's view of the masters into what peers and administrators are told.
//
// Thread-safety: the functions are pure; GroupView from any thread; MemberEvents on the core thread.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "common/mutex.h"
#include "master/replication/replicator.h"
#include "proto/cairn/admin.pb.h"

namespace cairn::master {

class EventLog;
class ServerRegistry;
class SessionRegistry;

proto::MasterDirectory DirectoryOf(const ReplicationView& view);

// The detail that a standby reports while peers search for the leader (isolation.h). Other masters compare
// it: do not change the text.
inline constexpr char kPeersSearchDetail[] = "peers are searching for the leader";
std::vector<std::string> StandbysThatPeersAsk(const ReplicationView& view);
// Of the masters whose stores belong to the log; nullopt if none has reported one.
std::optional<proto::SecurityRecord> NewestSecurityRecord(const ReplicationView& view);

class GroupView {
 public:
  GroupView(const Clock& clock, uint64_t etcd_quota_bytes) : clock_(clock), quota_bytes_(etcd_quota_bytes) {}

  // Call about once a second.
  void Sample(const ReplicationView& view, std::vector<KvMemberStatus> etcd_members);
  // On the leader's core thread: takes over which masters chunkservers and clients cannot reach.
  void SamplePeers(const ReplicationView& view, const ServerRegistry& servers,
                   const SessionRegistry& sessions);
  // Adds what other masters should know of this one's view of etcd.
  void Report(proto::MasterStatus* details) const;
  // LogMember::details must be a MasterStatus with the fields that the log does not know.
  proto::MasterGroupStatus Describe(const ReplicationView& view, const std::string& own_name) const;

 private:
  struct LogEnd {
    int64_t time_ns = 0;
    uint64_t sequence = 0;
  };
  uint64_t LagMillis(const MemberView& member) const CAIRN_REQUIRES(mu_);
  void JudgeEtcdMembers() CAIRN_REQUIRES(mu_);
  void AddRisks(const MemberView& member, const ReplicationView& view, proto::MasterStatus* status) const
      CAIRN_REQUIRES(mu_);
  // Whether this master or etcd endpoint has been up long enough that no report predates its start.
  bool Settled(const std::string& name) const CAIRN_REQUIRES(mu_);

  const Clock& clock_;
  const uint64_t quota_bytes_;
  mutable Mutex mu_;
  std::deque<LogEnd> ends_ CAIRN_GUARDED_BY(mu_);  // ascending
  std::vector<KvMemberStatus> etcd_members_ CAIRN_GUARDED_BY(mu_);
  std::deque<int64_t> revisions_ CAIRN_GUARDED_BY(mu_);  // etcd's highest in the last samples
  // By certificate, of the last sample: parsing one takes half a millisecond.
  std::map<std::string, std::vector<int64_t>> expiries_ CAIRN_GUARDED_BY(mu_);
  std::vector<std::string> etcd_warnings_ CAIRN_GUARDED_BY(mu_);
  std::vector<std::string> etcd_reasons_ CAIRN_GUARDED_BY(mu_);
  std::map<std::string, int64_t> up_since_ns_ CAIRN_GUARDED_BY(mu_);
  std::map<std::string, std::string> unreached_ CAIRN_GUARDED_BY(mu_);  // WhoCannotReach, by name
  std::map<std::string, std::string> cut_off_ CAIRN_GUARDED_BY(mu_);    // ClientsThatCannotReach, by name
  uint64_t unreached_epoch_ CAIRN_GUARDED_BY(mu_) = 0;
};

// Records an election, and the masters that come and go during its term.
class MemberEvents {
 public:
  // `predecessor` is empty if it is not known.
  explicit MemberEvents(std::string predecessor) : predecessor_(std::move(predecessor)) {}

  void Record(const ReplicationView& view, EventLog& events);

 private:
  std::string predecessor_;
  bool began_ = false;
  std::map<std::string, bool> follows_;
};

}  // namespace cairn::master
