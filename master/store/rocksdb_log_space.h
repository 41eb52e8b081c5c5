// Allocates the disk space for a record of RocksDB's log before the record is written, so that a full disk
// refuses the batch. Once RocksDB has it, the writer can only wait (FullDiskGuard). Any write may begin a new
// log file, so a spare one is kept ready.
//
// Thread-safety: any thread.
#pragma once

#include <rocksdb/file_system.h>

#include <cstdint>
#include <memory>
#include <string>

#include "common/mutex.h"

namespace cairn::master::internal {

class LogSpace final : public rocksdb::FileSystemWrapper {
 public:
  // A log file gets `ahead_bytes` more than it needs if the disk has them, so that deletes go on for a while
  // on a full disk.
  LogSpace(const std::shared_ptr<rocksdb::FileSystem>& base, std::string directory, uint64_t ahead_bytes);
  ~LogSpace() override;

  // For the next write. The only error is NoSpace.
  rocksdb::Status Reserve(uint64_t batch_bytes);

  const char* Name() const override { return "CairnLogSpace"; }
  rocksdb::IOStatus NewWritableFile(const std::string& path, const rocksdb::FileOptions& options,
                                    std::unique_ptr<rocksdb::FSWritableFile>* file,
                                    rocksdb::IODebugContext* debug) override;

 private:
  void CloseFiles() CAIRN_REQUIRES(mu_);

  const std::string directory_;
  const std::string spare_path_;
  const uint64_t ahead_bytes_;
  Mutex mu_;
  std::string log_path_ CAIRN_GUARDED_BY(mu_);
  int log_ CAIRN_GUARDED_BY(mu_) = -1;
  int spare_ CAIRN_GUARDED_BY(mu_) = -1;
};

}  // namespace cairn::master::internal
