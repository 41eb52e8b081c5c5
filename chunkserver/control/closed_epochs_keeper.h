// Keeps DiskSet::closed_below on every disk, since the holder of a forgotten lease may return after this
// server has restarted.
//
// Thread-safety: one owner calls Get and Set.
#pragma once

#include <string>
#include <utility>
#include <vector>

#include "chunkserver/control/kept_on_disks.h"
#include "common/ids.h"
#include "proto/cairn/cluster.pb.h"

namespace cairn::chunkserver {

class ClosedEpochsKeeper {
 public:
  explicit ClosedEpochsKeeper(std::vector<std::string> disks) : kept_(std::move(disks), "CLOSED") {}

  Epoch Get() const {
    proto::EpochRange closed;
    return closed.ParseFromString(kept_.Get()) ? Epoch(closed.below()) : Epoch();
  }
  // Returns at once.
  void Set(Epoch below) {
    proto::EpochRange closed;
    closed.set_below(below.value());
    kept_.Set(closed.SerializeAsString());
  }

 private:
  KeptOnDisks kept_;
};

}  // namespace cairn::chunkserver
