#include "master/store/rocksdb_full_disk.h"

#include <chrono>
#include <filesystem>
#include <system_error>
#include <thread>
#include <utility>

#include "common/log.h"

namespace cairn::master::internal {
namespace {

using rocksdb::IODebugContext;
using rocksdb::IOOptions;
using rocksdb::IOStatus;
using WritableFile = std::unique_ptr<rocksdb::FSWritableFile>;

constexpr std::chrono::milliseconds kPauseForRoom{50};

// RocksDB announces a table on the thread that creates it next.
thread_local bool next_file_is_of_compaction = false;

}  // namespace

bool IsFileOfStore(const std::string& path, const std::string& directory) {
  std::error_code error;
  return std::filesystem::equivalent(std::filesystem::path(path).parent_path(), directory, error);
}

class FullDiskGuard::File final : public rocksdb::FSWritableFileOwnerWrapper {
 public:
  File(WritableFile file, FullDiskGuard& guard, bool compaction)
      : FSWritableFileOwnerWrapper(std::move(file)), guard_(guard), compaction_(compaction) {}

  // The files of RetryingRocksdbEnv take an append again that failed halfway.
  IOStatus Append(const rocksdb::Slice& data, const IOOptions& io, IODebugContext* debug) override {
    return guard_.Write(compaction_, [&] { return target()->Append(data, io, debug); });
  }
  IOStatus Append(const rocksdb::Slice& data, const IOOptions& io,
                  const rocksdb::DataVerificationInfo& /*checksum*/, IODebugContext* debug) override {
    return Append(data, io, debug);
  }

 private:
  FullDiskGuard& guard_;
  const bool compaction_;
};

class FullDiskGuard::FileSystem final : public rocksdb::FileSystemWrapper {
 public:
  FileSystem(const std::shared_ptr<rocksdb::FileSystem>& base, FullDiskGuard& guard)
      : FileSystemWrapper(base), guard_(guard) {}

  const char* Name() const override { return "CairnFullDiskGuard"; }
  IOStatus NewWritableFile(const std::string& path, const rocksdb::FileOptions& options, WritableFile* file,
                           IODebugContext* debug) override {
    return Open(path, file, [&] { return target()->NewWritableFile(path, options, file, debug); });
  }
  IOStatus ReuseWritableFile(const std::string& path, const std::string& from,
                             const rocksdb::FileOptions& options, WritableFile* file,
                             IODebugContext* debug) override {
    return Open(path, file, [&] { return target()->ReuseWritableFile(path, from, options, file, debug); });
  }

 private:
  IOStatus Open(const std::string& path, WritableFile* file, const std::function<IOStatus()>& open) {
    const bool compaction = std::exchange(next_file_is_of_compaction, false);
    if (!IsFileOfStore(path, guard_.directory_)) return open();
    IOStatus status = guard_.Write(compaction, open);
    if (status.ok()) *file = std::make_unique<File>(std::move(*file), guard_, compaction);
    return status;
  }

  FullDiskGuard& guard_;
};

FullDiskGuard::FullDiskGuard(std::string directory) : directory_(std::move(directory)) {}

std::shared_ptr<rocksdb::FileSystem> FullDiskGuard::Wrap(const std::shared_ptr<rocksdb::FileSystem>& base) {
  return std::make_shared<FileSystem>(base, *this);
}

IOStatus FullDiskGuard::Write(bool compaction, const std::function<IOStatus()>& call) {
  if (compaction) return waiting() ? IOStatus::NoSpace("a flush needs the room") : call();
  IOStatus status = call();
  if (!status.IsNoSpace() || !may_wait_) return status;
  CAIRN_LOG(Warning, "{}; the metadata store waits for room", status.ToString());
  ++waiting_;
  while (status.IsNoSpace() && may_wait_) {
    std::this_thread::sleep_for(kPauseForRoom);
    status = call();
  }
  --waiting_;
  return status;
}

void FullDiskGuard::OnTableFileCreationStarted(const rocksdb::TableFileCreationBriefInfo& info) {
  next_file_is_of_compaction = info.reason == rocksdb::TableFileCreationReason::kCompaction;
}

void FullDiskGuard::OnCompactionCompleted(rocksdb::DB* /*db*/, const rocksdb::CompactionJobInfo& info) {
  compaction_lacks_room_ = info.status.IsNoSpace();
}

void FullDiskGuard::OnBackgroundError(rocksdb::BackgroundErrorReason reason, rocksdb::Status* error) {
  if (reason == rocksdb::BackgroundErrorReason::kCompaction && error->IsNoSpace()) {
    *error = rocksdb::Status::OK();
  } else {
    failed_ = true;
  }
}

void FullDiskGuard::OnErrorRecoveryBegin(rocksdb::BackgroundErrorReason /*reason*/, rocksdb::Status /*error*/,
                                         bool* automatic) {
  *automatic = false;
}

}  // namespace cairn::master::internal
