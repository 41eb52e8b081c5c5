// Records when a connection last made progress towards each of its requests.
//
// Requests are named by the time at which they were made. Progress on one is also progress for all later
// ones, which wait behind it. It is none for earlier ones: a server with a hung disk keeps answering from its
// other disks, and the kernel of a frozen server keeps acknowledging new requests.
//
//   Note(5 s, 9 s)     at 9 s, part of the reply to the request made at 5 s arrived
//   Latest(7 s) = 9 s
//   Latest(3 s) = 0
//
// Thread-safety: all methods may be called from any thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>

#include "common/clock.h"
#include "common/mutex.h"

namespace cairn::net {

class ProgressLog {
 public:
  // Requests made within this time of each other share their progress: a server may reorder a burst.
  static constexpr int64_t kBurstNanos = 10 * kNanosPerMilli;
  static constexpr size_t kMaxEntries = 8192;

  // `now_ns` never decreases.
  void Note(int64_t called_ns, int64_t now_ns);
  // Returns 0 if there was no progress.
  int64_t Latest(int64_t called_ns) const;

 private:
  struct Entry {
    int64_t burst = 0;
    int64_t progress_ns = 0;
  };

  mutable Mutex mu_;
  std::deque<Entry> entries_ CAIRN_GUARDED_BY(mu_);  // ascending in both fields
};

}  // namespace cairn::net
