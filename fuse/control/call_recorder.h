// Records the kernel's requests while `cairn mount profile` runs. Otherwise a request costs it one atomic
// load.
//
// Thread-safety: any thread.
#pragma once

#include <atomic>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "common/clock.h"
#include "common/mutex.h"

namespace cairn::fuse {

struct RecordedCall {
  const char* operation = "";
  uint64_t node = 0;
  std::string name;         // in the directory `node`, if the call has one
  uint64_t named_node = 0;  // what that name led to
  uint32_t thread = 0;
  std::string program;
  uint32_t uid = 0;
  uint64_t bytes = 0;
  int error = 0;
  int64_t began_ns = 0;
  int64_t took_ns = 0;
  bool running = true;
  // A wait counts until the next one, or until the reply.
  std::map<std::string_view, int64_t> waited_ns;
};

class CallRecorder {
 public:
  static constexpr size_t kMostCalls = 16'384;

  struct Batch {
    std::vector<RecordedCall> calls;
    uint64_t dropped = 0;
  };

  explicit CallRecorder(const Clock* clock) : clock_(*clock) {}

  void SetActive(bool active);
  bool active() const { return active_.load(std::memory_order_relaxed); }
  // The messages are those of the FUSE device. `awaited` is a literal.
  void NoteRequest(std::string_view request);
  void NoteWait(uint64_t unique, std::string_view awaited);
  // `body` is the first part of `body_bytes`.
  void NoteReply(uint64_t unique, int error, std::string_view body, size_t body_bytes);
  // The calls that have ended, and once a second each that has not.
  Batch Take();

 private:
  struct OpenCall {
    void Advance(int64_t now_ns);

    RecordedCall call;
    std::string_view awaited;
    int64_t shown_ns = 0;
  };

  const Clock& clock_;
  std::atomic<bool> active_{false};
  Mutex mu_;
  std::unordered_map<uint64_t, OpenCall> open_ CAIRN_GUARDED_BY(mu_);
  Batch ended_ CAIRN_GUARDED_BY(mu_);
};

}  // namespace cairn::fuse
