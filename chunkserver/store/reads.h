// Reads replicas beside changes, and pins the bytes that are being read.
//
// Thread-safety: any thread, holding the locks that a method names.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <span>
#include <vector>

#include "chunkserver/store/edit.h"
#include "chunkserver/store/read_history.h"
#include "chunkserver/store/read_pins.h"
#include "chunkserver/store/store_files.h"
#include "common/net/buffer_pool.h"

namespace cairn::chunkserver {

class StoreReader final : public BlockReader {
 public:
  explicit StoreReader(StoreFiles& files)
      : options_(files.directory.options()),
        directory_(files.directory),
        log_(files.log.get()),
        index_(files.index.get()) {}

  // As in ChunkStore.
  Status Query(ChunkId chunk, replication::ReplicaInfo* info) const;
  Status ForEachAfter(ChunkId after, const std::function<bool(const replication::ReplicaInfo&)>& visit) const;
  Result<ReadData> Read(const wire::ReadRequest& request, bool verify) const;
  StartedRead StartRead(const wire::ReadRequest& request) const;
  Result<std::vector<wire::Digest>> Digests(const wire::DigestsRequest& request,
                                            uint64_t* chunk_length) const;
  Result<wire::ExtentsReply> Extents(const wire::ExtentsRequest& request) const;
  std::vector<replication::ReplicaInfo> Lenders(ChunkId family) const;
  Result<std::vector<PlacedBlocks>> Placement(ChunkId chunk, Stamp stamp) const;
  Result<ReadData> ReadAside(const wire::ReadRequest& request) const;
  Result<LocalMap> MapLocally(const wire::LocalMapRequest& request) const;
  Result<uint64_t> AllocatedBytes(ChunkId chunk) const CAIRN_REQUIRES(write_lock);

  replication::ReplicaInfo InfoOf(ChunkId chunk, const ChunkEntry& entry) const;
  Result<std::optional<uint32_t>> ReadBlock(ChunkId chunk, uint64_t block,
                                            std::span<std::byte> out) const override
      CAIRN_REQUIRES(write_lock);
  // Returns when no read or local map that began before the call holds its pin.
  void WaitForEarlierReads() { pins_.WaitForEarlier(); }

 private:
  static constexpr size_t kReadBufferBytes = 16u << 20;  // kept for reuse
  enum class ReadMode : uint8_t {
    kMemory,  // only what is in memory; kBusy when that is not all
    kServe,   // for a reader: what is read again is kept in the page cache
    kDisk,    // as the disk has it
  };
  // Consecutive bytes of a segment, and where in the answer they belong.
  struct Piece {
    LogPosition at;
    uint64_t to;
    uint64_t bytes;
  };
  // A read that was looked up: the answer without its bytes, and where they are.
  struct ReadPlan {
    bool as_it_is = false;  // set by the caller: at any stamp, also in quarantine
    ChunkId chunk;
    ReadData answer;
    uint64_t bytes = 0;
    std::vector<Extent> extents;
  };
  // With a pin, which is kept until Execute has returned.
  Status Plan(const wire::ReadRequest& request, ReadMode mode, ReadPlan* plan) const;
  Result<ReadData> Execute(const ReadPlan& plan, ReadMode mode) const;
  Status Assemble(ChunkId chunk, const std::vector<Extent>& extents, uint64_t offset,
                  std::span<std::byte> data, ReadMode mode, std::vector<uint32_t>* checksums) const;
  Status ReadPiece(const Piece& piece, std::span<std::byte> data, ReadMode mode) const;

  const StoreOptions& options_;
  StoreDirectory& directory_;
  SegmentLog* const log_;
  Index* const index_;

  mutable ReadPins pins_;
  mutable net::BufferPool read_buffers_{kReadBufferBytes};
  mutable ReadHistory large_reads_{1 << 20};
  mutable ReadHistory small_reads_{64 << 10};
};

}  // namespace cairn::chunkserver
