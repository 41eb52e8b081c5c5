#include "fuse/listings.h"

#include <algorithm>

namespace cairn::fuse {

bool Listings::Begin(InodeId directory, uint64_t handle, uint32_t thread, uint64_t moment) {
  const std::lock_guard lock(mu_);
  if (drops_.load() != moment) return false;
  given_.push_back({directory, handle, thread, moment, std::chrono::steady_clock::now() + taken_after_});
  any_ = true;
  return true;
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

void Listings::AwaitTaken(InodeId directory) {
  std::unique_lock lock(mu_);
  const uint64_t moment = drops_.fetch_add(1);
  for (;;) {
    const auto now = std::chrono::steady_clock::now();
    const auto given = std::ranges::find_if(
        given_, [&](const Given& each) { return each.directory == directory && each.moment <= moment && each.until > now; });
    if (given == given_.end()) return;
    const auto until = given->until;
    changed_.wait_until(lock, until);
  }
}

}  // namespace cairn::fuse
