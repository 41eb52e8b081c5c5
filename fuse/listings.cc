#include "fuse/listings.h"

#include <algorithm>

namespace cairn::fuse {

std::optional<uint64_t> Listings::Begin(InodeId directory, uint64_t handle, uint32_t thread, uint64_t moment) {
  const std::lock_guard lock(mu_);
  if (drops_.load() != moment) return std::nullopt;
  given_.push_back({directory, handle, thread, ++begun_});
  any_ = true;
  return begun_;
}

void Listings::Answered(uint64_t number) {
  const std::lock_guard lock(mu_);
  const auto given = std::ranges::find(given_, number, &Given::number);
  if (given == given_.end()) return;
  given->until = std::chrono::steady_clock::now() + taken_after_;
  changed_.notify_all();
}

void Listings::HandleWentOn(uint64_t handle) {
  Remove([handle](const Given& given) { return given.handle == handle; });
}

void Listings::ThreadWentOn(uint32_t thread) {
  if (thread != 0) Remove([thread](const Given& given) { return given.thread == thread; });
}

void Listings::Remove(const std::function<bool(const Given&)>& taken) {
  if (!any_.load()) return;
  const auto now = std::chrono::steady_clock::now();
  const std::lock_guard lock(mu_);
  if (std::erase_if(given_, [&](const Given& given) { return given.until <= now || taken(given); }) != 0) changed_.notify_all();
  any_ = !given_.empty();
}

void Listings::AwaitTaken(InodeId directory, const std::function<void()>& before_waiting) {
  std::unique_lock lock(mu_);
  ++drops_;
  const auto pending = [this, directory, last = begun_] {
    const auto now = std::chrono::steady_clock::now();
    return std::ranges::find_if(given_, [&](const Given& each) { return each.directory == directory && each.number <= last && each.until > now; });
  };
  if (pending() == given_.end()) return;
  lock.unlock();
  before_waiting();
  lock.lock();
  for (auto given = pending(); given != given_.end(); given = pending()) {
    const auto until = given->until;  // the vector changes meanwhile
    changed_.wait_until(lock, until);
  }
}

}  // namespace cairn::fuse
