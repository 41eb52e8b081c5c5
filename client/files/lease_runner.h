// Runs an operation on a file under the lease that it needs, and decides what is repeated when that is lost.
//
//   Operation op{file, caller, {.kind = LeaseKind::kWrite}, Turn::kWrite};
//   runner.Run(op, [&] { ...write from op.applied on, and raise it... });
//
// A step first waits for what it needs, then applies a change without waiting, and adds it to `applied`. It
// returns kLeaseLost to run again under the next lease. What it has applied is never repeated, because others
// may have read and replaced it since; the operation fails if that part went with the lease.
//
// Thread-safety: any thread; an Operation belongs to one.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <type_traits>

#include "client/cache/lease_cache.h"
#include "client/files/lease_gate.h"
#include "client/files/lease_lowering.h"
#include "client/files/open_file.h"
#include "client/files/write_credit.h"
#include "client/files/written_file_set.h"
#include "client/session/session.h"

namespace cairn::client {

// How a step is ordered with the file's other changes. Any but kNone leaves the file to be committed and
// synced.
enum class Turn : uint8_t {
  kNone,
  kWrite,   // beside other writes
  kAppend,  // the same, but after earlier appends and commits
  kAlone,
};

struct Operation {
  const FilePtr& file;
  const Caller& caller;
  LeaseNeed need{.kind = LeaseKind::kNone};  // kNone: it runs only if a write lease is attached already
  Turn turn = Turn::kNone;
  const OpenHandle* handle = nullptr;  // it fails once a lock held through this was lost
  WriteCredit* credit = nullptr;       // refilled outside the gate when the step returns ShortOfCredit

  // Set by the step.
  uint64_t applied = 0;
  bool complete = false;    // what is applied holds without the lease, so losing that is no failure
  bool mid_append = false;  // as in WriteCredit::Ask

  // Set by the runner.
  HeldLease lease;           // of the present step
  uint64_t loss_number = 0;  // of the file, before anything was applied
};

inline Status ShortOfCredit() { return {StatusCode::kQuotaExceeded, "no quota was granted for the write"}; }

class LeaseRunner {
 public:
  LeaseRunner(Session* session, LeaseCache* cache, WrittenFileSet* written, LeaseGate* gate,
              LeaseLowering* lowering, int64_t request_timeout_ms);

  // May be called again for the same operation, which then goes on.
  template <typename Step>
  Status Run(Operation& op, const Step& step) {
    return RunStep(op, std::cref(step));
  }
  // For a step that changes nothing, and returns a Result.
  template <typename Step>
  std::invoke_result_t<Step> Read(Operation op, const Step& step) {
    std::optional<std::invoke_result_t<Step>> result;
    const auto read = [&] { return result.emplace(step()).status(); };
    CAIRN_RETURN_IF_ERROR(Run(op, [&] { return WhileLeased(*op.file, op.lease, std::cref(read)); }));
    return *std::move(result);
  }
  // Within a step. kLeaseLost unless `lease` has lasted to the end of `read`.
  Status WhileLeased(const OpenFile& file, const HeldLease& lease, const std::function<Status()>& read);

 private:
  Status RunStep(Operation& op, const std::function<Status()>& step);
  // Inside the gate.
  Status TakeTurn(Operation& op, const std::function<Status()>& step);

  Session* const session_;
  LeaseCache* const cache_;
  WrittenFileSet* const written_;
  LeaseGate* const gate_;
  LeaseLowering* const lowering_;
  const int64_t request_timeout_ms_;
};

}  // namespace cairn::client
