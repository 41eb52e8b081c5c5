#include "fuse/kernel_cache.h"

#define FUSE_USE_VERSION 314
#include <fuse3/fuse_lowlevel.h>
#include <linux/fuse.h>
#include <sys/uio.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <mutex>
#include <thread>

#include "common/backoff.h"
#include "common/log.h"
#include "proto/cairn/handover.pb.h"

namespace cairn::fuse {
namespace {


constexpr auto kFirstPause = std::chrono::microseconds(20);
constexpr auto kLongestPause = std::chrono::milliseconds(2);

}  // namespace

void KernelCache::Attach(fuse_session* session, InodeId root, const std::string& device) {
  const std::unique_lock lock(mu_);
  session_ = session;
  root_ = root;
  device_ = device;
}

void KernelCache::Detach() {
  const std::unique_lock lock(mu_);
  session_ = nullptr;
}

void KernelCache::NoteChange(InodeId inode) {
  const uint64_t change = changes_.fetch_add(1) + 1;
  std::atomic<uint64_t>& last = changed_[SlotOf(inode)];
  for (uint64_t known = last.load(); known < change && !last.compare_exchange_weak(known, change);) {
  }
}

void KernelCache::InvalidateInode(InodeId inode, bool data) {
  const std::shared_lock lock(mu_);
  if (session_ == nullptr) return;
  NoteChange(inode);
  const fuse_ino_t ino = inode == root_ ? FUSE_ROOT_ID : inode.value();
  // A negative offset means attributes only; length 0 means to the end of the file.
  const auto drop = [&] { return fuse_lowlevel_notify_inval_inode(session_, ino, data ? 0 : -1, 0); };
  int error = drop();
  // If there is no inode after that time, the kernel dropped it and its forget is on the way.
  for (std::chrono::microseconds pause = kFirstPause; error == -ENOENT && counts_.ToldWithin(inode, kAnswerTaken);
       pause = Backoff<std::chrono::microseconds>{kFirstPause, kLongestPause}.Next(pause)) {
    std::this_thread::sleep_for(pause);
    error = drop();
    if (error != 0) continue;
    // A moment after it has made the inode, the kernel gives it the attributes of the answer.
    std::this_thread::sleep_for(kLongestPause);
    error = drop();
  }
  if (error != 0 && error != -ENOENT && error != -ENODEV && error != -ENOTCONN) {
    CAIRN_LOG(Warning, "the kernel did not drop its cache of inode {}: errno {}", ToString(inode), -error);
  }
}

void KernelCache::InvalidatePages(InodeId inode, uint64_t begin, uint64_t end) {
  NoteChange(inode);
  DropPages(inode, begin, end);
}

void KernelCache::DiscardReplies(InodeId inode) {
  const std::shared_lock lock(mu_);
  if (session_ != nullptr) (void)fuse_lowlevel_notify_inval_inode(session_, inode.value(), -1, 0);
}

// Stores the file's last byte from a null address. fuse_notify_store raises the size before it copies, so the call fails with EFAULT
// and changes no data. A real byte would have to be fetched, and could overwrite a newer one in the page.
void KernelCache::RaiseSize(InodeId inode, uint64_t size) {
  const std::shared_lock lock(mu_);
  if (session_ == nullptr) return;
  fuse_notify_store_out store{};
  store.nodeid = inode.value();
  store.offset = size - 1;
  store.size = 1;
  fuse_out_header header{};
  header.len = sizeof header + sizeof store + 1;
  header.error = FUSE_NOTIFY_STORE;
  const std::array<iovec, 3> parts{{{&header, sizeof header}, {&store, sizeof store}, {nullptr, 1}}};
  (void)!writev(fuse_session_fd(session_), parts.data(), parts.size());
}

void KernelCache::DropPages(InodeId inode, uint64_t begin, uint64_t end) {
  const std::shared_lock lock(mu_);
  if (session_ == nullptr) return;
  const auto length = end > INT64_MAX ? off_t{0} : static_cast<off_t>(end - begin);  // 0: to the end
  (void)fuse_lowlevel_notify_inval_inode(session_, inode.value(), static_cast<off_t>(begin), length);  // unknown there: nothing to drop
}

void KernelCache::InvalidateNames(InodeId directory) {
  std::this_thread::sleep_until(inherited_until_);
  paths_.AwaitExpired(directory);
}

void KernelCache::Export(proto::KernelHandover* record) {
  counts_.Export(record);
  const Time taken = std::chrono::steady_clock::now() + (paths_.Tracks() ? kAnswerTaken : 2 * PathCache::kTimeout);
  record->set_answers_until_ns(std::max(taken, inherited_until_).time_since_epoch().count());
}

void KernelCache::Import(const proto::KernelHandover& record) {
  counts_.Import(record);
  inherited_until_ = Time(Time::duration(std::max(record.answers_until_ns(), record.names_until_ns())));
}

bool KernelCache::InUse(InodeId directory) {
  const std::shared_lock lock(mu_);
  return directory == root_ || users_.Any(directory, device_);
}

}  // namespace cairn::fuse
