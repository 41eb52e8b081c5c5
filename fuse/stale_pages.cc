#include "fuse/stale_pages.h"

#include <algorithm>
#include <memory>

#include "fuse/kernel_protocol.h"

namespace cairn::fuse {
namespace {

constexpr auto kPatience = std::chrono::milliseconds(100);
// Between dropping the pages and the arrival of the write.
constexpr auto kOnTheWay = std::chrono::milliseconds(10);

int64_t Ticks(StalePages::Clock::time_point time) { return time.time_since_epoch().count(); }

}  // namespace

void StalePages::Reading(InodeId inode) { SlotOf(inode).store(Ticks(Clock::now())); }

void StalePages::OpenedToAppend(InodeId inode) {
  const std::lock_guard lock(mu_);
  ++open_to_append_[inode];
  ++appenders_;
}

void StalePages::ClosedToAppend(InodeId inode) {
  const std::lock_guard lock(mu_);
  if (--open_to_append_.at(inode) == 0) open_to_append_.erase(inode);
  --appenders_;
}

bool StalePages::Appends(InodeId inode) {
  if (appenders_.load() == 0) return false;
  const std::lock_guard lock(mu_);
  return open_to_append_.contains(inode);
}

bool StalePages::ReadSince(InodeId inode, Clock::time_point time) { return SlotOf(inode).load() >= Ticks(time - kOnTheWay); }

void StalePages::Begin(InodeId inode, uint64_t offset) {
  const std::lock_guard lock(mu_);
  UnderWay& under_way = under_way_[inode];
  if (under_way.writes++ == 0) under_way = {.writes = 1, .offset = offset, .since = Clock::now()};
  under_way.offset = std::min(under_way.offset, offset);
  ++writes_;
}

bool StalePages::End(InodeId inode, uint64_t offset, bool may_wait) {
  std::unique_lock lock(mu_);
  if (ReadSince(inode, under_way_.at(inode).since)) {
    if (!may_wait) return false;
    Drop(lock, inode, offset);
  }
  if (--under_way_.at(inode).writes == 0) under_way_.erase(inode);
  --writes_;
  return true;
}

void StalePages::BeforeAttributes(InodeId inode) {
  if (writes_.load() == 0) return;
  std::unique_lock lock(mu_);
  const auto it = under_way_.find(inode);
  if (it != under_way_.end() && ReadSince(inode, it->second.since)) Drop(lock, inode, it->second.offset);
}

void StalePages::Drop(std::unique_lock<std::mutex>& lock, InodeId inode, uint64_t offset) {
  auto dropped = std::make_shared<bool>(false);  // guarded by mu_
  threads_.Run([this, inode, offset, dropped] {
    cache_.InvalidatePages(inode, offset, UINT64_MAX);
    const std::lock_guard done(mu_);
    *dropped = true;
    done_.notify_all();
  });
  LetOthersRead();
  done_.wait_for(lock, kPatience, [&] { return *dropped; });
}

}  // namespace cairn::fuse
