#include "master/recovery/unknown_replicas.h"

#include "common/clock.h"

namespace cairn::master {

void UnknownReplicas::Found(ServerId server, ChunkId chunk) {
  OfServer& of = servers_[server];
  if (!of.held.contains(chunk) && !of.approved.contains(chunk)) of.found.insert(chunk);
}

void UnknownReplicas::Forget(ServerId server, ChunkId chunk) {
  OfServer& of = servers_[server];
  of.found.erase(chunk);
  of.held.erase(chunk);
  of.approved.erase(chunk);
}

void UnknownReplicas::ForgetServer(ServerId server) {
  OfServer& of = servers_[server];
  of = {.erased_ns = std::move(of.erased_ns)};
}

bool UnknownReplicas::MayErase(ServerId server, ChunkId chunk, uint64_t length, int64_t now_ns) {
  OfServer& of = servers_[server];
  if (of.approved.erase(chunk) != 0) return true;
  while (!of.erased_ns.empty() && now_ns - of.erased_ns.front() > 3600 * kNanosPerSecond)
    of.erased_ns.pop_front();
  of.found.erase(chunk);
  if (of.held.contains(chunk) || of.found.size() + of.held.size() + of.erased_ns.size() >= limit_) {
    Hold(server, chunk, length);
    return false;
  }
  of.erased_ns.push_back(now_ns);
  return true;
}

void UnknownReplicas::Hold(ServerId server, ChunkId chunk, uint64_t length) {
  Forget(server, chunk);
  servers_[server].held[chunk] = length;
}

void UnknownReplicas::Approve(ServerId server, ChunkId chunk) {
  OfServer& of = servers_[server];
  if (of.held.erase(chunk) != 0) of.approved.insert(chunk);
}

const UnknownReplicas::Lengths& UnknownReplicas::Held(ServerId server) const {
  static const Lengths none;
  const auto of = servers_.find(server);
  return of == servers_.end() ? none : of->second.held;
}

uint64_t UnknownReplicas::held() const {
  uint64_t count = 0;
  for (const auto& [server, of] : servers_) count += of.held.size();
  return count;
}

}  // namespace cairn::master
