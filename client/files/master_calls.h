// Blocking requests to the master: adds credentials, syncs its log, and serves the data path as its
// MasterPort.
//
// Thread-safety: any thread except the session's reader, which delivers the replies.
#pragma once

#include <cstdint>
#include <functional>
#include <vector>

#include "client/cache/lease_cache.h"
#include "client/data/file_data.h"
#include "client/session/session.h"

namespace cairn::client {

// Whether the request was refused for a transient reason.
bool WorthAnotherTry(const Status& status);

class MasterCalls final : public MasterPort {
 public:
  using OnReplyFn = std::function<void(const proto::Reply&)>;  // see CallOptions::on_reply

  MasterCalls(Session* session, LeaseCache* cache);

  // Sends on behalf of `caller`; with groups when the master asks for them.
  Result<proto::Reply> CallAs(const Caller& caller, proto::Request request, OnReplyFn on_reply = nullptr);
  // For the client's own requests: leases, layouts and commits.
  Result<proto::Reply> CallSystem(proto::Request request, OnReplyFn on_reply = nullptr,
                                  int64_t timeout_ms = 0);

  // Waits until the master's log is on its disk.
  Status Sync();
  // The same in two steps, so that other disks can work meanwhile.
  Result<Session::Ticket> BeginSync();
  Status EndSync(const Result<Session::Ticket>& sync);
  // An error, once, after the master lost changes of this client for good.
  Status TellLostCommands();

  Result<std::vector<ChunkPlace>> Announce(InodeId inode, Epoch lease, uint64_t first, uint32_t count,
                                           const std::vector<SealedChunk>& seals) override;
  std::vector<Result<std::vector<ChunkPlace>>> AnnounceEach(InodeId inode, Epoch lease,
                                                            const std::vector<ChunkRange>& ranges,
                                                            std::vector<SealedChunk> seals) override;
  Status DeclareAppends(InodeId inode, Epoch lease, const std::vector<AppendSpan>& spans) override;
  Result<std::vector<ChunkPlace>> Layout(InodeId inode, uint64_t first, uint32_t count) override;
  Result<std::vector<ChunkPlace>> ExistingChunks(InodeId inode, uint64_t first, uint32_t count) override;
  Result<ChunkPlace> ChunkTrouble(InodeId inode, ChunkId chunk, Epoch epoch,
                                  const std::vector<MemberFailure>& members, bool need_replacement) override;
  bool HasWriteLease(InodeId inode) override { return cache_->Lease(inode).kind == LeaseKind::kWrite; }
  bool Away() const override { return session_->Away(); }
  uint64_t ForkAdvances() const override { return session_->fork_advances(); }

 private:
  Result<proto::Reply> SendAs(const Caller& caller, proto::Request request, OnReplyFn on_reply);

  Session* const session_;
  LeaseCache* const cache_;
};

}  // namespace cairn::client
