// The replicas behind a file: where they are, and whether they hold the same bytes
// (docs/programming/quorum-reads.md).
//
//   std::vector<ReplicaDifference> differences;
//   auto bytes = client->replicas()->Read(handle, 0, buffer, ReadQuorum::kAll, &differences);
//
// Thread-safety: any thread.
#pragma once

#include <array>
#include <cstdint>
#include <span>
#include <string>
#include <vector>

#include "client/client.h"

namespace cairn::client {

enum class ReadQuorum : uint8_t {
  kQuorum,  // R = N - W + 1 replicas, but at least two if the chunk has two
  kAll,     // every replica must answer
};

// A replica that failed its checksum or was outvoted.
struct ReplicaDifference {
  uint64_t offset = 0;  // in the file, of the first block that differs
  ChunkId chunk;
  ServerId server;
  bool bad_checksum = false;
  bool repairing = false;  // the master has taken it up
  std::string message;     // all of the above in one line, for people
};

struct ReplicaLocation {
  ServerId server;
  std::string address;  // host:port
  std::string host;     // without the port
  std::string rack;
  std::string zone;
  bool alive = false;
};

struct ChunkLocation {
  uint64_t offset = 0;  // in the file
  uint64_t length = 0;
  ChunkId chunk;
  std::vector<ReplicaLocation> replicas;  // those that are up to date
};

class Replicas {
 public:
  virtual ~Replicas() = default;

  // As Client::Read, but uncached, and returns only bytes on which the replicas agree. If they differ, all
  // are asked and a majority decides. Appends to `differences`, which may be null, also after an error.
  // kNoQuorum: too few replicas answer. kDamaged: no content has a majority.
  virtual Result<size_t> Read(Handle handle, uint64_t offset, std::span<std::byte> buffer, ReadQuorum quorum,
                              std::vector<ReplicaDifference>* differences) = 0;

  // The chunks of a file that is open for reading, in order. Holes have none.
  virtual Result<std::vector<ChunkLocation>> Locate(Handle handle) = 0;

  // For each 64 KiB from `offset` on, which is a multiple of that: the first 16 bytes of the SHA-256 of what
  // a read would return, padded with zeros. Chunkservers compute them. All zero where none could, which
  // equals nothing: read that range instead.
  virtual Status Digests(Handle handle, uint64_t offset, std::span<std::array<uint8_t, 16>> digests) = 0;
};

}  // namespace cairn::client
