// A tail file: a ring of 4 KiB blocks, each made of one frame or of eight. Numbers are big-endian.
//
//   frame = sector:4 crc32c:4 serial:8 first:8 length:8 payload    the checksum covers the rest of the frame
//
// Block number `serial` lies at that index modulo the ring. The blocks from `first` on hold a TailPiece of
// `length` bytes. An unused block has the length 0, so a block of zeros is damage.
//
// Thread-safety: pure functions.
#pragma once

#include <cstdint>
#include <deque>
#include <string>
#include <string_view>

#include "master/replication/options.h"
#include "proto/cairn/replicated_log.pb.h"

namespace cairn::master {

enum class TailLayout : uint8_t {
  kBlocks,   // a frame per block, with `sector` 0; a torn write looks like rot
  kSectors,  // a frame per 512 bytes, with `sector` 1 to 8
};

struct TailRecord {
  uint64_t end() const { return piece.offset() + piece.data().size(); }

  uint64_t serial = 0;  // of its first block
  proto::TailPiece piece;
};

struct TailContents {
  std::deque<TailRecord> records;  // the complete ones, oldest first
  uint64_t next_serial = 0;
  TailLayout layout = TailLayout::kBlocks;
  bool damaged = false;  // a confirmed piece may be missing
  bool torn = false;     // its only fault is a last write that provably never finished
};

std::string EmptyTail(size_t blocks, TailLayout layout);
// Consecutive blocks; the caller wraps them around the ring.
std::string EncodeTailRecord(const TailRecord& record, TailLayout layout);
TailContents DecodeTail(std::string_view file, size_t blocks, LogRules rules = {});

}  // namespace cairn::master
