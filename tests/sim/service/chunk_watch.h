// Infers from the messages of a client's data path which chunks it has open, and marks the rare paths that
// depend on that. Production code thus needs no hooks for the simulator.
//
// Thread-safety: none.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <span>
#include <vector>

#include "client/layout/chunk_place.h"
#include "common/wire/messages.h"
#include "tests/sim/world.h"

namespace cairn::sim::service {

class ChunkWatch {
 public:
  explicit ChunkWatch(World* world) : world_(*world) {}

  void OnPlaces(InodeId inode, const std::vector<client::ChunkPlace>& places);
  void OnRequest(wire::MessageType type, std::span<const std::byte> meta);
  void OnWritten(InodeId inode, uint64_t index, uint64_t token) {
    files_[inode].writes[index].push_back(token);
  }
  // The application shrinks the file to `chunks` chunks.
  void OnShrink(InodeId inode, uint64_t chunks);
  void OnDetached(InodeId inode) { files_.erase(inode); }

  // Of all configurations that the client has heard of.
  uint32_t lowest_write_quorum() const { return lowest_write_quorum_; }
  // Under the present lease.
  uint64_t Shrinks(InodeId inode) { return files_[inode].shrinks; }
  // The writes to chunks that were not sealed since: their writer hears of it if they are lost.
  std::vector<uint64_t> UnsealedWrites(InodeId inode);

 private:
  struct Place {
    InodeId inode;
    uint64_t index = 0;
    bool overlong = false;  // the master says that replicas have more than belongs to the file
  };
  struct File {
    std::set<uint64_t> open;                           // indexes of chunks
    std::map<uint64_t, std::vector<uint64_t>> writes;  // tokens, by index
    uint64_t shrinks = 0;
  };

  void OnMutation(const replication::Mutation& mutation);
  void OnSeal(ChunkId chunk);

  World& world_;
  std::map<ChunkId, Place> places_;
  std::map<InodeId, File> files_;
  uint32_t lowest_write_quorum_ = UINT32_MAX;
};

}  // namespace cairn::sim::service
