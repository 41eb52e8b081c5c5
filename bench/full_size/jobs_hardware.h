// Hard disks, links and clients in virtual time, with each server's real CopyPace.
//
// A disk transfers 200 MB/s and seeks for 8 ms, unless it appends to what it wrote last. A link carries
// 10 Gbit/s each way. Both serve in order of arrival. Each disk has a client that reads 1 MiB at random
// places, one read at a time. There are no caches.
//
// Thread-safety: none.
#pragma once

#include <array>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <random>

#include "chunkserver/disks/copy_pace.h"
#include "proto/cairn/cluster.pb.h"

namespace cairn::full_size {

class JobsHardware {
 public:
  static constexpr int kDisks = 12;  // of a server
  using Done = std::function<void()>;

  // Servers count from 1. `client_load`: the share of its time for which a client reads when undisturbed; 0:
  // no clients.
  JobsHardware(uint32_t servers, double client_load);

  // Carries out a command of syncs: one large chunk, or a batch of small ones.
  void Copy(uint32_t target, const proto::Command& command, const Done& done);
  // Charges the disks for the durable changes in another command.
  void Flush(uint32_t server, const proto::Command& command);
  void Advance(int64_t nanos);
  uint64_t client_reads(uint32_t server) const { return servers_[server].reads; }

 private:
  struct Disk {
    int64_t free_ns = 0;
    bool appending = false;
    int incoming = 0;
  };
  struct Server {
    std::array<Disk, kDisks> disks;
    int64_t out_free_ns = 0;
    int64_t in_free_ns = 0;
    uint64_t reads = 0;
    chunkserver::CopyPace pace;
  };
  struct Transfer;

  void At(int64_t when_ns, Done call) { events_.emplace(when_ns, std::move(call)); }
  // These return when it ends.
  int64_t Occupy(int64_t* free_ns, int64_t nanos) const;
  int64_t Access(Disk& disk, uint64_t bytes, bool append) const;

  Disk& DiskOf(uint32_t server, uint64_t chunk);
  void ReadForClient(Server& server, Disk& disk);
  void CopyPiece(const std::shared_ptr<Transfer>& transfer);
  void WritePiece(const std::shared_ptr<Transfer>& transfer);

  const double client_load_;
  std::deque<Server> servers_;
  std::multimap<int64_t, Done> events_;
  std::mt19937_64 random_{1};
  int64_t now_ns_ = 0;
};

}  // namespace cairn::full_size
