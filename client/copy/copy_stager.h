// Has the members of a target chunk fetch pieces of a copy's source, and collects their replies.
//
// If staging fails, the client reads and sends the bytes, as it does for a source whose size changes. If the
// bytes of a numbered mutation then exist nowhere, it gives up the lease with EIO. Within one file a whole 8
// MiB step is staged first, because writing changes the source's stamp.
//
// Thread-safety: guarded by the file lock (client/io/monitor.h).
#pragma once

#include <cstdint>
#include <memory>
#include <span>

#include "client/copy/copy_part.h"
#include "client/io/data_options.h"
#include "client/io/monitor.h"
#include "client/io/server_caller.h"
#include "client/io/server_directory.h"
#include "client/read/replica_ranker.h"
#include "client/write/chunk_state.h"
#include "client/write/chunk_table.h"
#include "client/write/mutation_sender.h"

namespace cairn::client {

class CopyStager {
 public:
  CopyStager(const FileDataOptions& options, const ServerDirectory& servers, FileMonitor& monitor,
             const ServerCaller& caller, ChunkTable& chunks, MutationSender& sender, ReplicaRanker& ranker);

  // Asks every member of the target chunk to fetch a piece of `part`. Precondition: the chunk is open for
  // writing.
  std::shared_ptr<StagedPiece> Stage(ChunkState& chunk, const CopyPart& part, uint64_t part_offset,
                                     uint64_t in_chunk, uint32_t length) CAIRN_REQUIRES(FileRole::kLock);

 private:
  void OnStaged(const std::shared_ptr<StagedPiece>& piece, ServerId server, const Status& transport,
                std::span<const std::byte> meta) CAIRN_EXCLUDES(FileRole::kLock);

  const FileDataOptions& options_;
  const ServerDirectory& servers_;
  FileMonitor& monitor_;
  const ServerCaller& caller_;
  ChunkTable& chunks_;
  MutationSender& sender_;
  ReplicaRanker& ranker_;
};

}  // namespace cairn::client
