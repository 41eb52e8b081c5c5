// Writes, truncates and flushes open files under the write lease, and reports failed write-behind to each
// handle once.
//
// Thread-safety: any thread; a file's order_mu and write_mu order its writers.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <span>

#include "client/cache/lease_cache.h"
#include "client/client.h"
#include "client/files/append_hints.h"
#include "client/files/append_hold.h"
#include "client/files/client_rules.h"
#include "client/files/handle_table.h"
#include "client/files/kernel_invalidator.h"
#include "client/files/lease_gate.h"
#include "client/files/lease_runner.h"
#include "client/files/master_calls.h"
#include "client/files/open_file.h"
#include "client/files/write_credit.h"
#include "client/ops/sync_ops.h"
#include "client/session/session.h"
#include "common/clock.h"

namespace cairn::client {

class WriteOps {
 public:
  // `send_held` may be empty.
  WriteOps(Session* session, LeaseCache* cache, MasterCalls* master, HandleTable* handles, LeaseGate* gate,
           KernelInvalidator* kernel, CommitSender* commits, LeaseRunner* runner, SyncOps* syncs,
           const Clock* clock, ClientRules rules, int64_t request_timeout_ms,
           std::function<void(Sender)> send_held);

  // As in Client.
  Result<uint64_t> Write(Handle number, uint64_t offset, std::span<const std::byte> data,
                         const std::optional<StatusFlags>& now);
  void WriteThen(Handle number, uint64_t offset, std::span<const std::byte> data, Confirmed done);
  Status Zero(Handle number, uint64_t offset, uint64_t length, bool keep_size);
  Status CheckQuota(Handle number, uint64_t offset, uint64_t length);
  Status Flush(Handle number);
  void FlushThen(Handle number, Confirmed done);
  void SendHeld(Sender sender);

  // Buffers a write for a handle that was found and checked. With `append`, moves *offset to the end.
  Status WriteFile(OpenHandle& handle, uint64_t* offset, std::span<const std::byte> data, bool append,
                   bool mapped = false);
  // Before pages of a mapping are written.
  Status CheckMappedPages(OpenFile& file);
  // Flushes or syncs after a write with O_DIRECT or O_SYNC. Returns the file's error if it has a new one, or
  // else `status`. `errors`: the file's WriteError::number before the write. The range is as in FlushFile.
  Status AfterWrite(OpenHandle& handle, Status status, const StatusFlags& flags, uint64_t errors,
                    uint64_t offset = 0, uint64_t length = 0);
  // `open_for_write`: through a descriptor, so the file's mode is not checked.
  Status TruncateFile(const Caller& caller, const FilePtr& file, uint64_t size, bool open_for_write,
                      bool only_grow = false);
  // What close waits for. Returns the handle's pending error, if it has one.
  Status Acknowledge(OpenHandle& handle);
  WriteCredit CreditFor(OpenFile& file) { return {cache_, master_, &file, request_timeout_ms_}; }

 private:
  // The steps of LeaseRunner.
  Status WriteStep(Operation& op, OpenHandle& handle, uint64_t* offset, std::span<const std::byte> data,
                   const RequestedWrite& write, AppendPiece& piece);
  Status TruncateStep(Operation& op, uint64_t size);
  // Waits until W replicas have what was written to the range; length 0 means the whole file.
  Status FlushFile(const OpenHandle& handle, uint64_t offset = 0, uint64_t length = 0);
  Status OutcomeOfWrite(OpenHandle& handle, Status status, uint64_t errors);

  Session* const session_;
  LeaseCache* const cache_;
  MasterCalls* const master_;
  HandleTable* const handles_;
  LeaseGate* const gate_;
  KernelInvalidator* const kernel_;
  CommitSender* const commits_;
  LeaseRunner* const runner_;
  SyncOps* const syncs_;
  const Clock* const clock_;
  const ClientRules rules_;
  const int64_t request_timeout_ms_;
  const std::function<void(Sender)> send_held_;
};

}  // namespace cairn::client
