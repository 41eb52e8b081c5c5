// Bounds the reads that one connection has running, for each disk separately. The others wait here without
// buffers, so a slow disk does not force the connection to stop.
//
// Thread-safety: none; the connection's loop.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <utility>

namespace cairn::chunkserver {

class ReadAdmission {
 public:
  using Start = std::function<void()>;
  static constexpr size_t kMaxWaiting = 4096;  // per disk

  ReadAdmission(size_t max_reads, size_t max_bytes) : max_reads_(max_reads), max_bytes_(max_bytes) {}

  // `bytes`: how large the reply may get. False: too many reads wait for this disk.
  [[nodiscard]] bool Add(uint32_t disk, size_t bytes, Start start) {
    auto& waiting = disks_[disk].waiting;
    if (waiting.size() >= kMaxWaiting) return false;
    waiting.emplace_back(bytes, std::move(start));
    return true;
  }
  // A read that may start now, and must be followed by Finished; null if there is none.
  Start Next() {
    for (auto& [disk, reads] : disks_) {
      if (reads.waiting.empty() || reads.running >= max_reads_ || reads.bytes >= max_bytes_) continue;
      ++reads.running;
      reads.bytes += reads.waiting.front().first;
      Start start = std::move(reads.waiting.front().second);
      reads.waiting.pop_front();
      return start;
    }
    return nullptr;
  }
  void Finished(uint32_t disk, size_t bytes) {
    Reads& reads = disks_[disk];
    --reads.running;
    reads.bytes -= bytes;
  }
  void DropWaiting() {
    for (auto& [disk, reads] : disks_) reads.waiting.clear();
  }

 private:
  struct Reads {
    size_t running = 0;
    size_t bytes = 0;
    std::deque<std::pair<size_t, Start>> waiting;
  };

  const size_t max_reads_;
  const size_t max_bytes_;
  std::map<uint32_t, Reads> disks_;
};

}  // namespace cairn::chunkserver
