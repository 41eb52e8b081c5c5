#include "master/restore.h"

#include <algorithm>
#include <filesystem>
#include <system_error>

#include "common/clock.h"
#include "common/durable_files.h"
#include "master/core/log_tail.h"
#include "master/state/chunk_queries.h"
#include "master/state/lost_disks.h"
#include "master/state/state_machine.h"
#include "master/store/meta_txn.h"
#include "master/store/rocksdb_store.h"

namespace cairn::master {
namespace {

// More than any cluster uses up between two backups.
constexpr uint64_t kIdJump = 1ull << 40;

// Files and chunks, 2 million a second: until 2116 that stays below 2^53, above which programs that hold numbers as doubles cannot tell neighbouring
// inodes apart.
constexpr int kObjectShift = 9;
constexpr int kShift = 5;  // 31 million a second; 63 bits last for thousands of years

// Where a range goes on. By the clock: the next restore, of this backup or another, has to begin above what is handed out after this one. A clock
// that went back leaves the jump.
uint64_t Ahead(uint64_t limit, int64_t wall_ns, int shift) {
  const uint64_t by_clock = static_cast<uint64_t>(std::max<int64_t>(wall_ns, 0)) >> shift;
  return by_clock > limit ? by_clock : limit + kIdJump;
}

Status MoveIdsAhead(MetaStore* store) {
  MetaTxn txn(store->Latest());
  if (!IsInitialized(txn)) return Status(StatusCode::kFailedPrecondition, "the backup holds no file system");
  const proto::IdLimits limits = ReservedIds(txn);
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
  txn.Put(Family::kMeta, kTailBootKey, kRestored);
  CAIRN_RETURN_IF_ERROR(store->Commit(&txn));
  return store->SyncLog();
}

}  // namespace

std::string UnfinishedRestore(const std::string& store_directory) { return store_directory + ".restoring"; }

Status RestoreBackup(const std::string& backup, const std::string& store_directory) {
  namespace fs = std::filesystem;
  std::error_code error;
  if (!fs::is_directory(backup, error)) {
    return Status(StatusCode::kNotFound, "the backup " + backup + " is not a directory");
  }
  if (fs::exists(store_directory, error) && !fs::is_empty(store_directory, error)) {
    return Status(StatusCode::kFailedPrecondition,
                  store_directory + " is not empty; a backup is restored into an empty data directory only");
  }
  const std::string unfinished = UnfinishedRestore(store_directory);
  fs::remove_all(unfinished, error);
  if (error) return Status(StatusCode::kIoError, "remove " + unfinished + ": " + error.message());
  CAIRN_RETURN_IF_ERROR(MakeDirectoriesDurably(unfinished));
  fs::copy(backup, unfinished, fs::copy_options::recursive, error);
  if (error) return Status(StatusCode::kIoError, "copy " + backup + " to " + unfinished + ": " + error.message());
  // RocksDB syncs what it writes, and takes what it finds for synced.
  CAIRN_RETURN_IF_ERROR(SyncTree(unfinished));
  {
    RocksdbStoreOptions options;
    options.directory = unfinished;
    options.create_if_missing = false;
    CAIRN_ASSIGN_OR_RETURN(std::unique_ptr<MetaStore> store, OpenRocksdbStore(options));
    CAIRN_RETURN_IF_ERROR(MoveIdsAhead(store.get()));
  }
  fs::rename(unfinished, store_directory, error);
  if (error) return Status(StatusCode::kIoError, "rename " + unfinished + " to " + store_directory + ": " + error.message());
  return SyncTree(store_directory);
}

}  // namespace cairn::master
