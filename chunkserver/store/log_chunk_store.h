// The chunk store over a segment log and an index (chunk_store.h says what it does; this class is how).
//
// One change: check it against the acceptance rules, append one record, apply the record to the index. Replay
// after a stop is the last step alone. This class opens and closes the store, and hands each call to the part
// that owns its state (docs/design/chunkserver.md).
//
// Thread-safety: as ChunkStore. The lock order is in store_locks.h.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <utility>
#include <vector>

#include "chunkserver/store/changes.h"
#include "chunkserver/store/checkpointer.h"
#include "chunkserver/store/chunk_store.h"
#include "chunkserver/store/evacuation.h"
#include "chunkserver/store/lost_segments.h"
#include "chunkserver/store/quarantine.h"
#include "chunkserver/store/reads.h"
#include "chunkserver/store/reclaim.h"
#include "chunkserver/store/reclaim_planner.h"
#include "chunkserver/store/replay.h"
#include "chunkserver/store/space_admission.h"
#include "chunkserver/store/syncs.h"

namespace cairn::chunkserver {

class LogChunkStore final : public ChunkStore {
 public:
  // The log of `files` has been replayed.
  explicit LogChunkStore(std::unique_ptr<StoreFiles> files) : files_(std::move(files)) {}
  ~LogChunkStore() override;
  // Once, before anything else.
  Status Start(LastStop stop, const ReplayFindings& findings, const DiskState& before_replay);

  const DiskIdentity& identity() const override { return directory_.identity(); }
  Status SetIdentity(Uuid cluster, Uuid server_uuid, ServerId server) override {
    const WriteGuard lock(writer_);
    return directory_.SetIdentity(cluster, server_uuid, server);
  }
  bool amnesic() const override { return directory_.amnesic(); }
  Epoch epoch_floor() const override { return index_->epoch_floor(); }
  bool lost_writes() const override { return directory_.lost_writes(); }
  Status SetAmnesic() override { return directory_.SetAmnesic(); }
  Status SetEpochFloor(Epoch floor) override;
  bool failed() const override { return directory_.health().failed(); }
  bool read_only() const override { return directory_.health().read_only(); }
  Status failure() const override { return directory_.health().failure(); }
  StoreUsage Usage() const override;
  void Probe() override;
  DiskProgress progress() const override {
    return {log_->end().Pack(), log_->synced().Pack() + log_->device_writes()};
  }
  Result<std::set<ChunkId>> FindLostReplicas() override { return losses_.FindLostReplicas(); }

  Status Mutate(const wire::MutateRequest& request, std::span<const std::byte> data,
                replication::ReplicaInfo* info) override;
  Status Begin(ChunkId chunk, Epoch epoch, Stamp base, replication::ReplicaInfo* info) override {
    return changes_.Begin(chunk, epoch, base, info);
  }
  Status Fence(ChunkId chunk, Epoch epoch, replication::ReplicaInfo* info) override {
    return changes_.Fence(chunk, epoch, info);
  }
  Status Seal(ChunkId chunk, Stamp stamp, replication::ReplicaInfo* info) override {
    return changes_.Seal(chunk, stamp, info);
  }
  void SealAll(std::span<const wire::SealItem> items, std::span<wire::ReplicaItem> results) override {
    changes_.SealAll(items, results);
  }
  Status PrepareDelete(ChunkId chunk, Epoch epoch, replication::ReplicaInfo* info) override {
    return changes_.PrepareDelete(chunk, epoch, info);
  }
  Status AbortDelete(ChunkId chunk, Epoch epoch, replication::ReplicaInfo* info) override {
    return changes_.AbortDelete(chunk, epoch, info);
  }
  Status Erase(ChunkId chunk, Epoch epoch, bool quarantine) override {
    return changes_.Erase(chunk, epoch, quarantine);
  }
  bool InQuarantine(ChunkId chunk) const override { return quarantine_.InQuarantine(chunk); }
  Result<std::vector<QuarantinedReplica>> ListQuarantine(ChunkId after, size_t limit) const override {
    return quarantine_.ListQuarantine(after, limit);
  }
  Status Unquarantine(ChunkId chunk) override { return quarantine_.Unquarantine(chunk); }

  Status Query(ChunkId chunk, replication::ReplicaInfo* info) const override {
    return reader_.Query(chunk, info);
  }
  Status ForEach(const std::function<bool(const replication::ReplicaInfo&)>& visit) const override {
    return ForEachAfter(ChunkId{}, visit);
  }
  Status ForEachAfter(ChunkId after,
                      const std::function<bool(const replication::ReplicaInfo&)>& visit) const override {
    return reader_.ForEachAfter(after, visit);
  }
  ScrubRecord scrub_record() const override { return directory_.scrub_record(); }
  Status SetScrubRecord(const ScrubRecord& record) override { return directory_.SetScrubRecord(record); }
  Result<ReadData> Read(const wire::ReadRequest& request, bool verify) const override {
    return reader_.Read(request, verify);
  }
  StartedRead StartRead(const wire::ReadRequest& request) const override {
    return reader_.StartRead(request);
  }
  Result<std::vector<wire::Digest>> Digests(const wire::DigestsRequest& request,
                                            uint64_t* chunk_length) const override {
    return reader_.Digests(request, chunk_length);
  }
  Result<wire::ExtentsReply> Extents(const wire::ExtentsRequest& request) const override {
    return reader_.Extents(request);
  }
  Result<uint64_t> AllocatedBytes(ChunkId chunk) const override {
    const WriteGuard lock(writer_, WriteGuard::kUnlessHung);
    CAIRN_RETURN_IF_ERROR(lock.status());
    return reader_.AllocatedBytes(chunk);
  }
  Result<std::vector<PlacedBlocks>> Placement(ChunkId chunk, Stamp stamp) const override { return reader_.Placement(chunk, stamp); }
  Result<ReadData> ReadAside(const wire::ReadRequest& request) const override { return reader_.ReadAside(request); }
  Result<LocalMap> MapLocally(const wire::LocalMapRequest& request) const override {
    return reader_.MapLocally(request);
  }
  void WarnBeforeGivingBack(std::function<void(std::span<const uint32_t>)> warn) override {
    reclaimer_.WarnBeforeGivingBack(std::move(warn));
  }
  void ReportDamageTo(DamageSink report) override { evacuator_.ReportDamageTo(std::move(report)); }
  Status Flush() override;
  void PrepareFlushes() override;

  Status SyncStart(ChunkId chunk, Epoch epoch, Stamp base, uint64_t length) override {
    return syncs_.SyncStart(chunk, epoch, base, length);
  }
  Status SyncPrepare(ChunkId chunk, const SyncPlan& plan) override { return syncs_.SyncPrepare(chunk, plan); }
  std::vector<replication::ReplicaInfo> Lenders(ChunkId family) const override { return reader_.Lenders(family); }
  Status SyncWrite(ChunkId chunk, uint64_t offset, std::span<const std::byte> data,
                   std::span<const uint32_t> checksums) override;
  Status SyncFinish(ChunkId chunk, Stamp base, replication::ReplicaInfo* info) override {
    return syncs_.SyncFinish(chunk, base, info);
  }
  Status SyncAdvance(ChunkId chunk, Epoch epoch, Stamp base, uint64_t length) override { return syncs_.SyncAdvance(chunk, epoch, base, length); }
  Status SyncInstall(ChunkId chunk, Stamp base) override { return syncs_.SyncInstall(chunk, base); }
  void SyncAbandon(ChunkId chunk) override { syncs_.SyncAbandon(chunk); }

  Status MarkCorrupt(ChunkId chunk, uint64_t offset) override { return changes_.MarkCorrupt(chunk, offset); }
  Status MarkOutvoted(ChunkId chunk) override { return changes_.MarkOutvoted(chunk); }
  Status TakeAsItIs(ChunkId chunk) override { return changes_.TakeAsItIs(chunk); }
  using ChunkStore::Reclaim;
  Result<uint64_t> Reclaim(const Rest& rest) override { return reclaimer_.Reclaim(rest); }
  Result<std::optional<uint64_t>> Defragment() override { return evacuator_.Defragment(); }

 private:
  const std::unique_ptr<StoreFiles> files_;
  const StoreOptions& options_ = files_->directory.options();
  StoreEnv* const env_ = files_->directory.env();
  StoreDirectory& directory_ = files_->directory;
  DiskSpace& space_ = files_->space;
  SegmentLog* const log_ = files_->log.get();
  Index* const index_ = files_->index.get();

  // Each part uses only those above it.
  Defragmenter defragmenter_{index_, log_, env_};
  RecordWriter writer_{*files_, [this] { return hung_ms() != 0; }};
  Checkpointer checkpointer_{*files_, writer_};
  SpaceAdmission admission_{*files_, writer_};
  StoreReader reader_{*files_};
  ReplicaSyncs syncs_{*files_, defragmenter_, writer_, checkpointer_, admission_, reader_};
  ReplicaChanges changes_{*files_, defragmenter_, writer_, checkpointer_, admission_, reader_, syncs_};
  ReplicaQuarantine quarantine_{*files_, writer_, reader_, syncs_};
  ReclaimPlanner planner_{*files_, writer_, admission_, syncs_};
  LostSegments losses_{*files_, writer_, checkpointer_, admission_, syncs_, planner_};
  Evacuator evacuator_{*files_, defragmenter_, writer_, checkpointer_, planner_, losses_};
  ReclaimRounds reclaimer_{*files_, writer_,     checkpointer_, admission_, reader_,
                           syncs_,  quarantine_, planner_,      losses_,    evacuator_};
};

}  // namespace cairn::chunkserver
