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

// Chunks [first, first + count) of a file.
struct ChunkRange {
  uint64_t first = 0;
  uint32_t count = 0;
  bool ahead = false;  // nothing waits to be written there, so a frozen chunk is not forked
};

// Bytes [begin, end) of a file: one append over several chunks.
struct AppendSpan {
  uint64_t begin = 0;
  uint64_t end = 0;
};

class MasterPort {
 public:
  virtual ~MasterPort() = default;
  // `seals` have not been told yet; they reach the master before the announcement, which may open those
  // chunks again.
  virtual Result<std::vector<ChunkPlace>> Announce(InodeId inode, Epoch lease, uint64_t first, uint32_t count,
                                                   const std::vector<SealedChunk>& seals) = 0;
  // As Announce, with one result per range. An implementation may send all requests before it waits. If the
  // seals may not have arrived, the first result is an error.
  virtual std::vector<Result<std::vector<ChunkPlace>>> AnnounceEach(InodeId inode, Epoch lease,
                                                                    const std::vector<ChunkRange>& ranges,
                                                                    std::vector<SealedChunk> seals) {
    std::vector<Result<std::vector<ChunkPlace>>> results;
    results.reserve(ranges.size());
    for (const ChunkRange& range : ranges) {
      results.push_back(Announce(inode, lease, range.first, range.count, seals));
      if (results.back().ok()) seals.clear();
    }
    return results;
  }
  // Replaces the appends that a recovery keeps entirely or not at all. An older master ignores them.
  virtual Status DeclareAppends(InodeId inode, Epoch lease, const std::vector<AppendSpan>& spans) {
    return Status::Ok();
  }
  virtual Result<std::vector<ChunkPlace>> Layout(InodeId inode, uint64_t first, uint32_t count) = 0;
  // The first `count` chunks that exist from `first` on, however far apart; fewer: there are no more.
  virtual Result<std::vector<ChunkPlace>> ExistingChunks(InodeId inode, uint64_t first, uint32_t count) = 0;
  // need_replacement: waits for the new configuration. Otherwise only a report; returns soon.
  virtual Result<ChunkPlace> ChunkTrouble(InodeId inode, ChunkId chunk, Epoch epoch,
                                          const std::vector<MemberFailure>& members,
                                          bool need_replacement) = 0;
  // False once the session has learnt that the file's write lease is gone.
  virtual bool HasWriteLease(InodeId inode) { return true; }
  // Whether the master is disconnected or silent, or the session's leases have lapsed. Unlike the other
  // methods it never blocks, and is called with the file lock held.
  virtual bool Away() const { return false; }
  // How often the master has said that a fork for this client advances. Called like Away.
  virtual uint64_t ForkAdvances() const { return 0; }
};

}  // namespace cairn::client
