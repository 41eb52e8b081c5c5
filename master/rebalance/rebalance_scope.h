// What a rebalancing is limited to: which servers give and take, and which chunks move.
//
// Moves stay among the servers of the scope; the others keep what they have, but are still looked at where a copy of theirs is in
// the way of a failure domain. A path chooses what moves, not what is evened out: servers are compared by all that they hold. A
// storage class does both, because disks of another class have nothing to do with it.
//
// Thread-safety: none; one owner.
#pragma once

#include <set>
#include <string>
#include <vector>

#include "common/ids.h"
#include "common/status.h"
#include "master/rebalance/rebalance_planner.h"
#include "master/servers/server_registry.h"
#include "master/store/meta_store.h"
#include "proto/cairn/state.pb.h"

namespace cairn::master {

// What a disk has for chunks: those that it holds and its room for more. What others keep on it counts as neither.
uint64_t CapacityOf(const proto::DiskInfo& disk);

class BalanceScope {
 public:
  BalanceScope() = default;
  explicit BalanceScope(const proto::RebalanceScope& scope) : scope_(scope) {}

  // kNotFound: a server, rack, zone or directory that is not there. kFailedPrecondition: fewer than two servers could take part; says
  // what keeps each of the others away.
  Status Check(const MetaReader& reader, const ServerRegistry& servers) const;
  // What is evened out in turn: each class that some server has beside other disks, then the rest.
  std::vector<BalanceScope> Parts(const MetaReader& reader, const ServerRegistry& servers) const;
  const std::string& storage_class() const { return scope_.storage_class(); }
  bool limits_files() const { return scope_.inode() != 0; }
  // Whether an earlier part has dealt with its chunks.
  bool LeavesOut(const proto::Policy& policy) const { return own_classes_.contains(policy.storage_class()); }
  // All servers, with their use as the scope counts it.
  std::vector<BalanceServer> Servers(const ServerRegistry& servers) const;
  // Those of its disks that count there.
  std::vector<proto::DiskInfo> Disks(const ServerInfo& server) const;
  // Of those, in their order. Empty unless the server can even some of them out, which it does without regard to files.
  std::vector<DiskFill> Fills(const ServerInfo& server) const;
  // May this chunk move at all?
  bool Covers(const MetaReader& reader, const proto::ChunkRecord& record, const proto::Policy& policy) const;
  // "between cs1, rack B; files below /scratch; storage class ssd"; empty: the whole cluster.
  std::string Text(const MetaReader& reader) const;

 private:
  bool limits_servers() const {
    return scope_.servers_size() + scope_.racks_size() + scope_.zones_size() > 0;
  }

  proto::RebalanceScope scope_;
  std::set<std::string> own_classes_;
  bool keeps_trash_ = false;
};

}  // namespace cairn::master
