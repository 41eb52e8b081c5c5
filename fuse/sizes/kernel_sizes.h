// Keeps the kernel's size of open files true (docs/design/mount.md).
//
// Many calls use the kernel's size without asking for it, and the kernel silently discards a reply with
// attributes that races with any other change to the inode. So the mount keeps, for each file, the bounds
// within which the kernel's size must lie. Everything that can move that size passes through this class.
// While both bounds equal the true size, as they do for a file that one mount uses alone, there is nothing to
// do. Otherwise:
//
//   to grow     raise the upper bound, drop padded pages, wait for their readers, then KernelCache::RaiseSize
//   to shrink   SizeProbe::Lower, until the kernel's size is seen to be right
//
// No lock is held while waiting, and every wait for the kernel is bounded.
//
// What moves the size in Linux 6.1 and 6.12 (fuse_change_attributes and its callers):
//
//   reply to getattr or lookup       sets it, unless attr_version rose or a local call is resizing the file
//   reply to setattr, link, create   sets it, however old the reply is
//   short read into pages            lowers it, with the exceptions of getattr; always pads with zeros
//   write reply, store notification  only raises it
//   open, lock, invalidation         nothing, except for O_TRUNC; an invalidation raises attr_version
//
// Growth waits for two kinds of thread. One that has set a size zeroes the rest of that page afterwards
// (truncate_pagecache). A reader takes its page before the size, so it can combine a dropped page with a new
// size (filemap_read). For 5 s after growth attributes are not cached, so each read near the end is seen.
//
// A read into pages is never answered short of the upper bound: it is repeated if the file has grown, and the
// size is lowered first if it has shrunk. Lookups and listings hold directory locks and must not wait, so the
// kernel is made to discard their attributes if they would change an open file's size.
//
// Thread-safety: any thread.
#pragma once

#include <sys/types.h>

#include <atomic>
#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <unordered_map>
#include <vector>

#include "client/types.h"
#include "common/clock.h"
#include "common/mutex.h"
#include "fuse/caches/page_dropper.h"
#include "fuse/callers/reply_watch.h"
#include "fuse/kernel_cache.h"
#include "fuse/sizes/cached_write.h"
#include "fuse/sizes/padded_pages.h"
#include "fuse/sizes/size_probe.h"

namespace cairn::proto {
class KernelHandover;
}

namespace cairn::fuse {

class KernelSizes {
 public:
  enum class Purpose : uint8_t {
    kStat,       // getattr without a handle; the caller may hold directory locks
    kDirectEnd,  // getattr for lseek on a descriptor that bypasses the page cache
    kCachedEnd,  // getattr for read or lseek on any other
    kImposed,    // setattr, link and create, whose attributes the kernel never discards
    kOpen,
    kLock,
  };
  struct Call {
    InodeId inode;
    pid_t thread = 0;
  };
  using Fetch = std::function<Result<client::Entry>()>;
  // Keep it until the reply is sent.
  struct Answer {
    client::Entry entry;
    ReplyWatch::Pending pending;
  };
  // A local change after which the kernel raises its size to `end` by itself.
  struct Extension {
    uint64_t offset = 0;
    uint64_t end = 0;
    bool through_pages =
        false;  // the kernel has copied the data to its pages, and may hold the last one locked
  };

  KernelSizes(KernelCache& cache, const Clock* clock) : cache_(cache), clock_(clock) {}

  SizeProbe& probe() { return probe_; }

  void Opened(InodeId inode);
  // Another mount has changed the open file lately.
  void MarkShared(InodeId inode);
  bool IsShared(InodeId inode);
  bool IsOpen(InodeId inode);
  // A descriptor of the open file has O_DIRECT.
  void MarkDirect(InodeId inode);
  void Released(InodeId inode);
  void Forgotten(InodeId inode);

  // Whether the kernel's size is known to be true. Never blocks.
  bool IsCurrent(InodeId inode);
  // Whether `size` may have been the kernel's own when it sent the truncation that is being served.
  bool MayHaveHad(InodeId inode, uint64_t size);
  // Call after a truncation was refused and the size settled.
  void ForgetEarlierSizes(InodeId inode);
  // Whether the write may be part of a call that began at the kernel's end of the file.
  // Call it first: while a write waits for its lease, another thread may learn the true size.
  bool MayBeAppend(InodeId inode, const Extension& write);
  // Fetches the attributes and, if the file is open, brings the kernel's size in line with them.
  Result<Answer> Settle(const Call& call, Purpose purpose, const Fetch& fetch);
  // Call before a lookup or listing returns `attr`. Never blocks. False: the kernel must not cache them.
  bool Offer(const client::Attributes& attr);
  // Call before replying to setattr, link or create. `moment` is KernelCache::Moment() from before the
  // operation.
  Answer Impose(const Call& call, const client::Entry& entry, uint64_t moment, const Fetch& fetch);
  // Likewise for a truncation.
  ReplyWatch::Pending Truncated(const Call& call, uint64_t size, uint64_t moment);

  // Serves a read into the kernel's pages. Repeats `read` until no padding would lie below the kernel's size.
  Result<size_t> Fill(const Call& call, uint64_t offset, std::span<std::byte> pages,
                      const std::function<Result<size_t>()>& read, ReplyWatch::Pending* pending);

  // Call before a write, and EndExtension or FailExtension before its reply. `bytes` must last until then.
  void BeginExtension(InodeId inode, const Extension& extension, std::span<const std::byte> bytes);
  bool EndMayWait(InodeId inode, const Extension& extension);
  ReplyWatch::Pending EndExtension(const Call& call, const Extension& extension);
  void FailExtension(InodeId inode, const Extension& extension);
  // The kernel has put an append into its pages at [offset, end), but the file ended elsewhere.
  void Misplaced(InodeId inode, uint64_t offset, uint64_t end);
  // For direct writes on kernels that leave the pages of the range in place.
  void DropPagesBeforeWrite(InodeId inode, uint64_t offset, uint64_t end);

  // For a restart of the mount.
  void Export(proto::KernelHandover* record);
  void Import(const proto::KernelHandover& record);
  bool Idle() { return probe_.Idle() && dropper_.Idle(); }

 private:
  // The extreme sizes that were announced since a size was fetched. They show whether it is outdated.
  struct Announced {
    uint64_t lowest = UINT64_MAX;
    uint64_t highest = 0;
  };
  // Where pages were filled or zeroed since the last write through them.
  struct Fills {
    uint64_t begin = UINT64_MAX;
    uint64_t end = 0;
    pid_t thread = 0;  // 0: several

    void Add(uint64_t from, uint64_t to, pid_t by);
  };
  // Guarded by mu_, except for the watches.
  struct OpenState {
    size_t users = 0;  // handles and passes
    std::vector<std::shared_ptr<Announced>> passes;
    PaddedPages padded;
    bool padding_is_known = false;  // at first, pages may be left from an earlier open
    bool tail_was_read = false;
    bool direct = false;
    uint64_t split_at = UINT64_MAX;     // where a direct write that MayBeAppend may go on
    uint64_t raised_from = UINT64_MAX;  // the lowest size that Grow has replaced since the last truncation
    bool shared = false;                // its pages may be dropped at any time
    Fills fills;
    CachedWrite write;
    uint64_t resizes = 0;  // replies that may have changed the size
    uint64_t resizes_done = 0;
    std::optional<uint64_t> locked_page;  // which the write in progress may hold locked
    uint64_t writing_to = 0;              // the end of the extending write in progress
    // The size was true at this moment of the cache, under a lease that lasts until then.
    uint64_t current_moment = 0;
    int64_t current_until_ns = 0;
    // Attributes stay uncached until then, so that readers of the end announce themselves.
    int64_t followed_until_ns = 0;
    ReplyWatch readers{ReplyWatch::Passes::kRepeatedly};  // may hold a padded page
    ReplyWatch fillers;                                   // may hold a page locked
    ReplyWatch writers;                                   // may be about to raise the size
    ReplyWatch raisers;                                   // helper threads in RaiseSize
  };
  struct File {
    uint64_t low = UINT64_MAX;  // low > high: the kernel was never told
    uint64_t high = 0;
    uint64_t permissions = 0;  // a digest of mode, owner and group
    bool permissions_changed = false;
    std::shared_ptr<OpenState> open;

    bool Is(uint64_t size) const { return low == size && high == size; }
    void MayRiseTo(uint64_t size);
    void MayFallTo(uint64_t size);
    void NotePermissions(const client::Attributes& attr);
  };
  class Pass;

  File* FindOpen(InodeId inode) CAIRN_REQUIRES(mu_);
  bool IsShared(InodeId inode, OpenState& open) CAIRN_REQUIRES(mu_);
  void MarkCurrent(File& file, const client::Entry& entry, uint64_t moment) CAIRN_REQUIRES(mu_);
  ReplyWatch::Pending LetThrough(const Call& call, File& file, uint64_t size) CAIRN_REQUIRES(mu_);
  // False: the size is outdated.
  bool Conclude(const Pass& pass, Purpose purpose, Answer* answer);
  bool Grow(const Pass& pass, Purpose purpose, const client::Attributes& attr);
  void Raise(const Pass& pass, uint64_t size);
  // kWouldBlock: the kernel discarded the reply. Other errors are those of SizeProbe::Lower.
  Status Shrink(const Call& call, uint64_t size, std::chrono::nanoseconds timeout);
  void AwaitResizers(const Pass& pass);
  void RetirePadding(const Call& call, OpenState& open, uint64_t size);
  void RepairWrittenPages(const Call& call, OpenState& open, const Extension& write, uint64_t old_size);

  KernelCache& cache_;
  const Clock* const clock_;
  std::atomic<bool> warned_{false};
  ReplyWatch resizers_;  // may be about to set a size from a reply, and to zero the page behind it
  Mutex mu_;
  std::unordered_map<InodeId, File> files_ CAIRN_GUARDED_BY(mu_);  // the regular files that the kernel knows

  // These end first: their work uses the rest.
  SizeProbe probe_;
  PageDropper dropper_{cache_};
};

}  // namespace cairn::fuse
