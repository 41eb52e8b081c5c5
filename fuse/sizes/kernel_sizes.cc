#include "fuse/sizes/kernel_sizes.h"

#include <unistd.h>

#include <algorithm>
#include <optional>
#include <utility>

#include "client/interrupt.h"
#include "common/log.h"
#include "proto/cairn/handover.pb.h"

namespace cairn::fuse {
namespace {

// A pass is repeated only if the size changed during it.
constexpr int kMostSizePasses = 100;
constexpr int64_t kShrinkNanos = kNanosPerSecond;
constexpr int64_t kShrinkForLockNanos = 30 * kNanosPerSecond;
constexpr int64_t kFollowedNanos = 5 * kNanosPerSecond;

uint64_t PageStartOf(uint64_t offset) { return offset - offset % static_cast<uint64_t>(getpagesize()); }

Status SizeNotSettled(InodeId inode) {
  if (client::ThreadInterrupted())
    return {StatusCode::kInterrupted, "interrupted while the kernel's file size was updated"};
  return {StatusCode::kIoError, "the kernel keeps an old size of inode " + ToString(inode) +
                                    ", which another mount truncated; try again"};
}

}  // namespace

// One attempt to act on a size. It begins before the size is fetched, and keeps the file's state alive.
class KernelSizes::Pass {
 public:
  Pass(KernelSizes& sizes, const Call& call) : sizes_(sizes), call_(call), moment_(sizes.cache_.Moment()) {
    const MutexLock lock(sizes.mu_);
    file_ = sizes.FindOpen(call.inode);
    if (file_ == nullptr) return;
    open_ = file_->open;
    high_before_ = file_->high;
    ++open_->users;
    announced_ = open_->passes.emplace_back(std::make_shared<Announced>());
  }
  ~Pass() {
    if (file_ == nullptr) return;
    const MutexLock lock(sizes_.mu_);
    announced_->lowest = 0;  // stops a helper that has yet to raise the size
    std::erase(open_->passes, announced_);
    if (--open_->users == 0) file_->open.reset();
  }
  Pass(const Pass&) = delete;
  Pass& operator=(const Pass&) = delete;

  const Call& call() const { return call_; }
  uint64_t moment() const { return moment_; }
  // Null if the file is not open. The accessors below are then invalid.
  const std::shared_ptr<OpenState>& open() const { return open_; }
  File& file() const { return *file_; }
  uint64_t high_before() const { return high_before_; }
  const std::shared_ptr<Announced>& announced() const { return announced_; }

 private:
  KernelSizes& sizes_;
  const Call call_;
  const uint64_t moment_;
  File* file_ = nullptr;
  std::shared_ptr<OpenState> open_;
  uint64_t high_before_ = 0;
  std::shared_ptr<Announced> announced_;
};

void KernelSizes::Fills::Add(uint64_t from, uint64_t to, pid_t by) {
  thread = end == 0 || thread == by ? by : 0;
  begin = std::min(begin, from);
  end = std::max(end, to);
}

void KernelSizes::File::MayRiseTo(uint64_t size) {
  high = std::max(high, size);
  if (!open) return;
  for (const auto& pass : open->passes) pass->highest = std::max(pass->highest, size);
}

void KernelSizes::File::MayFallTo(uint64_t size) {
  low = std::min(low, size);
  if (!open || size >= high) return;
  for (const auto& pass : open->passes) pass->lowest = std::min(pass->lowest, size);
}

void KernelSizes::File::NotePermissions(const client::Attributes& attr) {
  constexpr uint64_t kPrime = 1'099'511'628'211;
  const uint64_t digest = ((attr.uid + uint64_t{1}) * kPrime + attr.gid) * kPrime + attr.mode;
  permissions_changed |= permissions != 0 && permissions != digest;
  permissions = digest;
}

KernelSizes::File* KernelSizes::FindOpen(InodeId inode) {
  const auto it = files_.find(inode);
  return it != files_.end() && it->second.open ? &it->second : nullptr;
}

void KernelSizes::Opened(InodeId inode) {
  const MutexLock lock(mu_);
  File& file = files_[inode];
  if (!file.open) {
    file.open = std::make_shared<OpenState>();
    file.open->current_moment = cache_.Moment();
  }
  ++file.open->users;
}

void KernelSizes::MarkShared(InodeId inode) {
  const MutexLock lock(mu_);
  if (File* file = FindOpen(inode)) file->open->shared = true;
}

void KernelSizes::MarkDirect(InodeId inode) {
  const MutexLock lock(mu_);
  if (File* file = FindOpen(inode)) file->open->direct = true;
}

bool KernelSizes::MayHaveHad(InodeId inode, uint64_t size) {
  const MutexLock lock(mu_);
  File* file = FindOpen(inode);
  if (file == nullptr || size > file->high) return false;
  // Grow does not take the inode's lock, so it can overtake the request.
  if (file->open->direct) return size >= std::min(file->low, file->open->raised_from);
  return size >= (IsShared(inode, *file->open) ? file->low : file->high);
}

void KernelSizes::ForgetEarlierSizes(InodeId inode) {
  const MutexLock lock(mu_);
  if (File* file = FindOpen(inode)) file->open->raised_from = UINT64_MAX;
}

bool KernelSizes::MayBeAppend(InodeId inode, const Extension& write) {
  constexpr uint64_t kLeastSplitBytes = 512 << 10;
  const MutexLock lock(mu_);
  File* file = FindOpen(inode);
  if (file == nullptr || write.end == 0) return false;
  OpenState& open = *file->open;
  if (!open.direct) return write.offset == file->high;
  // The kernel sends all parts of a direct write, even after one has failed.
  const bool may = write.offset >= file->high || write.offset == open.split_at;
  open.split_at = may && write.end - write.offset >= kLeastSplitBytes ? write.end : UINT64_MAX;
  return may;
}

bool KernelSizes::IsOpen(InodeId inode) {
  const MutexLock lock(mu_);
  return FindOpen(inode) != nullptr;
}

bool KernelSizes::IsShared(InodeId inode) {
  const MutexLock lock(mu_);
  const File* file = FindOpen(inode);
  return file != nullptr && IsShared(inode, *file->open);
}

bool KernelSizes::IsShared(InodeId inode, OpenState& open) {
  return open.shared || cache_.ChangedSince(inode, open.current_moment);
}

void KernelSizes::Released(InodeId inode) {
  const MutexLock lock(mu_);
  File* file = FindOpen(inode);
  if (file != nullptr && --file->open->users == 0) file->open.reset();
}

void KernelSizes::Forgotten(InodeId inode) {
  const MutexLock lock(mu_);
  const bool told_again = cache_.counts().ToldWithin(inode, std::chrono::steady_clock::duration::max());
  if (!told_again && FindOpen(inode) == nullptr) files_.erase(inode);
}

bool KernelSizes::IsCurrent(InodeId inode) {
  const MutexLock lock(mu_);
  const File* file = FindOpen(inode);
  return file != nullptr && clock_->NowNanos() < file->open->current_until_ns &&
         !cache_.ChangedSince(inode, file->open->current_moment);
}

void KernelSizes::MarkCurrent(File& file, const client::Entry& entry, uint64_t moment) {
  if (!file.open || entry.valid_ns <= 0 || file.open->resizes != file.open->resizes_done) return;
  file.open->shared = IsShared(entry.attr.inode, *file.open);
  file.open->current_moment = moment;
  file.open->current_until_ns = clock_->NowNanos() + entry.valid_ns;
}

// The kernel may apply this size at any time, and then zeroes the rest of its page (truncate_pagecache).
ReplyWatch::Pending KernelSizes::LetThrough(const Call& call, File& file, uint64_t size) {
  file.MayFallTo(size);
  file.MayRiseTo(size);
  if (file.open && !file.Is(size) && size != PageStartOf(size)) {
    file.open->padded.Add(size, size + 1);
    file.open->fills.Add(size, PageStartOf(size) + static_cast<uint64_t>(getpagesize()), call.thread);
  }
  return resizers_.Note(call.inode, call.thread);
}

bool KernelSizes::Offer(const client::Attributes& attr) {
  if (attr.type != client::FileType::kRegular) return true;
  {
    const MutexLock lock(mu_);
    File& file = files_[attr.inode];
    file.NotePermissions(attr);
    if (!file.open || file.low > file.high) {
      file.MayFallTo(attr.size);
      file.MayRiseTo(attr.size);
      return true;
    }
    if (file.Is(attr.size)) return clock_->NowNanos() >= file.open->followed_until_ns;
  }
  cache_.DiscardReplies(attr.inode);  // the kernel follows up with a getattr, which may wait
  return false;
}

KernelSizes::Answer KernelSizes::Impose(const Call& call, const client::Entry& entry, uint64_t moment,
                                        const Fetch& fetch) {
  if (entry.attr.type != client::FileType::kRegular) return {entry, nullptr};
  {
    const MutexLock lock(mu_);
    File& file = files_[call.inode];
    file.permissions = 0;
    file.permissions_changed = false;
    file.NotePermissions(entry.attr);
    if (!file.open || file.low > file.high || file.Is(entry.attr.size)) {
      MarkCurrent(file, entry, moment);
      return {entry, LetThrough(call, file, entry.attr.size)};
    }
  }
  Result<Answer> settled = Settle(call, Purpose::kImposed, fetch);
  // The operation itself has succeeded.
  Answer answer = settled.ok() ? *std::move(settled) : Answer{entry, nullptr};
  answer.entry.entry_valid_ns = 0;  // time has passed
  if (answer.pending) return answer;
  const MutexLock lock(mu_);
  File& file = files_[call.inode];
  if (file.open) file.open->current_until_ns = 0;
  answer.pending = LetThrough(call, file, answer.entry.attr.size);
  return answer;
}

ReplyWatch::Pending KernelSizes::Truncated(const Call& call, uint64_t size, uint64_t moment) {
  const Pass pass(*this, call);
  if (pass.open()) {
    {
      const MutexLock lock(mu_);
      for (const auto& other : pass.open()->passes) other->lowest = std::min(other->lowest, size);
    }
    pass.open()->raisers.Await(call.inode, call.thread);
    if (size > pass.high_before() && !IsCurrent(call.inode))
      pass.open()->readers.Await(call.inode, call.thread);
  }
  const MutexLock lock(mu_);
  File& file = files_[call.inode];
  ReplyWatch::Pending pending = LetThrough(call, file, size);
  file.low = size;
  if (file.open) file.open->raised_from = UINT64_MAX;
  if (!cache_.ChangedSince(call.inode, moment)) {
    file.high = pass.open() ? pass.announced()->highest : size;
  } else if (file.open) {
    file.open->current_until_ns = 0;  // another mount may have written since
  }
  return pending;
}

Result<KernelSizes::Answer> KernelSizes::Settle(const Call& call, Purpose purpose, const Fetch& fetch) {
  // The probe takes the lock of the root directory, which the callers of the other two may hold.
  const bool may_probe = purpose != Purpose::kStat && purpose != Purpose::kImposed;
  int64_t shrink_left_ns = purpose == Purpose::kLock ? kShrinkForLockNanos : kShrinkNanos;
  for (int passes = 1;; ++passes) {
    const Pass pass(*this, call);
    Answer answer;
    CAIRN_ASSIGN_OR_RETURN(answer.entry, fetch());
    const client::Attributes& attr = answer.entry.attr;
    if (!pass.open()) {
      if (!Offer(attr)) answer.entry.valid_ns = 0;
      return answer;
    }
    if (const auto seen = probe_.SizeSeenBy(call.thread, call.inode)) {
      // It must not grow the file: that waits for pages, whose fill may be waiting for the probe.
      if (attr.size >= *seen || !Conclude(pass, purpose, &answer)) cache_.DiscardReplies(call.inode);
      return answer;
    }
    if (may_probe && attr.size < pass.high_before() && shrink_left_ns > 0) {
      const int64_t began_ns = clock_->NowNanos();
      const Status shrunk = Shrink(call, attr.size, std::chrono::nanoseconds(kShrinkNanos));
      if (shrunk.ok()) RetirePadding(call, *pass.open(), attr.size);
      if (!shrunk.ok() && shrunk.code() != StatusCode::kNotSupported) {
        shrink_left_ns -= clock_->NowNanos() - began_ns;
        if (client::ThreadInterrupted() || (shrink_left_ns <= 0 && purpose == Purpose::kLock))
          return SizeNotSettled(call.inode);
        continue;
      }
    }
    const bool grown = Grow(pass, purpose, attr);
    if (may_probe) AwaitResizers(pass);
    if (grown && Conclude(pass, purpose, &answer)) return answer;
    if (client::ThreadInterrupted()) return SizeNotSettled(call.inode);
    if ((!grown || purpose == Purpose::kImposed) && passes < kMostSizePasses) continue;
    cache_.DiscardReplies(call.inode);  // stat(2) still returns what the reply says
    return answer;
  }
}

bool KernelSizes::Conclude(const Pass& pass, Purpose purpose, Answer* answer) {
  const Call& call = pass.call();
  const uint64_t size = answer->entry.attr.size;
  const MutexLock lock(mu_);
  File& file = pass.file();
  if (file.Is(size)) MarkCurrent(file, answer->entry, pass.moment());
  if (purpose == Purpose::kOpen || purpose == Purpose::kLock) return true;
  if (clock_->NowNanos() < file.open->followed_until_ns) answer->entry.valid_ns = 0;
  const bool harmless = file.Is(size) && purpose != Purpose::kImposed;
  const bool outdated =
      pass.announced()->lowest < size || pass.announced()->highest > size || size > file.high;
  if (!harmless && !outdated) answer->pending = LetThrough(call, file, size);
  if (!outdated && !file.Is(size)) ++file.open->resizes;
  if (purpose == Purpose::kCachedEnd)
    answer->pending = file.open->readers.Note(call.inode, call.thread, answer->pending);
  return harmless || !outdated;
}

bool KernelSizes::Grow(const Pass& pass, Purpose purpose, const client::Attributes& attr) {
  const Call& call = pass.call();
  const uint64_t size = attr.size;
  bool by_reply = false;
  {
    const MutexLock lock(mu_);
    File& file = pass.file();
    file.NotePermissions(attr);
    if (size <= file.low) return true;
    if (pass.announced()->lowest < size) return false;
    if (size == file.open->writing_to && !file.open->tail_was_read && purpose != Purpose::kImposed)
      return true;
    // Not for the first open, whose handle and pass are the only users.
    if (size > file.high && (purpose != Purpose::kOpen || file.open->users > 2))
      file.open->raised_from = std::min(file.open->raised_from, file.low);
    file.MayRiseTo(size);  // from here on, Fill adds no padding below it
    // Raising the size makes the kernel discard this very reply, which it needs for its permission checks.
    by_reply = purpose == Purpose::kStat && file.permissions_changed;
  }
  RetirePadding(call, *pass.open(), size);
  if (by_reply) return true;
  Raise(pass, size);
  const MutexLock lock(mu_);
  if (pass.announced()->lowest < size) return false;
  pass.file().low = std::max(pass.file().low, size);
  return true;
}

void KernelSizes::Raise(const Pass& pass, uint64_t size) {
  const InodeId inode = pass.call().inode;
  cache_.DiscardReplies(inode);
  resizers_.Await(inode, pass.call().thread);
  const auto raise_size = [this, inode, size, open = pass.open(), announced = pass.announced()] {
    {
      const MutexLock lock(mu_);
      if (announced->lowest < size) return;
      open->raisers.Note(inode, gettid());
    }
    cache_.RaiseSize(inode, size);
    open->raisers.Remove(gettid());
  };
  dropper_.Run(raise_size, MayBeBlockedOnPage);  // the size is set before the page is locked
}

// Otherwise one could zero what the next owner of a lock writes into the last page.
void KernelSizes::AwaitResizers(const Pass& pass) {
  OpenState& open = *pass.open();
  uint64_t resizes = 0;
  {
    const MutexLock lock(mu_);
    resizes = open.resizes;
    if (resizes == open.resizes_done) return;
  }
  resizers_.Await(pass.call().inode, pass.call().thread, ReplyWatch::OnPage::kWait);
  const MutexLock lock(mu_);
  open.resizes_done = std::max(open.resizes_done, resizes);
}

// A reader takes its page first and the size second (filemap_read), so dropping the page is not enough.
void KernelSizes::RetirePadding(const Call& call, OpenState& open, uint64_t size) {
  std::optional<PaddedPages::Range> range;
  {
    const MutexLock lock(mu_);
    range = open.padded.Below(size);
    if (!range && open.padding_is_known) return;
    if (range && open.tail_was_read) open.followed_until_ns = clock_->NowNanos() + kFollowedNanos;
  }
  if (range) {
    resizers_.Await(call.inode, call.thread, ReplyWatch::OnPage::kWait);
    dropper_.Drop(call.inode, range->begin, range->end, {});
  }
  // One may still be queued for the lock of the dropped page (filemap_read_folio).
  open.readers.Await(call.inode, call.thread, ReplyWatch::OnPage::kWait);
  const MutexLock lock(mu_);
  open.padding_is_known = true;
  if (range) open.padded.Dropped(*range, size);
}

Status KernelSizes::Shrink(const Call& call, uint64_t size, std::chrono::nanoseconds timeout) {
  const Pass pass(*this, call);
  if (!pass.open()) return Status::Ok();
  {
    const MutexLock lock(mu_);
    if (pass.file().high <= size) return Status::Ok();
    pass.file().MayFallTo(size);
  }
  // Whatever was announced before this pass must take effect now or never. The probe's lookup discards the
  // replies in flight. If that were done here, it would also discard the short read that is the last resort
  // without a probe.
  for (ReplyWatch* watch : {&pass.open()->raisers, &pass.open()->writers, &resizers_})
    watch->Await(call.inode, call.thread);
  const Result<uint64_t> seen = probe_.Lower(call.inode, size, timeout);
  if (seen.code() == StatusCode::kNotSupported && !warned_.exchange(true))
    CAIRN_LOG(Warning,
              "open files that another mount truncates may keep their old size until the next stat: {}",
              seen.status().ToString());
  CAIRN_RETURN_IF_ERROR(seen.status());
  resizers_.Await(call.inode, call.thread);
  const MutexLock lock(mu_);
  File& file = pass.file();
  file.high = std::min(file.high, std::max({*seen, size, pass.announced()->highest}));
  file.low = std::min(file.low, *seen);
  return *seen <= size ? Status::Ok() : Status(StatusCode::kWouldBlock, "the kernel discarded the size");
}

Result<size_t> KernelSizes::Fill(const Call& call, uint64_t offset, std::span<std::byte> pages,
                                 const std::function<Result<size_t>()>& read, ReplyWatch::Pending* pending) {
  const size_t length = pages.size();
  PageDropper::Fill fill(dropper_, call.inode, offset, offset + length);
  {
    const MutexLock lock(mu_);
    if (File* file = FindOpen(call.inode)) file->open->fills.Add(offset, offset + length, call.thread);
  }
  uint64_t high_before = 0;
  int64_t shrinking_ns = 0;
  // Without a probe only the short read itself can lower the size.
  for (bool can_probe = true;;) {
    CAIRN_ASSIGN_OR_RETURN(const size_t got, read());
    const uint64_t end = offset + got;
    const bool truncated = end < high_before;  // otherwise the file may have grown since the read
    {
      const MutexLock lock(mu_);
      File* file = FindOpen(call.inode);
      if (file == nullptr) return got;
      if (got == length || end >= file->high || (truncated && !can_probe)) {
        OpenState& open = *file->open;
        ReplyWatch::Pending filling =
            IsShared(call.inode, open) ? open.fillers.Note(call.inode, call.thread) : nullptr;
        if (!fill.Commit()) continue;
        if (open.locked_page >= offset && open.locked_page < offset + length) open.locked_page.reset();
        *pending = std::move(filling);
        if (got == length) return got;
        file->MayFallTo(end);
        open.padded.Add(end, offset + length);
        open.tail_was_read = true;
        *pending = open.readers.Note(call.inode, call.thread, *pending);
        return end < file->high ? got : open.write.Restore(offset, pages, got);
      }
      high_before = file->high;
    }
    if (!truncated) continue;
    if (shrinking_ns >= 2 * kShrinkNanos || client::ThreadInterrupted()) return SizeNotSettled(call.inode);
    // The probe may be queued behind a recall that waits for this page. Reading again lets that recall go on.
    const int64_t began_ns = clock_->NowNanos();
    const Status shrunk =
        Shrink(call, end, std::chrono::nanoseconds(shrinking_ns) + std::chrono::milliseconds(20));
    shrinking_ns += clock_->NowNanos() - began_ns;
    can_probe = shrunk.code() != StatusCode::kNotSupported &&
                (shrunk.code() != StatusCode::kTimeout || shrinking_ns < kShrinkNanos);
  }
}

void KernelSizes::BeginExtension(InodeId inode, const Extension& extension,
                                 std::span<const std::byte> bytes) {
  if (extension.end == 0) return;
  const uint64_t last = PageStartOf(extension.end - 1);
  {
    const MutexLock lock(mu_);
    File* file = FindOpen(inode);
    if (file == nullptr) return;
    OpenState& open = *file->open;
    if (extension.end > file->high && extension.offset <= file->low) open.writing_to = extension.end;
    if (!extension.through_pages) return;
    open.locked_page = last;
    open.write = {.offset = extension.offset, .bytes = bytes};
    const bool refilled = open.fills.begin < last && open.fills.end > extension.offset;
    if (!refilled || !open.padded.Below(last) || !IsShared(inode, open)) return;
  }
  dropper_.Drop(inode, extension.offset, last, {});  // a read may have overtaken the request
}

bool KernelSizes::EndMayWait(InodeId inode, const Extension& extension) {
  const MutexLock lock(mu_);
  const File* file = FindOpen(inode);
  return file != nullptr && extension.end > file->low && file->open->padded.Below(extension.end);
}

ReplyWatch::Pending KernelSizes::EndExtension(const Call& call, const Extension& extension) {
  if (extension.end == 0) return nullptr;
  const auto finish = [&](File& file) -> ReplyWatch::Pending {
    if (extension.end <= file.low) return nullptr;
    // A reply may overtake a direct write and set the size. With readers of the last page, Grow has to come
    // first.
    if (extension.through_pages || !file.open->tail_was_read) file.low = extension.end;
    return file.open->writers.Note(call.inode, call.thread);
  };
  std::shared_ptr<OpenState> open;
  uint64_t low = 0;
  {
    const MutexLock lock(mu_);
    File* file = FindOpen(call.inode);
    if (file == nullptr) return nullptr;
    open = file->open;
    low = file->low;
    open->writing_to = 0;
    if (extension.through_pages) open->write = {};
    file->MayRiseTo(extension.end);
    const bool may_be_stale = extension.through_pages
                                  ? IsShared(call.inode, *open)
                                  : extension.end > low && open->padded.Below(extension.end);
    if (!may_be_stale) return finish(*file);
  }
  if (extension.through_pages) {
    RepairWrittenPages(call, *open, extension, low);
  } else {
    RetirePadding(call, *open, extension.end);
  }
  const MutexLock lock(mu_);
  File* file = FindOpen(call.inode);
  if (file == nullptr) return nullptr;
  file->MayRiseTo(extension.end);  // Shrink may have lowered the bound meanwhile
  return finish(*file);
}

// The kernel copies a write into its pages and unlocks them before it sends the request
// (fuse_fill_write_pages). If one is dropped and read again in between, it has the old data or padding. So
// has the page of the old end, if the write skips what another mount wrote.
void KernelSizes::RepairWrittenPages(const Call& call, OpenState& open, const Extension& write,
                                     uint64_t old_size) {
  uint64_t begin = write.end;
  bool may_hold_last_page = false;
  bool passes_padding = false;
  {
    const MutexLock lock(mu_);
    may_hold_last_page = open.locked_page.has_value();
    const Fills fills = std::exchange(open.fills, {});
    const bool by_others = fills.thread == 0 || fills.thread != call.thread;
    if (by_others && fills.begin < write.end && fills.end > write.offset) begin = write.offset;
    passes_padding = write.end > old_size && open.padded.Below(write.end);
    if (passes_padding && write.offset > old_size) begin = old_size;
  }
  if (begin < write.end) {
    const uint64_t last = PageStartOf(write.end - 1);
    resizers_.Await(call.inode, call.thread);
    dropper_.Drop(call.inode, begin, last, {});
    // The write keeps its last page locked if that is incomplete. Nobody can read it then. A lock held by a
    // fill with the old data must not be mistaken for that.
    dropper_.Reread(call.inode, last, write.end);
    open.fillers.Await(call.inode, call.thread);
    dropper_.Drop(call.inode, last, write.end, {.may_be_own_page = may_hold_last_page});
  }
  using OnPage = ReplyWatch::OnPage;
  if (passes_padding)
    open.readers.Await(call.inode, call.thread, may_hold_last_page ? OnPage::kSkip : OnPage::kWait);
}

void KernelSizes::FailExtension(InodeId inode, const Extension& extension) {
  {
    const MutexLock lock(mu_);
    File* file = FindOpen(inode);
    if (file == nullptr) return;
    file->open->writing_to = 0;
    file->open->current_until_ns = 0;
    file->low = 0;  // the kernel may not count the other pieces of the call either
    if (!extension.through_pages || extension.end == 0) return;
    if (!std::exchange(file->open->write, {}).restored) return;
  }
  const uint64_t last = PageStartOf(extension.end - 1);
  dropper_.Drop(inode, extension.offset, last, {});
  dropper_.Drop(inode, last, extension.end, {.may_be_own_page = true});
}

void KernelSizes::Misplaced(InodeId inode, uint64_t offset, uint64_t end) {
  // A page may be locked until the reply, so the client drops them in the background. Settle must not
  // overtake that.
  const MutexLock lock(mu_);
  if (File* file = FindOpen(inode)) file->open->padded.Add(offset, end);
}

void KernelSizes::DropPagesBeforeWrite(InodeId inode, uint64_t offset, uint64_t end) {
  bool alone = false;
  {
    const MutexLock lock(mu_);
    const File* file = FindOpen(inode);
    alone = file != nullptr && file->open->users == 1;
  }
  if (alone) return cache_.DropPages(inode, offset, end);  // nobody can have a page locked
  dropper_.Drop(inode, offset, end, {});
}

void KernelSizes::Export(proto::KernelHandover* record) {
  const MutexLock lock(mu_);
  for (const auto& [inode, file] : files_) {
    proto::KernelHandover::Size* size = record->add_sizes();
    size->set_inode(inode.value());
    size->set_low(file.low);
    size->set_high(file.high);
    size->set_permissions(file.permissions);
    size->set_permissions_changed(file.permissions_changed);
    if (!file.open) continue;
    size->set_handles(file.open->users);
    size->set_direct(file.open->direct);
    size->set_shared(IsShared(inode, *file.open));
    size->set_split_at(file.open->split_at);
    size->set_raised_from(file.open->raised_from);
  }
}

void KernelSizes::Import(const proto::KernelHandover& record) {
  const MutexLock lock(mu_);
  for (const proto::KernelHandover::Size& size : record.sizes()) {
    File& file = files_[InodeId(size.inode())] = {size.low(), size.high(), size.permissions(),
                                                  size.permissions_changed(), nullptr};
    if (size.handles() == 0) continue;
    file.open = std::make_shared<OpenState>();
    file.open->users = size.handles();
    file.open->direct = size.direct();
    file.open->shared = size.shared();
    file.open->split_at = size.split_at();
    file.open->raised_from = size.raised_from();
    file.open->tail_was_read = true;
  }
}

}  // namespace cairn::fuse
