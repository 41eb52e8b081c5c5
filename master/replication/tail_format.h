// A tail file: a ring of 4 KiB blocks, each with a checksum of its own. Numbers are big-endian.
//
//   block = crc32c:8 serial:8 first:8 length:8 payload    the checksum covers the rest of the block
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

#include "proto/cairn/replicated_log.pb.h"

namespace cairn::master {

struct TailRecord {
  uint64_t end() const { return piece.offset() + piece.data().size(); }

  uint64_t serial = 0;  // of its first block
  proto::TailPiece piece;
};

struct TailContents {
  std::deque<TailRecord> records;  // the complete ones, oldest first
  uint64_t next_serial = 0;
  bool damaged = false;  // a block is torn, rotten or missing
};

std::string EmptyTail(size_t blocks);
// Consecutive blocks; the caller wraps them around the ring.
std::string EncodeTailRecord(const TailRecord& record);
TailContents DecodeTail(std::string_view file, size_t blocks);

}  // namespace cairn::master
