// Takes members that were left out of a chunk back while it is being written.
//
//   1. The member is probed with flushes; one that was too slow only after its pause (Laggards).
//   2. When it answers, the master is asked to run the configuration procedure with the same members.
//   3. The new configuration arrives as for a replacement (Membership::ApplyConfiguration).
//
// Until the master answers, the epoch may end at any moment, so nothing is sealed in it: the master would
// refuse that seal, and the lease would end with data buffered. For the same reason the client starts the
// procedure, and only for a chunk that it has begun and is not sealing.
//
// Thread-safety: guarded by the file lock (client/io/monitor.h).
#pragma once

#include <cstdint>
#include <span>
#include <vector>

#include "client/io/data_options.h"
#include "client/io/monitor.h"
#include "client/io/server_caller.h"
#include "client/io/server_directory.h"
#include "client/layout/file_shape.h"
#include "client/layout/lease_state.h"
#include "client/layout/master_port.h"
#include "client/write/chunk_state.h"
#include "client/write/chunk_table.h"
#include "client/write/membership.h"
#include "client/write/write_buffer.h"
#include "client/write/write_events.h"

namespace cairn::client {

class TakeBack {
 public:
  TakeBack(InodeId inode, const FileDataOptions& options, const ServerDirectory& servers, MasterPort& master,
           FileMonitor& monitor, const FileShape& shape, WriteEvents& events, const ServerCaller& caller,
           const LeaseState& lease, ChunkTable& chunks, WriteBuffer& buffer, Membership& membership);

  // Sends the probes that are due.
  void ProbeLeftOut(ChunkState& chunk, int64_t now) CAIRN_REQUIRES(FileRole::kLock);

 private:
  struct TakeBackRequest {
    uint64_t attachment = 0;
    ChunkId chunk;
    Epoch epoch;
    std::vector<MemberFailure> left_out;
    ServerId server;  // of these, the one that answers again
  };

  bool MayTakeBack(const ChunkState& chunk) const CAIRN_REQUIRES(FileRole::kLock);
  void OnProbed(uint64_t attachment, ChunkId id, ServerId server, const Status& transport,
                std::span<const std::byte> meta) CAIRN_EXCLUDES(FileRole::kLock);
  void AskBack(TakeBackRequest request) CAIRN_REQUIRES(FileRole::kLock);
  void AskAgain(const TakeBackRequest& request) CAIRN_EXCLUDES(FileRole::kLock);
  void OnTakeBackAnswer(const TakeBackRequest& request, const Result<ChunkPlace>& place)
      CAIRN_EXCLUDES(FileRole::kLock);

  const InodeId inode_;
  const FileDataOptions& options_;
  const ServerDirectory& servers_;
  MasterPort& master_;
  FileMonitor& monitor_;
  const FileShape& shape_;
  WriteEvents& events_;
  const ServerCaller& caller_;
  const LeaseState& lease_;
  ChunkTable& chunks_;
  WriteBuffer& buffer_;
  Membership& membership_;
};

}  // namespace cairn::client
