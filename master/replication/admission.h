// Decides what a master does with its store, given what etcd holds. A store that may hold the only copy of a
// change is never replaced.
//
//   store                                  etcd                              the master
//   not of the cluster in cluster-key.id   empty                             waits
//   empty, or a single master's            empty                             marks its store, founds the log
//   a single master's                      closed by leaving or recovery     founds a new log (*)
//   empty, or replicated                   closed                            waits
//   empty                                  a log                             seeds
//   of this log                            has the next batch                follows
//   of this log                            has trimmed the next batch        seeds
//   of the preceding log, within its end   a log                             seeds
//   replicated                             empty, behind, other checksums    refuses
//   any other                              a log                             refuses
//
// (*) It waits instead if it left its log at another position than the store that was chosen last.
//
// Thread-safety: pure functions.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "master/replication/log_client.h"
#include "master/store/meta_store.h"

namespace cairn::master {

struct StoreFacts {
  Uuid cluster;
  proto::LogPosition position;
  bool blank = false;     // holds no file system
  bool founding = false;  // see kFoundingKey
  uint32_t feature_level = 0;
  std::optional<std::string> left_log;  // see kLeftLogKey
};

Result<StoreFacts> ReadStoreFacts(const MetaStore& store);

struct LogAdmission {
  enum class Action : uint8_t {
    kFollow,
    kFound,
    kSeed,
    kWait,  // for another master to found the log
    kRefuse,
    kStayOut,  // the log is another cluster's: not even a member record is written
  };
  Action action = Action::kFollow;
  std::string reason;
};

LogAdmission AdmitToLog(const StoreFacts& store, const LogState& state);

// Why a master with these marks must not found `cluster`, with `advice`; empty if it may.
std::string FoundingObstacle(Uuid cluster, const std::vector<ClusterMark>& marks, std::string_view advice);

// A member that has applied more than the log holds, which shows that etcd was restored; or nullptr.
const proto::LogMember* MemberAheadOfLog(const LogState& state);
// Whether the store holds changes that neither etcd nor the listed tails have.
bool IsAheadOfLog(const proto::LogPosition& store, const proto::LogHead& head);

}  // namespace cairn::master
