#include "master/store/rocksdb_store.h"

#include <rocksdb/utilities/checkpoint.h>
#include <rocksdb/write_batch.h>
#include <sys/statvfs.h>

#include <array>
#include <chrono>
#include <filesystem>
#include <thread>
#include <utility>
#include <vector>

#include "common/durable_files.h"
#include "common/mark_file.h"
#include "common/mutex.h"
#include "master/store/meta_txn.h"
#include "master/store/rocksdb_integrity.h"
#include "master/store/rocksdb_internal.h"

namespace cairn::master::internal {
namespace {

constexpr std::chrono::milliseconds kPauseForTables{1};

rocksdb::Status NoRoomForTables() { return rocksdb::Status::NoSpace("While writing a table"); }

rocksdb::Slice ToSlice(std::string_view text) { return {text.data(), text.size()}; }
std::string_view ToView(const rocksdb::Slice& slice) { return {slice.data(), slice.size()}; }

// Remembers the first I/O error of a reader and its iterators.
class StickyStatus {
 public:
  explicit StickyStatus(const std::string& directory) : directory_(directory) {}
  void Note(const rocksdb::Status& status) {
    if (status.ok() || status.IsNotFound()) return;
    MutexLock lock(mu_);
    if (status_.ok()) status_ = ToStatus(status, "read", directory_);
  }
  Status status() const {
    MutexLock lock(mu_);
    return status_;
  }

 private:
  const std::string& directory_;
  mutable Mutex mu_;
  Status status_ CAIRN_GUARDED_BY(mu_);
};

class RocksdbIterator final : public MetaIterator {
 public:
  RocksdbIterator(rocksdb::DB* db, rocksdb::ColumnFamilyHandle* family, const rocksdb::Snapshot* snapshot,
                  std::string_view lower, std::string_view upper, std::shared_ptr<StickyStatus> sticky)
      : upper_(upper), upper_slice_(upper_), sticky_(std::move(sticky)) {
    rocksdb::ReadOptions options;
    options.snapshot = snapshot;
    // The bound also keeps the iterator from reading on through deleted keys behind it.
    if (!upper_.empty()) options.iterate_upper_bound = &upper_slice_;
    it_.reset(db->NewIterator(options, family));
    if (!upper_.empty() && upper_ <= lower) {
      empty_ = true;
      return;
    }
    it_->Seek(ToSlice(lower));
    NoteEnd();
  }

  bool Valid() const override { return !empty_ && it_->Valid(); }
  void Next() override {
    it_->Next();
    NoteEnd();
  }
  std::string_view key() const override { return ToView(it_->key()); }
  std::string_view value() const override { return ToView(it_->value()); }

 private:
  void NoteEnd() {
    if (!it_->Valid()) sticky_->Note(it_->status());
  }

  const std::string upper_;
  const rocksdb::Slice upper_slice_;
  const std::shared_ptr<StickyStatus> sticky_;
  std::unique_ptr<rocksdb::Iterator> it_;
  bool empty_ = false;
};

class RocksdbReader final : public MetaReader {
 public:
  RocksdbReader(const OpenDatabase* database, const rocksdb::Snapshot* snapshot, const std::string& directory)
      : database_(database), snapshot_(snapshot), sticky_(std::make_shared<StickyStatus>(directory)) {}
  ~RocksdbReader() override {
    if (snapshot_ != nullptr) database_->db->ReleaseSnapshot(snapshot_);
  }

  std::optional<std::string> Get(Family family, std::string_view key) const override {
    rocksdb::ReadOptions options;
    options.snapshot = snapshot_;
    rocksdb::PinnableSlice value;
    const rocksdb::Status status =
        database_->db->Get(options, database_->families[static_cast<size_t>(family)], ToSlice(key), &value);
    if (status.ok()) return std::string(value.data(), value.size());
    sticky_->Note(status);
    return std::nullopt;
  }
  std::unique_ptr<MetaIterator> Scan(Family family, std::string_view lower,
                                     std::string_view upper) const override {
    return std::make_unique<RocksdbIterator>(database_->db.get(),
                                             database_->families[static_cast<size_t>(family)], snapshot_,
                                             lower, upper, sticky_);
  }
  Status status() const override { return sticky_->status(); }

 private:
  const OpenDatabase* const database_;
  const rocksdb::Snapshot* const snapshot_;  // nullptr: the latest state
  const std::shared_ptr<StickyStatus> sticky_;
};

class RocksdbStore final : public MetaStore {
 public:
  RocksdbStore(OpenDatabase database, Uuid cluster, std::string directory)
      : directory_(std::move(directory)), cluster_(cluster), database_(std::move(database)) {}

  std::unique_ptr<MetaReader> Latest() const override {
    return std::make_unique<RocksdbReader>(&database_, nullptr, directory_);
  }
  std::unique_ptr<MetaReader> Snapshot() const override {
    return std::make_unique<RocksdbReader>(&database_, database_.db->GetSnapshot(), directory_);
  }

  Status Commit(MetaTxn* txn) override {
    CAIRN_RETURN_IF_ERROR(txn->status());
    if (txn->empty()) return Status::Ok();
    rocksdb::WriteBatch batch(txn->change_bytes() + txn->change_count() * 16);
    for (size_t i = 0; i < kFamilyCount; ++i) {
      rocksdb::ColumnFamilyHandle* family = database_.families[i];
      for (const auto& [key, value] : txn->changes(static_cast<Family>(i))) {
        const rocksdb::Status added =
            value ? batch.Put(family, ToSlice(key), ToSlice(*value)) : batch.Delete(family, ToSlice(key));
        CAIRN_RETURN_IF_ERROR(ToStatus(added, "collect changes for", directory_));
      }
    }
    CAIRN_RETURN_IF_ERROR(ToStatus(Write(&batch), "write to", directory_));
    txn->Committed();
    return Status::Ok();
  }

  Status SyncLog() override {
    // After a failed append to the log, RocksDB would end the process.
    if (database_.guard->failed()) return {StatusCode::kIoError, "sync the log of the metadata store in " + directory_ + ": a write to it has failed"};
    const uint64_t sequence = database_.db->GetLatestSequenceNumber();
    CAIRN_RETURN_IF_ERROR(ToStatus(database_.db->SyncWAL(), "sync the log of", directory_));
    // Left to the kernel's writeback: a mark that lags, or that a full disk refuses, is still true.
    MutexLock lock(mark_mu_);
    if (sequence > marked_ && mark_.Write(std::array{sequence}).ok()) marked_ = sequence;
    return Status::Ok();
  }

  void Settle() override { (void)Flush(); }

  Status Checkpoint(const std::string& directory) override {
    std::error_code error;
    if (std::filesystem::exists(directory, error)) {
      return {StatusCode::kAlreadyExists,
              "backup refused: " + directory + " exists already; name a new directory"};
    }
    const auto above = std::filesystem::path(directory + "/..").lexically_normal();
    for (auto at = std::filesystem::weakly_canonical(above, error); at.has_relative_path(); at = at.parent_path()) {
      // This store, or a chunkserver's, which would not start with a foreign directory in it.
      if (std::filesystem::exists(at / "IDENTITY", error) && std::filesystem::exists(at / "LOCK", error))
        return {StatusCode::kFailedPrecondition, "backup refused: " + at.string() + " is a server's store; name a directory outside it"};
    }
    const uint64_t room = std::filesystem::space(above, error).available;
    if (error) return ErrnoStatus(error.value(), "backup refused: " + above.string());
    if (room / 2 < used_bytes()) {  // the disk may be the store's own, which must not fill
      return {StatusCode::kNoSpace, "backup refused: " + above.string() + " has " + std::to_string(room >> 10) + " KiB free, less than twice the " +
                                        std::to_string(used_bytes() >> 10) + " KiB of the metadata; make room there"};
    }
    const uint64_t sequence = database_.db->GetLatestSequenceNumber();
    // The checkpoint's own flush would wait for room.
    if (const rocksdb::Status flushed = Flush(); flushed.IsNoSpace()) return ToStatus(flushed, "back up", directory_);
    rocksdb::Checkpoint* raw = nullptr;
    CAIRN_RETURN_IF_ERROR(
        ToStatus(rocksdb::Checkpoint::Create(database_.db.get(), &raw), "back up", directory_));
    const std::unique_ptr<rocksdb::Checkpoint> checkpoint(raw);
    // RocksDB first empties NAME.tmp, so it gets a name inside a directory that is new.
    const std::string target = directory.substr(0, directory.find_last_not_of('/') + 1);
    std::string staging = target + ".tmp-XXXXXX";
    if (mkdtemp(staging.data()) == nullptr) {
      const bool barred = errno == EACCES || errno == EROFS;
      const Status failed = ErrnoStatus(errno, "back up to " + directory);
      return barred ? Status(failed.code(), failed.message() + "; the master writes it itself, and under systemd only below /var/backups/cairn") : failed;
    }
    const std::string copy = staging + "/meta";
    Status status = ToStatus(checkpoint->CreateCheckpoint(copy), "back up to " + directory + " from", directory_);
    // Commits since the flush are in the copy, and a power cut must not undo them here. A failing store still gets its backup.
    (void)SyncLog();
    if (status.ok()) status = MarkFile(SyncedMarkPath(copy)).Write(std::array{sequence});
    if (status.ok()) status = VerifyRocksdbStore(copy);
    if (status.ok()) status = SyncTree(copy);
    if (status.ok() && rename(copy.c_str(), target.c_str()) != 0) status = ErrnoStatus(errno, "back up to " + directory);
    std::filesystem::remove_all(staging, error);
    return status.ok() ? SyncDirectory(target + "/..") : status;
  }

  Uuid cluster() const override { return cluster_; }

  uint64_t used_bytes() const override {
    uint64_t total = 0;
    std::error_code error;
    for (auto it = std::filesystem::directory_iterator(directory_, error);
         !error && it != std::filesystem::directory_iterator(); it.increment(error)) {
      std::error_code gone;  // RocksDB removes files beside us
      const uint64_t size = it->is_regular_file(gone) ? it->file_size(gone) : 0;
      if (!gone) total += size;
    }
    return total;
  }
  uint64_t free_bytes() const override {
    struct statvfs info {};
    if (::statvfs(directory_.c_str(), &info) != 0) return 0;
    return static_cast<uint64_t>(info.f_bavail) * info.f_frsize;
  }

 private:
  // NoSpace means that the batch may be tried again.
  rocksdb::Status Write(rocksdb::WriteBatch* batch) {
    const FullDiskGuard& guard = *database_.guard;
    if (rocksdb::Status room = database_.log_space->Reserve(batch->GetDataSize()); !room.ok()) return room;
    rocksdb::WriteOptions at_once;
    at_once.no_slowdown = true;
    rocksdb::Status status = database_.db->Write(at_once, batch);
    if (status.IsIncomplete()) {  // flushes or compactions are behind
      for (uint64_t stopped = 0; database_.db->GetIntProperty(rocksdb::DB::Properties::kIsWriteStopped, &stopped) && stopped != 0 && !guard.failed();) {
        if (guard.waiting() || guard.compaction_lacks_room()) return NoRoomForTables();
        std::this_thread::sleep_for(kPauseForTables);
      }
      status = database_.db->Write(rocksdb::WriteOptions(), batch);
    }
    return status.IsNoSpace() ? rocksdb::Status::IOError(status.getState()) : status;
  }

  // Does not wait for room: the flush goes on by itself.
  rocksdb::Status Flush() {
    const std::vector<rocksdb::ColumnFamilyHandle*> families(database_.families.begin(), database_.families.end());
    rocksdb::FlushOptions options;
    options.allow_write_stall = true;  // does not wait for compactions
    options.wait = false;
    rocksdb::Status status = database_.db->Flush(options, families);
    const std::string& unflushed = rocksdb::DB::Properties::kNumImmutableMemTable;
    for (uint64_t left = 0; database_.db->GetAggregatedIntProperty(unflushed, &left) && left != 0 && !database_.guard->failed();) {
      if (database_.guard->waiting()) return NoRoomForTables();
      std::this_thread::sleep_for(kPauseForTables);
    }
    return status;
  }

  // Constant after construction.
  const std::string directory_;
  const Uuid cluster_;
  const OpenDatabase database_;
  Mutex mark_mu_;
  MarkFile mark_ CAIRN_GUARDED_BY(mark_mu_){SyncedMarkPath(directory_)};
  uint64_t marked_ CAIRN_GUARDED_BY(mark_mu_) = 0;
};

}  // namespace

std::unique_ptr<MetaStore> NewRocksdbStore(OpenDatabase database, Uuid cluster,
                                           const std::string& directory) {
  return std::make_unique<RocksdbStore>(std::move(database), cluster, directory);
}

}  // namespace cairn::master::internal
