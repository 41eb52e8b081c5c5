// Sends submitted mutations to the members and feeds their replies to the chunk's ChunkWriter. Requests go to
// the transport under the file lock, so that they leave in order of seq.
//
// A staged mutation (staged_piece.h) cannot be sent to a member until that member has staged the bytes or
// they have been fetched for it. It holds back later mutations for that member alone, which is dropped like
// any laggard if this takes too long.
//
// The payload of a bulk write that goes to several members at once is relayed (client/relay). Each member
// still gets its own request and answers it. One whose payload is lost or damaged is sent the mutation again.
//
// Thread-safety: guarded by the file lock (client/io/monitor.h).
#pragma once

#include <cstdint>
#include <memory>
#include <span>
#include <variant>

#include "client/io/data_options.h"
#include "client/io/monitor.h"
#include "client/io/server_caller.h"
#include "client/layout/lease_state.h"
#include "client/write/chunk_state.h"
#include "client/write/chunk_table.h"
#include "client/write/membership.h"
#include "client/write/write_events.h"
#include "client/write/write_failures.h"

namespace cairn::client {

class RelaySender;

class MutationSender {
 public:
  MutationSender(InodeId inode, const FileDataOptions& options, DataCounters& counters, FileMonitor& monitor,
                 WriteEvents& events, const ServerCaller& caller, LeaseState& lease, ChunkTable& chunks,
                 WriteFailures& failures, Membership& membership, RelaySender* relay);

  // Precondition of all three: the chunk has a writer.
  void SendReady(ChunkState& chunk) CAIRN_REQUIRES(FileRole::kLock);
  // Sends what was held back, as far as that is possible now.
  void SendHeld(ChunkState& chunk, ServerId server) CAIRN_REQUIRES(FileRole::kLock);
  void SendAllHeld(ChunkState& chunk) CAIRN_REQUIRES(FileRole::kLock);

 private:
  // The bytes themselves, or the token under which the member staged them, or that of a relayed payload.
  using Payload = std::variant<net::SharedBytes, uint64_t, Uuid>;

  // `sends` are of one mutation.
  void SendTogether(ChunkState& chunk, std::span<const replication::ChunkWriter::Send> sends)
      CAIRN_REQUIRES(FileRole::kLock);
  void Send(ChunkState& chunk, const replication::ChunkWriter::Send& send) CAIRN_REQUIRES(FileRole::kLock);
  void SendMutation(ChunkState& chunk, const replication::ChunkWriter::Send& send,
                    const LoggedMutation& logged, Payload payload) CAIRN_REQUIRES(FileRole::kLock);
  void OnMutateDone(ChunkId id, const replication::ChunkWriter::Send& send, uint64_t taken_back,
                    wire::MessageType type, const Status& transport, std::span<const std::byte> meta)
      CAIRN_EXCLUDES(FileRole::kLock);
  void TakeBackSends(ChunkState& chunk, ServerId server) CAIRN_REQUIRES(FileRole::kLock);
  void FetchStaged(const std::shared_ptr<StagedPiece>& piece) CAIRN_REQUIRES(FileRole::kLock);
  void OnStagedFetched(const std::shared_ptr<StagedPiece>& piece, const Status& transport,
                       std::span<const std::byte> meta, net::SharedBytes data)
      CAIRN_EXCLUDES(FileRole::kLock);
  void FindStagedEpoch(const std::shared_ptr<StagedPiece>& piece, const Status& why)
      CAIRN_REQUIRES(FileRole::kLock);
  void StagedFetchFailed(const std::shared_ptr<StagedPiece>& piece, const Status& why)
      CAIRN_REQUIRES(FileRole::kLock);

  const InodeId inode_;
  const FileDataOptions& options_;
  DataCounters& counters_;
  FileMonitor& monitor_;
  WriteEvents& events_;
  const ServerCaller& caller_;
  LeaseState& lease_;
  ChunkTable& chunks_;
  WriteFailures& failures_;
  Membership& membership_;
  RelaySender* const relay_;  // may be null

  bool relaying_ CAIRN_GUARDED_BY(FileRole::kLock) = false;  // some write of this file was relayed
};

}  // namespace cairn::client
