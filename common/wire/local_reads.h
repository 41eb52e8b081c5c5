// What a client and a chunkserver of the same machine say to each other so that the client reads chunks from the segment files by
// itself (docs/reference/formats.md, "Local reads"): plain structs, each with an encoder and a decoder that trusts nothing.
//
//   client, over the data plane   kLocal                        -> LocalReply: the socket's name, and a token
//   server, over that socket      LocalGreeting                 -- the same token: it is the server that was asked
//   client                        LocalMapRequest               -> LocalMapReply, with the files that it names
//
// A map holds until the server ends the connection, which it does before it gives any of the bytes back. Thread-safety: values and pure
// functions.
#pragma once

#include <cstdint>
#include <span>
#include <vector>

#include "common/checksum.h"
#include "common/ids.h"
#include "common/status.h"
#include "common/wire/messages.h"

namespace cairn::wire {

struct LocalReply {
  Status status;
  Uuid name;   // of the socket; see common/net/local_socket.h
  Uuid token;
};

struct LocalGreeting {
  Uuid token;
};

// Chunks are mapped in parts of this size.
inline constexpr uint64_t kMapPartBytes = 4ull << 20;
inline constexpr uint32_t kMapPartBlocks = kMapPartBytes / kBlockBytes;
inline constexpr uint32_t kMaxMapFiles = 64;
// Fits the largest reply.
inline constexpr size_t kMaxLocalMessageBytes = 96u << 10;

struct LocalMapRequest {
  ChunkId chunk;
  Stamp want;           // exactly
  uint64_t offset = 0;  // of the part
};

// Consecutive blocks that lie one after the other in a file. The last one may be shorter and continues as zeros.
struct MappedExtent {
  uint32_t block = 0;  // within the part
  uint32_t bytes = 0;
  uint32_t file = 0;   // of those that come with the reply
  uint32_t offset = 0;
  bool operator==(const MappedExtent&) const = default;
  uint32_t end_block() const { return block + (bytes + kBlockBytes - 1) / kBlockBytes; }
};

// Extents in order and apart; what lies between them is a hole. With each file come two descriptors: one that reads past the page cache,
// and one that reads through it.
struct LocalMapReply {
  Status status;
  uint64_t chunk_length = 0;
  uint32_t files = 0;
  std::vector<MappedExtent> extents;
  std::vector<uint32_t> checksums;  // of the blocks of all extents, one after the other
};

Bytes Encode(const LocalReply&);       Result<LocalReply> DecodeLocalReply(std::span<const std::byte> meta);
Bytes Encode(const LocalGreeting&);    Result<LocalGreeting> DecodeLocalGreeting(std::span<const std::byte> message);
Bytes Encode(const LocalMapRequest&);  Result<LocalMapRequest> DecodeLocalMapRequest(std::span<const std::byte> message);
Bytes Encode(const LocalMapReply&);    Result<LocalMapReply> DecodeLocalMapReply(std::span<const std::byte> message);

}  // namespace cairn::wire
