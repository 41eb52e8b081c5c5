// Remembers deep directories of a cluster for a second, so that a step of a copy does not look up every name
// from the root again. A copy may therefore go on for that long in a deep directory that has been moved.
//
// Thread-safety: any thread.
#pragma once

#include <algorithm>
#include <chrono>
#include <optional>
#include <string>
#include <unordered_map>

#include "client/client.h"
#include "common/mutex.h"

namespace cairn::cli {

class DeepPaths {
 public:
  DeepPaths(client::Client& client, const client::Caller& caller) : client_(client), caller_(caller) {}

  // Nothing if the path is shallow or needs a full resolution, which also gives its errors.
  std::optional<client::ParentAndName> Parent(const std::string& path) {
    size_t shallow = 0;
    for (int level = 0; level < kShallowLevels && shallow != std::string::npos; ++level)
      shallow = path.find('/', shallow + 1);
    if (shallow == std::string::npos || path.size() > PATH_MAX) return std::nullopt;
    size_t end = path.rfind('/');
    InodeId directory = Find(path.substr(0, end));
    while (!directory && end > shallow) directory = Find(path.substr(0, end = path.rfind('/', end - 1)));
    if (!directory)
      directory = Add(path.substr(0, end), client::ResolvePath(client_, caller_, path.substr(0, end), true));
    while (directory) {
      const size_t begin = end + 1;
      end = path.find('/', begin);
      std::string name = path.substr(begin, end - begin);
      if (name.empty() || name == "." || name == "..") break;
      if (end == std::string::npos) return client::ParentAndName{directory, std::move(name)};
      directory = Add(path.substr(0, end), client_.Lookup(caller_, directory, name));
    }
    return std::nullopt;
  }

  void Forget(const std::string& path) {
    const MutexLock lock(mu_);
    known_.erase(path);
  }

 private:
  static constexpr int kShallowLevels = 16;

  InodeId Find(const std::string& path) {
    const MutexLock lock(mu_);
    if (const auto now = std::chrono::steady_clock::now(); now > until_) {
      known_.clear();
      until_ = now + std::chrono::seconds(1);
    }
    const auto found = known_.find(path);
    return found == known_.end() ? InodeId() : found->second;
  }

  InodeId Add(std::string path, const Result<client::Entry>& entry) {
    if (!entry.ok() || entry->attr.type != client::FileType::kDirectory) return {};
    const MutexLock lock(mu_);
    return known_[std::move(path)] = entry->attr.inode;
  }

  client::Client& client_;
  const client::Caller& caller_;
  Mutex mu_;
  std::unordered_map<std::string, InodeId> known_ CAIRN_GUARDED_BY(mu_);
  std::chrono::steady_clock::time_point until_ CAIRN_GUARDED_BY(mu_);
};

}  // namespace cairn::cli
