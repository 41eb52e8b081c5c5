#include "master/quota/writer_wait.h"

#include <unordered_map>

#include "master/chunks/recover_op.h"
#include "master/quota/credit_table.h"
#include "master/runtime/round_clock.h"
#include "master/runtime/scheduler.h"
#include "master/sessions/lease_table.h"
#include "master/sessions/session_registry.h"
#include "master/state/tenants/usage_ledger.h"

namespace cairn::master {
namespace {

// Queueing at each file instead would step the request once per answer, and hold up the files' other users.
constexpr int64_t kWriterPollNanos = 5 * kNanosPerMilli;
constexpr int64_t kRecoveryPatienceNanos = 2 * kNanosPerSecond;

}  // namespace

void WriterWait::Add(const std::vector<InodeId>& files) {
  last_held_ns_ = deps_.time.now();
  for (const InodeId file : files) {
    const HeldLease* held = deps_.leases.Find(file, deps_.leases.Writer(file));
    pending_.emplace_back(file, held == nullptr ? Epoch() : held->number);
    deps_.credits.Recall(file);
  }
}

void WriterWait::AddTree(InodeId top) {
  if (!LoadCharge(deps_.meta, top).value_or(InodeCharge()).directory) return Add({top});
  std::vector<InodeId> files = deps_.recoveries.Inodes();
  for (const auto& [id, session] : deps_.sessions.all()) {
    const std::vector<InodeId> written = deps_.leases.WriteLeases(id);
    files.insert(files.end(), written.begin(), written.end());
  }
  std::unordered_map<InodeId, bool> below;
  std::erase_if(files, [&](InodeId file) {
    const auto [directory, fresh] =
        below.try_emplace(LoadCharge(deps_.meta, file).value_or(InodeCharge()).parent);
    if (fresh) directory->second = CountsToward(deps_.meta, directory->first, top);
    return !directory->second;
  });
  Add(files);
}

bool WriterWait::Done() {
  const int64_t now_ns = deps_.time.now();
  std::erase_if(pending_, [&](const std::pair<InodeId, Epoch>& lease) {
    const InodeId file = lease.first;
    const HeldLease* held = deps_.leases.Find(file, deps_.leases.Writer(file));
    if (held == nullptr || held->number != lease.second) return deps_.recoveries.Running(file) == nullptr;
    last_held_ns_ = now_ns;
    // A silent session loses a lease only to a request that queues for the file.
    if (deps_.sessions.IsCourtesy(held->session)) deps_.scheduler.inodes().Wait(file, operation_.id);
    return false;
  });
  if (pending_.empty() || now_ns - last_held_ns_ >= kRecoveryPatienceNanos) return true;
  if (wake_ns_ <= now_ns) {
    wake_ns_ = now_ns + kWriterPollNanos;
    deps_.scheduler.WakeAt(wake_ns_, operation_.id);
  }
  return false;
}

void WriterWait::WriteOff(InodeId quota) {
  for (const auto& [file, lease] : pending_) deps_.credits.WriteOff(file);
  for (const InodeId file : deps_.credits.WrittenBelow(quota)) {
    if (deps_.recoveries.Running(file) == nullptr) deps_.credits.WriteOff(file);
  }
}

}  // namespace cairn::master
