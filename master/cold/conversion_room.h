// Bounds the space of chunks that are stored in both forms: by what is stored until the old copies are
// erased, and by what is free until their disks have had the time to reclaim it.
//
// Thread-safety: core thread only.
#pragma once

#include <deque>
#include <vector>

#include "master/cold/form_switch.h"
#include "master/servers/server_registry.h"

namespace cairn::master {

class ConversionRoom {
 public:
  ConversionRoom(const ServerRegistry& servers, const FormSwitch& forms) : servers_(servers), forms_(forms) {}

  // One conversion always fits.
  bool HasRoom() const {
    return doubled_bytes_ <= most_doubled_bytes_ && doubled_bytes_ + erased_bytes_ <= most_borrowed_bytes_;
  }
  void Add(ChunkId chunk, const proto::ChunkRecord& before, int64_t now_ns);
  void Update(int64_t now_ns);

 private:
  struct Doubled {
    ChunkId chunk;
    proto::ChunkRecord before;
    int64_t began_ns;
    uint64_t bytes;
  };

  const ServerRegistry& servers_;
  const FormSwitch& forms_;
  std::vector<Doubled> doubled_;
  std::deque<std::pair<int64_t, uint64_t>> erased_;  // when, and the bytes
  uint64_t doubled_bytes_ = 0;
  uint64_t erased_bytes_ = 0;
  uint64_t most_doubled_bytes_ = 0;
  uint64_t most_borrowed_bytes_ = 0;
};

}  // namespace cairn::master
