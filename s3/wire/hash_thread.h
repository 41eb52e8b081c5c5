// Hashes a long body beside the thread that receives it. MD5 and SHA cannot be split, and each costs more
// than the rest of an upload.
//
// Bounds: BulkThreads() in a process, with 768 KiB each. Thread-safety: one thread.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <thread>

#include "common/mutex.h"

namespace cairn::s3 {

class HashThread {
 public:
  using Hash = std::function<void(std::string_view)>;

  // Null if there are enough of them, or the system gives no thread.
  static std::unique_ptr<HashThread> TryStart(Hash hash);
  // Waits until all that was added is hashed.
  ~HashThread();

  void Add(std::string_view bytes);

 private:
  HashThread() = default;
  void HandOver() CAIRN_EXCLUDES(mu_);
  // False at the end.
  bool Take(std::string* batch) CAIRN_EXCLUDES(mu_);

  std::string filling_;
  std::thread thread_;
  Mutex mu_;
  CondVar changed_;
  std::string ready_ CAIRN_GUARDED_BY(mu_);
  bool ended_ CAIRN_GUARDED_BY(mu_) = false;
};

}  // namespace cairn::s3
