#include "fuse/stale_pages.h"

#include <algorithm>
#include <memory>

#include "fuse/kernel_protocol.h"
#include "proto/cairn/handover.pb.h"

namespace cairn::fuse {
namespace {

constexpr auto kPatience = std::chrono::milliseconds(100);
// Between dropping the pages and the arrival of the write.
constexpr auto kOnTheWay = std::chrono::milliseconds(10);
// An asynchronous write may also wait in the kernel's queue of background requests.
constexpr auto kQueuedInKernel = std::chrono::seconds(1);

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

StalePages::Clock::time_point StalePages::Begin(const Write& write) {
  const std::lock_guard lock(mu_);
  UnderWay& under_way = under_way_[write.inode_];
  if (under_way.writes++ == 0)
    under_way = {.writes = 1, .offset = write.offset_, .since = write.arrived_, .queued_since = write.arrived_};
  under_way.offset = std::min(under_way.offset, write.offset_);
  ++writes_;
  return write.end_ == kFileEnd ? under_way.since : under_way.queued_since - kQueuedInKernel;
}

bool StalePages::End(const Write& write, bool may_wait) {
  const InodeId inode = write.inode_;
  std::unique_lock lock(mu_);
  if (ReadSince(inode, write.submitted_)) {
    if (!may_wait) return false;
    Drop(lock, inode, write.offset_, write.end_);
  }
  UnderWay& under_way = under_way_.at(inode);
  under_way.queued_since = write.arrived_;
  if (--under_way.writes == 0) under_way_.erase(inode);
  --writes_;
  return true;
}

void StalePages::BeforeAttributes(InodeId inode) {
  if (writes_.load() == 0) return;
  std::unique_lock lock(mu_);
  const auto it = under_way_.find(inode);
  if (it != under_way_.end() && ReadSince(inode, it->second.since)) Drop(lock, inode, it->second.offset, kFileEnd);
}

void StalePages::Drop(std::unique_lock<std::mutex>& lock, InodeId inode, uint64_t offset, uint64_t end) {
  auto dropped = std::make_shared<bool>(false);  // guarded by mu_
  threads_.Run([this, inode, offset, end, dropped] {
    cache_.InvalidatePages(inode, offset, end);
    const std::lock_guard done(mu_);
    *dropped = true;
    done_.notify_all();
  });
  LetOthersRead();
  done_.wait_for(lock, kPatience, [&] { return *dropped; });
}

void StalePages::Export(proto::KernelHandover* record) {
  const std::lock_guard lock(mu_);
  for (const auto& [inode, handles] : open_to_append_) {
    for (size_t count = 0; count < handles; ++count) record->add_appended_inodes(inode.value());
  }
}

void StalePages::Import(const proto::KernelHandover& record) {
  for (const uint64_t inode : record.appended_inodes()) OpenedToAppend(InodeId(inode));
}

}  // namespace cairn::fuse
