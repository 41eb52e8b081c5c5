// Replicas for a connected client. It reports to the master after a read has let go of its lease, so that a
// recall never waits for a comparison.
//
// Thread-safety: any thread; it has no mutable state of its own.
#pragma once

#include <set>

#include "client/files/master_calls.h"
#include "client/io/server_directory.h"
#include "client/ops/bandwidth_pacer.h"
#include "client/ops/read_ops.h"
#include "client/read/quorum_read.h"
#include "client/replicas/replicas.h"

namespace cairn::client {

class ReplicaClient final : public Replicas {
 public:
  struct Deps {
    HandleTable* handles;
    ReadOps* reads;
    BandwidthPacer* pacer;
    MasterCalls* master;
    const ServerDirectory* servers;
  };

  explicit ReplicaClient(const Deps& deps) : deps_(deps) {}

  Result<size_t> Read(Handle number, uint64_t offset, std::span<std::byte> buffer, ReadQuorum quorum,
                      std::vector<ReplicaDifference>* differences) override;
  Result<std::vector<ChunkLocation>> Locate(Handle number) override;
  Status Digests(Handle number, uint64_t offset, std::span<wire::Digest> digests) override {
    return deps_.reads->Digests(number, offset, digests);
  }

 private:
  // Returns the servers whose replicas the master repairs.
  Result<std::set<ServerId>> Report(const OpenHandle& handle, ChunkId chunk,
                                    const ChunkFindings& findings) const;

  const Deps deps_;
};

}  // namespace cairn::client
