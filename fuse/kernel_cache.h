// Takes cached names, attributes and pages away from the kernel when the client gives a lease back.
//
// Pages and attributes are invalidated one inode at a time. Names never are: they expire (path_cache.h, and
// docs/design/mount.md for the reasons).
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
#include <functional>
#include <mutex>
#include <shared_mutex>
#include <string>

#include "client/client.h"
#include "fuse/caches/directory_users.h"
#include "fuse/caches/path_cache.h"
#include "fuse/lookup_counts.h"

struct fuse_session;

namespace cairn::proto {
class KernelHandover;
}

namespace cairn::fuse {

class KernelCache final : public client::CacheListener {
 public:
  // A thread that got its answer this long ago has taken it up.
  static constexpr std::chrono::seconds kAnswerTaken{1};

  // `root`: the inode that the kernel knows as the root of the mount. `device`: "0:53".
  void Attach(fuse_session* session, InodeId root, const std::string& device);
  void Detach();  // after it no call reaches the session

  // Before any request. `wait` does the work of AwaitWriteBack.
  void SetWriteBackWait(std::function<void(InodeId)> wait) { await_write_back_ = std::move(wait); }
  void AwaitWriteBack(InodeId inode) override { await_write_back_(inode); }

  bool KeepRemoved(const client::Attributes& attr, const std::string& link_target) override {
    counts_.Keep(attr);
    counts_.KeepLinkTarget(attr.inode, link_target);
    return true;
  }

  bool KeepPages(InodeId inode, uint64_t version) override { return counts_.KeepPages(inode, version); }
  uint64_t KeptPages(InodeId inode) override { return counts_.KeptPages(inode); }
  void ClearKeptPages(InodeId inode) override { counts_.ClearKeptPages(inode); }

  LookupCounts& counts() { return counts_; }
  DirectoryUsers& users() { return users_; }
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
  std::function<void(InodeId)> await_write_back_ = [](InodeId) {};
  static constexpr size_t kSlots = 4096;
  static size_t SlotOf(InodeId inode) { return inode.value() % kSlots; }
  using Time = std::chrono::steady_clock::time_point;
  void NoteChange(InodeId inode);

  std::shared_mutex mu_;
  fuse_session* session_ = nullptr;  // guarded by mu_
  InodeId root_ = kRootInode;        // guarded by mu_
  std::string device_;               // guarded by mu_
  Time inherited_until_{};           // the kernel may trust names from the process that this one replaced
  DirectoryUsers users_;
  LookupCounts counts_;
  PathCache paths_{kAnswerTaken};
  std::atomic<uint64_t> changes_{0};
  std::array<std::atomic<uint64_t>, kSlots> changed_{};  // the last change of an inode of each slot
};

}  // namespace cairn::fuse
