// A short value with a copy on every disk. Each disk is written by its own thread, so that one that hangs
// delays nobody. A value that was always empty gets neither file nor threads.
//
// Thread-safety: Get from any thread, Set from one at a time.
#pragma once

#include <cstdint>
#include <string>
#include <thread>
#include <vector>

#include "common/mutex.h"

namespace cairn::chunkserver {

class KeptOnDisks {
 public:
  static constexpr size_t kMaxBytes = 4072;

  // Loads the newest intact copy from these data directories.
  KeptOnDisks(std::vector<std::string> disks, const std::string& name);
  ~KeptOnDisks();  // finishes writing
  KeptOnDisks(const KeptOnDisks&) = delete;
  KeptOnDisks& operator=(const KeptOnDisks&) = delete;

  std::string Get() const;
  // Returns at once. A value above kMaxBytes is ignored.
  void Set(std::string value);

 private:
  void KeepOnDisk(const std::string& path);

  std::vector<std::string> paths_;
  std::vector<std::thread> writers_;

  mutable Mutex mu_;
  CondVar changed_;
  std::string value_ CAIRN_GUARDED_BY(mu_);
  uint64_t version_ CAIRN_GUARDED_BY(mu_) = 0;  // counts changes
  bool stopping_ CAIRN_GUARDED_BY(mu_) = false;
};

}  // namespace cairn::chunkserver
