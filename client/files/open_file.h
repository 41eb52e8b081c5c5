// A regular file that is open here, or whose buffered writes the master has not been told about yet: its
// data, and the gate between operations and the end of the lease.
//
// An operation enters (users + 1), works under the lease, and leaves. A recall, the lowering of an idle
// lease, an eviction and the loss of the session are transitions: one at a time per file, each closes the
// gate (new operations wait in front of it, not inside), waits until nobody is inside, changes data and
// lease, and opens the gate again. An operation that has to ask the master for the lease waits *outside*,
// because the master may be waiting for a transition of this very file; when the reply grants the lease, the
// session's reader enters on the operation's behalf, before it handles a recall that may follow.
//
// Locks: mu is held for moments only (the session's reader takes it); attach_mu while data is attached or
// detached; order_mu by appends, truncations and commits, so that sizes told to the master are in order;
// write_mu shared by writes, alone by what must not have a write beside it. order_mu before write_mu before
// attach_mu before mu. Thread-safety: members as marked.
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
#include "client/files/uncommitted_attributes.h"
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

struct OpenFile {
  OpenFile(InodeId id, uint64_t bytes, std::unique_ptr<FileData> file_data)
      : inode(id), chunk_bytes(bytes), data(std::move(file_data)) {}

  const InodeId inode;
  std::atomic<uint64_t> chunk_bytes;  // a clone or a restore may change it between two leases
  const std::unique_ptr<FileData> data;

  Mutex order_mu;
  std::shared_mutex write_mu;

  // Until when (on the client's clock) reading does not move the time of last access again; 0 after each change.
  std::atomic<int64_t> access_noted_until_ns{0};
  // Invalidations that wait for a locked page. Calls must not wait for a bandwidth limit meanwhile.
  std::atomic<int> blocked_invalidations{0};

  Mutex attach_mu;
  HeldLease attached CAIRN_GUARDED_BY(attach_mu);  // what data was attached with
  bool taking_lease CAIRN_GUARDED_BY(attach_mu) = false;  // it is being given back: nobody attaches until the transition ends
  CondVar lease_taken;

  Mutex mu;
  CondVar changed;
  int users CAIRN_GUARDED_BY(mu) = 0;  // operations inside
  uint64_t entered CAIRN_GUARDED_BY(mu) = 0;  // operations that ever entered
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
  int acquiring CAIRN_GUARDED_BY(mu) = 0;  // operations that wait for the master to grant the lease
  std::vector<std::pair<uint64_t, uint64_t>> awaited CAIRN_GUARDED_BY(mu);  // bytes that they read or write, [begin, end)
  bool transition CAIRN_GUARDED_BY(mu) = false;  // the gate is closed
  int handles CAIRN_GUARDED_BY(mu) = 0;
  // A write lease was taken from the data, and the master was not told yet what was written under it.
  bool returning CAIRN_GUARDED_BY(mu) = false;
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
  std::atomic<uint64_t> attribute_losses{0};  // how often those were lost; each handle is told once
  std::atomic<uint64_t> master_losses{0};  // of commands, while it had unsynced data; likewise, by a sync
  std::atomic<bool> write_failure_told{false};  // to some handle, since the last accepted write
  std::atomic<bool> emptied{false};  // its content was truncated away, and no close has started a sync since
  // When the flush for a recall last made progress, which extends the waits at the gate.
  std::chrono::steady_clock::time_point flush_advanced CAIRN_GUARDED_BY(mu){};
  FileAppendState appends CAIRN_GUARDED_BY(mu);
  WriteTurn turn CAIRN_GUARDED_BY(mu);
  CreditAccount credit CAIRN_GUARDED_BY(mu);
};
using FilePtr = std::shared_ptr<OpenFile>;

// An operation that waits for the lease, and with it whoever needs the pages that it keeps locked in the kernel.
class Acquiring {
 public:
  Acquiring(OpenFile& file, uint64_t offset, uint64_t length) : file_(file), range_(offset, offset + length) {
    MutexLock lock(file_.mu);
    ++file_.acquiring;
    file_.awaited.push_back(range_);
  }
  ~Acquiring() {
    MutexLock lock(file_.mu);
    --file_.acquiring;
    file_.awaited.erase(std::find(file_.awaited.begin(), file_.awaited.end(), range_));
  }
  Acquiring(const Acquiring&) = delete;
  Acquiring& operator=(const Acquiring&) = delete;

 private:
  OpenFile& file_;
  const std::pair<uint64_t, uint64_t> range_;
};

// The lease that the file's data is attached with.
inline HeldLease Attached(OpenFile& file) {
  MutexLock lock(file.attach_mu);
  return file.attached;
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
  HandleAppendState appends;  // guarded by file->mu
  // A lock held through this handle was lost: what its owner believes to be alone with may be somebody else's.
  std::atomic<bool> lock_lost{false};
  Mutex mu;
  uint64_t errors_seen = 0;  // guarded by mu once the handle is in its table; WriteError::number
  uint64_t attribute_losses_seen = 0;  // likewise
  std::atomic<uint64_t> master_losses_seen{0};
  Status inherited_error;              // likewise; not reported before a handover
};
using HandlePtr = std::shared_ptr<OpenHandle>;

// An operation inside the gate.
class FileUse {
 public:
  FileUse() = default;
  explicit FileUse(std::shared_ptr<OpenFile> file) : file_(std::move(file)) {}
  FileUse(FileUse&& other) noexcept = default;
  FileUse& operator=(FileUse&& other) noexcept {
    Leave();
    file_ = std::move(other.file_);
    return *this;
  }
  ~FileUse() { Leave(); }
  explicit operator bool() const { return file_ != nullptr; }
  void Leave() {
    if (!file_) return;
    {
      MutexLock lock(file_->mu);
      --file_->users;
      file_->left = std::chrono::steady_clock::now();
      file_->changed.NotifyAll();
    }
    file_.reset();
  }

 private:
  std::shared_ptr<OpenFile> file_;
};

// Enters whatever lease is held; waits for transitions. Never asks the master (LeaseGate does).
Result<FileUse> EnterGate(const FilePtr& file, Deadline deadline);
// The same if data is attached under a write lease; empty otherwise.
Result<FileUse> EnterIfWriting(const FilePtr& file, Deadline deadline);

// Closes the gate and waits until nobody is inside; false: `only_if_idle` and somebody is. `waiting` is
// called every second.
bool BeginTransition(OpenFile& file, bool only_if_idle, const std::function<void()>& waiting);
// The same for an application's call; false: it was interrupted.
bool BeginTransitionInterruptibly(OpenFile& file);
void EndTransition(OpenFile& file);

// While a lease was taken from the file's data, and the master was not told of that yet, what is asked of it
// would overtake the answer. Waits a few seconds at most.
void AwaitReturned(OpenFile& file);
void WaitWhileReturning(OpenFile& file, std::chrono::nanoseconds limit) CAIRN_REQUIRES(file.mu);

// Counts a loss if uncommitted attributes are at risk; false if none are.
bool LoseUncommitted(OpenFile& file, uint64_t answered_renewal) CAIRN_REQUIRES(file.mu);
// What the next fsync or close answers then.
Status AttributesLost(InodeId inode);
void NoteResized(OpenFile& file, uint64_t before, uint64_t after);

// These forget the held attributes.
void DropHeld(OpenFile& file);  // the inode is gone
void LoseHeld(OpenFile& file);  // the lease is

}  // namespace cairn::client
