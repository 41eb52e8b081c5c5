// Reads each range from several replicas, past every cache of the client, and returns what they agree on.
//
//   ask as many as the quorum -> one fails or is silent: ask another -> they differ: ask all
//
// A read that waits for a replica gives way to a recall with kLeaseLost: the writer may not need that
// replica.
//
// Thread-safety: immutable; called with the file lock, which it releases while it waits.
#pragma once

#include <cstdint>
#include <memory>
#include <span>

#include "client/io/data_options.h"
#include "client/io/monitor.h"
#include "client/io/server_caller.h"
#include "client/layout/file_shape.h"
#include "client/layout/layout_cache.h"
#include "client/layout/lease_state.h"
#include "client/layout/master_port.h"
#include "client/read/file_reader.h"
#include "client/read/quorum_read.h"
#include "client/read/read_deadline.h"
#include "client/read/replica_ranker.h"
#include "client/read/replica_tally.h"
#include "client/write/flusher.h"
#include "client/write/write_view.h"

namespace cairn::client {

class QuorumReader {
 public:
  struct Deps {
    InodeId inode;
    const FileDataOptions& options;
    DataCounters& counters;
    MasterPort& master;
    FileMonitor& monitor;
    const FileShape& shape;
    const ServerCaller& caller;
    const LeaseState& lease;
    LayoutCache& layout;
    Flusher& flusher;
    WriteView& view;
    ReplicaRanker& ranker;
    const FileReader& reader;
  };

  explicit QuorumReader(const Deps& deps) : deps_(deps) {}

  Result<size_t> Read(uint64_t offset, std::span<std::byte> buffer, QuorumRead& read) const
      CAIRN_REQUIRES(FileRole::kLock);

 private:
  struct Round;
  using RoundRef = std::shared_ptr<Round>;

  // A piece lies within one chunk.
  Status ReadPiece(uint64_t offset, std::span<std::byte> out, QuorumRead& read) const
      CAIRN_REQUIRES(FileRole::kLock);
  Status TryPiece(uint64_t offset, std::span<std::byte> out, QuorumRead& read, ReadDeadline& deadline) const
      CAIRN_REQUIRES(FileRole::kLock);
  Result<ReplicaTally> Collect(const RoundRef& round, std::span<std::byte> out, ReadDeadline& deadline) const
      CAIRN_REQUIRES(FileRole::kLock);
  void AskNext(const RoundRef& round) const CAIRN_REQUIRES(FileRole::kLock);
  void Note(const ReadSource& source, ChunkFindings found, QuorumRead& read) const
      CAIRN_REQUIRES(FileRole::kLock);

  const Deps deps_;
};

}  // namespace cairn::client
