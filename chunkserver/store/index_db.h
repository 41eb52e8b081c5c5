// The RocksDB under the index: its tuning, and the proof of when its memory reached the disk.
//
// Changes are gathered and go into RocksDB some hundred keys at a time, in order and each key once: one by one they were half of
// what a small write cost a chunkserver. Nobody can tell: Get and Scan see all that was written, and each Write whole or not at all.
//
// Thread-safety: all methods from any thread; Flush by one thread at a time.
#pragma once

#include <rocksdb/db.h>

#include <cstdint>
#include <map>
#include <memory>
#include <memory_resource>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "common/status.h"

namespace cairn::chunkserver {

// kCorrupt when RocksDB found damage, otherwise kIoError (kNoSpace for a full disk).
Status FromRocks(const rocksdb::Status& status, const std::string& what);

class FlushListener;

// Changes that belong together; of two to one key the later counts.
struct IndexBatch {
  void Put(std::string key, std::string value) { changes.emplace_back(std::move(key), std::move(value)); }
  void Delete(std::string key) { changes.emplace_back(std::move(key), std::nullopt); }
  // What they take of RocksDB's memory, about.
  uint64_t MemoryBytes() const;

  std::vector<std::pair<std::string, std::optional<std::string>>> changes;
};

class IndexDb {
 public:
  // With kRead, and once the disk turns read-only, changes stay gathered: they are seen as ever, and only StartFlush fails.
  enum class Access : uint8_t { kRead, kWrite };
  static Result<std::unique_ptr<IndexDb>> Open(const std::string& directory, uint64_t cache_bytes,
                                               bool create, Access access = Access::kWrite);
  ~IndexDb();

  Result<std::optional<std::string>> Get(const std::string& key);
  // The last key that begins with `prefix` and is not behind `key`, with its value. Unlike Scan it leaves what is gathered where it is. Not
  // beside a Write.
  Result<std::optional<std::pair<std::string, std::string>>> AtOrBefore(const std::string& prefix, const std::string& key);
  // An iterator that is good for the keys that begin with `prefix`; others may be missing or old.
  Result<std::unique_ptr<rocksdb::Iterator>> Scan(const std::string& prefix, const rocksdb::ReadOptions& options = {});
  const std::string& directory() const { return directory_; }
  // To memory only: the segments are the log.
  Status Write(const IndexBatch& batch);
  // Freezes what was written so far and starts writing it to disk; what is written later is not part of it.
  Status StartFlush();
  Status WaitForFlush();
  void RemoveOldFiles();  // as Index::RemoveOldFiles

 private:
  IndexDb();
  // With mu_ held.
  Status WriteGathered();
  std::unique_ptr<rocksdb::Iterator> ScanWithGathered(const std::string& prefix, const rocksdb::ReadOptions& options);
  std::string_view Gather(std::string_view text);

  std::string directory_;
  std::shared_ptr<FlushListener> listener_;
  std::unique_ptr<rocksdb::DB> db_;
  uint64_t flushes_before_ = 0;

  std::mutex mu_;
  // Guarded by mu_. What is gathered lies in the same piece of memory each time, in the order of its coming.
  static constexpr size_t kMaxGatheredBytes = 128u << 10;
  std::vector<std::byte> room_ = std::vector<std::byte>(kMaxGatheredBytes);
  std::pmr::monotonic_buffer_resource arena_{room_.data(), room_.size()};
  std::pmr::map<std::string_view, std::optional<std::string_view>> gathered_{&arena_};  // without a value: deleted
  size_t gathered_bytes_ = 0;  // also of values that were replaced
  Status refusal_;             // why RocksDB takes no more
};

}  // namespace cairn::chunkserver
