// Keeps a full disk from becoming an error of RocksDB. Version 7.8 does not recover from one reliably: with
// atomic flush it can hang for good, or end in an assertion.
//
// A flush, the manifest and the log wait for room. A compaction fails, which frees its output, and is tried
// again.
//
// Thread-safety: any thread.
#pragma once

#include <rocksdb/file_system.h>
#include <rocksdb/listener.h>

#include <atomic>
#include <functional>
#include <memory>
#include <string>

namespace cairn::master::internal {

// Whether `path` is a file of the store, and not of a checkpoint.
bool IsFileOfStore(const std::string& path, const std::string& directory);

class FullDiskGuard final : public rocksdb::EventListener {
 public:
  explicit FullDiskGuard(std::string directory);

  // For the database that has this listener. The guard must outlive it.
  std::shared_ptr<rocksdb::FileSystem> Wrap(const std::shared_ptr<rocksdb::FileSystem>& base);
  // Off while the database is opened and closed.
  void AllowWaiting(bool allowed) { may_wait_ = allowed; }

  bool waiting() const { return waiting_ > 0; }
  bool compaction_lacks_room() const { return compaction_lacks_room_; }
  // RocksDB has had an error after all, and takes no more writes.
  bool failed() const { return failed_; }

  void OnTableFileCreationStarted(const rocksdb::TableFileCreationBriefInfo& info) override;
  void OnCompactionCompleted(rocksdb::DB* db, const rocksdb::CompactionJobInfo& info) override;
  void OnBackgroundError(rocksdb::BackgroundErrorReason reason, rocksdb::Status* error) override;
  void OnErrorRecoveryBegin(rocksdb::BackgroundErrorReason reason, rocksdb::Status error,
                            bool* automatic) override;

 private:
  class File;
  class FileSystem;

  rocksdb::IOStatus Write(bool compaction, const std::function<rocksdb::IOStatus()>& call);

  const std::string directory_;
  std::atomic<bool> may_wait_{false};
  std::atomic<int> waiting_{0};
  std::atomic<bool> compaction_lacks_room_{false};
  std::atomic<bool> failed_{false};
};

}  // namespace cairn::master::internal
