// The target's side of a copy that chunkservers make: one call of FileData::CopyParts.
//
// A piece of the source (at most a slot of the target) is staged at all members of its target chunk, several
// pieces at a time. As soon as W of them answered with the same checksums the piece is a mutation like any
// other, in the order of the range: numbered, sent to all members, done at W. A piece that cannot be staged
// ends the copy before it; the caller copies it in another way.
//
// Thread-safety: used by one thread, which holds the file lock except while it waits.
#pragma once

#include <cstdint>
#include <deque>
#include <memory>
#include <span>
#include <vector>

#include "client/copy/copy_part.h"
#include "client/copy/copy_stager.h"
#include "client/io/data_options.h"
#include "client/io/monitor.h"
#include "client/layout/file_shape.h"
#include "client/layout/lease_state.h"
#include "client/write/announcer.h"
#include "client/write/chunk_table.h"
#include "client/write/file_writer.h"
#include "client/write/flusher.h"
#include "client/write/write_failures.h"

namespace cairn::client {

class PartsCopy {
 public:
  struct Request {
    uint64_t offset = 0;
    std::span<const CopyPart> parts;
    TimeSpec now;
    CopyMode mode;
  };

  PartsCopy(const Request& request, const FileDataOptions& options, FileMonitor& monitor,
            const FileShape& shape, const LeaseState& lease, ChunkTable& chunks, WriteFailures& failures,
            Announcer& announcer, Flusher& flusher, FileWriter& writer, CopyStager& stager);

  // Call once. Returns the bytes copied.
  Result<uint64_t> Run() CAIRN_REQUIRES(FileRole::kLock);

 private:
  struct Piece {
    uint64_t offset = 0;
    uint64_t length = 0;
    std::shared_ptr<StagedPiece> staged;  // null: a hole
  };
  struct Written {
    uint64_t index = 0;  // of the chunk
    uint64_t number = 0;
    uint64_t bytes = 0;
  };

  Result<uint64_t> CopyFrom(uint64_t offset) CAIRN_REQUIRES(FileRole::kLock);
  Result<uint64_t> Interrupted(uint64_t offset) const CAIRN_REQUIRES(FileRole::kLock);
  bool Room(uint64_t bytes) CAIRN_REQUIRES(FileRole::kLock);
  bool Issue() CAIRN_REQUIRES(FileRole::kLock);
  bool AllStaged() CAIRN_REQUIRES(FileRole::kLock);
  bool SharesQuorum(const StagedPiece& piece, bool hopeful) const CAIRN_REQUIRES(FileRole::kLock);
  bool MayWrite(const StagedPiece& piece) CAIRN_REQUIRES(FileRole::kLock);
  Result<bool> WriteReady() CAIRN_REQUIRES(FileRole::kLock);

  const FileDataOptions& options_;
  FileMonitor& monitor_;
  const FileShape& shape_;
  const LeaseState& lease_;
  ChunkTable& chunks_;
  WriteFailures& failures_;
  Announcer& announcer_;
  Flusher& flusher_;
  FileWriter& writer_;
  CopyStager& stager_;

  const Request request_;
  size_t part_ = 0;  // the next to be asked for
  uint64_t in_part_ = 0;
  uint64_t issued_to_;
  uint64_t written_to_;
  uint64_t data_to_ = 0;         // the end of the last written piece that is no hole
  bool ended_ = false;           // a part has to be copied in another way
  std::deque<Piece> pieces_;     // asked for
  std::deque<Written> written_;  // in the log; those that are done go
  std::vector<std::shared_ptr<StagedPiece>> partly_staged_;  // written before every member had staged them
  uint64_t under_way_ = 0;                                   // bytes of both
  int64_t agreed_ns_ = 0;  // since when a quorum has staged the next piece, or with at_once everything
  bool has_laggard_ = false;
};

}  // namespace cairn::client
