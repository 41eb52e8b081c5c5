// Opening and closing the chunk store, and the calls that involve several of its parts.
#include "chunkserver/store/log_chunk_store.h"

#include <cerrno>

#include "common/log.h"

namespace cairn::chunkserver {
namespace {

Status OpenLog(StoreFiles* files) {
  StoreDirectory& directory = files->directory;
  SegmentLogOptions options;
  options.directory = directory.options().directory + "/segments";
  options.disk = directory.identity().disk;
  options.segment_bytes = files->space.segment_bytes();
  options.make_room = [&directory] { return directory.spare().Give(); };
  options.direct_bytes = directory.options().direct_bytes;
  options.env = directory.env();
  options.health = &directory.health();
  CAIRN_ASSIGN_OR_RETURN(files->log, SegmentLog::Open(options));
  return Status::Ok();
}

Status OpenIndex(StoreFiles* files, bool rebuild) {
  const StoreOptions& store = files->directory.options();
  IndexOptions options;
  options.directory = store.directory + "/index";
  options.cache_bytes = store.index_cache_bytes;
  options.read_only = files->directory.health().read_only();
  if (rebuild && options.read_only) return {StatusCode::kIoError, "its index has to be built again"};
  if (rebuild) CAIRN_RETURN_IF_ERROR(Index::Destroy(options.directory));
  const bool new_disk = files->log->Segments().empty();
  auto opened = Index::Open(options, rebuild || new_disk);
  if (opened.code() == StatusCode::kCorrupt && !rebuild) {
    CAIRN_LOG(Warning, "{}: building the index again from the segments: {}", store.directory,
              opened.status().message());
    return OpenIndex(files, true);
  }
  CAIRN_ASSIGN_OR_RETURN(files->index, std::move(opened));
  return Status::Ok();
}

Status EnsureChunkList(StoreFiles* files) {
  Index& index = *files->index;
  if (index.has_chunk_list() || files->directory.health().read_only()) return Status::Ok();
  const StoreOptions& options = files->directory.options();
  const uint64_t chunks = index.chunks() + index.quarantined_chunks();
  CAIRN_ASSIGN_OR_RETURN(const FileSystemSpace space, files->space.CurrentSpace());
  if (space.free_bytes < chunks * Index::kListBytesPerChunk + files->space.reserve_bytes() / 2) {
    CAIRN_LOG(Warning, "{}: no room for the list of its chunks; it loads slowly until a start finds room", options.directory);
    return Status::Ok();
  }
  CAIRN_LOG(Info, "{}: building the list of its {} chunks", options.directory, chunks);
  return index.BuildChunkList(options.opening_advanced);
}

Result<ReplayFindings> RecoverIndex(StoreFiles* files, LastStop stop, bool rebuild) {
  CAIRN_RETURN_IF_ERROR(OpenIndex(files, rebuild));
  const Status listed = EnsureChunkList(files);
  Result<ReplayFindings> replayed = listed.ok() ? LogReplayer(*files).Replay(stop) : listed;
  if (replayed.code() != StatusCode::kCorrupt || rebuild) return replayed;
  // Damage that showed only while reading the index.
  CAIRN_LOG(Warning, "{}: building the index again from the segments: {}", files->directory.options().directory,
            replayed.status().message());
  files->index.reset();
  return RecoverIndex(files, stop, /*rebuild=*/true);
}

// `refusal`: why the disk can only be read, or ok.
Result<std::unique_ptr<ChunkStore>> OpenStore(const StoreOptions& options, const Status& refusal) {
  using Contents = StoreDirectory::Contents;
  auto files = std::make_unique<StoreFiles>(options);
  CAIRN_RETURN_IF_ERROR(refusal.ok() ? files->directory.Open() : files->directory.OpenReadOnly(refusal));
  CAIRN_RETURN_IF_ERROR(files->space.Measure());
  CAIRN_RETURN_IF_ERROR(OpenLog(files.get()));
  const Contents contents = files->log->Segments().empty() ? Contents::kNoSegments : Contents::kSegments;
  CAIRN_ASSIGN_OR_RETURN(const LastStop stop, files->directory.BeginRun(contents));
  const DiskState state = files->directory.saved_state();
  CAIRN_ASSIGN_OR_RETURN(const ReplayFindings findings, RecoverIndex(files.get(), stop, state.rebuild_index));
  auto store = std::make_unique<LogChunkStore>(std::move(files));
  CAIRN_RETURN_IF_ERROR(store->Start(stop, findings, state));
  return std::unique_ptr<ChunkStore>(std::move(store));
}

}  // namespace

// Only a write tells: after an error ext4 refuses them while its mount flags still say "rw".
Result<std::unique_ptr<ChunkStore>> ChunkStore::Open(const StoreOptions& options) {
  auto store = OpenStore(options, Status::Ok());
  if (store.ok()) return store;
  const Status refusal = store.status();
  if (!NamesErrno(refusal.message(), EROFS)) return UnavailableIfShortage(refusal);
  store = OpenStore(options, refusal);
  if (store.ok()) return store;
  if (store.code() == StatusCode::kNotFound) return refusal;  // no store is there
  return UnavailableIfShortage(store.status().WithContext(options.directory + " is read-only"));
}

LogChunkStore::~LogChunkStore() {
  if (!checkpointer_.running()) return;  // never started: nothing was changed
  checkpointer_.StopThread();
  // Without room for a checkpoint the next start reads more segments; what counts is that they are synced.
  const Status checkpoint = checkpointer_.Checkpoint();
  const Status synced = checkpoint.ok() ? checkpoint : log_->Sync(SyncPoint::kClose);
  if (!checkpoint.ok()) {
    CAIRN_LOG(Warning, "{}: closed without a checkpoint: {}", options_.directory, checkpoint.ToString());
  }
  if (!synced.ok() || failed()) return;
  const CheckpointGuard one(checkpointer_);
  (void)losses_.SaveSegmentList({});  // an older list only lacks the newest segments
  const Status saved = directory_.UpdateState([](DiskState* state) { state->clean = true; });
  if (!saved.ok()) {
    CAIRN_LOG(Error, "{}: the clean close could not be recorded: {}", options_.directory, saved.ToString());
  }
}

Status LogChunkStore::Start(LastStop stop, const ReplayFindings& findings, const DiskState& before_replay) {
  for (const auto& [chunk, damage] : findings.damaged) {
    const WriteGuard lock(writer_);
    CAIRN_ASSIGN_OR_RETURN(const PresentReplica present, writer_.Load(chunk));
    CAIRN_RETURN_IF_ERROR(writer_.MarkDamagedLocked(chunk, present, damage));
  }
  if (read_only()) return Status::Ok();
  if (stop == LastStop::kPowerLoss) CAIRN_RETURN_IF_ERROR(directory_.UpdateState([&](DiskState* saved) { saved->boot = env_->BootId(); }));
  // Also lest the next start finds the same hole, and takes what was repaired since for incomplete.
  if (before_replay.rebuild_index || amnesic() != before_replay.amnesic || findings.lost_records || findings.saved) {
    // The checkpoint makes the rebuilt index durable before the order to rebuild it is taken back.
    // Without room for it the next start builds the index once more.
    const Status durable = checkpointer_.Checkpoint();
    if (!durable.ok() && durable.code() != StatusCode::kNoSpace) return durable;
    CAIRN_RETURN_IF_ERROR(directory_.UpdateState([&](DiskState* saved) {
      if (durable.ok()) saved->rebuild_index = false;
      saved->amnesic = amnesic();
    }));
  }
  CAIRN_RETURN_IF_ERROR(losses_.CheckSegmentsAtStart());

  if (lost_writes()) {
    CAIRN_LOG(
        Warning,
        "{}: the disk may have lost unsynced writes in a loss of power, an unmount or an I/O error; "
        "the master is told",
        options_.directory);
  }
  space_.TakeSpareSpace();
  checkpointer_.StartThread();
  return Status::Ok();
}

Status LogChunkStore::SetEpochFloor(Epoch floor) {
  {
    const WriteGuard lock(writer_);
    CAIRN_RETURN_IF_ERROR(directory_.CheckWritable());
    if (floor > index_->epoch_floor()) {
      Record record;
      record.type = RecordType::kEpochFloor;
      record.state.promised = floor;
      CAIRN_RETURN_IF_ERROR(writer_.Commit(&record, {}));
    }
  }
  CAIRN_RETURN_IF_ERROR(log_->Sync(SyncPoint::kEpochFloor));
  return directory_.ClearAmnesic();
}

StoreUsage LogChunkStore::Usage() const {
  StoreUsage usage;
  if (const auto space = env_->Space(options_.directory); space.ok()) {
    usage.total_bytes = space->total_bytes;
    usage.free_bytes = space->free_bytes;
  }
  usage.reserve_bytes = space_.reserve_bytes();
  const WriteGuard lock(writer_);
  usage.used_bytes = index_->used_bytes();
  usage.chunks = index_->chunks();
  usage.quarantined_chunks = index_->quarantined_chunks();
  usage.reclaimable_bytes = admission_.reclaimable_bytes() + evacuator_.moved_bytes();
  usage.reclaim_again = reclaimer_.reclaim_again();
  usage.defragmented_bytes = evacuator_.defragmented_bytes();
  usage.defragment_backlog = defragmenter_.backlog();
  return usage;
}

void LogChunkStore::Probe() {
  // Under the lock: requests then queue behind a stuck probe, where they can give up, and not in the kernel.
  WriteGuard lock(writer_);
  int error = directory_.lock_file().Rewrite();
  lock.unlock();
  if (error == 0) error = directory_.lock_file().Sync();
  if (error == EIO || error == EROFS) (void)directory_.health().Fail(ErrnoStatus(error, "write " + options_.directory + "/LOCK"));
}

Status LogChunkStore::Flush() { return log_->Sync(SyncPoint::kRecords); }

void LogChunkStore::PrepareFlushes() {
  const WriteGuard lock(writer_);
  log_->ZeroAhead();
}

Status LogChunkStore::Mutate(const wire::MutateRequest& request, std::span<const std::byte> data,
                             replication::ReplicaInfo* info) {
  CAIRN_RETURN_IF_ERROR(ValidateMutation(request, data));
  if (request.mutation.kind != replication::MutationKind::kWrite) admission_.MakeRoomToDelete();
  const auto attempt = [&] { return changes_.TryMutate(request, data, info); };
  if (Status status = attempt(); status.code() != StatusCode::kNoSpace) return status;
  return reclaimer_.RetryWithRoom(attempt);
}

Status LogChunkStore::SyncWrite(ChunkId chunk, uint64_t offset, std::span<const std::byte> data,
                                std::span<const uint32_t> checksums) {
  CAIRN_RETURN_IF_ERROR(ValidateSyncData(chunk, offset, data, checksums));
  const auto attempt = [&] { return syncs_.TrySyncWrite(chunk, offset, data, checksums); };
  if (Status status = attempt(); status.code() != StatusCode::kNoSpace) return status;
  return reclaimer_.RetryWithRoom(attempt);
}

}  // namespace cairn::chunkserver
