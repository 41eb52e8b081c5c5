#include "chunkserver/store/index_db.h"

#include <rocksdb/cache.h>
#include <rocksdb/filter_policy.h>
#include <rocksdb/listener.h>
#include <rocksdb/table.h>
#include <rocksdb/utilities/write_batch_with_index.h>
#include <rocksdb/version.h>
#include <rocksdb/write_batch.h>

#include <algorithm>
#include <atomic>
#include <condition_variable>
#include <mutex>

#include "chunkserver/store/disk_health.h"
#include "common/rocksdb_env.h"
#include "common/rocksdb_log.h"
#include "common/rocksdb_result.h"

namespace cairn::chunkserver {
namespace {

// Of 300 bytes at most. Whoever brings the last one waits for all of them, a fraction of a millisecond.
constexpr size_t kMaxGatheredKeys = 256;
constexpr uint64_t kMemoryPerKey = 100;  // of RocksDB's skip list, about

std::atomic<int> open_indexes{0};

}  // namespace

uint64_t IndexBatch::MemoryBytes() const {
  uint64_t bytes = 0;
  for (const auto& [key, value] : changes) bytes += kMemoryPerKey + key.size() + (value ? value->size() : 0);
  return bytes;
}

Status FromRocks(const rocksdb::Status& status, const std::string& what) {
  if (status.ok()) return Status::Ok();
  const bool damaged =
      status.IsCorruption() || status.IsNotFound() || status.IsPathNotFound() ||
      (status.IsInvalidArgument() && status.ToString().find("does not exist") != std::string::npos);
  const StatusCode code = damaged              ? StatusCode::kCorrupt
                          : status.IsNoSpace() ? StatusCode::kNoSpace
                                               : StatusCode::kIoError;
  return {code, what + ": " + status.ToString()};
}

class FlushListener : public rocksdb::EventListener {
 public:
  void OnFlushCompleted(rocksdb::DB*, const rocksdb::FlushJobInfo&) override {
    std::lock_guard lock(mu_);
    ++completed_;
    changed_.notify_all();
  }
  void OnBackgroundError(rocksdb::BackgroundErrorReason reason, rocksdb::Status* error) override {
    // A compaction that finds no room is tried again later; nothing depends on it.
    if (reason == rocksdb::BackgroundErrorReason::kCompaction && error->IsNoSpace()) {
      *error = rocksdb::Status::OK();
      return;
    }
    std::lock_guard lock(mu_);
    if (error_.ok()) error_ = *error;
    changed_.notify_all();
  }
  uint64_t completed() {
    std::lock_guard lock(mu_);
    return completed_;
  }
  rocksdb::Status WaitBeyond(uint64_t count) {
    std::unique_lock lock(mu_);
    changed_.wait(lock, [&] { return completed_ > count || !error_.ok(); });
    return error_;
  }

 private:
  std::mutex mu_;
  std::condition_variable changed_;
  uint64_t completed_ = 0;
  rocksdb::Status error_;
};

Result<std::unique_ptr<IndexDb>> IndexDb::Open(const std::string& directory, uint64_t cache_bytes,
                                               bool create, Access access) {
  std::unique_ptr<IndexDb> index(new IndexDb);
  index->directory_ = directory;
  index->listener_ = std::make_shared<FlushListener>();

  rocksdb::BlockBasedTableOptions table;
  table.format_version = 5;  // RocksDB 9 would write tables that a build with RocksDB 7 cannot read
  table.block_cache = rocksdb::NewLRUCache(cache_bytes);
  table.block_size = 8 * 1024;
  // A cache smaller than monolithic index and filter blocks was measured at 580 us per read instead of 2.8
  // us.
  table.index_type = rocksdb::BlockBasedTableOptions::kTwoLevelIndexSearch;
  table.filter_policy.reset(rocksdb::NewBloomFilterPolicy(10));
  table.partition_filters = true;
  table.metadata_block_size = 4 * 1024;
  table.cache_index_and_filter_blocks = true;
  table.pin_top_level_index_and_filter = true;
  table.pin_l0_filter_and_index_blocks_in_cache = true;

  rocksdb::Options options;
  options.env = RetryingRocksdbEnv();
  options.create_if_missing = create && access == Access::kWrite;
  options.table_factory.reset(rocksdb::NewBlockBasedTableFactory(table));
  options.compression = rocksdb::kNoCompression;  // mostly checksums
  options.listeners.push_back(index->listener_);
  // Memory must reach the disk only by StartFlush: by then the segments it refers to are synced. So it never
  // fills up, a close does not write it, and no error is recovered from by writing it.
  options.write_buffer_size = 16ull << 30;
  options.arena_block_size = 1 << 20;
  options.db_write_buffer_size = 0;
  options.max_write_buffer_number = 4;
  options.avoid_flush_during_shutdown = true;
  options.avoid_flush_during_recovery = true;
  options.max_bgerror_resume_count = 0;
  // Several stores share a small machine.
  options.max_background_jobs = 2;
  // They also share RocksDB's thread pools, where a hung disk must not take the only thread.
  for (const auto pool : {rocksdb::Env::HIGH, rocksdb::Env::LOW}) options.env->IncBackgroundThreadsIfNeeded(open_indexes, pool);
  options.max_subcompactions = 1;
  options.max_open_files = 128;
  options.target_file_size_base = 32ull << 20;
  options.max_bytes_for_level_base = 128ull << 20;
  options.bytes_per_sync = 1 << 20;
  // Writers never wait for compactions: they hold the store's lock.
  options.level0_slowdown_writes_trigger = 1000;
  options.level0_stop_writes_trigger = 2000;
  options.soft_pending_compaction_bytes_limit = 0;
  options.hard_pending_compaction_bytes_limit = 0;
  options.allow_concurrent_memtable_write = false;
  options.stats_dump_period_sec = 0;
  options.stats_persist_period_sec = 0;
  options.info_log = std::make_shared<RocksdbLog>(directory);
  options.max_manifest_file_size = 4 << 20;
  options.manifest_preallocation_size = 64 << 10;

  if (access == Access::kRead) index->refusal_ = ErrnoStatus(EROFS, "change the index in " + directory);
  const rocksdb::Status status = access == Access::kRead
                                     ? rocksdb::DB::OpenForReadOnly(options, directory, OpenedInto(index->db_).get())
                                     : rocksdb::DB::Open(options, directory, OpenedInto(index->db_).get());
  CAIRN_RETURN_IF_ERROR(FromRocks(status, "open the index in " + directory));
  return index;
}

IndexDb::IndexDb() { ++open_indexes; }
IndexDb::~IndexDb() { --open_indexes; }

Result<std::optional<std::string>> IndexDb::Get(const std::string& key) {
  {
    std::lock_guard lock(mu_);
    if (const auto found = gathered_.find(key); found != gathered_.end()) return std::optional<std::string>(found->second);
  }
  std::string value;
  const rocksdb::Status status = db_->Get(rocksdb::ReadOptions(), key, &value);
  if (status.IsNotFound()) return std::optional<std::string>();
  if (!status.ok()) return FromRocks(status, "read the index in " + directory_);
  return std::optional<std::string>(std::move(value));
}

Result<std::optional<std::pair<std::string, std::string>>> IndexDb::AtOrBefore(const std::string& prefix, const std::string& key) {
  std::optional<std::pair<std::string, std::string>> found;
  std::vector<std::string> deleted;  // between that and `key`
  {
    std::lock_guard lock(mu_);
    for (auto it = std::make_reverse_iterator(gathered_.upper_bound(key)); !found && it != gathered_.rend() && it->first.starts_with(prefix); ++it) {
      if (it->second) {
        found.emplace(it->first, *it->second);
      } else {
        deleted.emplace_back(it->first);
      }
    }
  }
  const std::unique_ptr<rocksdb::Iterator> it(db_->NewIterator(rocksdb::ReadOptions()));
  for (it->SeekForPrev(key); it->Valid() && it->key().starts_with(prefix); it->Prev()) {
    std::string stored = it->key().ToString();
    if (found && stored <= found->first) break;
    if (std::ranges::find(deleted, stored) != deleted.end()) continue;
    found.emplace(std::move(stored), it->value().ToString());
    break;
  }
  if (!it->status().ok()) return FromRocks(it->status(), "read the index in " + directory_);
  return found;
}

Result<std::unique_ptr<rocksdb::Iterator>> IndexDb::Scan(const std::string& prefix, const rocksdb::ReadOptions& options) {
  {
    std::lock_guard lock(mu_);
    const auto first = gathered_.lower_bound(prefix);
    if (first != gathered_.end() && first->first.starts_with(prefix)) CAIRN_RETURN_IF_ERROR(WriteGathered());
    if (!refusal_.ok()) return ScanWithGathered(prefix, options);
  }
  return std::unique_ptr<rocksdb::Iterator>(db_->NewIterator(options));
}

std::unique_ptr<rocksdb::Iterator> IndexDb::ScanWithGathered(const std::string& prefix, const rocksdb::ReadOptions& options) {
  using Overlay = rocksdb::WriteBatchWithIndex;
  auto overlay = std::make_unique<Overlay>(rocksdb::BytewiseComparator(), 0, /*overwrite_key=*/true);
  for (auto it = gathered_.lower_bound(prefix); it != gathered_.end() && it->first.starts_with(prefix); ++it)
    it->second ? overlay->Put(it->first, *it->second) : overlay->Delete(it->first);
  std::unique_ptr<rocksdb::Iterator> both(overlay->NewIteratorWithBase(db_->NewIterator(options)));
  both->RegisterCleanup([](void* owned, void*) { delete static_cast<Overlay*>(owned); }, overlay.release(), nullptr);
  return both;
}

std::string_view IndexDb::Gather(std::string_view text) {
  auto* const copy = static_cast<char*>(arena_.allocate(text.size() + 1, 1));
  gathered_bytes_ += text.size() + 1;
  return {copy, text.copy(copy, text.size())};
}

Status IndexDb::Write(const IndexBatch& batch) {
  std::lock_guard lock(mu_);
  for (const auto& [key, value] : batch.changes) {
    auto place = gathered_.lower_bound(key);
    if (place == gathered_.end() || place->first != key) place = gathered_.emplace_hint(place, Gather(key), std::nullopt);
    place->second = value ? std::optional(Gather(*value)) : std::nullopt;
  }
  // The rest of the room is for the map, and for the batch that comes last.
  return gathered_.size() < kMaxGatheredKeys && gathered_bytes_ < kMaxGatheredBytes * 3 / 4 ? Status::Ok() : WriteGathered();
}

Status IndexDb::WriteGathered() {
  if (gathered_.empty() || !refusal_.ok()) return Status::Ok();
  rocksdb::WriteBatch batch;
  for (const auto& [key, value] : gathered_) value ? batch.Put(key, *value) : batch.Delete(key);
  rocksdb::WriteOptions options;
  options.disableWAL = true;
  if (const rocksdb::Status written = db_->Write(options, &batch); !written.ok()) {
    const Status error = FromRocks(written, "change the index in " + directory_);
    if (!SparesReads(error)) return error;
    refusal_ = error;
    return Status::Ok();
  }
  gathered_.clear();
  arena_.release();
  gathered_bytes_ = 0;
  return Status::Ok();
}

Status IndexDb::StartFlush() {
  {
    std::lock_guard lock(mu_);
    CAIRN_RETURN_IF_ERROR(WriteGathered());
    CAIRN_RETURN_IF_ERROR(refusal_);
  }
  flushes_before_ = listener_->completed();
  rocksdb::FlushOptions options;
  options.wait = false;
  options.allow_write_stall = true;  // do not wait before freezing
  return FromRocks(db_->Flush(options), "write the index in " + directory_);
}

void IndexDb::RemoveOldFiles() {
  // Enabling is what looks for them.
  if (!db_->DisableFileDeletions().ok()) return;
#if ROCKSDB_MAJOR >= 9
  (void)db_->EnableFileDeletions();
#else
  (void)db_->EnableFileDeletions(/*force=*/false);
#endif
}

Status IndexDb::WaitForFlush() {
  return FromRocks(listener_->WaitBeyond(flushes_before_), "write the index in " + directory_);
}

}  // namespace cairn::chunkserver
