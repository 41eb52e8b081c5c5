// What one master knows about the replicated log and the other masters.
//
// Thread-safety: values.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "common/status.h"
#include "master/replication/member_view.h"

namespace cairn::master {

enum class MasterRole : uint8_t {
  kJoining,    // has not reached etcd yet, or waits for a log or for its name
  kNeedsSeed,  // its store is empty or too old
  kStandby,
  kLeader,
  kRefused,  // waits for an operator; checked again at every step
};

struct ReplicationView {
  MasterRole role = MasterRole::kJoining;
  std::string reason;           // why this master does not serve; empty while it leads
  Status etcd;                  // not ok while etcd is unreachable, without a quorum or full
  proto::LogIdentity identity;  // with the shared secrets; empty until this master may join the log
  uint64_t epoch = 0;
  proto::LogPosition end;      // of the log
  proto::LogPosition applied;  // of this store
  std::string leader;          // empty if none is known to be alive
  std::string leader_address;
  bool gave_way = false;  // its store is of an unused cluster, which has given way to another
  bool uses_tails = false;
  std::string why_no_tails;               // only the leader knows
  std::vector<MemberView> members;        // by name, this master included
  std::vector<std::string> seed_sources;  // addresses, the best first; may be empty for a while
};

}  // namespace cairn::master
