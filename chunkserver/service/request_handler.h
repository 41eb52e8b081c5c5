// What each request of the data plane does, without sockets: decoded message in, reply out.
//
// Thread-safety: all methods may be called from any thread.
#pragma once

#include <functional>
#include <span>
#include <string>
#include <variant>
#include <vector>

#include "chunkserver/disks/disk_set.h"
#include "chunkserver/service/server_identity.h"
#include "common/checksum.h"
#include "common/net/shared_bytes.h"
#include "common/wire/messages.h"

namespace cairn::chunkserver {

// Chunks are at most this long; a range beyond is nonsense.
inline constexpr uint64_t kMaxChunkBytes = 1ull << 36;

struct ReadAnswer {
  wire::ReadReply reply;
  net::SharedBytes data;
};

ReadAnswer AnswerOf(Result<ReadData> read);

class RequestHandler {
 public:
  RequestHandler(DiskSet* disks, const ServerIdentity* identity, DamageSink damage);

  // A refusal is in the reply's status; it also carries who we are, where that may be told.
  wire::HelloReply Hello(const wire::HelloRequest& request) const;

  wire::MutateReply Mutate(const wire::MutateRequest& request, std::span<const std::byte> data) const;
  ReadAnswer Read(const wire::ReadRequest& request) const;
  // The answer, or what is left to do by a thread that may wait for a disk.
  std::variant<ReadAnswer, std::function<ReadAnswer()>> StartRead(const wire::ReadRequest& request) const;
  wire::BatchReply Seal(const wire::SealRequest& request) const;
  wire::BatchReply Begin(const wire::BeginRequest& request) const;
  wire::BatchReply Query(const wire::QueryRequest& request) const;
  wire::DigestsReply Digests(const wire::DigestsRequest& request) const;
  wire::ExtentsReply Extents(const wire::ExtentsRequest& request) const;
  // `done` runs once, on some thread. May wait for the disks of the chunks named, but not for their syncs.
  void Flush(wire::FlushRequest request, std::function<void(wire::BatchReply)> done) const;

  // These need no disk.
  Status CheckRead(const wire::ReadRequest& request) const;
  Status CheckMutation(const wire::MutateRequest& request, std::span<const std::byte> data) const;
  DiskSet* disks() const { return disks_; }

 private:
  // Runs a writer's change that begins `epoch` on `base`, as DiskSet::closed_below allows.
  template <typename Change>
  Status UnlessClosed(Epoch epoch, Stamp base, replication::ReplicaInfo* info, const Change& change) const;
  ReadAnswer Answer(const wire::ReadRequest& request, Result<ReadData> read) const;

  DiskSet* const disks_;
  const ServerIdentity* const identity_;
  const DamageSink damage_;
};

}  // namespace cairn::chunkserver
