#include "master/restore.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <system_error>

#include "common/clock.h"
#include "common/durable_files.h"
#include "common/log.h"
#include "master/copies/change_journal.h"
#include "master/log/id_allocator.h"
#include "master/log/local_log.h"
#include "master/recovery/lineage.h"
#include "master/recovery/restore_report.h"
#include "master/replication/log_position.h"
#include "master/copies/stored_copies.h"
#include "master/state/chunk_queries.h"
#include "master/state/chunks/adoption.h"
#include "master/state/feed/feed_log.h"
#include "master/state/keys.h"
#include "master/state/lost_disks.h"
#include "master/state/state_machine.h"
#include "master/store/meta_txn.h"
#include "master/store/rocksdb_store.h"

namespace cairn::master {
namespace {

// More than any cluster uses up between two backups.
constexpr uint64_t kIdJump = 1ull << 40;

constexpr int kShift = 5;  // 31 million a second; 63 bits last for thousands of years

// Where a range goes on. By the clock: the next restore, of this backup or another, has to begin above what is handed out after this one. A clock
// that went back leaves the jump.
uint64_t Ahead(uint64_t limit, int64_t wall_ns, int shift) {
  const uint64_t by_clock = static_cast<uint64_t>(std::max<int64_t>(wall_ns, 0)) >> shift;
  return by_clock > limit ? by_clock : limit + kIdJump;
}

// They may have been finished and written since. On record they would be erased; unknown, they can be adopted.
void ForgetUnfinishedForks(MetaTxn* txn, uint64_t log_index) {
  for (const ChunkId chunk : DeletingChunks(*txn, {}, SIZE_MAX)) {
    const auto record = ChunkRecordOf(*txn, chunk);
    if (!record || !record->has_lineage() || record->sealed().epoch() != 0) continue;
    for (const uint32_t member : record->members()) {
      proto::LogCommand command;
      command.mutable_chunk_erased()->set_chunk(chunk.value());
      command.mutable_chunk_erased()->set_server(member);
      StateMachine().Apply(command, log_index, txn);
    }
  }
}

// Makes a store that may serve out of a copy of `backup`.
Status PrepareCopy(const std::string& backup, const RocksdbStoreOptions& options, RollbackOptions rollback, const SecurityOptions& security = {}) {
  namespace fs = std::filesystem;
  const std::string& unfinished = options.directory;
  std::error_code error;
  if ((fs::weakly_canonical(backup, error) / "").string().starts_with((fs::weakly_canonical(unfinished, error) / "").string()))
    return Status(StatusCode::kFailedPrecondition, "a restore works in " + unfinished + ": move the backup elsewhere");
  fs::remove_all(unfinished, error);
  if (error) return Status(StatusCode::kIoError, "remove " + unfinished + ": " + error.message());
  if (const std::optional<CopyFiles> copy = CopyFiles::At(backup); copy && !fs::is_directory(backup, error)) {
    CAIRN_RETURN_IF_ERROR(UnpackCopy(*copy, security, unfinished));
  } else {
    CAIRN_RETURN_IF_ERROR(MakeDirectoriesDurably(unfinished));
    fs::copy(backup, unfinished, fs::copy_options::recursive, error);
    if (error) return Status(StatusCode::kIoError, "copy " + backup + " to " + unfinished + ": " + error.message());
  }
  // RocksDB syncs what it writes, and takes what it finds for synced.
  CAIRN_RETURN_IF_ERROR(SyncTree(unfinished));
  {
    CAIRN_ASSIGN_OR_RETURN(std::unique_ptr<MetaStore> store, OpenRocksdbStore(options));
    if (!rollback.supersede_masters && store->Latest()->Get(Family::kMeta, kLogPositionKey)) {
      store.reset();
      fs::remove_all(unfinished, error);
      return Status(StatusCode::kFailedPrecondition,
                    "this store belongs to one of several masters; nothing was changed. To repair just this master, rename " + backup + " to " +
                        backup + ".old and start it. To roll the whole cluster back to this store, stop all masters and add --supersede-masters");
    }
    CAIRN_RETURN_IF_ERROR(MoveIdsAhead(store.get()));
  }
  return VerifyRocksdbStore(unfinished);
}

// With the store's lock held.
Result<std::string> ReplaceByRestoredCopy(const std::string& store_directory, RollbackOptions rollback) {
  const std::string unfinished = UnfinishedRestore(store_directory);
  CAIRN_RETURN_IF_ERROR(PrepareCopy(store_directory, {.directory = unfinished, .create_if_missing = false, .accept_short_log = true}, rollback));
  const std::string kept = store_directory + ".before-rollback-" + std::to_string(SystemClock::Get()->WallNanos() / kNanosPerMilli);
  // An exchange, so that there is a store at every moment.
  if (rename(unfinished.c_str(), kept.c_str()) != 0 ||
      renameat2(AT_FDCWD, kept.c_str(), AT_FDCWD, store_directory.c_str(), RENAME_EXCHANGE) != 0) {
    if (errno != EINVAL) return ErrnoStatus(errno, "put " + kept + " in the place of " + store_directory);
    return Status(StatusCode::kNotSupported, "this file system cannot exchange directories: move " + store_directory +
                                                 " away, rename " + kept + " to that name, and start the master");
  }
  CAIRN_RETURN_IF_ERROR(SyncTree(store_directory));
  return kept;
}

}  // namespace

Status MoveIdsAhead(MetaStore* store) {
  MetaTxn txn(store->Latest());
  if (!IsInitialized(txn)) return Status(StatusCode::kFailedPrecondition, "the backup holds no file system");
  EndCopyHistory(&txn);
  proto::IdLimits limits = ReservedIds(txn);
  const proto::HistoryMark foreign = ForeignLimits(txn);
  limits.set_epochs_below(std::max(limits.epochs_below(), foreign.epochs_below()));
  limits.set_chunks_below(std::max(limits.chunks_below(), foreign.chunks_below()));
  proto::LogCommand command;
  const int64_t wall = SystemClock::Get()->WallNanos();
  command.mutable_now()->set_seconds(wall / kNanosPerSecond);
  command.mutable_now()->set_nanos(static_cast<uint32_t>(wall % kNanosPerSecond));
  auto* reserve = command.mutable_reserve_ids();
  reserve->set_inodes_below(Ahead(limits.inodes_below(), wall, kObjectShift));
  reserve->set_chunks_below(Ahead(limits.chunks_below(), wall, kObjectShift));
  reserve->set_epochs_below(Ahead(limits.epochs_below(), wall, kShift));
  reserve->set_sessions_below(Ahead(limits.sessions_below(), wall, kShift));
  const uint64_t index = AppliedIndex(txn) + 1;
  const ApplyResult result = StateMachine().Apply(command, index, &txn);
  if (!result.ok())
    return Status(StatusCode::kCorrupt,
                  "the backup refuses new id ranges: " + result.reply.status().message());
  SetAppliedIndex(index, &txn);
  NoteLostDisk(&txn, ServerId{}, Epoch(reserve->epochs_below()));
  BeginAdoption(&txn, reserve->inodes_below());
  ForgetUnfinishedForks(&txn, index);
  RestartFeeds(&txn, Uuid::Random().low);
  txn.Put(Family::kMeta, kTailBootKey, kRestored);
  if (const auto position = txn.Get(Family::kMeta, kLogPositionKey)) {
    txn.Put(Family::kMeta, kLeftLogKey, *position);
    DetachFromLog(&txn);
    CAIRN_LOG(Warning, "this store came from one of several masters and now supersedes them all: do not start it while another one leads, "
                       "or chunkservers and mounts will desert that one. To repair just this master, rename DATA/meta to DATA/meta.old instead");
  }
  // What they hold in the backup may have changed hands since, so they get the grace period and no more.
  for (SessionEntry& entry : AllSessions(txn)) {
    entry.record.clear_may_lapse();
    entry.record.clear_lapsed_wall_ns();
    txn.Put(Family::kSessions, keys::Session(entry.session), entry.record.SerializeAsString());
    // A writer has gone on since. Given its open chunks again, it would reuse stamps for other bytes.
    for (const WriteLease& held : WriteLeasesOfSession(txn, entry.session)) {
      proto::LogCommand end;
      end.mutable_end_write_lease()->set_inode(held.inode.value());
      end.mutable_end_write_lease()->set_lease(held.lease.value());
      if (!held.vanished) StateMachine().Apply(end, index, &txn);
    }
    // Their greeting names the files that are still open. Any other would keep its space until the unmount.
    proto::LogCommand close;
    close.set_session(entry.session.value());
    for (const InodeId inode : HoldsOfSession(txn, entry.session)) close.mutable_close_orphans()->add_inodes(inode.value());
    if (close.has_close_orphans()) StateMachine().Apply(close, index, &txn);
  }
  // Nobody is waited for at the next start: the operator knows that the metadata is old, and may want to look at it first.
  for (const ServerEntry& entry : AllServers(txn)) RecordAbilities(&txn, entry.server, {});
  CAIRN_RETURN_IF_ERROR(store->Commit(&txn));
  CAIRN_RETURN_IF_ERROR(RestoreReport::Begin(store, Epoch(reserve->epochs_below())));
  return store->SyncLog();
}

std::string UnfinishedRestore(const std::string& store_directory) { return store_directory + ".restoring"; }

Status RestoreBackup(const std::string& backup, const std::string& store_directory, const SecurityOptions& security) {
  namespace fs = std::filesystem;
  std::error_code error;
  const bool directory = fs::is_directory(backup, error);
  const bool copy = !directory && CopyFiles::At(backup);
  if (faccessat(AT_FDCWD, (directory ? backup + "/CURRENT" : backup).c_str(), R_OK, AT_EACCESS) != 0 && errno == EACCES) {
    return Status(StatusCode::kAccessDenied, "uid " + std::to_string(geteuid()) + " has no permission to read the backup " + backup +
                                                 ": give it to that user with chown -R, and let them enter the directories above it");
  }
  if (error && error != std::errc::no_such_file_or_directory) return ErrnoStatus(error.value(), "read the backup " + backup);
  if (!directory && !copy) {
    return Status(StatusCode::kNotFound, "the backup " + backup + " is not a directory");
  }
  if (fs::exists(store_directory, error) && !fs::is_empty(store_directory, error)) {
    return Status(StatusCode::kFailedPrecondition,
                  store_directory + " is not empty; a backup is restored into an empty data directory only");
  }
  if (!copy && !fs::exists(backup + "/CURRENT", error)) {
    return Status(StatusCode::kFailedPrecondition, backup + " is not a backup, or cannot be read (no file CURRENT): name one that `cairn master backup` or the schedule wrote");
  }
  const std::string unfinished = UnfinishedRestore(store_directory);
  const Status prepared = PrepareCopy(backup, {.directory = unfinished, .create_if_missing = false}, {.supersede_masters = true}, security);
  if (prepared.code() == StatusCode::kCorrupt) return prepared.WithContext("the backup " + backup + " is damaged; use another one");
  CAIRN_RETURN_IF_ERROR(prepared);
  fs::rename(unfinished, store_directory, error);
  if (error) return Status(StatusCode::kIoError, "rename " + unfinished + " to " + store_directory + ": " + error.message());
  return SyncTree(store_directory);
}

Result<std::string> AcceptRollback(const std::string& store_directory, RollbackOptions rollback) {
  struct stat owner {};
  if (stat(store_directory.c_str(), &owner) != 0) return ErrnoStatus(errno, "look for the metadata in " + store_directory);
  if (owner.st_uid != geteuid()) {
    return Status(StatusCode::kAccessDenied, store_directory + " belongs to uid " + std::to_string(owner.st_uid) +
                                                 ": run this as that user (runuser -u cairn -- ...), or the master could not open the result");
  }
  const int fd = open((store_directory + "/LOCK").c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0644);
  if (fd < 0) return ErrnoStatus(errno, "open the lock of " + store_directory);
  // Conflicts with RocksDB's lock, and unlike that one it lasts when the copy closes the file.
  struct flock whole {};
  whole.l_type = F_WRLCK;
  Result<std::string> kept = Status(StatusCode::kBusy, "a master runs on " + store_directory + ": stop it first");
  if (fcntl(fd, F_OFD_SETLK, &whole) == 0) kept = ReplaceByRestoredCopy(store_directory, rollback);
  close(fd);
  return kept;
}

}  // namespace cairn::master
