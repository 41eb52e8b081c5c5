// Reads the next piece of a copy from a snapshot of the store: the present values of the keys that the
// journal names, and then, until the checkpoint is complete, the next keys in order.
//
// No snapshot outlives its piece. What changes behind the scan comes with a later piece, so once the scan has
// ended, each piece that reaches the journal's end leaves the copy equal to its snapshot.
//
// Thread-safety: pure functions.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <utility>

#include "master/store/meta_store.h"
#include "proto/cairn/recovery.pb.h"

namespace cairn::master {

// What a copy lacks.
struct CopyPosition {
  using Key = std::pair<Family, std::string>;

  bool operator==(const CopyPosition&) const = default;

  uint64_t journal_from = 0;
  std::optional<Key> scan_from;  // null: the scan has ended
};

struct PieceContent {
  proto::CopyPieceHeader header;  // what it says of the store
  std::string changes;
  CopyPosition next;
};

// Takes about `max_bytes` of changes. kTrimmed if the snapshot is not of `history`. The caller makes sure
// that the journal reaches back to `position`.
Result<PieceContent> ReadPiece(const MetaReader& snapshot, uint64_t history, const CopyPosition& position,
                               size_t max_bytes);

}  // namespace cairn::master
