// What the leader knows of the copies of the metadata, by chunkserver. It learns that by listing them.
//
// Thread-safety: core thread only.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>

#include "common/ids.h"
#include "master/copies/copy_plan.h"
#include "master/copies/piece_reader.h"
#include "proto/cairn/recovery.pb.h"

namespace cairn::master {

struct KnownCopy {
  // One whose label cannot be read may well be.
  bool complete() const { return header.checkpoint_bytes() != 0 || (bytes == 0 && kind == CopyKind::kStuck); }
  bool following() const { return kind == CopyKind::kFollowing; }
  bool usable() const { return following() && complete(); }

  CopyKind kind = CopyKind::kFollowing;
  uint64_t bytes = 0;
  std::string disk;
  bool leaving = false;
  std::string label;              // its last header as it was written; empty before the first piece
  proto::CopyPieceHeader header;  // the same
  CopyPosition position;
  // Of its last whole piece, as far as this leader knows it.
  uint64_t whole_log_index = 0;
  int64_t current_unix_seconds = 0;  // it has all changes until then
  std::optional<int64_t> read_ns;    // when that piece was read in this term
};

struct CopyHost {
  std::map<uint64_t, KnownCopy> copies;  // by id
  std::optional<int64_t> listed_for_ns;  // the registration under which they were listed; null: not yet
  int64_t next_listing_ns = 0;
  bool busy = false;  // one command at a time, from the reading of its piece on
  // After a failure.
  std::string problem;
  int64_t pause_ns = 0;
  int64_t retry_ns = 0;
  int64_t next_copy_ns = 0;
  int64_t worked_ns = 0;  // when it was last up without a problem
};

struct CopyTable {
  // It has every change that the journal has noted.
  bool IsCurrent(const KnownCopy& copy) const {
    return copy.usable() && copy.header.whole() && copy.position.journal_from > newest_change;
  }

  proto::CopyHistory history;  // as stored
  uint64_t newest_change = 0;  // the log index of the journal's last entry
  std::map<ServerId, CopyHost> hosts;
};

}  // namespace cairn::master
