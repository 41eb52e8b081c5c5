// Counts the chunks of each set of servers, so that what their loss means is known without a scan.
// From feature level 11. Chunks from before are counted in the background, in the order of their ids.
//
// Thread-safety: as the store.
#pragma once

#include <cstdint>
#include <functional>
#include <vector>

#include "master/state/records.h"

namespace cairn::master {

// All of a chunk's record that decides whether it outlives a failure.
struct ReplicaSet {
  struct Member {
    ServerId server;
    bool current = false;
    auto operator<=>(const Member&) const = default;
  };

  static ReplicaSet Of(const proto::ChunkRecord& record);
  auto operator<=>(const ReplicaSet&) const = default;

  uint32_t replicas = 0;
  uint32_t write_quorum = 0;
  uint32_t data_fragments = 0;  // 0: not coded
  bool shares_blocks = false;   // so the bytes are an upper bound
  std::vector<Member> members;  // ascending
};

struct ChunkCount {
  uint64_t chunks = 0;
  uint64_t bytes = 0;  // on each member
};

// Without holes.
uint64_t StoredBytesPerMember(const proto::ChunkRecord& record);

// Call before the record is written. `after` is null if it is deleted.
void CountChunkChange(MetaTxn* txn, ChunkId chunk, const proto::ChunkRecord* after);
// Counts a few of the chunks from before level 11. False: there is nothing more to do at this level.
bool CountOlderChunks(MetaTxn* txn);
// Has all of them counted anew, because records were damaged.
void DistrustChunkCounts(MetaTxn* txn);

bool AllChunksCounted(const MetaReader& reader);
ChunkCount CountOfServer(const MetaReader& reader, ServerId server);
void ForEachReplicaSet(const MetaReader& reader,
                       const std::function<void(const ReplicaSet&, ChunkCount)>& visit);

}  // namespace cairn::master
