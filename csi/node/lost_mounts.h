// Tells Kubernetes of pods whose mount has died. They stay Running with ENOTCONN, and a kubelet shows the
// condition of a volume only behind a feature gate.
//
// Thread-safety: any thread.
#pragma once

#include <atomic>
#include <cstdint>
#include <filesystem>
#include <map>
#include <string>
#include <utility>

#include "common/status.h"

namespace cairn::csi {

struct Pod {
  std::string space;  // its namespace
  std::string name;
  std::string uid;
};

class LostMounts {
 public:
  struct Options {
    std::filesystem::path records;  // a directory that outlives this process
    std::string node;
    bool evict = false;
  };

  explicit LostMounts(Options options) : options_(std::move(options)) {}

  Status Remember(const std::string& target, const Pod& pod) const;
  void Forget(const std::string& target) const;
  // From one thread.
  Status Check();
  size_t count() const { return count_; }

 private:
  Status Report(const std::string& target);

  const Options options_;
  std::map<std::string, int64_t> reported_unix_seconds_;  // by target
  std::atomic<size_t> count_{0};
};

}  // namespace cairn::csi
