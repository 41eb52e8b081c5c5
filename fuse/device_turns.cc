#include "fuse/device_turns.h"

#include <poll.h>
#include <sched.h>
#include <sys/epoll.h>
#include <sys/timerfd.h>

#include <algorithm>
#include <cerrno>
#include <utility>

namespace cairn::fuse {
namespace {

struct KeptErrno {
  const int error = errno;
  ~KeptErrno() { errno = error; }
};

}  // namespace

Result<std::unique_ptr<DeviceTurns>> DeviceTurns::Make(int device, std::chrono::milliseconds patience) {
  net::Socket bench(epoll_create1(EPOLL_CLOEXEC));
  if (bench.fd() < 0) return ErrnoStatus(errno, "epoll for the mount's threads");
  net::Socket timer(timerfd_create(CLOCK_MONOTONIC, TFD_CLOEXEC));
  epoll_event event{.events = EPOLLIN | EPOLLET, .data = {.fd = timer.fd()}};
  if (timer.fd() < 0 || epoll_ctl(bench.fd(), EPOLL_CTL_ADD, timer.fd(), &event) != 0)
    return ErrnoStatus(errno, "a timer for the mount's threads");
  return std::unique_ptr<DeviceTurns>(new DeviceTurns(device, patience, std::move(bench), std::move(timer)));
}

DeviceTurns::DeviceTurns(int device, std::chrono::milliseconds patience, net::Socket bench, net::Socket timer)
    : device_(device), patience_(patience), bench_(std::move(bench)), timer_(std::move(timer)) {}

void DeviceTurns::Begin(Company company) {
  std::unique_lock lock(mu_);
  while (readers_ > 0 && company == Company::kAlone) {
    lock.unlock();
    epoll_event event{};
    const int events = epoll_wait(bench_.fd(), &event, 1, -1);
    lock.lock();
    if (events == 1 && event.data.fd == timer_.fd()) timer_set_ = false;
  }
  ++readers_;
  UnwatchLocked();
  const auto began = std::chrono::steady_clock::now();
  if (company != Company::kAlone || !polls_.ShouldPoll(began)) return;
  lock.unlock();
  const bool found = Poll(began + PollPolicy::kPollTime);
  lock.lock();
  polls_.Polled(began, std::chrono::steady_clock::now(), found);
}

bool DeviceTurns::RequestIsThere() const {
  pollfd device{.fd = device_, .events = POLLIN, .revents = 0};
  return poll(&device, 1, 0) != 0;
}

bool DeviceTurns::Poll(PollPolicy::Time until) const {
  while (!RequestIsThere()) {
    if (std::chrono::steady_clock::now() >= until) return false;
    sched_yield();  // the program may be waiting for this very processor
  }
  return true;
}

void DeviceTurns::End() {
  const std::lock_guard lock(mu_);
  --readers_;
}

void DeviceTurns::MayWait(uint32_t thread) {
  const KeptErrno kept;
  const std::lock_guard lock(mu_);
  (void)AloneLocked(thread);
  WatchLocked();
}

void DeviceTurns::BackSoon() {
  const KeptErrno kept;
  const std::lock_guard lock(mu_);
  BackSoonLocked();
}

bool DeviceTurns::SenderWaits(uint32_t thread) {
  const KeptErrno kept;
  const std::lock_guard lock(mu_);
  BackSoonLocked();
  return AloneLocked(thread);
}

void DeviceTurns::WaitsNow() {
  const KeptErrno kept;
  const std::lock_guard lock(mu_);
  WatchLocked();
}

bool DeviceTurns::AloneLocked(uint32_t thread) {
  const bool same = std::exchange(sender_, thread) == thread && thread != 0;
  in_a_row_ = same ? std::min(in_a_row_ + 1, kAloneAfter) : 1;
  return in_a_row_ == kAloneAfter;
}

void DeviceTurns::WatchLocked() {
  if (readers_ > 0 || watched_) return;
  epoll_event event{.events = EPOLLIN | EPOLLONESHOT, .data = {.fd = device_}};
  watched_ = epoll_ctl(bench_.fd(), EPOLL_CTL_ADD, device_, &event) == 0;
  if (!watched_) SetTimerLocked();  // out of memory: slower, but nothing is left lying
}

void DeviceTurns::BackSoonLocked() {
  if (readers_ > 0) return;
  UnwatchLocked();
  SetTimerLocked();
}

// Taken out, not changed to no events: the device does not say what it wakes for, so epoll would wake a thread to have a look.
void DeviceTurns::UnwatchLocked() {
  if (std::exchange(watched_, false)) epoll_ctl(bench_.fd(), EPOLL_CTL_DEL, device_, nullptr);
}

// It is left to run out: one thread woken for nothing now and then costs less than two calls for each request.
void DeviceTurns::SetTimerLocked() {
  if (std::exchange(timer_set_, true)) return;
  const auto seconds = std::chrono::floor<std::chrono::seconds>(patience_);
  const itimerspec once{.it_interval = {}, .it_value = {seconds.count(), std::chrono::nanoseconds(patience_ - seconds).count()}};
  timerfd_settime(timer_.fd(), 0, &once, nullptr);
}

}  // namespace cairn::fuse
