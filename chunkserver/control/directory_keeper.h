// Keeps the masters' addresses and the leadership epoch on every disk. After a restart the server then finds
// the leader although its configured master is gone, and still refuses a replaced one.
//
// Thread-safety: one owner calls Get and Set.
#pragma once

#include "chunkserver/control/kept_on_disks.h"
#include "proto/cairn/types.pb.h"

namespace cairn::chunkserver {

class DirectoryKeeper {
 public:
  explicit DirectoryKeeper(std::vector<std::string> disks) : kept_(std::move(disks), "MASTERS") {}

  proto::MasterDirectory Get() const {
    proto::MasterDirectory directory;
    if (!directory.ParseFromString(kept_.Get())) directory.Clear();
    return directory;
  }
  // Returns at once. Addresses beyond about 4 KiB are dropped.
  void Set(proto::MasterDirectory directory) {
    directory.DiscardUnknownFields();
    while (directory.ByteSizeLong() > KeptOnDisks::kMaxBytes) directory.mutable_addresses()->RemoveLast();
    kept_.Set(directory.SerializeAsString());
  }

 private:
  KeptOnDisks kept_;
};

}  // namespace cairn::chunkserver
