// What the index knows of one chunk, and of one segment.
// Thread-safety: values.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "chunkserver/store/record.h"
#include "chunkserver/store/segment_log.h"
#include "common/replication/replica.h"

namespace cairn::chunkserver {

struct ChunkEntry {
  replication::ReplicaState state;
  Damage damage = Damage::kNone;
  uint64_t quarantine_until = 0;  // not 0: erased, out of sight, bytes kept until then
  uint32_t first_segment = 0;     // the oldest segment that may hold records of this chunk
  uint16_t ordinal = 0;           // of the newest record
  LogPosition last_begin;         // the newest record of the chunk, which carries its state
  LogPosition last_end;
  LogPosition map_at;      // the newest kMap or kErase record of the chunk: nothing before it matters
  uint64_t end_block = 0;  // no extent reaches beyond it
  // The newest accepted stamp known to be on disk follows from: last_end is synced -> state.accepted; else
  // pending_end is synced -> pending; else durable.
  Stamp durable;
  Stamp pending;
  LogPosition pending_end;
  replication::Lineage lineage;
  uint32_t map_bytes = 0;  // in a family: of the record at map_at
  bool operator==(const ChunkEntry&) const = default;
};

Stamp DurableStamp(const ChunkEntry& entry, LogPosition synced);
// The entry after `record`, which lies at `place`.
ChunkEntry NextEntry(const ChunkEntry* old, const Record& record, const SegmentLog::Place& place);

// A record that changes nothing.
Record StateOf(ChunkId chunk, const ChunkEntry& entry);

std::string EncodeEntry(const ChunkEntry& entry);
std::optional<ChunkEntry> DecodeEntry(std::string_view text);
std::string EncodeExtent(const Extent& extent);  // all but the block number, which is in the key
std::optional<Extent> DecodeExtent(uint64_t block, std::string_view text);

// What remains of an erased chunk while older records of it may still lie in segments: without it, an index
// that is built again from the segments would bring the chunk back.
struct Grave {
  LogPosition erased_at;
  uint32_t first_segment = 0;  // they are in these
  uint32_t last_segment = 0;
};

inline constexpr uint64_t kMovedHeadBytes = kRecordHeaderBytes + 24;  // of a record with one extent of one block

// What a segment holds. Shared bytes count once. A family's extents are moved together and do not count; its maps do, as so many heads.
struct SegmentUse {
  uint64_t bytes = 0;    // that extents refer to; the rest of its payload is dead
  uint64_t extents = 0;  // that refer to them. Each needs the head of a record, wherever its bytes are
  uint64_t payload = 0;  // written to it, dead or alive
  uint64_t end = 0;      // the file is at least this long; 0 from older versions
  bool operator==(const SegmentUse&) const = default;
};
using SegmentUses = std::map<uint32_t, SegmentUse>;

}  // namespace cairn::chunkserver
