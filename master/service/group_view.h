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
  void Sample(uint64_t end_sequence, std::vector<KvMemberStatus> etcd_members);
  // LogMember::details must be a MasterStatus with the fields that the log does not know.
  proto::MasterGroupStatus Describe(const ReplicationView& view, const std::string& own_name) const;

 private:
  struct LogEnd {
    int64_t time_ns = 0;
    uint64_t sequence = 0;
  };
  uint64_t LagMillis(const MemberView& member) const CAIRN_REQUIRES(mu_);

  const Clock& clock_;
  const uint64_t quota_bytes_;
  mutable Mutex mu_;
  std::deque<LogEnd> ends_ CAIRN_GUARDED_BY(mu_);  // ascending
  std::vector<KvMemberStatus> etcd_members_ CAIRN_GUARDED_BY(mu_);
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
