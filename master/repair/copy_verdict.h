// Decides what becomes of a copy that its chunk's record does not list.
//
// Thread-safety: pure functions.
#pragma once

#include <cstdint>

#include "common/replication/types.h"
#include "common/service_rules.h"
#include "proto/cairn/state.pb.h"

namespace cairn::master {

// How a copy's version compares with the seal.
enum class CopyAge : uint8_t {
  kOlder,       // or damaged, or in another form
  kLikelySame,  // as many writes, under an earlier epoch: only a comparison can tell
  kSame,
  kDiverged,  // more writes under an earlier epoch: it came too late after a restore
  kNewer,     // from a configuration that never became active, or one that the record has lost
};
CopyAge AgeOfCopy(const replication::ReplicaInfo& copy, const proto::ChunkRecord& record,
                  ServiceRules rules = {});

// Of a copy whose chunk is deleted or unknown.
struct StrayFacts {
  bool record_may_return = false;  // the delete is not on disk, or clients may bring the log's end back
  bool file_may_adopt = false;     // after a metadata restore
};

// Of a copy whose chunk has other members.
struct SurplusFacts {
  CopyAge age = CopyAge::kOlder;
  bool sealed = false;
  bool in_work = false;          // its copies are being changed
  bool record_may_lag = false;   // a newer copy may hold writes that the record has lost
  bool returned = false;         // its server reported it on registering, so no move has just left it
  bool in_the_way = false;       // a fragment of a later conversion, over which none can be rebuilt
  uint32_t current_members = 0;  // that are up, and have confirmed the seal since they registered
  uint32_t replicas = 0;         // N of the record or of the policy, whichever is lower; k + m
  uint32_t write_quorum = 0;
  uint32_t data_fragments = 0;  // 0: replicas
};

enum class CopyVerdict : uint8_t {
  kKeep,  // and judge it again later
  kErase,
  kQuarantine,
  kReadmit,  // it may take a fuller member's place; otherwise it is erased
};

CopyVerdict JudgeStray(const StrayFacts& copy);
CopyVerdict JudgeSurplus(const SurplusFacts& copy);

}  // namespace cairn::master
