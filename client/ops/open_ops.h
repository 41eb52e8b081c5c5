// Creates, opens and closes regular files. An open under a lease needs no round trip: the master has to
// recall the lease before it removes the file, and learns from the answer that the file is open.
//
// Thread-safety: any thread; it has no mutable state of its own.
#pragma once

#include <cstdint>
#include <string>

#include "client/cache/lease_cache.h"
#include "client/client.h"
#include "client/files/access_times.h"
#include "client/files/handle_table.h"
#include "client/files/lease_lowering.h"
#include "client/files/lease_purger.h"
#include "client/files/master_calls.h"
#include "client/files/open_file.h"
#include "client/files/open_file_table.h"
#include "client/files/open_holds.h"
#include "client/files/written_file_set.h"
#include "client/ops/attribute_reader.h"
#include "client/ops/lookup_ops.h"
#include "client/ops/staging.h"
#include "client/ops/write_ops.h"
#include "client/session/session.h"

namespace cairn::client {

class OpenOps {
 public:
  OpenOps(Session* session, LeaseCache* cache, MasterCalls* master, WrittenFileSet* written,
          OpenFileTable* files, HandleTable* handles, OpenHolds* holds, AccessTimeTracker* access_times,
          LeaseLowering* lowering, LeasePurger* purger, KernelInvalidator* kernel,
          AttributeReader* attributes, LookupOps* lookups, WriteOps* writes, int64_t request_timeout_ms);

  // As in Client.
  Result<Created> Create(const Caller& caller, InodeId parent, const std::string& name, CreateMode mode,
                         OpenFlags flags);
  Result<Handle> Open(const Caller& caller, InodeId inode, OpenFlags flags);
  Status Close(Handle handle);

  // A nameless file for a transaction (CreateOp.staged), open for writing.
  Result<Created> CreateStaged(const Caller& caller, InodeId directory, Staging staging = {});
  // It will get no name: Close frees its quota at once instead of with the next write-back.
  void DropAtClose(Handle staged);

  // For write-behind: registers the handle of a file that was just created, and drops one without a flush.
  Handle AddCreated(HandlePtr opened, Handle reserved = Handle::kNone);
  void Abandon(Handle handle);

 private:
  Result<Created> SendCreate(const Caller& caller, const proto::CreateOp& op, OpenFlags flags);
  // For a file whose handle is counted already. Afterwards the master knows, or will ask, that it is open
  // here.
  Result<Attributes> LeasedAttributes(const Caller& caller, const FilePtr& file);

  Session* const session_;
  LeaseCache* const cache_;
  MasterCalls* const master_;
  WrittenFileSet* const written_;
  OpenFileTable* const files_;
  HandleTable* const handles_;
  OpenHolds* const holds_;
  AccessTimeTracker* const access_times_;
  LeaseLowering* const lowering_;
  LeasePurger* const purger_;
  KernelInvalidator* const kernel_;
  AttributeReader* const attributes_;
  LookupOps* const lookups_;
  WriteOps* const writes_;
  const int64_t request_timeout_ms_;
};

}  // namespace cairn::client
