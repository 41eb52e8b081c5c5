// Lets clients of this machine read chunks from the segment files by themselves: over a local socket it tells them where the bytes lie
// and passes the open files (common/wire/local_reads.h).
//
// What it told holds as long as the connection: before a disk gives back any byte of a segment, the connections that were told of that
// segment are ended, and clients look whether theirs stands after each read. So nobody is waited for, and a client that hangs reads
// nothing wrong when it goes on. It comes back for new maps.
//
// One thread answers all: maps are rare beside the reads that they serve, and a client that gets no answer in time reads over the network.
// Thread-safety: Start and destruction from one thread, with nothing reclaiming space meanwhile; the rest from any.
#pragma once

#include <atomic>
#include <list>
#include <memory>
#include <mutex>
#include <set>
#include <span>
#include <thread>
#include <utility>

#include "chunkserver/disks/disk_set.h"
#include "common/net/socket.h"
#include "common/wire/local_reads.h"

namespace cairn::chunkserver {

class LocalReadServer {
 public:
  static constexpr size_t kMaxConnections = 64;

  static Result<std::unique_ptr<LocalReadServer>> Start(const DiskSet* disks);
  ~LocalReadServer();  // ends all connections
  LocalReadServer(const LocalReadServer&) = delete;
  LocalReadServer& operator=(const LocalReadServer&) = delete;

  // For those who ask over the data plane.
  const wire::LocalReply& answer() const { return answer_; }
  size_t connections() const;
  // Before a disk is added.
  void Watch(ChunkStore* disk);
  // After one was removed: readers may have its files open.
  void EndAllReaders();

 private:
  static constexpr size_t kMaxSegments = 16'384;  // told to one client, before it has to connect anew
  struct Connection {
    explicit Connection(net::Socket connected) : socket(std::move(connected)) {}
    const net::Socket socket;
    bool ended = false;                                        // guarded by mu_
    std::set<std::pair<const ChunkStore*, uint32_t>> segments;  // guarded by mu_; that it was told of
  };

  LocalReadServer(const DiskSet* disks, net::Socket listener);
  void Run();
  void Accept();
  // False: the connection is over.
  bool Serve(Connection& connection);
  bool Register(Connection& connection, const ChunkStore* disk, std::span<const uint32_t> segments);
  void EndReadersOf(const ChunkStore* disk, std::span<const uint32_t> segments);

  const DiskSet* const disks_;
  const net::Socket listener_;
  wire::LocalReply answer_;
  std::atomic<bool> stopping_{false};
  mutable std::mutex mu_;
  std::list<Connection> connections_;  // changed by the thread alone, with mu_
  std::thread thread_;
};

}  // namespace cairn::chunkserver
