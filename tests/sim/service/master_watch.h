// Checks what applications cannot see, by looking into the leader: no client caches under a lease that
// another one holds against it, recalls end, deletes have their tombstones, and usage stays within its quota.
// It also tells the timeline of lost sessions, and marks rare messages.
//
// Thread-safety: none, except that a thread of the client calls Inspect.
#pragma once

#include <map>
#include <set>
#include <utility>

#include "tests/sim/service/cluster.h"
#include "tests/sim/service/quota_watch.h"

namespace cairn::sim::service {

class MasterWatch {
 public:
  explicit MasterWatch(Cluster* cluster);

  void Inspect(NodeId node, client::ClientImpl& client, const Site& site);

 private:
  void OnRequest(const proto::Request& request);
  void OnOutput(NodeId client, const proto::MasterMessage& message);
  void CheckCommitted(const proto::MasterMessage& message);
  void LookForever();
  void LookAtSessions();
  void CheckCuts(const proto::Reply& reply);
  void CheckRecalls();
  void CheckTombstones(InodeId inode);
  void CheckLease(NodeId client, InodeId inode);
  // Null while it does not know what it has given out.
  master::TestMaster* SettledLeader(InodeId inode);

  std::map<std::pair<uint64_t, InodeId>, uint64_t>
      cut_at_;  // by incarnation: a log index at which it was pending
  Cluster& cluster_;
  World& world_;
  QuotaWatch quota_{&cluster_};
  std::map<NodeId, SessionId> sessions_;
  std::map<const Connection*, SessionId> sessions_at_;
  std::map<NodeId, SessionId> asking_;  // the newest with a request: a late hello opens one that nobody uses
  std::map<NodeId, uint64_t> greeted_by_;  // incarnations of the master
  std::set<SessionId> ended_;
  std::set<std::pair<uint64_t, uint64_t>> lapses_;             // by incarnation of the master
  std::map<std::pair<SessionId, uint64_t>, int64_t> recalls_;  // by session and lease: unanswered since
};

}  // namespace cairn::sim::service
