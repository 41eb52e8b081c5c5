#include "master/quota/credit_table.h"

#include <algorithm>
#include <utility>

#include "common/log.h"
#include "master/log/event_log.h"
#include "master/runtime/round_clock.h"
#include "master/sessions/lease_broker.h"
#include "master/sessions/session_registry.h"
#include "master/sessions/session_volumes.h"
#include "master/state/tenants/quotas.h"
#include "master/state/tenants/usage_records.h"

namespace cairn::master {
namespace {

// Comes with the lease, so that a small file needs no request. A mount holds thousands of leases.
constexpr uint64_t kMostFirstCreditBytes = 1 << 20;
constexpr uint64_t kFirstCreditShare = 4096;
// Each request doubles a credit, within these bounds.
constexpr uint64_t kMostExtraCreditBytes = 256 << 20;
constexpr uint64_t kExtraCreditShare = 8;
// By which a quota may be exceeded rather than have an append cut in two.
constexpr uint64_t kOverdraftBytes = 2 << 20;
constexpr int64_t kQuotaEventPauseNanos = 3600 * kNanosPerSecond;

uint64_t AllocatedOfFile(const MetaReader& meta, InodeId file) {
  return LoadCharge(meta, file).value_or(InodeCharge()).usage[Usage::kAllocated];
}

std::vector<InodeId> ByteQuotasOf(const MetaReader& meta, InodeId file) {
  std::vector<InodeId> quotas = QuotasOfInode(meta, file);
  std::erase_if(
      quotas, [&](InodeId quota) { return LoadQuota(meta, quota).value_or(QuotaRecord()).limit.bytes == 0; });
  return quotas;
}

}  // namespace

void CreditTable::Review() {
  const auto state = LoadLedgerState(deps_.meta);
  if (!state || std::exchange(generation_, state->generation) == state->generation) return;
  any_quota_ = state->quotas > 0;
  if (!any_quota_) {
    credits_.clear();
    accounts_.clear();
    return;
  }
  for (const auto& [id, session] : deps_.sessions.all()) {
    for (const InodeId file : deps_.leases.WriteLeases(id)) Refresh(file);
  }
  for (const auto& [quota, account] : accounts_) {
    if (account.promised_bytes <= LoadQuota(deps_.meta, quota).value_or(QuotaRecord()).left().bytes) continue;
    for (const InodeId file : account.files) Recall(file);
  }
}

void CreditTable::OnApplied(const Effects& effects) {
  if (any_quota_) {
    for (const LeaseChange& ended : effects.leases_ended) {
      NoteGrowth(ended.inode, ended.session);
      Erase(ended.inode);
    }
    for (const LeaseChange& granted : effects.leases_granted) OnGranted(granted);
    for (const InodeId inode : effects.inodes) Refresh(inode);
  }
  Review();
}

void CreditTable::OnGranted(const LeaseChange& lease) {
  Erase(lease.inode);
  if (lease.directory_in) return;
  // A grant of an earlier term is applied again during the grace period, or at its end while the session is
  // held.
  const Session* writer = deps_.sessions.Find(lease.session);
  if (deps_.volumes.InGrace(lease.inode) || (writer != nullptr && writer->held)) return Refresh(lease.inode);
  Credit credit{.quotas = ByteQuotasOf(deps_.meta, lease.inode), .known = true};
  if (credit.quotas.empty()) return;
  credit.allocated_bytes = AllocatedOfFile(deps_.meta, lease.inode);
  if (!Uncertain(credit.quotas))
    credit.granted_bytes = std::min(kMostFirstCreditBytes, RoomIn(credit.quotas).bytes / kFirstCreditShare);
  Put(lease.inode, std::move(credit));
}

void CreditTable::Refresh(InodeId file) {
  const SessionId writer = deps_.leases.Writer(file);
  if (!writer || deps_.leases.written_directories().contains(file)) return;
  std::vector<InodeId> quotas = ByteQuotasOf(deps_.meta, file);
  if (quotas.empty()) return Erase(file);
  const auto found = credits_.find(file);
  if (found == credits_.end() || found->second.quotas != quotas) {
    Put(file, {.quotas = std::move(quotas)});
    return Recall(file);
  }
  NoteGrowth(file, writer);
}

void CreditTable::NoteGrowth(InodeId file, SessionId session) {
  const auto found = credits_.find(file);
  if (found == credits_.end()) return;
  const uint64_t allocated = AllocatedOfFile(deps_.meta, file);
  if (!found->second.known || allocated == found->second.allocated_bytes) return;
  Credit credit = found->second;
  credit.grown_bytes += allocated - std::min(allocated, credit.allocated_bytes);
  credit.allocated_bytes = allocated;
  Session* writer = deps_.sessions.Find(session);
  const bool overdrew =
      credit.grown_bytes > credit.granted_bytes && RoomIn(credit.quotas, kOverdraftBytes).bytes == 0;
  if (overdrew && writer != nullptr && writer->asks_for_credit && !std::exchange(writer->overdrawn, true)) {
    CAIRN_LOG(Warning,
              "session {} wrote {} bytes to inode {} with a quota grant of {}: it gets no new chunks below "
              "full quotas",
              writer->id.value(), credit.grown_bytes, file.value(), credit.granted_bytes);
  }
  Put(file, std::move(credit));
}

void CreditTable::Recall(InodeId file) {
  // A recall in the master's own name would cost a silent session its writes even if nobody waits for it.
  constexpr SessionId kNoSession{UINT64_MAX};
  deps_.broker.SendRecalls(
      deps_.leases.RecallOthers(file, kNoSession, LeaseMode::kRead, false, deps_.time.now()));
}

void CreditTable::Attach(proto::Reply* reply) const {
  if (credits_.empty()) return;
  for (proto::Lease& lease : *reply->mutable_leases()) {
    if (lease.mode() != proto::LEASE_WRITE) continue;
    if (const auto found = credits_.find(InodeId(lease.inode())); found != credits_.end())
      lease.set_credit_bytes(found->second.granted_bytes);
  }
}

CreditTable::Room CreditTable::RoomIn(const std::vector<InodeId>& quotas, uint64_t overdraft_bytes) const {
  Room least;
  for (const InodeId directory : quotas) {
    const auto quota = LoadQuota(deps_.meta, directory);
    if (!quota || quota->limit.bytes == 0) continue;
    const uint64_t limit = quota->limit.bytes + overdraft_bytes;
    const uint64_t room = limit - std::min(limit, quota->used().bytes + Promised(directory));
    if (room < least.bytes) least = {directory, room};
  }
  return least;
}

bool CreditTable::Uncertain(const std::vector<InodeId>& quotas) const {
  const auto is_live = [this](InodeId file) {
    const SessionId writer = deps_.leases.Writer(file);
    return writer && !deps_.sessions.IsCourtesy(writer);
  };
  return std::ranges::any_of(quotas, [&](InodeId quota) {
    const auto account = accounts_.find(quota);
    return account != accounts_.end() && std::ranges::any_of(account->second.unknown, is_live);
  });
}

std::optional<uint64_t> CreditTable::Raise(const proto::CreditOp& op) {
  const InodeId file(op.inode());
  const auto found = credits_.find(file);
  if (found == credits_.end()) return UINT64_MAX;
  Credit credit = found->second;
  if (credit.known && op.total_bytes() <= credit.granted_bytes) return credit.granted_bytes;
  if (!op.mid_append() && Uncertain(credit.quotas)) return std::nullopt;
  const uint64_t more = credit.known ? op.total_bytes() - credit.granted_bytes : op.needed_bytes();
  if (more > RoomIn(credit.quotas, op.mid_append() ? kOverdraftBytes : 0).bytes) return std::nullopt;
  const uint64_t room = credit.known ? RoomIn(credit.quotas).bytes : 0;
  const uint64_t extra =
      std::min({op.total_bytes(), kMostExtraCreditBytes, (room - std::min(room, more)) / kExtraCreditShare});
  credit.granted_bytes += more + extra;
  Put(file, std::move(credit));
  return op.total_bytes() + extra;
}

std::vector<InodeId> CreditTable::WrittenBelow(InodeId quota) const {
  const auto account = accounts_.find(quota);
  if (account == accounts_.end()) return {};
  return {account->second.files.begin(), account->second.files.end()};
}

void CreditTable::WriteOff(InodeId file) {
  if (!deps_.leases.Writer(file)) Erase(file);
}

Status CreditTable::Refuse(InodeId quota) {
  Status refusal = QuotaExceeded(deps_.meta, quota);
  if (quiet_until_ns_.size() > kMaxQuotas) quiet_until_ns_.clear();
  int64_t& quiet_until_ns = quiet_until_ns_[quota];
  if (deps_.time.now() < quiet_until_ns) return refusal;
  quiet_until_ns = deps_.time.now() + kQuotaEventPauseNanos;
  deps_.events.Add(Severity::kWarning, "quota.exceeded", refusal.message(), {.inode = quota});
  return refusal;
}

uint64_t CreditTable::Promised(InodeId quota) const {
  if (!deps_.rules.Hold(ServiceRule::kCreditIsCounted)) return 0;
  const auto account = accounts_.find(quota);
  return account == accounts_.end() ? 0 : account->second.promised_bytes;
}

void CreditTable::Put(InodeId file, Credit credit) {
  Erase(file);
  for (const InodeId quota : credit.quotas) {
    Account& account = accounts_[quota];
    account.promised_bytes += credit.promised();
    account.files.insert(file);
    if (!credit.known) account.unknown.insert(file);
  }
  credits_.emplace(file, std::move(credit));
}

void CreditTable::Erase(InodeId file) {
  const auto entry = credits_.extract(file);
  if (entry.empty()) return;
  for (const InodeId quota : entry.mapped().quotas) {
    Account& account = accounts_[quota];
    account.promised_bytes -= entry.mapped().promised();
    account.files.erase(file);
    account.unknown.erase(file);
    if (account.files.empty()) accounts_.erase(quota);
  }
}

}  // namespace cairn::master
