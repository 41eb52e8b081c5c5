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

// enum fuse_notify_code of Linux 6.16; the headers of Debian 12 do not have it yet.
constexpr int kNotifyIncrementEpoch = 8;

constexpr auto kFirstPause = std::chrono::microseconds(20);
constexpr auto kLongestPause = std::chrono::milliseconds(2);

}  // namespace

void KernelCache::Attach(fuse_session* session, InodeId root, const std::string& device) {
  const std::unique_lock lock(mu_);
  session_ = session;
  root_ = root;
  device_ = device;
  epochs_ = name_timeouts_ = false;
}

void KernelCache::Detach() {
  const std::unique_lock lock(mu_);
  session_ = nullptr;
}

bool KernelCache::RaiseEpoch() {
  fuse_out_header header{};
  header.len = sizeof header;
  header.error = kNotifyIncrementEpoch;  // unique = 0: a notification
  return write(fuse_session_fd(session_), &header, sizeof header) == static_cast<ssize_t>(sizeof header);
}

void KernelCache::CacheNames() {
  const std::shared_lock lock(mu_);
  if (session_ == nullptr) return;
  const bool known = RaiseEpoch();
  epochs_ = name_timeouts_ = known;
  CAIRN_LOG(Info, "the kernel {}",
            known ? "caches names under leases"
                  : "has no notification to drop all names: they are not cached in it (Linux 6.16 can)");
}

void KernelCache::NoteXattr(std::string_view name) {
  if (overlay_layer_ || !(name.starts_with("trusted.overlay.") || name.starts_with("user.overlay."))) return;
  const std::lock_guard one(names_mu_);
  overlay_layer_ = true;
  if (name_timeouts_.exchange(false)) CAIRN_LOG(Info, "the kernel caches no names from now on: overlayfs uses this mount as a layer");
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
  invalidations_.fetch_add(1, std::memory_order_relaxed);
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

int64_t KernelCache::NameTimeoutNanos(int64_t valid_ns) {
  if (valid_ns <= 0 || !name_timeouts()) return 0;
  const auto timeout = std::min<std::chrono::nanoseconds>(std::chrono::nanoseconds(valid_ns), kLongestNameTimeout);
  const Time until = std::chrono::steady_clock::now() + timeout + kAnswerTaken;  // the kernel counts from then
  for (Time known = names_until_.load(); known < until && !names_until_.compare_exchange_weak(known, until);) {
  }
  return name_timeouts() ? timeout.count() : 0;  // once more: DropNames looks at the two in the other order
}

void KernelCache::InvalidateNames(InodeId directory) {
  std::this_thread::sleep_until(inherited_until_);
  paths_.AwaitExpired(directory);
  if (!epochs_) return;
  listings_.AwaitTaken(directory, [this] { DropNames(); });  // after a lapse of the lease they may be wrong already
  std::this_thread::sleep_until(DropNames());
}

KernelCache::Time KernelCache::DropNames() {
  const std::shared_lock lock(mu_);
  if (session_ == nullptr) return {};
  invalidations_.fetch_add(1, std::memory_order_relaxed);
  const std::lock_guard one(names_mu_);
  if (overlay_layer_) {
    name_timeouts_ = false;  // CacheNames may have come later
    return names_until_.load();
  }
  if (const auto place = submounts_.Any(device_)) {
    if (name_timeouts_.exchange(false)) CAIRN_LOG(Info, "the kernel caches no names while something is mounted at {}", *place);
    return names_until_.load();
  }
  if (!name_timeouts_.exchange(true)) CAIRN_LOG(Info, "the kernel caches names again: nothing is mounted on one any more");
  if (!RaiseEpoch() && errno != ENODEV && errno != ENOTCONN) {
    CAIRN_LOG(Warning, "the kernel did not drop its names: errno {}", errno);
  }
  return {};
}

void KernelCache::Export(proto::KernelHandover* record) {
  counts_.Export(record);
  const bool tracked = paths_.Tracks() || listings_.Tracks();
  const Time taken = std::chrono::steady_clock::now() + (tracked ? kAnswerTaken : 2 * PathCache::kTimeout);
  record->set_answers_until_ns(std::max(taken, inherited_until_).time_since_epoch().count());
  record->set_epochs(epochs_);
  record->set_name_timeouts(name_timeouts_);
  record->set_overlay_layer(overlay_layer_);
  record->set_names_until_ns(names_until_.load().time_since_epoch().count());
}

void KernelCache::Import(const proto::KernelHandover& record) {
  counts_.Import(record);
  inherited_until_ = Time(Time::duration(record.answers_until_ns()));
  epochs_ = record.epochs();
  name_timeouts_ = record.name_timeouts();
  overlay_layer_ = record.overlay_layer();
  names_until_ = Time(Time::duration(record.names_until_ns()));
}

bool KernelCache::InUse(InodeId directory) {
  const std::shared_lock lock(mu_);
  return directory == root_ || users_.Any(directory, device_);
}

}  // namespace cairn::fuse
