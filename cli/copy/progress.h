// Progress of long work: a bar with rate and time left on a terminal, a plain line every few seconds
// otherwise, nothing for work that is over at once, or for who wants it quiet. Thread-safety: Add from any thread; Start and
// Finish from one.
#pragma once

#include <atomic>
#include <condition_variable>
#include <cstdint>
#include <deque>
#include <functional>
#include <iosfwd>
#include <mutex>
#include <string>
#include <thread>

namespace cairn::cli {

struct Context;

class Progress {
 public:
  Progress(const Context& context, bool quiet, std::string what);
  ~Progress();
  void ExpectMore(uint64_t files, uint64_t bytes) {
    expected_files_ += files;
    expected_bytes_ += bytes;
  }
  void ExpectLess(uint64_t files, uint64_t bytes) {
    expected_files_ -= files;
    expected_bytes_ -= bytes;
  }
  // Runs `print` with the bar erased and while no other thread prints.
  void Interject(const std::function<void()>& print);
  void ExpectedIsComplete() { complete_ = true; }  // from now on a time left can be told
  void ExpectedIsUnknown() { unknown_ = true; }
  void AddBytes(uint64_t bytes) { bytes_ += bytes; }
  // Bytes that did not have to be sent, such as holes.
  void AddSkipped(uint64_t bytes) {
    skipped_bytes_ += bytes;
    bytes_ += bytes;
  }
  // Bytes that the destination had already.
  void AddMatched(uint64_t bytes) {
    matched_bytes_ += bytes;
    AddSkipped(bytes);
  }
  uint64_t matched_bytes() const { return matched_bytes_; }
  void AddFile() { ++files_; }
  void Finish();  // the last line
  uint64_t files() const { return files_; }
  uint64_t bytes() const { return bytes_; }
  double Seconds() const;

 private:
  struct Sample {
    double seconds = 0;
    uint64_t bytes = 0;
    uint64_t skipped_bytes = 0;
  };

  void Loop();
  void TakeSample();
  std::string Line(bool last) const;
  double RecentRate() const;

  std::ostream& out_;
  const bool quiet_, terminal_;
  const int64_t interval_ms_;
  const std::string what_;
  const int64_t start_ns_;
  std::atomic<uint64_t> expected_files_{0}, expected_bytes_{0}, files_{0}, bytes_{0}, matched_bytes_{0}, skipped_bytes_{0};
  std::deque<Sample> samples_{Sample{}};  // of the loop
  std::atomic<bool> complete_{false}, unknown_{false};
  bool printed_ = false;  // by the loop, read after it ended
  std::mutex mu_;
  std::condition_variable wake_;
  bool stop_ = false;  // guarded by mu_
  std::thread thread_;
};

}  // namespace cairn::cli
