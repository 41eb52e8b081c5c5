// Decides whether replicas that belong to no file may go into quarantine without an operator.
//
// A few are normal: a late write, or a server that missed some deletes. Many suggest that the metadata is
// wrong, and are held, untouched, until an operator approves.
//
// Thread-safety: none.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <set>

#include "common/ids.h"

namespace cairn::master {

class UnknownReplicas {
 public:
  using Lengths = std::map<ChunkId, uint64_t>;

  // `limit`: for one server within an hour.
  explicit UnknownReplicas(size_t limit) : limit_(limit) {}

  void Found(ServerId server, ChunkId chunk);
  // It turned out to belong to a file.
  void Forget(ServerId server, ChunkId chunk);
  // It is down, or reports everything anew.
  void ForgetServer(ServerId server);
  // When its erasure is due. False: it is held from now on.
  bool MayErase(ServerId server, ChunkId chunk, uint64_t length, int64_t now_ns);
  void Hold(ServerId server, ChunkId chunk, uint64_t length);
  void Approve(ServerId server, ChunkId chunk);

  const Lengths& Held(ServerId server) const;
  uint64_t held() const;

 private:
  // No larger than the server's replica report.
  struct OfServer {
    std::set<ChunkId> found;
    Lengths held;
    std::set<ChunkId> approved;
    std::deque<int64_t> erased_ns;  // without approval, in the last hour
  };

  const size_t limit_;
  std::map<ServerId, OfServer> servers_;
};

}  // namespace cairn::master
