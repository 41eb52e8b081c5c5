// A regular file that is open here, or whose buffered writes the master has not been told about yet: its
// data, and the gate between operations and the end of the lease.
//
// An operation enters, works under the lease, and leaves. Whatever ends the lease closes the gate (new
// operations wait in front of it, not inside), calls EndLease, and opens the gate again. FileLease has the
// rules; the functions here add the waiting, and keep the data in step with it. An operation that has to ask
// the master for the lease waits *outside*, because the master may be waiting for the end of this very file's
// lease; when the reply grants the lease, the session's reader enters on the operation's behalf, before it
// handles a recall that may follow.
//
// Locks: mu is never held while waiting for a server (the session's reader takes it); order_mu by appends,
// truncations and commits, so that sizes told to the master are in order; write_mu shared by writes, alone by
// what must not have a write beside it. order_mu before write_mu before mu before the locks of the data and
// the cache. Thread-safety: members as marked.
#pragma once

#include <algorithm>
#include <atomic>
#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <shared_mutex>
#include <utility>
#include <vector>

#include "client/cache/lease_cache.h"
#include "client/data/file_data.h"
#include "client/files/append_state.h"
#include "client/files/credit_account.h"
#include "client/files/deferred_pages.h"
#include "client/files/file_lease.h"
#include "client/files/read_turn.h"
#include "client/files/uncommitted_attributes.h"
#include "client/files/untold_losses.h"
#include "client/files/write_turn.h"
#include "client/interrupt.h"
#include "client/session/convert.h"
#include "common/clock.h"
#include "common/mutex.h"

namespace cairn::client {

// Waits are limited on the steady clock. The injected Clock, which times leases and idleness, also counts
// while the machine is suspended: every operation under way would time out on resume.
using Deadline = std::chrono::steady_clock::time_point;
inline Deadline DeadlineAfter(int64_t timeout_ms) {
  return std::chrono::steady_clock::now() + std::chrono::milliseconds(TimeLeftMs(timeout_ms));
}

// For the timestamps of files.
inline TimeSpec WallTime(const Clock& clock) { return TimeFromNanos(clock.WallNanos()); }

// Is there nothing left that a commit with this answer could be applied to?
inline bool IsOver(const Status& status) {
  return status.code() == StatusCode::kLeaseLost || status.code() == StatusCode::kStaleHandle ||
         status.code() == StatusCode::kNotFound || status.code() == StatusCode::kCancelled;
}

using ByteRange = std::pair<uint64_t, uint64_t>;  // [begin, end)

// What the files of one client share.
struct SharedByFiles {
  const Clock* const clock;
  UntoldLosses untold;
  // Raised when a lease ends, and again when its recall is answered. Attributes that were requested before a
  // change of this count may lack writes of this client.
  std::atomic<uint64_t> lease_ends{0};
};

// What went wrong with a file's changes after their calls had returned. HandleTable reports it.
struct FileFailures {
  uint64_t number = 0;  // so far
  Status latest;
  uint64_t loss_number = 0;  // of the latest failure that lost something
  DataLoss loss;
  WriteError of_data;    // as last counted
  bool seen = false;     // by some program, since the last accepted write
  int sure_handles = 0;  // whose Close is certain to tell a program
};

struct OpenFile {
  OpenFile(SharedByFiles& all, InodeId id, uint64_t bytes, std::unique_ptr<FileData> file_data)
      : shared(all), inode(id), chunk_bytes(bytes), data(std::move(file_data)) {}

  SharedByFiles& shared;
  const InodeId inode;
  std::atomic<uint64_t> chunk_bytes;  // a clone or a restore may change it between two leases
  const std::unique_ptr<FileData> data;

  Mutex order_mu;
  std::shared_mutex write_mu;

  // Until when (on the client's clock) reading does not move the time of last access again; 0 after each change.
  std::atomic<int64_t> access_noted_until_ns{0};
  // Invalidations that wait for a locked page. Calls must not wait for a bandwidth limit meanwhile.
  std::atomic<int> blocked_invalidations{0};

  Mutex mu;
  CondVar changed;
  FileLease lease CAIRN_GUARDED_BY(mu);
  // For those who write in bursts, on the steady clock: when the lease was granted, and when the last operation left.
  std::chrono::steady_clock::time_point granted CAIRN_GUARDED_BY(mu){};
  std::chrono::steady_clock::time_point left CAIRN_GUARDED_BY(mu){};
  // Programs here read this file just before they write it, so a read asks for the write lease at once (Client::Read). Found out
  // by a read lease that had to be exchanged a moment after it came; given up when a lease goes that was so taken in vain.
  bool reads_before_writes CAIRN_GUARDED_BY(mu) = false;
  bool taken_by_read CAIRN_GUARDED_BY(mu) = false;  // the write lease held was asked for by a read, and nothing was written since
  static constexpr int64_t kNever = INT64_MIN / 2;
  int64_t read_granted_ns CAIRN_GUARDED_BY(mu) = kNever;  // the last read lease, on the client's clock
  uint64_t last_write CAIRN_GUARDED_BY(mu) = 0;  // offset
  int64_t last_write_ns CAIRN_GUARDED_BY(mu) = kNever;
  std::vector<ByteRange> awaited CAIRN_GUARDED_BY(mu);  // one for each operation that waits for the lease
  int handles CAIRN_GUARDED_BY(mu) = 0;
  bool orphan CAIRN_GUARDED_BY(mu) = false;  // its last name is gone; CloseOrphans at the last close
  bool held_at_master CAIRN_GUARDED_BY(mu) = false;  // the master was told that it is open here
  bool written CAIRN_GUARDED_BY(mu) = false;  // since the last commit that the master answered
  bool passed_over CAIRN_GUARDED_BY(mu) = false;  // by a periodic commit, because it had just been closed
  // The uids that wrote. A commit does not clear them, since one of their writes may still be under way.
  std::vector<uint32_t> writers CAIRN_GUARDED_BY(mu);
  bool writers_told CAIRN_GUARDED_BY(mu) = false;
  // Whether the replicas' disks have what is in the file. Unknown at first, and again when others may have written: a sync counts for the
  // tenure under which it ended, and for what was written before it began.
  uint64_t data_changes CAIRN_GUARDED_BY(mu) = 1;
  uint64_t synced_changes CAIRN_GUARDED_BY(mu) = 0;
  uint64_t data_synced_tenure CAIRN_GUARDED_BY(mu) = 0;
  // What is known of the inode's metadata at the master: the newest change that this client asked for, and the tenure of the
  // lease under which the last sync ended. While that tenure lasts nobody else changes it.
  uint64_t changed_index CAIRN_GUARDED_BY(mu) = 0;
  uint64_t synced_tenure CAIRN_GUARDED_BY(mu) = 0;  // 0: not synced yet, or something changed in a way that is not numbered
  int64_t idle_since_ns CAIRN_GUARDED_BY(mu) = 0;  // last close, on the client's clock
  std::optional<TimeSpec> ignored_mtime CAIRN_GUARDED_BY(mu);  // of a write that came before an explicit change of the time
  // Commits and answers with rights that were given, which the master may not have yet.
  int rights_under_way CAIRN_GUARDED_BY(mu) = 0;
  // Attributes that were set here, and the master was not told about yet (ops/attribute_writer.h).
  std::optional<HeldAttributes> held CAIRN_GUARDED_BY(mu);
  UncommittedAttributes uncommitted CAIRN_GUARDED_BY(mu);
  FileFailures failures CAIRN_GUARDED_BY(mu);
  std::atomic<uint64_t> master_losses{0};  // of commands, while it had unsynced changes; a sync tells each handle once
  std::atomic<bool> emptied{false};  // its content was truncated away, and no close has started a sync since
  // When the flush for a recall last made progress, which extends the waits at the gate.
  std::chrono::steady_clock::time_point flush_advanced CAIRN_GUARDED_BY(mu){};
  FileAppendState appends CAIRN_GUARDED_BY(mu);
  WriteTurn turn CAIRN_GUARDED_BY(mu);
  ReadTurn read_turn CAIRN_GUARDED_BY(mu);
  DeferredPages mapped CAIRN_GUARDED_BY(mu);
  // On the client's clock: the last recall, or request for a write lease to cover mapped pages.
  int64_t contested_ns CAIRN_GUARDED_BY(mu) = kNever;
  CreditAccount credit CAIRN_GUARDED_BY(mu);
};
using FilePtr = std::shared_ptr<OpenFile>;

// An operation that waits for the lease, and with it whoever needs the pages that it keeps locked in the kernel.
class Acquiring {
 public:
  Acquiring(OpenFile& file, ByteRange locked) : file_(file), range_(std::move(locked)) {
    MutexLock lock(file_.mu);
    file_.awaited.push_back(range_);
  }
  ~Acquiring() {
    MutexLock lock(file_.mu);
    file_.awaited.erase(std::find(file_.awaited.begin(), file_.awaited.end(), range_));
  }
  Acquiring(const Acquiring&) = delete;
  Acquiring& operator=(const Acquiring&) = delete;

 private:
  OpenFile& file_;
  const ByteRange range_;
};

// The lease that the file's data is attached with.
inline HeldLease Attached(OpenFile& file) {
  MutexLock lock(file.mu);
  return file.lease.held();
}

inline bool HasDeferredPages(const FilePtr& file) {
  MutexLock lock(file->mu);
  return file->mapped.pending();
}

inline bool EndsInHole(OpenFile& file) {
  MutexLock lock(file.mu);
  return file.uncommitted.ends_in_hole();
}

// An open handle.
struct OpenHandle {
  std::shared_ptr<OpenFile> file;
  Caller caller;
  OpenFlags flags;
  bool may_keep_cache = false;
  bool opened_shared = false;
  uint64_t opened_tenure = 0;
  uint64_t opened_size = 0;
  // Set while the write-behind thread has it alone. Under a later lease, that writes only to an empty file.
  std::optional<uint64_t> queued_tenure;
  HandleAppendState appends;  // guarded by file->mu
  // A lock held through this handle was lost: what its owner believes to be alone with may be somebody else's.
  std::atomic<bool> lock_lost{false};
  // Guarded by file->mu. FileFailures::number at the open, at the last report, and when a program saw one.
  uint64_t failures_before = 0;
  uint64_t failures_taken = 0;
  uint64_t failures_seen = 0;
  DataLoss own_loss;  // that the file does not count: from before a handover, or the master's
  bool own_loss_taken = true;
  std::atomic<uint64_t> master_losses_seen{0};
};
using HandlePtr = std::shared_ptr<OpenHandle>;

// An operation inside the gate. Its file must stay pinned.
class FileUse {
 public:
  FileUse() = default;
  // Takes over an entry that FileLease has counted.
  explicit FileUse(OpenFile* file, HeldLease lease = {}) : file_(file), lease_(lease) {}
  FileUse(FileUse&& other) noexcept : file_(std::exchange(other.file_, nullptr)), lease_(other.lease_) {}
  ~FileUse() {
    if (file_ == nullptr) return;
    MutexLock lock(file_->mu);
    file_->lease.Leave();
    file_->left = std::chrono::steady_clock::now();
    file_->changed.NotifyAll();
  }
  explicit operator bool() const { return file_ != nullptr; }
  // At the entry. If it is lost, another operation may attach the next one meanwhile.
  const HeldLease& lease() const { return lease_; }
  void set_lease(const HeldLease& lease) { lease_ = lease; }

 private:
  OpenFile* file_ = nullptr;
  HeldLease lease_;
};

// Enters whatever lease is held; waits while one ends. Never asks the master (LeaseGate does).
Result<FileUse> EnterGate(const FilePtr& file, Deadline deadline);
// The same if data is attached under a write lease; empty otherwise.
Result<FileUse> EnterIfWriting(const FilePtr& file, Deadline deadline);
// For an operation that has entered. `locked`: the kernel's pages that it holds. Fails with kInterrupted.
Status AwaitAttachable(OpenFile& file, ByteRange locked) CAIRN_REQUIRES(file.mu);

// Closes the gate and waits until nobody is inside; false if it gives up. `waiting` is called meanwhile.
enum class Patience : uint8_t { kNone, kUntilInterrupted, kUnlimited };
bool CloseGate(OpenFile& file, Patience patience, const std::function<void()>& waiting = nullptr);
void OpenGate(OpenFile& file);

// Nothing else attaches or detaches a file's data. AttachLease first ends a lease that `view` outdates.
void AttachLease(OpenFile& file, const NodeView& view, LeaseCache& cache) CAIRN_REQUIRES(file.mu);
void EndLease(OpenFile& file, FileLease::Reason reason) CAIRN_REQUIRES(file.mu);
// Before an end: attaches a write lease that no operation has used, so that the chunk announced with it is
// given back as never begun. False: the grant of a repeated request brought no size, and the master recovers
// that chunk.
bool AttachUnusedLease(OpenFile& file, const HeldLease& granted, LeaseCache& cache) CAIRN_REQUIRES(file.mu);

// A request would overtake the answer to a recall that is not sent yet. Waits a few seconds at most.
void AwaitReturned(OpenFile& file);

// `at_ns` 0: now.
void AddLoss(OpenFile& file, Status status, Lost what, int64_t at_ns = 0) CAIRN_REQUIRES(file.mu);
// Brings OpenFile::failures up to date with the data.
void CountFailures(OpenFile& file) CAIRN_REQUIRES(file.mu);
// Counts a loss if uncommitted attributes are at risk.
void LoseUncommitted(OpenFile& file, uint64_t answered_renewal) CAIRN_REQUIRES(file.mu);
void NoteResized(OpenFile& file, uint64_t before, uint64_t after);

}  // namespace cairn::client
