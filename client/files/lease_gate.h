// Lets an operation into a file under the lease that it needs: acquires the lease if necessary, and attaches
// the file's data to it. open_file.h explains the gate, and LeaseRunner repeats what a lost lease interrupts.
//
// It also learns which files are read just before they are written, so that a read can ask for the write
// lease at once.
//
// Thread-safety: any thread; its state is in each OpenFile, under that file's locks.
#pragma once

#include <cstdint>
#include <optional>

#include "client/cache/lease_cache.h"
#include "client/files/master_calls.h"
#include "client/files/open_file.h"
#include "client/files/open_file_table.h"
#include "client/files/written_file_set.h"
#include "client/session/session.h"
#include "common/clock.h"

namespace cairn::client {

// When the master logged a truncation. A second one would cut off what others have written since.
enum class Truncated : uint8_t { kNotYet, kUnderThisLease, kEarlier };

// What an operation needs of a lease.
struct LeaseNeed {
  LeaseKind kind = LeaseKind::kRead;
  LeaseKind ask = LeaseKind::kNone;  // what is asked for when it is not held; kNone: the same
  // Where in the file it works, for the layout that comes with the lease and the chunk that is announced with
  // it.
  std::optional<uint64_t> offset;
  ByteRange locked;  // the kernel may keep these pages locked until the reply
  bool truncate_to_zero = false;
  bool open_for_write = false;     // the truncation is through a descriptor
  uint64_t shrink_to = 0;          // as in LeaseOp, if the lease has to be requested
  Truncated* truncated = nullptr;  // set by the gate, which then does not ask for it again
};

class LeaseGate {
 public:
  LeaseGate(Session* session, LeaseCache* cache, MasterCalls* master, OpenFileTable* files,
            WrittenFileSet* written, const Clock* clock, int64_t request_timeout_ms);

  // Fails with kTimeout if no lease could be had within the request timeout.
  Result<FileUse> Enter(const FilePtr& file, const LeaseNeed& need, const Caller& caller);
  // Enters if the write lease is held, whether its data is attached already or not; otherwise as
  // EnterIfWriting.
  Result<FileUse> EnterIfHolding(const FilePtr& file, Deadline deadline);
  // Makes sure of a lease if a write is likely to follow. False if none is likely, or on failure.
  bool TakenForWriting(const Caller& caller, InodeId inode, bool before_write);

  // Observations for OpenFile::reads_before_writes. Neither blocks.
  void NoteWrite(OpenFile& file, uint64_t offset, uint64_t length = 0);
  void NoteReadGrant(InodeId inode);

 private:
  // On success the caller is inside the gate.
  Status Acquire(const FilePtr& file, const LeaseNeed& need, const Caller& caller);
  // Detects a read lease that is followed by a write lease (OpenFile::reads_before_writes).
  void NoteGrant(OpenFile& file, const LeaseNeed& need, LeaseKind held_before);
  // For an operation that has entered. False: the session has no lease of that kind.
  Result<bool> Attach(const FilePtr& file, const LeaseNeed& need, FileUse* use);

  Session* const session_;
  LeaseCache* const cache_;
  MasterCalls* const master_;
  OpenFileTable* const files_;
  WrittenFileSet* const written_;
  const Clock* const clock_;
  const int64_t request_timeout_ms_;
};

}  // namespace cairn::client
