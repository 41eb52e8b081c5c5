#include "master/repair/repair_scanner.h"

#include <algorithm>
#include <vector>

#include "master/state/chunk_queries.h"
#include "master/state/chunks/cold.h"
#include "master/state/queries.h"

namespace cairn::master {
namespace {

constexpr size_t kMaxLooks = 100'000;

}  // namespace

void RepairScanner::Look(ChunkId chunk) {
  if (!unseen_.Insert(chunk)) return;
  if (looks_.size() >= kMaxLooks) {
    overflow_.Insert(chunk);
    return;
  }
  looks_.push_back(chunk);
}

// A running scan is never restarted, or a large one might never finish.
void RepairScanner::Scan(ServerId server) {
  const bool down = server && !servers_.IsUp(server);
  std::deque<Scanning>& scans = !server ? whole_scan_ : down ? down_scans_ : server_scans_;
  if (server)
    std::erase_if(down ? server_scans_ : down_scans_,
                  [&](const Scanning& scan) { return scan.cursor.server() == server; });
  for (Scanning& scan : scans) {
    if (scan.cursor.server() != server) continue;
    scan.again = scan.cursor.position() != ChunkId{};
    return;
  }
  scans.push_back({ChunkCursor(server)});
}

void RepairScanner::RunLooks() {
  for (size_t i = 0; i < kStep && !looks_.empty(); ++i) {
    const ChunkId chunk = looks_.front();
    looks_.pop_front();
    unseen_.Erase(chunk);
    if (const ChunkId waiting = overflow_.Next({}); waiting && overflow_.Erase(waiting))
      looks_.push_back(waiting);
    evaluate_(chunk);
  }
}

void RepairScanner::RunScan(std::deque<Scanning>* scans) {
  if (scans->empty()) return;
  for (const ChunkId chunk : scans->front().cursor.NextPage(meta_, kStep)) evaluate_(WholeChunkOf(chunk));
  Scanning scan = std::move(scans->front());
  scans->pop_front();
  scan.seen += kStep;
  if (!scan.cursor.done()) return scans->push_back(std::move(scan));
  scanned_all_ |= !scan.cursor.server();
  if (scan.again) scans->push_back({ChunkCursor(scan.cursor.server())});
}

uint64_t RepairScanner::ChunksLeft() const {
  uint64_t left = 0;
  for (const auto* scans : {&down_scans_, &server_scans_, &whole_scan_}) {
    for (const Scanning& scan : *scans) {
      const ServerInfo* server = servers_.Find(scan.cursor.server());
      const uint64_t all = server != nullptr ? server->chunks() : CountersOf(meta_).chunks;
      left += all - std::min(all, scan.seen) + (scan.again ? all : 0);
    }
  }
  return left;
}

void RepairScanner::RunScans() {
  RunScan(down_scans_.empty() ? &server_scans_ : &down_scans_);
  RunScan(&whole_scan_);
  if (walks_.done()) return;
  for (const ChunkId chunk : walks_.NextPage(meta_, kStep)) evaluate_(chunk);
}

}  // namespace cairn::master
