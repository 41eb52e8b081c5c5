// Shares a file's time between a program that reads through it and a writer on another mount. Without turns,
// each read and each write would wait for a hand-over.
//
// The reader keeps a recalled lease for up to 80 ms from its grant, while it goes on to other parts of the
// file. A program that polls, follows the file's end or locks gets no turn. A writer that has waited for such
// a turn then keeps its lease against readers a little longer than it waited.
//
// Thread-safety: guarded by the file's mu.
#pragma once

#include <algorithm>
#include <array>
#include <chrono>
#include <cstdint>

namespace cairn::client {

class ReadTurn {
 public:
  using Duration = std::chrono::steady_clock::duration;
  using Time = std::chrono::steady_clock::time_point;
  static constexpr std::chrono::milliseconds kLongestPause{5};

  // `whole`: the file had all the bytes that were asked for.
  void OnRead(uint64_t offset, uint64_t length, bool whole) {
    const bool repeated = std::ranges::count(recent_, offset + 1) != 0;
    recent_[reads_++ % recent_.size()] = offset + 1;
    advanced_bytes_ = whole && !repeated ? advanced_bytes_ + std::max(length, kLeastCountedBytes) : 0;
  }
  void OnLock() { locks_ = true; }
  // From the grant of a read lease.
  Duration ReaderLength() const {
    return advanced_bytes_ >= kProofBytes && !locks_ ? kReaderTurn : Duration();
  }

  void OnWriteGranted(Time now, Duration waited) {
    if (waited >= kReaderTurn / 2) writer_until_ = now + std::min(waited * 5 / 4, kLongestWriterTurn);
  }
  Time writer_until() const { return writer_until_; }

 private:
  static constexpr Duration kReaderTurn = std::chrono::milliseconds(80);
  static constexpr Duration kLongestWriterTurn = std::chrono::milliseconds(100);
  static constexpr uint64_t kLeastCountedBytes = 32 << 10;
  static constexpr uint64_t kProofBytes = 512 << 10;

  std::array<uint64_t, 8> recent_{};  // offsets plus one
  uint64_t reads_ = 0;
  uint64_t advanced_bytes_ = 0;  // since a read was repeated or met the end
  bool locks_ = false;
  Time writer_until_{};
};

}  // namespace cairn::client
