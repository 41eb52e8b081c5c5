// Turns the protocol's changes into records, if the rules in common/replication/replica.h accept them.
//
// Thread-safety: any thread; each change takes the write lock.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <span>

#include "chunkserver/store/checkpointer.h"
#include "chunkserver/store/defragmenter.h"
#include "chunkserver/store/reads.h"
#include "chunkserver/store/record_writer.h"
#include "chunkserver/store/space_admission.h"
#include "chunkserver/store/store_files.h"
#include "chunkserver/store/syncs.h"

namespace cairn::chunkserver {

// kInvalidArgument for a bad range or kind; kCorrupt if the data does not match its checksums.
Status ValidateMutation(const wire::MutateRequest& request, std::span<const std::byte> data);

class ReplicaChanges {
 public:
  ReplicaChanges(StoreFiles& files, Defragmenter& defragmenter, RecordWriter& writer,
                 Checkpointer& checkpointer, SpaceAdmission& admission, StoreReader& reader,
                 ReplicaSyncs& syncs)
      : options_(files.directory.options()),
        env_(files.directory.env()),
        directory_(files.directory),
        space_(files.space),
        index_(files.index.get()),
        defragmenter_(defragmenter),
        writer_(writer),
        checkpointer_(checkpointer),
        admission_(admission),
        reader_(reader),
        syncs_(syncs) {}

  // For a validated mutation. Does not wait for room.
  Status TryMutate(const wire::MutateRequest& request, std::span<const std::byte> data,
                   replication::ReplicaInfo* info);
  // As in ChunkStore.
  Status Begin(ChunkId chunk, Epoch epoch, Stamp base, replication::ReplicaInfo* info);
  Status Fence(ChunkId chunk, Epoch epoch, replication::ReplicaInfo* info);
  Status Seal(ChunkId chunk, Stamp stamp, replication::ReplicaInfo* info);
  void SealAll(std::span<const wire::SealItem> items, std::span<wire::ReplicaItem> results);
  Status PrepareDelete(ChunkId chunk, Epoch epoch, replication::ReplicaInfo* info);
  Status AbortDelete(ChunkId chunk, Epoch epoch, replication::ReplicaInfo* info);
  Status Erase(ChunkId chunk, Epoch epoch, bool quarantine);
  Status MarkCorrupt(ChunkId chunk, uint64_t offset);
  Status MarkOutvoted(ChunkId chunk);
  Status TakeAsItIs(ChunkId chunk);

 private:
  enum class Unknown : uint8_t { kCreate, kRefuse };
  using Check = std::function<replication::Verdict(const replication::ReplicaState&)>;

  // The record of a change that `check` allows; nullopt if the change was made before.
  Result<std::optional<Record>> PrepareChange(ChunkId chunk, Unknown unknown, replication::ReplicaInfo* info,
                                              const Check& check) CAIRN_REQUIRES(write_lock);
  Status ChangeState(ChunkId chunk, Unknown unknown, replication::ReplicaInfo* info, const Check& check);

  const StoreOptions& options_;
  StoreEnv* const env_;
  StoreDirectory& directory_;
  DiskSpace& space_;
  Index* const index_;
  Defragmenter& defragmenter_;
  RecordWriter& writer_;
  Checkpointer& checkpointer_;
  SpaceAdmission& admission_;
  StoreReader& reader_;
  ReplicaSyncs& syncs_;
};

}  // namespace cairn::chunkserver
