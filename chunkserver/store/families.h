// The part of the index that knows which replicas may share blocks. Two replicas share a block only if they
// are in one family and have it at the same number, and only a map record makes them do so. There are no
// reference counts: who has a block is looked up in the members' extents.
//
// - A fork takes its source's extents and writes its map under one hold of the write lock, because nothing
//   pins them against reclaiming.
// - Before punching, a segment's families are looked up after the chunks that wrote it. Otherwise a fork in
//   between would be missed.
// - Every map repeats the lineage, because earlier maps are reclaimed.
// - A fork inherits its source's oldest segment, whose loss must mark the fork as damaged too.
//
// Thread-safety: any thread. Answers hold for as long as the caller has the write lock.
#pragma once

#include <map>
#include <vector>

#include "chunkserver/store/chunk_entry.h"

namespace cairn::chunkserver {

class Index;
class IndexDb;
struct IndexBatch;

struct Family {
  LogPosition newest_map;        // what was written behind it belongs to one member
  std::vector<ChunkId> members;  // ascending; also those in quarantine
};

class Families {
 public:
  // A replica's family and extents: those that a record takes away, or those that it puts in.
  struct Side {
    ChunkId family;
    const std::vector<Extent>& extents;
  };

  Families(IndexDb& db, const Index& index) : db_(db), index_(index) {}

  Result<Family> Find(ChunkId family) const;
  // Those that may share blocks in the segment, ascending.
  Result<std::vector<ChunkId>> In(uint32_t segment) const;
  Result<bool> MayShareIn(uint32_t segment, ChunkId family) const;
  Result<bool> MayShare(const Side& replica) const;

  // Per segment, how many more bytes the chunk will share with others once a record is applied.
  Result<std::map<uint32_t, int64_t>> SharedGrowth(ChunkId chunk, const Side& dropped, const Side& put) const;
  // For a map or an erasure at `at`.
  Status Enroll(const Record& record, ChunkId former_family, LogPosition at, IndexBatch* batch) const;

 private:
  struct Block;

  static std::vector<Block> BlocksOf(const std::vector<Extent>& extents);
  // Those of `blocks` that another member has.
  Result<std::vector<Block>> SharedAmong(ChunkId chunk, ChunkId family, std::vector<Block> blocks) const;
  Result<std::vector<Extent>> ExtentsAround(ChunkId member, const std::vector<Block>& blocks) const;

  IndexDb& db_;
  const Index& index_;
};

}  // namespace cairn::chunkserver
