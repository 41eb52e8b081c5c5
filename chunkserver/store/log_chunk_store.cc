// Opening, closing, identity, health and checkpoints of the chunk store.
#include "chunkserver/store/file_system.h"
#include "chunkserver/store/log_chunk_store.h"

#include <sys/stat.h>

#include <algorithm>
#include <chrono>

#include "common/check.h"
#include "common/log.h"

namespace cairn::chunkserver {
namespace {

constexpr uint64_t kCheckpointMemoryBytes = 32ull << 20;
constexpr uint64_t kMinReserve = 64ull << 20;
constexpr uint64_t kMaxReserve = 8ull << 30;
constexpr uint64_t kMaxCheckpointSlack = 8ull << 20;
// Enough for a checkpoint of what is in memory when one is due, with its slack and a little that came since.
constexpr uint64_t kMaxSpare = 56ull << 20;
// Left to Reclaim by deletes.
constexpr uint64_t kMaxRoomToMove = 1ull << 20;
constexpr uint64_t kMinSegmentBytes = 4ull << 20;
constexpr uint64_t kMinAlignedMove = 768ull << 10;
constexpr uint64_t kMinCheckpointMemory = 1ull << 20;
// Opening writes a few small files.
constexpr uint64_t kOpenBytes = 4ull << 20;

uint64_t DefaultReserve(uint64_t total_bytes) {
  return std::min(std::clamp(total_bytes / 100, kMinReserve, kMaxReserve), total_bytes / 10);
}

}  // namespace

Result<std::unique_ptr<ChunkStore>> ChunkStore::Open(const StoreOptions& options) {
  auto store = std::make_unique<LogChunkStore>(options);
  CAIRN_RETURN_IF_ERROR(store->Start());
  return std::unique_ptr<ChunkStore>(std::move(store));
}

LogChunkStore::LogChunkStore(const StoreOptions& options)
    : options_(options),
      env_(options.env != nullptr ? options.env : StoreEnv::System()),
      health_([this](const Status& error) { OnDiskFailure(error); }) {}

LogChunkStore::~LogChunkStore() {
  if (!checkpointer_.joinable()) return;  // never started: nothing was changed
  {
    std::lock_guard lock(mu_);
    stopping_ = true;
    wake_checkpointer_.notify_all();
  }
  checkpointer_.join();
  // Without room for a checkpoint the next start reads more segments; what counts is that they are synced.
  const Status checkpoint = Checkpoint();
  const Status synced = checkpoint.ok() ? checkpoint : log_->Sync(SyncPoint::kClose);
  if (!checkpoint.ok()) {
    CAIRN_LOG(Warning, "{}: closed without a checkpoint: {}", options_.directory, checkpoint.ToString());
  }
  if (!synced.ok() || failed()) return;
  (void)SaveSegmentList({});  // an older list only lacks the newest segments
  const Status saved = UpdateState([](DiskState* state) { state->clean = true; });
  if (!saved.ok()) {
    CAIRN_LOG(Error, "{}: the clean close could not be recorded: {}", options_.directory, saved.ToString());
  }
}

Status LogChunkStore::PrepareDirectory(bool* fresh) {
  const std::string& directory = options_.directory;
  if (directory.empty()) return {StatusCode::kInvalidArgument, "no data directory given"};
  if (options_.create_if_missing) CAIRN_RETURN_IF_ERROR(MakeDirectories(directory, env_));
  CAIRN_RETURN_IF_ERROR(InspectDirectory(directory, options_.create_if_missing, fresh));
  CAIRN_RETURN_IF_ERROR(lock_.Take(directory));
  // Another process may have made it a store since.
  CAIRN_RETURN_IF_ERROR(InspectDirectory(directory, options_.create_if_missing, fresh));
  CAIRN_RETURN_IF_ERROR(MakeDirectories(directory + "/segments", env_));
  if (*fresh) {
    identity_.disk = Uuid::Random();
    identity_.cluster = options_.cluster;
    identity_.server = options_.server;
    identity_.format_version = kStoreFormatVersion;
    return WriteIdentity(directory, identity_, env_);
  }
  CAIRN_ASSIGN_OR_RETURN(identity_, ReadIdentity(directory));
  if (options_.cluster && identity_.cluster && identity_.cluster != options_.cluster) {
    return {StatusCode::kWrongCluster, "data directory " + directory + " belongs to cluster " +
                                           identity_.cluster.ToString() + ", not to " +
                                           options_.cluster.ToString()};
  }
  if (options_.server && identity_.server && identity_.server != options_.server) {
    return {StatusCode::kWrongCluster, "data directory " + directory + " belongs to chunkserver " +
                                           ToString(identity_.server) + ", not to " +
                                           ToString(options_.server)};
  }
  return Status::Ok();
}

Status LogChunkStore::OpenIndex(bool rebuild) {
  IndexOptions options;
  options.directory = options_.directory + "/index";
  options.cache_bytes = options_.index_cache_bytes;
  if (rebuild) CAIRN_RETURN_IF_ERROR(Index::Destroy(options.directory));
  const bool new_disk = log_->Segments().empty();
  auto opened = Index::Open(options, rebuild || new_disk);
  if (opened.code() == StatusCode::kCorrupt && !rebuild) {
    CAIRN_LOG(Warning, "{}: building the index again from the segments: {}", options_.directory,
              opened.status().message());
    return OpenIndex(true);
  }
  CAIRN_ASSIGN_OR_RETURN(index_, std::move(opened));
  return Status::Ok();
}

Status LogChunkStore::Start() {
  bool fresh = false;
  CAIRN_RETURN_IF_ERROR(PrepareDirectory(&fresh));
  CAIRN_ASSIGN_OR_RETURN(const FileSystemSpace space, env_->Space(options_.directory));
  reserve_bytes_ = options_.reserve_bytes != 0 ? options_.reserve_bytes : DefaultReserve(space.total_bytes);
  const uint64_t spare_bytes = std::min(kMaxSpare, reserve_bytes_ / 2);
  checkpoint_slack_bytes_ = std::min(kMaxCheckpointSlack, reserve_bytes_ / 4);
  room_to_move_bytes_ = std::min(kMaxRoomToMove, reserve_bytes_ / 16);
  checkpoint_memory_bytes_ = std::clamp((spare_bytes - checkpoint_slack_bytes_ - room_to_move_bytes_) / 4 * 3,
                                        kMinCheckpointMemory, kCheckpointMemoryBytes);
  btrfs_ = IsBtrfs(options_.directory);
  spare_.Init(options_.directory + "/SPARE", spare_bytes);
  if (space.free_bytes < kOpenBytes && spare_.Give()) {
    CAIRN_LOG(Warning, "{}: full: {} bytes free; the space that was kept for this is used to open it", options_.directory,
              space.free_bytes);
  }
  const Uuid boot = env_->BootId();

  DiskState left;
  Stop stop = Stop::kClean;
  if (auto read = ReadState(options_.directory); read.ok()) {
    left = *read;
    if (!left.clean) stop = boot && left.boot == boot ? Stop::kProcessCrash : Stop::kPowerLoss;
  } else if (read.code() == StatusCode::kNotFound || read.code() == StatusCode::kCorrupt) {
    // Without knowing how it was left, nothing that is not provably synced is trusted.
    if (!fresh) stop = Stop::kPowerLoss;
    if (!fresh)
      CAIRN_LOG(Warning, "{}: {}; treated as a loss of power", options_.directory, read.status().message());
  } else {
    return read.status();
  }

  SegmentLogOptions log_options;
  log_options.directory = options_.directory + "/segments";
  log_options.disk = identity_.disk;
  // Space is given back by segments: a small disk needs small ones.
  // Compacting one that is almost all live must fit into the reserve.
  const uint64_t fitting_bytes = std::min(space.total_bytes / 32, std::max(reserve_bytes_, DefaultReserve(space.total_bytes)) / 4);
  log_options.segment_bytes = std::min(options_.segment_bytes, std::max(kMinSegmentBytes, fitting_bytes));
  log_options.make_room = [this] { return spare_.Give(); };
  log_options.direct_bytes = options_.direct_bytes;
  log_options.env = env_;
  log_options.health = &health_;
  CAIRN_ASSIGN_OR_RETURN(log_, SegmentLog::Open(log_options));
  if (log_->Segments().empty()) stop = Stop::kClean;

  DiskState state;
  // A start that ends before the log was replayed is followed by one that has to know of the loss of power, too.
  state.boot = stop == Stop::kPowerLoss ? Uuid{} : boot;
  state.clean = false;
  state.amnesic = left.amnesic || (stop == Stop::kPowerLoss && options_.rules.Hold(StoreRule::kPowerLossIsTold));
  state.rebuild_index = left.rebuild_index;
  state.scrub = left.scrub;
  state.segments = left.segments;
  amnesic_ = state.amnesic;
  CAIRN_RETURN_IF_ERROR(UpdateState([&](DiskState* saved) { *saved = state; }));

  CAIRN_RETURN_IF_ERROR(OpenIndex(state.rebuild_index));
  Status replayed = Replay(stop);
  if (replayed.code() == StatusCode::kCorrupt && !state.rebuild_index) {
    // Damage that showed only while reading the index.
    CAIRN_LOG(Warning, "{}: building the index again from the segments: {}", options_.directory,
              replayed.message());
    index_.reset();
    CAIRN_RETURN_IF_ERROR(OpenIndex(true));
    replayed = Replay(stop);
  }
  CAIRN_RETURN_IF_ERROR(replayed);
  if (stop == Stop::kPowerLoss) CAIRN_RETURN_IF_ERROR(UpdateState([&](DiskState* saved) { saved->boot = boot; }));
  // Also lest the next start finds the same hole, and takes what was repaired since for incomplete.
  if (state.rebuild_index || amnesic_ != state.amnesic || checkpoint_at_start_) {
    // The checkpoint makes the rebuilt index durable before the order to rebuild it is taken back.
    // Without room for it the next start builds the index once more.
    const Status durable = Checkpoint();
    if (!durable.ok() && durable.code() != StatusCode::kNoSpace) return durable;
    CAIRN_RETURN_IF_ERROR(UpdateState([&](DiskState* saved) {
      if (durable.ok()) saved->rebuild_index = false;
      saved->amnesic = amnesic_;
    }));
  }
  CAIRN_RETURN_IF_ERROR(CheckSegmentsAtStart());

  if (amnesic_) {
    CAIRN_LOG(
        Warning,
        "{}: the disk may have forgotten changes that were applied before a loss of power or an I/O error; "
        "the master is told",
        options_.directory);
  }
  TakeSpareSpace();
  defragmenter_ = std::make_unique<Defragmenter>(index_.get(), log_.get(), env_);
  checkpointer_ = std::thread([this] { RunCheckpoints(); });
  return Status::Ok();
}

void LogChunkStore::TakeSpareSpace() {
  const uint64_t missing = spare_.missing_bytes();
  if (missing == 0) return;
  const auto space = env_->Space(options_.directory);
  if (!space.ok() || space->free_bytes < missing + reserve_bytes_ / 2) return;  // tried again by the next Reclaim
  if (const Status taken = spare_.Take(); !taken.ok()) {
    CAIRN_LOG(Warning, "{}: no space set aside: {}", options_.directory, taken.ToString());
  }
}

Status LogChunkStore::UpdateState(const std::function<void(DiskState*)>& change) {
  std::lock_guard lock(state_mu_);
  DiskState next = disk_state_;
  change(&next);
  Status written = WriteState(options_.directory, next, env_);
  if (written.code() == StatusCode::kNoSpace && spare_.Give()) written = WriteState(options_.directory, next, env_);
  CAIRN_RETURN_IF_ERROR(written);
  disk_state_ = next;
  return Status::Ok();
}

ScrubRecord LogChunkStore::scrub_record() const {
  std::lock_guard lock(state_mu_);
  return disk_state_.scrub;
}

Status LogChunkStore::SetScrubRecord(const ScrubRecord& record) {
  std::lock_guard lock(state_mu_);
  disk_state_.scrub = record;  // also when the disk is full: it is written with what changes next
  return WriteState(options_.directory, disk_state_, env_);
}

void LogChunkStore::OnDiskFailure(const Status& error) {
  CAIRN_LOG(Error, "{}: the disk failed: {}", options_.directory, error.message());
  // The page cache may hold less than was acknowledged; the next start must know, if the disk still takes the
  // note.
  const Status saved = UpdateState([&](DiskState* state) {
    state->boot = Uuid{};
    state->amnesic = true;
    amnesic_ = true;
  });
  if (!saved.ok()) {
    CAIRN_LOG(Error, "{}: the failure could not be recorded: {}", options_.directory, saved.ToString());
  }
}

Status LogChunkStore::IndexError(const Status& error) const {
  auto* self = const_cast<LogChunkStore*>(this);
  if (error.code() == StatusCode::kCorrupt) {
    {
      std::lock_guard lock(self->state_mu_);
      self->disk_state_.rebuild_index = true;  // OnDiskFailure saves it
    }
    return self->health_.Fail({StatusCode::kIoError, error.message() + "; a restart builds the index again"});
  }
  return self->health_.Fail(error);
}

Status LogChunkStore::SetIdentity(Uuid cluster, Uuid server_uuid, ServerId server) {
  std::lock_guard lock(mu_);
  CAIRN_RETURN_IF_ERROR(CheckWritable());
  if (identity_.cluster && identity_.cluster != cluster) {
    return {StatusCode::kWrongCluster, "data directory " + options_.directory + " belongs to cluster " +
                                           identity_.cluster.ToString() + ", not to " + cluster.ToString()};
  }
  if ((identity_.server && identity_.server != server) ||
      (identity_.server_uuid && identity_.server_uuid != server_uuid)) {
    return {StatusCode::kWrongCluster, "data directory " + options_.directory + " belongs to chunkserver " +
                                           ToString(identity_.server) + ", not to " + ToString(server)};
  }
  DiskIdentity next = identity_;
  next.cluster = cluster;
  next.server_uuid = server_uuid;
  next.server = server;
  CAIRN_RETURN_IF_ERROR(WriteIdentity(options_.directory, next, env_));
  identity_ = next;
  return Status::Ok();
}

Status LogChunkStore::SetAmnesic() {
  return UpdateState([this](DiskState* state) {
    state->amnesic = true;
    amnesic_ = true;
  });
}

Epoch LogChunkStore::epoch_floor() const { return index_->epoch_floor(); }

Status LogChunkStore::SetEpochFloor(Epoch floor) {
  {
    std::lock_guard lock(mu_);
    CAIRN_RETURN_IF_ERROR(CheckWritable());
    if (floor > index_->epoch_floor()) {
      Record record;
      record.type = RecordType::kEpochFloor;
      record.state.promised = floor;
      CAIRN_RETURN_IF_ERROR(Commit(&record, {}));
    }
  }
  CAIRN_RETURN_IF_ERROR(log_->Sync(SyncPoint::kEpochFloor));
  // A failure meanwhile makes the disk amnesic anew; that must not be taken back.
  CAIRN_RETURN_IF_ERROR(UpdateState([&](DiskState* state) {
    if (health_.failed()) return;
    state->amnesic = false;
    amnesic_ = false;
  }));
  return CheckWritable();
}

StoreUsage LogChunkStore::Usage() const {
  StoreUsage usage;
  if (const auto space = env_->Space(options_.directory); space.ok()) {
    usage.total_bytes = space->total_bytes;
    usage.free_bytes = space->free_bytes;
  }
  usage.reserve_bytes = reserve_bytes_;
  std::lock_guard lock(mu_);
  usage.used_bytes = index_->used_bytes();
  usage.chunks = index_->chunks();
  usage.quarantined_chunks = index_->quarantined_chunks();
  usage.reclaimable_bytes = reclaimable_bytes_ + moved_bytes_;
  usage.reclaim_again = reclaim_again_;
  usage.defragmented_bytes = defragmented_bytes_;
  usage.defragment_backlog = defragmenter_->backlog();
  return usage;
}

Result<std::unique_lock<WriteLock>> LogChunkStore::LockUnlessHung() const {
  std::unique_lock lock(mu_, std::try_to_lock);
  // By the system clock, because ThreadSanitizer does not know the call behind try_lock_for.
  while (!lock && !lock.try_lock_until(std::chrono::system_clock::now() + std::chrono::milliseconds(100))) {
    if (hung_ms() != 0) return Status(StatusCode::kUnavailable, "disk " + options_.directory + " is hung; check the device");
  }
  return lock;
}

void LogChunkStore::Probe() {
  // Under the lock: requests then queue behind a stuck probe, where they can give up, and not in the kernel.
  std::unique_lock lock(mu_);
  int error = lock_.Rewrite();
  lock.unlock();
  if (error == 0) error = lock_.Sync();
  if (error == EIO || error == EROFS) (void)health_.Fail(ErrnoStatus(error, "write " + options_.directory + "/LOCK"));
}

Status LogChunkStore::Flush() { return log_->Sync(SyncPoint::kRecords); }

void LogChunkStore::PrepareFlushes() {
  std::lock_guard lock(mu_);
  log_->ZeroAhead();
}

Status LogChunkStore::Checkpoint() {
  std::lock_guard one(checkpoint_mu_);
  return CheckpointLocked();
}

Status LogChunkStore::CheckpointLocked() {
  uint64_t needed = 0;
  {
    std::lock_guard lock(mu_);
    if (health_.failed()) return health_.failure();
    if (log_->end() == index_->checkpoint() && index_->memory_bytes() == 0) return Status::Ok();
    needed = CheckpointNeeds();
  }
  CAIRN_RETURN_IF_ERROR(CheckRoomForCheckpoint(needed));
  CAIRN_RETURN_IF_ERROR(log_->Sync(SyncPoint::kBeforeIndex));  // most of it without holding up changes
  {
    std::lock_guard lock(mu_);
    CAIRN_RETURN_IF_ERROR(log_->Sync(SyncPoint::kBeforeIndex));
    if (Status frozen = index_->Freeze(log_->end()); !frozen.ok()) return IndexError(frozen);
    log_bytes_since_checkpoint_ = 0;
    checkpoint_overdue_ = false;
  }
  if (Status done = index_->FinishCheckpoint(); !done.ok()) return IndexError(done);
  return Status::Ok();
}

void LogChunkStore::WantCheckpoint() {
  if (checkpoint_wanted_) return;
  checkpoint_wanted_ = true;
  wake_checkpointer_.notify_all();
}

uint64_t LogChunkStore::CheckpointNeeds() const {
  return index_->memory_bytes() + checkpoint_slack_bytes_;
}

Result<uint64_t> LogChunkStore::FreeFor(uint64_t needed, const char* use) {
  CAIRN_ASSIGN_OR_RETURN(FileSystemSpace space, CurrentSpace());
  if (space.free_bytes >= needed) return space.free_bytes;
  if (!WriteLock::HeldByThisThread()) index_->RemoveOldFiles();  // lists all files of the index
  CAIRN_ASSIGN_OR_RETURN(space, env_->Space(options_.directory));
  if (space.free_bytes >= needed || !spare_.Give()) return space.free_bytes;
  CAIRN_LOG(Warning, "{}: full: {} bytes free; the space that was kept for {} is used", options_.directory, space.free_bytes, use);
  CAIRN_ASSIGN_OR_RETURN(space, env_->Space(options_.directory));
  return space.free_bytes;
}

// RocksDB does not survive a full disk well: rather keep the index in memory a while longer.
Status LogChunkStore::CheckRoomForCheckpoint(uint64_t needed) {
  CAIRN_ASSIGN_OR_RETURN(const uint64_t free_bytes, FreeFor(needed, "giving back what is dead"));
  if (free_bytes >= needed) return Status::Ok();
  return {StatusCode::kNoSpace,
          options_.directory + " has " + std::to_string(free_bytes) + " bytes free, but writing the index takes " +
              std::to_string(needed) + ": make room on this file system (somebody else uses it, too), or add space"};
}

void LogChunkStore::RunCheckpoints() {
  for (;;) {
    {
      std::unique_lock lock(mu_);
      wake_checkpointer_.wait(lock, [&] { return checkpoint_wanted_ || stopping_; });
      if (stopping_) return;
      checkpoint_wanted_ = false;
    }
    if (const Status done = Checkpoint(); !done.ok()) {
      CAIRN_LOG(Warning, "{}: no checkpoint: {}", options_.directory, done.ToString());
    }
  }
}

Status LogChunkStore::CountRecord(Record* record) {
  const auto entry = index_->Find(record->chunk);
  if (!entry.ok()) return IndexError(entry.status());
  record->ordinal = OrdinalAfter(*entry ? (*entry)->ordinal : 0);
  return Status::Ok();
}

Status LogChunkStore::Commit(Record* record, std::span<const std::span<const std::byte>> payload) {
  CAIRN_RETURN_IF_ERROR(CountRecord(record));
  SegmentLog::Place place;
  // Alignment costs up to three blocks a record, which can be more than compaction gains.
  const bool packed = record->type == RecordType::kMove && under_pressure_ && SizeOf(*record).payload_bytes < kMinAlignedMove;
  Status appended = log_->Append(record, payload, &place, packed ? SegmentLog::Layout::kPacked : SegmentLog::Layout::kFastest);
  // Changes without data are what makes room: deletes, above all.
  if (appended.code() == StatusCode::kNoSpace && payload.empty() && spare_.Give()) {
    CAIRN_LOG(Warning, "{}: full: the space that was kept for deletes is used", options_.directory);
    appended = log_->Append(record, payload, &place);
    WantCheckpoint();
  }
  CAIRN_RETURN_IF_ERROR(appended);
  // The record is in the log: if the index cannot follow, only replay can bring them together again.
  if (Status applied = index_->Apply(*record, place); !applied.ok()) return IndexError(applied);
  CountAppended(SizeOf(*record).total_bytes());
  return Status::Ok();
}

Status LogChunkStore::CommitStates(std::span<Record> records) {
  for (Record& record : records) CAIRN_RETURN_IF_ERROR(CountRecord(&record));
  std::vector<SegmentLog::Place> places;
  Status appended = log_->AppendStates(records, &places);
  if (appended.code() == StatusCode::kNoSpace && spare_.Give()) {
    CAIRN_LOG(Warning, "{}: full: the space that was kept for deletes is used", options_.directory);
    appended = log_->AppendStates(records.subspan(places.size()), &places);
    WantCheckpoint();
  }
  const auto in_log = records.first(places.size());
  if (Status applied = index_->ApplyStates(in_log, places); !applied.ok()) return IndexError(applied);
  uint64_t bytes = 0;
  for (const Record& record : in_log) bytes += SizeOf(record).total_bytes();
  CountAppended(bytes);
  return appended;
}

bool LogChunkStore::CheckpointDue() const {
  return log_bytes_since_checkpoint_ >= options_.checkpoint_bytes || index_->memory_bytes() >= checkpoint_memory_bytes_;
}

void LogChunkStore::CountAppended(uint64_t bytes) {
  log_bytes_since_checkpoint_ += bytes;
  if (btrfs_) unsettled_bytes_ += bytes;
  room_left_bytes_ -= static_cast<int64_t>(bytes);
  if (CheckpointDue()) WantCheckpoint();
  if (index_->memory_bytes() >= 4 * checkpoint_memory_bytes_) checkpoint_overdue_ = true;
}

}  // namespace cairn::chunkserver
