// A chunkserver's disk in memory, with real bytes and checksums, under the production replica rules. Like
// the segment log, a power cut keeps what was flushed and some prefix of the later changes.
//
// Thread-safety: simulated threads. They switch only where a method waits for the disk.
#pragma once

#include <array>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "chunkserver/store/chunk_store.h"
#include "common/checksum.h"
#include "common/replication/replica.h"
#include "tests/sim/os/kernel.h"

namespace cairn::sim::service {

struct StoredBlock {
  uint32_t checksum = 0;
  bool zeros = true;
  bool damaged = false;
  std::array<std::byte, kBlockBytes> bytes{};
};
using StoredBlocks = std::vector<std::shared_ptr<const StoredBlock>>;  // null: a hole

struct StoredReplica {
  bool HasDamage() const;

  replication::ReplicaState state;
  StoredBlocks blocks;
  bool marked_corrupt = false;
  bool quarantined = false;
  replication::Lineage lineage;
};

class ReplicaWatch;

class ModelStore final : public chunkserver::ChunkStore {
 public:
  using Info = replication::ReplicaInfo;
  using Bytes = std::span<const std::byte>;

  ModelStore(Kernel* kernel, ReplicaWatch* watch)
      : kernel_(*kernel), world_(kernel->world()), watch_(*watch) {}

  // Null if it is absent or in quarantine.
  const StoredReplica* Find(ChunkId chunk) const;
  std::vector<Info> Report() const;
  bool HasTombstone(ChunkId chunk) const { return Present(chunk).state.tombstone != Epoch(); }

  void Reopen();
  void LosePower();
  // Neither leaves a trace on the disk.
  void DropUnsynced();
  void set_read_only(bool read_only) { read_only_ = read_only; }
  // False: it found none.
  bool DamageOneBlock(ChunkId chunk);
  // Deletes, promises, truncations and syncs that take mutations back have their reserve.
  void Fill(int64_t until_ms) { full_until_ms_ = until_ms; }
  void SlowDown(int64_t until_ms, int64_t by_ms) { slow_ = {until_ms, by_ms}; }

  const chunkserver::DiskIdentity& identity() const override { return identity_; }
  Status SetIdentity(Uuid cluster, Uuid server_uuid, ServerId server) override;
  bool amnesic() const override { return amnesic_ || read_only_; }
  bool lost_writes() const override { return lost_writes_ || read_only_; }
  Status SetAmnesic() override;
  Status SetEpochFloor(Epoch floor) override;
  Epoch epoch_floor() const override { return floor_; }
  bool failed() const override { return read_only_; }
  bool read_only() const override { return read_only_; }
  Status failure() const override {
    return read_only_ ? Status(StatusCode::kIoError, "the disk is read-only") : Status::Ok();
  }
  chunkserver::StoreUsage Usage() const override;

  Status Mutate(const wire::MutateRequest& request, Bytes data, Info* info) override;
  Status Begin(ChunkId chunk, Epoch epoch, Stamp base, Info* info) override;
  Status Fence(ChunkId chunk, Epoch epoch, Info* info) override;
  Status Seal(ChunkId chunk, Stamp stamp, Info* info) override;
  Status PrepareDelete(ChunkId chunk, Epoch epoch, Info* info) override;
  Status AbortDelete(ChunkId chunk, Epoch epoch, Info* info) override;
  Status Erase(ChunkId chunk, Epoch epoch, bool quarantine) override;
  bool InQuarantine(ChunkId chunk) const override { return live_.contains(chunk) && Find(chunk) == nullptr; }
  Status Unquarantine(ChunkId chunk) override;
  Status TakeAsItIs(ChunkId chunk) override;
  Status MarkCorrupt(ChunkId chunk, uint64_t offset) override;
  Status Flush() override;

  Status Query(ChunkId chunk, Info* info) const override;
  Status ForEach(const std::function<bool(const Info&)>& visit) const override;
  Result<chunkserver::ReadData> Read(const wire::ReadRequest& request, bool verify) const override;
  chunkserver::StartedRead StartRead(const wire::ReadRequest& request) const override;
  Result<std::vector<wire::Digest>> Digests(const wire::DigestsRequest& request,
                                            uint64_t* chunk_length) const override;
  Result<wire::ExtentsReply> Extents(const wire::ExtentsRequest& request) const override;
  Result<uint64_t> AllocatedBytes(ChunkId chunk) const override;

  Status SyncStart(ChunkId chunk, Epoch epoch, Stamp base, uint64_t length) override;
  Status SyncPrepare(ChunkId chunk, const chunkserver::SyncPlan& plan) override;
  std::vector<Info> Lenders(ChunkId family) const override;
  Status SyncWrite(ChunkId chunk, uint64_t offset, Bytes data, std::span<const uint32_t> checksums) override;
  Status SyncFinish(ChunkId chunk, Stamp base, Info* info) override;
  Status SyncInstall(ChunkId chunk, Stamp base) override;
  void SyncAbandon(ChunkId chunk) override { shadows_.erase(chunk); }
  Result<uint64_t> Reclaim(const Rest&) override { return uint64_t{0}; }

 private:
  using Version = std::shared_ptr<const StoredReplica>;  // null: erased
  struct Shadow {
    uint64_t length = 0;
    StoredBlocks blocks;
    chunkserver::SyncPlan plan;
    StoredBlocks lent;
  };

  // As the protocol sees it: without bytes if it is absent or in quarantine.
  StoredReplica Present(ChunkId chunk) const;
  Info InfoOf(ChunkId chunk) const;
  Result<const StoredReplica*> Readable(ChunkId chunk, Stamp want, bool exact) const;
  // `edit` changes the bytes if the verdict is to apply.
  Status Settle(ChunkId chunk, const replication::Verdict& verdict, Info* info,
                const std::function<Status(StoredReplica&)>& edit = nullptr);
  void Commit(ChunkId chunk, std::optional<StoredReplica> replica);
  void Persist(uint64_t changes);
  Status CheckRoom() const;
  void WaitIfSlow() const;

  Kernel& kernel_;
  World& world_;
  ReplicaWatch& watch_;
  chunkserver::DiskIdentity identity_{.disk = Uuid::Random()};
  bool amnesic_ = false;
  bool lost_writes_ = false;
  bool read_only_ = false;
  Epoch floor_;
  std::map<ChunkId, Version> live_;
  std::map<ChunkId, Version> durable_;
  std::deque<std::pair<ChunkId, Version>> unflushed_;
  uint64_t flushed_changes_ = 0;
  std::map<ChunkId, Shadow> shadows_;
  int64_t full_until_ms_ = 0;
  struct {
    int64_t until_ms = 0;
    int64_t by_ms = 0;
  } slow_;
};

}  // namespace cairn::sim::service
