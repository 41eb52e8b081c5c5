// Takes cached names, attributes and pages away from the kernel when the client gives a lease back.
//
// Pages and attributes of an inode are invalidated one inode at a time. For a name the kernel offers the
// same, but that takes the directory's lock, which a request of this very mount may hold while it waits for
// another mount whose own invalidation waits for a request of its kind: a deadlock across two mounts. So
// names are invalidated by raising the mount's epoch (Linux 6.16), which takes no lock: every name is looked
// up again, from the client's own cache. Where the kernel cannot do that, names are not cached in the kernel
// beyond path_cache.h (name_timeouts() is false). Nor while something is mounted on one of them, which the kernel would
// unmount for an epoch: who finds that out waits until the names that it has are too old.
//
// An answer that is on its way while its inode is invalidated must not bring back what was true before. For an inode that the kernel has, it
// sees to that itself: it compares versions taken before the request. For one that it is only about to make from the answer it cannot, and
// there is nothing to invalidate yet. So
//
//   const uint64_t moment = cache.Moment();      // before the client is asked
//   ... ask the client; cache.counts().Add(inode);
//   timeout = cache.ChangedSince(inode, moment) ? 0 : timeout;   // then answer
//
// and an invalidation that finds no inode, although the kernel was told of it just now, waits until it is there. The answers to link and
// setattr, whose versions the kernel does not compare, carry attributes that are not to be kept.
// Thread-safety: any thread. Attach and Detach once each.
#pragma once

#include <array>
#include <atomic>
#include <chrono>
#include <mutex>
#include <shared_mutex>
#include <string>
#include <string_view>

#include "client/client.h"
#include "fuse/directory_users.h"
#include "fuse/listings.h"
#include "fuse/lookup_counts.h"
#include "fuse/path_cache.h"
#include "fuse/submounts.h"

struct fuse_session;

namespace cairn::proto {
class KernelHandover;
}

namespace cairn::fuse {

class KernelCache final : public client::CacheListener {
 public:
  // Well below the time that a recall may take.
  static constexpr std::chrono::seconds kLongestNameTimeout{4};
  // A thread that got its answer this long ago has taken it up.
  static constexpr std::chrono::seconds kAnswerTaken{1};

  // `root`: the inode that the kernel knows as the root of the mount. `device`: "0:53".
  void Attach(fuse_session* session, InodeId root, const std::string& device);
  void Detach();  // after it no call reaches the session
  // After INIT: names are cached from now on, if the kernel knows epochs.
  void CacheNames();
  // Call when an extended attribute is read or set. Those of overlayfs end name caching for good: it holds on to its layers' dentries, and
  // answers ESTALE for as long as one is of an old epoch (ovl_revalidate_real). No mount table shows its layers reliably.
  void NoteXattr(std::string_view name);
  bool name_timeouts() const { return name_timeouts_.load(); }
  // How long the kernel may keep a name that it is given now, and that the lease covers for `valid_ns`.
  int64_t NameTimeoutNanos(int64_t valid_ns);
  uint64_t invalidations() const { return invalidations_.load(std::memory_order_relaxed); }

  bool KeepRemoved(const client::Attributes& attr, const std::string& link_target) override {
    counts_.Keep(attr);
    counts_.KeepLinkTarget(attr.inode, link_target);
    return true;
  }

  LookupCounts& counts() { return counts_; }
  DirectoryUsers& users() { return users_; }
  Listings& listings() { return listings_; }
  PathCache& paths() { return paths_; }
  uint64_t Moment() const { return changes_.load(); }
  // Also true, at times, because of another inode.
  bool ChangedSince(InodeId inode, uint64_t moment) const { return changed_[SlotOf(inode)].load() > moment; }

  void InvalidateInode(InodeId inode, bool data) override;
  bool InUse(InodeId directory) override;
  void InvalidateNames(InodeId directory) override;
  // Waits for reads that fill them.
  void InvalidatePages(InodeId inode, uint64_t begin, uint64_t end) override;

  // For KernelSizes. These do not count as changes of the inode.
  void DropPages(InodeId inode, uint64_t begin, uint64_t end);
  // The kernel ignores the attributes in replies to the lookups and getattrs that it has sent so far. Never blocks.
  void DiscardReplies(InodeId inode);
  // Raises the kernel's size to `size`, which is positive, if it is lower. Then waits for the lock of the last page.
  void RaiseSize(InodeId inode, uint64_t size);

  // For a restart of the mount.
  void Export(proto::KernelHandover* record);
  void Import(const proto::KernelHandover& record);
  // Holds back all notifications. Owns nothing if one is under way.
  std::unique_lock<std::shared_mutex> TryHold() { return {mu_, std::try_to_lock}; }

 private:
  static constexpr size_t kSlots = 4096;
  static size_t SlotOf(InodeId inode) { return inode.value() % kSlots; }
  using Time = std::chrono::steady_clock::time_point;
  void NoteChange(InodeId inode);
  bool RaiseEpoch();  // with mu_ held (shared)
  Time DropNames();   // when they will be gone

  std::shared_mutex mu_;
  fuse_session* session_ = nullptr;  // guarded by mu_
  InodeId root_ = kRootInode;        // guarded by mu_
  std::string device_;               // guarded by mu_
  std::atomic<bool> epochs_{false};
  std::atomic<bool> name_timeouts_{false};
  std::atomic<Time> names_until_{};  // of all that the kernel was given
  Time inherited_until_{};           // answers of the process that this one replaced may not be taken yet
  std::mutex names_mu_;              // one DropNames at a time
  std::atomic<bool> overlay_layer_{false};  // set under names_mu_
  Submounts submounts_;
  DirectoryUsers users_;
  std::atomic<uint64_t> invalidations_{0};
  LookupCounts counts_;
  Listings listings_{kAnswerTaken};
  PathCache paths_{kAnswerTaken};
  std::atomic<uint64_t> changes_{0};
  std::array<std::atomic<uint64_t>, kSlots> changed_{};  // the last change of an inode of each slot
};

}  // namespace cairn::fuse
