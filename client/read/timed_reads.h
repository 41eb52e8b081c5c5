// Reads from files that end in time, also when the disk does not: the calling thread hands them to the kernel (Linux AIO, past the page
// cache) and waits no longer than it likes. A plain pread of a disk that hangs would take its thread along, whatever is asked for.
//
// Handing over does not wait either: what the kernel could not begin at once (dirty pages to be written first, a lock, a map of the file
// that is not in memory) ends with kNotNow, and somebody else is to be asked.
//
// Reads that came too late keep their memory until the kernel is done with it. Bounds: kMaxAtOnce reads, those that are late included.
// Thread-safety: all methods may be called from any thread.
#pragma once

#include <linux/aio_abi.h>

#include <cstddef>
#include <cstdint>
#include <memory>
#include <mutex>
#include <span>
#include <vector>

namespace cairn::client {

class TimedReads {
 public:
  static constexpr size_t kMaxAtOnce = 64;
  struct Part {
    int fd = -1;             // opened with O_DIRECT
    uint64_t offset = 0;     // like the memory and the length of `to` a multiple of the file system's blocks
    std::span<std::byte> to;
    size_t needed = 0;       // of to.size(); the file may end behind it
  };
  enum class Outcome : uint8_t {
    kRead,
    kNotNow,
    kFailed,  // an error of the disk, or the file ends too early
    kLate,
  };

  TimedReads() = default;
  ~TimedReads();  // what is late is left to the kernel
  TimedReads(const TimedReads&) = delete;
  TimedReads& operator=(const TimedReads&) = delete;

  // All parts lie in `memory`, of which a reference is kept as long as it may still be written to.
  Outcome Read(std::span<const Part> parts, const std::shared_ptr<void>& memory, int64_t timeout_ms);
  size_t late() const;

 private:
  static constexpr size_t kDepth = 64;  // handed over at a time
  struct Queue {
    aio_context_t id = 0;
    size_t pending = 0;
    std::shared_ptr<void> memory;  // of what is late
  };
  static Outcome Run(Queue* queue, std::span<const Part> parts, int64_t deadline_ns);
  static Outcome Finish(Queue* queue, std::span<const Part> parts, int64_t deadline_ns);
  bool Take(Queue* queue);
  void Give(Queue queue);

  mutable std::mutex mu_;
  // Guarded by mu_:
  size_t queues_ = 0;  // idle, in use and late
  std::vector<Queue> idle_;
  std::vector<Queue> late_;
};

}  // namespace cairn::client
