// What FileData needs from the master; implemented over the session. Calls block; bounded by the client's
// timeouts.
//
// Thread-safety: called from any thread, never with a lock of the data path held.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "client/layout/chunk_place.h"
#include "common/status.h"

namespace cairn::client {

struct MemberFailure {
  ServerId server;
  Status status;
  std::optional<uint64_t> confirmed_seq = std::nullopt;  // as in replication::MemberProblem
};

class MasterPort {
 public:
  virtual ~MasterPort() = default;
  // `seals` have not been told yet; they reach the master before the announcement, which may open those
  // chunks again.
  virtual Result<std::vector<ChunkPlace>> Announce(InodeId inode, Epoch lease, uint64_t first, uint32_t count,
                                                   const std::vector<SealedChunk>& seals) = 0;
  virtual Result<std::vector<ChunkPlace>> Layout(InodeId inode, uint64_t first, uint32_t count) = 0;
  // The first `count` chunks that exist from `first` on, however far apart; fewer: there are no more.
  virtual Result<std::vector<ChunkPlace>> ExistingChunks(InodeId inode, uint64_t first, uint32_t count) = 0;
  // need_replacement: waits for the new configuration. Otherwise only a report; returns soon.
  virtual Result<ChunkPlace> ChunkTrouble(InodeId inode, ChunkId chunk, Epoch epoch,
                                          const std::vector<MemberFailure>& members,
                                          bool need_replacement) = 0;
};

}  // namespace cairn::client
