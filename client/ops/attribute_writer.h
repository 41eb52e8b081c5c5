// Changes attributes. Some are held: the holder of a file's write lease sets them alone, and they travel with
// the next commit (or with the answer to a recall), so that what tar, cp -p and rsync set on each file that
// they made costs no round trip.
//
//   utimes, chmod -> OpenFile::held, and at once the cache, so that every stat here shows them
//   -> the next commit (write-back, fsync, the end of the lease); other clients recall the lease first
//
// Held are times, and modes that only give rights. What takes a right away is told at once: a program that
// forbids something and hears that it is done must find it done, also when this client is gone a moment
// later. So are owners; a chown to the owner that the file has already only moves the ctime, and is held.
//
// Thread-safety: any thread; it has no mutable state of its own.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "client/cache/lease_cache.h"
#include "client/files/access_times.h"
#include "client/files/commit_sender.h"
#include "client/files/handle_table.h"
#include "client/files/lease_gate.h"
#include "client/files/lease_lowering.h"
#include "client/files/master_calls.h"
#include "client/files/open_file.h"
#include "client/files/open_file_table.h"
#include "client/files/open_holds.h"
#include "client/files/written_file_set.h"
#include "client/ops/attribute_reader.h"
#include "client/ops/write_ops.h"
#include "client/session/session.h"
#include "common/clock.h"

namespace cairn::client {

// Empty unless `acl` has the entries of owner, group and others alone (linux/posix_acl_xattr.h).
std::optional<uint32_t> RightsOfMinimalAcl(std::string_view acl);

class AttributeWriter {
 public:
  AttributeWriter(Session* session, LeaseCache* cache, MasterCalls* master, WrittenFileSet* written,
                  OpenFileTable* files, HandleTable* handles, OpenHolds* holds, LeaseGate* gate,
                  AccessTimeTracker* access_times, CommitSender* commits, LeaseLowering* lowering,
                  AttributeReader* attributes, WriteOps* writes, const Clock* clock,
                  int64_t request_timeout_ms);

  // As in Client.
  Result<Entry> SetAttr(const Caller& caller, InodeId inode, const SetAttributes& change);
  // Takes the arguments of SetXattr. True: they are an access list that only repeats a mode, as cp -a sets
  // one, and that mode is held.
  Result<bool> HoldModeOfAcl(const Caller& caller, InodeId inode, const std::string& name,
                             const std::string& value, uint32_t flags);

  // Gives a new file the times that its program was shown. kLeaseLost without its write lease.
  Status HoldTimes(const FilePtr& file, const HeldAttributes& times);

 private:
  // Inside the gate, with order_mu.
  void Hold(const FilePtr& file, const HeldAttributes& held);
  // The file after a change that the holder of its lease may make alone; nullopt: the master decides.
  Result<std::optional<Entry>> HoldAttributes(const Caller& caller, const FilePtr& file,
                                              const SetAttributes& change);
  bool DecidesAlone(const NodeView& view, const Caller& caller, const SetAttributes& change) const;

  Session* const session_;
  LeaseCache* const cache_;
  MasterCalls* const master_;
  WrittenFileSet* const written_;
  OpenFileTable* const files_;
  HandleTable* const handles_;
  OpenHolds* const holds_;
  LeaseGate* const gate_;
  AccessTimeTracker* const access_times_;
  CommitSender* const commits_;
  LeaseLowering* const lowering_;
  AttributeReader* const attributes_;
  WriteOps* const writes_;
  const Clock* const clock_;
  const int64_t request_timeout_ms_;
};

}  // namespace cairn::client
