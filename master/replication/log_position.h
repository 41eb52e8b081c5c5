// What a store records about the replicated log. All keys are in family kMeta.
//
// Thread-safety: as the reader or transaction.
#pragma once

#include <string_view>

#include "master/store/meta_txn.h"
#include "proto/cairn/replicated_log.pb.h"

namespace cairn::master {

// Committed with every batch, and equal in stores that applied the same batches. A store that has it must not
// be served by a single master.
inline constexpr std::string_view kLogPositionKey = "log/position";
// Present from the moment a store is marked until its log is known to exist in etcd.
inline constexpr std::string_view kFoundingKey = "local/founding";
// The LogPosition at which the store left a log, until it founds another. A restored store always leaves its
// log.
inline constexpr std::string_view kLeftLogKey = "local/left_log";

inline bool IsReplicated(const MetaReader& reader) {
  return reader.Get(Family::kMeta, kLogPositionKey).has_value();
}

// The log id is 0 if the store is not replicated. Errors: the reader's, and kCorrupt.
Result<proto::LogPosition> ReadLogPosition(const MetaReader& reader);

inline void SetLogPosition(MetaTxn* txn, const proto::LogPosition& position) {
  txn->Put(Family::kMeta, kLogPositionKey, position.SerializeAsString());
}

// The position after an encoded batch that the leader of `epoch` appended at `before`.
proto::LogPosition PositionAfter(const proto::LogPosition& before, uint64_t epoch, std::string_view batch);

// The bytes of all batches up to there, with those that a store holds ahead.
uint64_t LogOffset(const proto::LogPosition& position);
void SetAhead(proto::LogPosition* position, uint64_t bytes, uint64_t epoch);
// How many batches up to `end` a store at `at` lacks.
uint64_t BatchesBehind(const proto::LogPosition& at, const proto::LogPosition& end);

// Makes the store a single master's again.
inline void DetachFromLog(MetaTxn* txn) {
  txn->Delete(Family::kMeta, kLogPositionKey);
  txn->Delete(Family::kMeta, kFoundingKey);
}

}  // namespace cairn::master
