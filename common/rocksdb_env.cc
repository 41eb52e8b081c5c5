#include "common/rocksdb_env.h"

#include <rocksdb/file_system.h>

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "common/log.h"
#include "common/shortage.h"

namespace cairn {
namespace {

using rocksdb::IODebugContext;
using rocksdb::IOOptions;
using rocksdb::IOStatus;
using rocksdb::Slice;

template <typename Call>
IOStatus Retry(const Call& call) {
  constexpr int kWarnAtAttempt = 20;
  for (int attempt = 0;; ++attempt) {
    IOStatus status = call();
    if (status.ok() || !NamesShortage(status.ToString()) || !PauseForShortage(attempt)) return status;
    if (attempt == kWarnAtAttempt)
      CAIRN_LOG(Warning, "{}; trying again for a minute: raise the limits of this process",
                status.ToString());
  }
}

class RetryingRandomAccessFile final : public rocksdb::FSRandomAccessFileOwnerWrapper {
 public:
  using FSRandomAccessFileOwnerWrapper::FSRandomAccessFileOwnerWrapper;

  IOStatus Read(uint64_t offset, size_t bytes, const IOOptions& io, Slice* result, char* scratch,
                IODebugContext* debug) const override {
    return Retry([&] { return target()->Read(offset, bytes, io, result, scratch, debug); });
  }
  IOStatus Prefetch(uint64_t offset, size_t bytes, const IOOptions& io, IODebugContext* debug) override {
    return Retry([&] { return target()->Prefetch(offset, bytes, io, debug); });
  }
};

class RetryingWritableFile final : public rocksdb::FSWritableFileOwnerWrapper {
 public:
  using FSWritableFileOwnerWrapper::FSWritableFileOwnerWrapper;

  IOStatus Append(const Slice& data, const IOOptions& io, IODebugContext* debug) override {
    const uint64_t end = target()->GetFileSize(io, debug);
    return Retry([&] {
      if (position_lost_) return target()->PositionedAppend(data, end, io, debug);
      IOStatus status = target()->Append(data, io, debug);
      position_lost_ = !status.ok();
      return status;
    });
  }
  IOStatus Append(const Slice& data, const IOOptions& io, const rocksdb::DataVerificationInfo&,
                  IODebugContext* debug) override {
    return Append(data, io, debug);
  }
  // It only starts writeback, and consumes no error of it.
  IOStatus RangeSync(uint64_t offset, uint64_t bytes, const IOOptions& io, IODebugContext* debug) override {
    return Retry([&] { return target()->RangeSync(offset, bytes, io, debug); });
  }

 private:
  bool position_lost_ = false;  // a failed append may have written a part
};

class RetryingFileSystem final : public rocksdb::FileSystemWrapper {
 public:
  RetryingFileSystem() : FileSystemWrapper(rocksdb::FileSystem::Default()) {}
  const char* Name() const override { return "RetryingFileSystem"; }

  IOStatus NewRandomAccessFile(const std::string& path, const rocksdb::FileOptions& options,
                               std::unique_ptr<rocksdb::FSRandomAccessFile>* file,
                               IODebugContext* debug) override {
    IOStatus status = Retry([&] { return target()->NewRandomAccessFile(path, options, file, debug); });
    if (status.ok()) *file = std::make_unique<RetryingRandomAccessFile>(std::move(*file));
    return status;
  }
  IOStatus NewWritableFile(const std::string& path, const rocksdb::FileOptions& options,
                           std::unique_ptr<rocksdb::FSWritableFile>* file, IODebugContext* debug) override {
    IOStatus status = Retry([&] { return target()->NewWritableFile(path, options, file, debug); });
    if (status.ok()) *file = std::make_unique<RetryingWritableFile>(std::move(*file));
    return status;
  }
  IOStatus ReuseWritableFile(const std::string& path, const std::string& from,
                             const rocksdb::FileOptions& options,
                             std::unique_ptr<rocksdb::FSWritableFile>* file, IODebugContext* debug) override {
    IOStatus status = Retry([&] { return target()->ReuseWritableFile(path, from, options, file, debug); });
    if (status.ok()) *file = std::make_unique<RetryingWritableFile>(std::move(*file));
    return status;
  }
  IOStatus NewSequentialFile(const std::string& path, const rocksdb::FileOptions& options,
                             std::unique_ptr<rocksdb::FSSequentialFile>* file,
                             IODebugContext* debug) override {
    return Retry([&] { return target()->NewSequentialFile(path, options, file, debug); });
  }
  IOStatus NewDirectory(const std::string& path, const IOOptions& io,
                        std::unique_ptr<rocksdb::FSDirectory>* directory, IODebugContext* debug) override {
    return Retry([&] { return target()->NewDirectory(path, io, directory, debug); });
  }
  IOStatus GetChildren(const std::string& path, const IOOptions& io, std::vector<std::string>* names,
                       IODebugContext* debug) override {
    return Retry([&] { return target()->GetChildren(path, io, names, debug); });
  }
  IOStatus GetFileSize(const std::string& path, const IOOptions& io, uint64_t* bytes,
                       IODebugContext* debug) override {
    return Retry([&] { return target()->GetFileSize(path, io, bytes, debug); });
  }
  IOStatus RenameFile(const std::string& path, const std::string& to, const IOOptions& io,
                      IODebugContext* debug) override {
    return Retry([&] { return target()->RenameFile(path, to, io, debug); });
  }
  // RocksDB's own does not name the errno, and asserts that it is one of a few.
  IOStatus FileExists(const std::string& path, const IOOptions& io, IODebugContext* debug) override {
    uint64_t bytes = 0;
    const IOStatus status = GetFileSize(path, io, &bytes, debug);
    return status.IsPathNotFound() ? IOStatus::NotFound() : status;
  }
};

}  // namespace

rocksdb::Env* RetryingRocksdbEnv() {
  static rocksdb::Env* const env = rocksdb::NewCompositeEnv(std::make_shared<RetryingFileSystem>()).release();
  return env;
}

}  // namespace cairn
