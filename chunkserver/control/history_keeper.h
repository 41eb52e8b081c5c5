// Keeps the last HistoryMark that the master sent, in memory and on every disk. It is shown at each
// registration, so that a master whose metadata was rolled back finds out before it acts.
//
// Thread-safety: all methods may be called from any thread; only construction and destruction wait for disks.
#pragma once

#include <condition_variable>
#include <optional>
#include <string>
#include <thread>
#include <vector>

#include "common/mutex.h"
#include "proto/cairn/cluster.pb.h"

namespace cairn::chunkserver {

class HistoryKeeper {
 public:
  // Loads the newest mark that any of these data directories has.
  explicit HistoryKeeper(const std::vector<std::string>& directories);
  ~HistoryKeeper();

  std::optional<proto::HistoryMark> Get() const;
  void Set(const proto::HistoryMark& mark);

 private:
  void KeepOnDisk(const std::string& path);

  mutable Mutex mu_;
  std::condition_variable_any changed_;
  proto::HistoryMark mark_ CAIRN_GUARDED_BY(mu_);
  uint64_t version_ CAIRN_GUARDED_BY(mu_) = 0;  // counts marks; tells which disk has the newest
  bool stopping_ CAIRN_GUARDED_BY(mu_) = false;
  std::vector<std::thread> writers_;  // one for each disk, because a disk may hang
};

}  // namespace cairn::chunkserver
