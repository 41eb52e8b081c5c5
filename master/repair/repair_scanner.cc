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
  if (looking_.contains(chunk)) return;
  if (looks_.size() >= kMaxLooks) {
    overflow_.Insert(chunk);
    return;
  }
  looking_.insert(chunk);
  looks_.push_back(chunk);
}

// One that is under way is never begun anew: with enough chunks it would not come to its end.
void RepairScanner::Scan(ServerId server) {
  const bool down = server && !servers_.IsUp(server);
  std::deque<Scanning>& scans = !server ? whole_scan_ : down ? down_scans_ : server_scans_;
  if (server)
    std::erase_if(down ? server_scans_ : down_scans_,
                  [&](const Scanning& scan) { return scan.server == server; });
  for (Scanning& scan : scans) {
    if (scan.server != server) continue;
    scan.again = scan.cursor != ChunkId{};
    return;
  }
  scans.push_back({server, ChunkId{}});
}

void RepairScanner::RunLooks() {
  for (size_t i = 0; i < kStep && !looks_.empty(); ++i) {
    const ChunkId chunk = looks_.front();
    looks_.pop_front();
    looking_.erase(chunk);
    if (const ChunkId waiting = overflow_.Next({}); waiting && overflow_.Erase(waiting)) Look(waiting);
    evaluate_(chunk);
  }
}

void RepairScanner::RunScan(std::deque<Scanning>* scans) {
  if (scans->empty()) return;
  Scanning scan = scans->front();
  const std::vector<ChunkId> page = scan.server ? ChunksOfServer(meta_, scan.server, scan.cursor, kStep)
                                                : AllChunks(meta_, scan.cursor, kStep);
  if (!page.empty()) scans->front().cursor = page.back();
  for (ChunkId chunk : page) evaluate_(WholeChunkOf(chunk));
  scan.again = scans->front().again;
  scans->pop_front();
  if (page.size() == kStep) {
    scan.cursor = page.back();
    scan.seen += kStep;
    scans->push_back(scan);
  } else if (scan.again) {
    scans->push_back({scan.server, ChunkId{}});
  }
}

uint64_t RepairScanner::ChunksLeft() const {
  uint64_t left = 0;
  for (const auto* scans : {&down_scans_, &server_scans_, &whole_scan_}) {
    for (const Scanning& scan : *scans) {
      const ServerInfo* server = servers_.Find(scan.server);
      const uint64_t all = server != nullptr ? server->chunks() : CountersOf(meta_).chunks;
      left += all - std::min(all, scan.seen) + (scan.again ? all : 0);
    }
  }
  return left;
}

void RepairScanner::RunScans() {
  RunScan(down_scans_.empty() ? &server_scans_ : &down_scans_);
  RunScan(&whole_scan_);
}

}  // namespace cairn::master
