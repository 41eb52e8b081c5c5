#include "master/store/log_watch.h"

#include <rocksdb/env.h>
#include <rocksdb/file_system.h>

#include <string>
#include <utility>

namespace cairn::master::internal {
namespace {

// RocksDB's writer gathers 64 KiB or more before it passes on a part of a record.
constexpr size_t kMaxWatchedBytes = 16u << 10;

thread_local LogWatch* watching = nullptr;

class WatchedLog final : public rocksdb::FSWritableFileOwnerWrapper {
 public:
  using FSWritableFileOwnerWrapper::FSWritableFileOwnerWrapper;
  using FSWritableFileOwnerWrapper::Append;

  rocksdb::IOStatus Append(const rocksdb::Slice& data, const rocksdb::IOOptions& options, rocksdb::IODebugContext* debug) override {
    rocksdb::IOStatus status = target()->Append(data, options, debug);
    appended_ = status.ok() ? data.size() : 0;
    return status;
  }
  rocksdb::IOStatus Flush(const rocksdb::IOOptions& options, rocksdb::IODebugContext* debug) override {
    rocksdb::IOStatus status = target()->Flush(options, debug);
    const size_t appended = std::exchange(appended_, 0);
    if (status.ok() && watching != nullptr) watching->OnFlushed(appended);
    return status;
  }

 private:
  size_t appended_ = 0;
};

class LogWatchingFileSystem final : public rocksdb::FileSystemWrapper {
 public:
  LogWatchingFileSystem() : FileSystemWrapper(rocksdb::FileSystem::Default()) {}

  const char* Name() const override { return "CairnLogWatch"; }
  rocksdb::IOStatus NewWritableFile(const std::string& name, const rocksdb::FileOptions& options,
                                    std::unique_ptr<rocksdb::FSWritableFile>* file, rocksdb::IODebugContext* debug) override {
    rocksdb::IOStatus status = target()->NewWritableFile(name, options, file, debug);
    if (status.ok() && name.ends_with(".log")) *file = std::make_unique<WatchedLog>(std::move(*file));
    return status;
  }
};

}  // namespace

std::unique_ptr<rocksdb::Env> NewLogWatchingEnv() { return rocksdb::NewCompositeEnv(std::make_shared<LogWatchingFileSystem>()); }

LogWatch::LogWatch(size_t batch_bytes, std::function<void()> logged) : batch_bytes_(batch_bytes), logged_(std::move(logged)) {
  if (batch_bytes <= kMaxWatchedBytes) watching = this;
}

LogWatch::~LogWatch() { watching = nullptr; }

void LogWatch::OnFlushed(size_t bytes) {
  if (bytes <= batch_bytes_) return;  // a record has a header
  watching = nullptr;
  logged_();
}

}  // namespace cairn::master::internal
