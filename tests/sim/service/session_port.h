// The data path's calls to the master, over the simulated session. Each suspends its fiber until the reply
// arrives, the session is lost or the process is gone.
//
// Thread-safety: none.
#pragma once

#include <vector>

#include "client/layout/master_port.h"
#include "tests/sim/service/chunk_watch.h"
#include "tests/sim/service/fiber_executor.h"
#include "tests/sim/service/session.h"

namespace cairn::sim::service {

class SessionPort final : public client::MasterPort {
 public:
  using Places = std::vector<client::ChunkPlace>;

  SessionPort(World* world, ClientSession* session, FiberExecutor* fibers, ChunkWatch* watch)
      : world_(*world), session_(*session), fibers_(*fibers), watch_(*watch) {}

  Result<Places> Announce(InodeId inode, Epoch lease, uint64_t first, uint32_t count,
                          const std::vector<client::SealedChunk>& seals) override;
  Result<Places> Layout(InodeId inode, uint64_t first, uint32_t count) override;
  Result<Places> ExistingChunks(InodeId inode, uint64_t first, uint32_t count) override;
  Result<client::ChunkPlace> ChunkTrouble(InodeId inode, ChunkId chunk, Epoch epoch,
                                          const std::vector<client::MemberFailure>& members,
                                          bool need_replacement) override;

 private:
  // Sends all requests at once. Returns the first error, or the places in the replies.
  Result<Places> Ask(InodeId inode, std::vector<proto::Request> requests);

  World& world_;
  ClientSession& session_;
  FiberExecutor& fibers_;
  ChunkWatch& watch_;
};

}  // namespace cairn::sim::service
