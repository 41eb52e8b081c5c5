#include "client/read/timed_reads.h"

#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <ctime>
#include <utility>

#include "common/clock.h"

namespace cairn::client {
namespace {

// glibc has no wrappers of these.
int SetUp(unsigned depth, aio_context_t* id) { return static_cast<int>(syscall(SYS_io_setup, depth, id)); }
long Submit(aio_context_t id, long count, iocb** requests) { return syscall(SYS_io_submit, id, count, requests); }
long GetEvents(aio_context_t id, long at_least, long at_most, io_event* events, timespec* timeout) {
  return syscall(SYS_io_getevents, id, at_least, at_most, events, timeout);
}

}  // namespace

TimedReads::~TimedReads() {
  for (const Queue& queue : idle_) syscall(SYS_io_destroy, queue.id);
  // Taking these down would wait for the disk. The kernel writes to their memory when it answers.
  for (Queue& queue : late_) new std::shared_ptr<void>(std::move(queue.memory));
}

size_t TimedReads::late() const {
  std::lock_guard lock(mu_);
  return late_.size();
}

bool TimedReads::Take(Queue* queue) {
  std::lock_guard lock(mu_);
  std::erase_if(late_, [&](Queue& late) {
    std::array<io_event, kDepth> events;
    timespec now{};
    const long done = GetEvents(late.id, 0, kDepth, events.data(), &now);
    late.pending -= std::min<size_t>(late.pending, done > 0 ? static_cast<size_t>(done) : 0);
    if (late.pending != 0) return false;
    idle_.push_back({late.id});
    return true;
  });
  if (!idle_.empty()) {
    *queue = std::move(idle_.back());
    idle_.pop_back();
    return true;
  }
  if (queues_ >= kMaxAtOnce || SetUp(kDepth, &queue->id) != 0) return false;
  ++queues_;
  return true;
}

void TimedReads::Give(Queue queue) {
  std::lock_guard lock(mu_);
  (queue.pending == 0 ? idle_ : late_).push_back(std::move(queue));
}

TimedReads::Outcome TimedReads::Read(std::span<const Part> parts, const std::shared_ptr<void>& memory, int64_t timeout_ms) {
  Queue queue;
  if (!Take(&queue)) return Outcome::kNotNow;
  const int64_t deadline_ns = SystemClock::Get()->NowNanos() + timeout_ms * kNanosPerMilli;
  Outcome outcome = Outcome::kRead;
  while (!parts.empty() && outcome == Outcome::kRead) {
    const auto next = parts.first(std::min(parts.size(), kDepth));
    outcome = Run(&queue, next, deadline_ns);
    parts = parts.subspan(next.size());
  }
  if (queue.pending != 0) queue.memory = memory;
  Give(std::move(queue));
  return outcome;
}

TimedReads::Outcome TimedReads::Run(Queue* queue, std::span<const Part> parts, int64_t deadline_ns) {
  std::array<iocb, kDepth> requests;
  std::array<iocb*, kDepth> pointers;
  for (size_t i = 0; i < parts.size(); ++i) {
    requests[i] = {};
    requests[i].aio_data = i;
    requests[i].aio_fildes = static_cast<uint32_t>(parts[i].fd);
    requests[i].aio_lio_opcode = IOCB_CMD_PREAD;
    requests[i].aio_rw_flags = RWF_NOWAIT;
    requests[i].aio_buf = reinterpret_cast<uint64_t>(parts[i].to.data());
    requests[i].aio_nbytes = parts[i].to.size();
    requests[i].aio_offset = static_cast<int64_t>(parts[i].offset);
    pointers[i] = &requests[i];
  }
  bool all = true;
  size_t handed = 0;
  while (handed < parts.size()) {
    const long taken = Submit(queue->id, static_cast<long>(parts.size() - handed), &pointers[handed]);
    if (taken <= 0) {
      all = false;
      break;
    }
    handed += static_cast<size_t>(taken);
  }
  queue->pending = handed;
  const Outcome outcome = Finish(queue, parts, deadline_ns);
  return outcome == Outcome::kRead && !all ? Outcome::kNotNow : outcome;
}

TimedReads::Outcome TimedReads::Finish(Queue* queue, std::span<const Part> parts, int64_t deadline_ns) {
  Outcome outcome = Outcome::kRead;
  while (queue->pending != 0) {
    const int64_t left_ns = std::max<int64_t>(0, deadline_ns - SystemClock::Get()->NowNanos());
    std::array<io_event, kDepth> events;
    timespec timeout{.tv_sec = left_ns / kNanosPerSecond, .tv_nsec = left_ns % kNanosPerSecond};
    const auto pending = static_cast<long>(queue->pending);
    const long done = GetEvents(queue->id, pending, pending, events.data(), &timeout);
    for (long i = 0; i < done; ++i) {
      const io_event& event = events[static_cast<size_t>(i)];
      if (event.res == -EAGAIN || event.res == -EOPNOTSUPP) {
        outcome = Outcome::kNotNow;
      } else if (event.res < static_cast<int64_t>(parts[event.data].needed) && outcome == Outcome::kRead) {
        outcome = Outcome::kFailed;
      }
    }
    if (done > 0) queue->pending -= static_cast<size_t>(done);
    if (left_ns == 0 && queue->pending != 0) return Outcome::kLate;
  }
  return outcome;
}

}  // namespace cairn::client
