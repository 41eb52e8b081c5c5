// Keeps the masters' addresses and the leadership epoch on every disk. After a restart the server then finds
// the leader although its configured master is gone, and still refuses a replaced one.
//
// Each disk is written by its own thread, so that one that hangs delays no registration. A cluster that never
// had several masters gets neither file nor threads.
//
// Thread-safety: one owner calls Get and Set.
#pragma once

#include <cstdint>
#include <string>
#include <thread>
#include <vector>

#include "common/mutex.h"
#include "proto/cairn/types.pb.h"

namespace cairn::chunkserver {

class DirectoryKeeper {
 public:
  // Loads the newest intact copy from these data directories.
  explicit DirectoryKeeper(std::vector<std::string> disks);
  ~DirectoryKeeper();  // finishes writing
  DirectoryKeeper(const DirectoryKeeper&) = delete;
  DirectoryKeeper& operator=(const DirectoryKeeper&) = delete;

  proto::MasterDirectory Get() const;
  // Returns at once. Addresses beyond about 4 KiB are dropped.
  void Set(proto::MasterDirectory directory);

 private:
  void KeepOnDisk(const std::string& path);

  const std::vector<std::string> disks_;
  std::vector<std::thread> writers_;

  mutable Mutex mu_;
  CondVar changed_;
  proto::MasterDirectory directory_ CAIRN_GUARDED_BY(mu_);
  uint64_t version_ CAIRN_GUARDED_BY(mu_) = 0;  // counts changes: epochs of different logs have no order
  bool stopping_ CAIRN_GUARDED_BY(mu_) = false;
};

}  // namespace cairn::chunkserver
