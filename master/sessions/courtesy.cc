#include "master/sessions/courtesy.h"

#include <algorithm>
#include <utility>

#include "common/escape.h"
#include "master/log/commit_pipeline.h"
#include "master/log/event_log.h"
#include "master/runtime/conversions.h"
#include "master/runtime/options.h"
#include "master/servers/server_registry.h"
#include "master/sessions/file_locks.h"
#include "master/sessions/hold_pages.h"
#include "master/sessions/lease_broker.h"
#include "master/sessions/lock_contests.h"
#include "master/state/chunk_queries.h"
#include "master/state/queries.h"
#include "master/state/records.h"

namespace cairn::master {
namespace {

constexpr int kMaxRevokedListed = 256;
constexpr size_t kMostOpenChunksChecked = 2048;
constexpr int kMaxRevocationEvents = 8;  // per lapse

std::string SessionTitle(const Session& session) {
  return "session " + ToString(session.id) + " (" + EncodeName(session.client_name) + ")";
}

proto::SessionRecord StoredSession(const MetaReader& meta, SessionId id) {
  return Load<proto::SessionRecord>(meta, Family::kSessions, keys::Session(id))
      .value_or(proto::SessionRecord());
}

using HoldPage = std::function<InodeId(const Session& session, InodeId after)>;

// Runs `page` on all holds of a session, over several rounds if need be. Stops when the session is back.
void WhileLapsed(const Courtesy::Deps& deps, SessionId id, InodeId after, const HoldPage& page) {
  const Session* session = deps.sessions.Find(id);
  if (session == nullptr || !session->courtesy) return;
  while (!deps.timers.RoundIsSpent()) {
    after = page(*session, after);
    if (!after) return;
  }
  deps.timers.At(deps.time.now(), [&deps, id, after, page] { WhileLapsed(deps, id, after, page); });
}

// The client still has their content, and stages it again if it returns.
InodeId DropStagedPuts(CommitPipeline& pipeline, const Session& session, InodeId after) {
  return DropHoldsAfter(pipeline, session.id, after, [&](InodeId inode) {
    const auto record = InodeRecordOf(pipeline.reader(), inode);
    return record && record->staged_by() != 0;
  });
}

InodeId DropDeletedFiles(const Courtesy::Deps& deps, const Session& session, InodeId after) {
  int dropped = 0;
  after = DropHoldsAfter(deps.pipeline, session.id, after, [&](InodeId inode) {
    const bool deleted = deps.pipeline.reader().Get(Family::kOrphans, keys::Inode(inode)).has_value();
    if (deleted) ++dropped;
    return deleted;
  });
  if (dropped > 0) {
    deps.events.Add(Severity::kWarning, "session.revoked",
                    SessionTitle(session) + " is silent and space is short: it loses " +
                        std::to_string(dropped) + " deleted files that it had open");
  }
  return after;
}

}  // namespace

uint64_t Courtesy::Store(SessionId id, const std::function<void(proto::SessionRecord&)>& change) {
  proto::SessionRecord record = StoredSession(deps_.pipeline.reader(), id);
  change(record);
  deps_.pipeline.Put(Family::kSessions, keys::Session(id), record.SerializeAsString());
  return deps_.pipeline.NextIndex();
}

void Courtesy::Restore(Session& session, const proto::SessionRecord& record) {
  start_index_ = deps_.pipeline.log_index();
  session.may_lapse = record.may_lapse();
  session.lapse = record.lapse();
  if (deps_.options.rules.Hold(ServiceRule::kLapseIsRemembered))
    session.unconfirmed_since = record.unconfirmed_since();
  if (session.may_lapse || session.unconfirmed_since != 0) deps_.contests.WatchAll(session.id, start_index_);
  if (record.lapsed_wall_ns() == 0) return;
  const int64_t lapsed_for_ns = std::max<int64_t>(0, deps_.time.wall() - record.lapsed_wall_ns());
  const int64_t term_ns = deps_.sessions.options().lease_ns;
  // At least a term: the client could not return while the master was down.
  const int64_t left_ns = std::max(deps_.options.courtesy_ms * kNanosPerMilli - lapsed_for_ns, term_ns);
  deps_.sessions.BeginCourtesy(session, deps_.time.now() + left_ns);
  session.renewed_ns = deps_.time.now() - lapsed_for_ns - term_ns;
}

void Courtesy::SetMayLapse(Session& session, bool may_lapse) {
  if (std::exchange(session.may_lapse, may_lapse) == may_lapse) return;
  Store(session.id, [&](proto::SessionRecord& record) { record.set_may_lapse(may_lapse); });
}

void Courtesy::Lapse(Session& session, const std::string& reason) {
  const int64_t courtesy_ns = deps_.options.courtesy_ms * kNanosPerMilli;
  deps_.events.Add(Severity::kWarning, "session.lapsed",
                   SessionTitle(session) + " is silent, and its lease has expired: " + reason + "; for " +
                       FormatSeconds(courtesy_ns) + " it keeps the leases and locks that nobody else needs");
  if (session.missing) session.renewed_ns = deps_.time.now() - deps_.sessions.options().lease_ns;
  deps_.sessions.BeginCourtesy(session, deps_.time.now() + courtesy_ns);
  session.lapse = deps_.pipeline.NextIndex();
  if (session.unconfirmed_since == 0)
    session.unconfirmed_since = session.unclaimed ? start_index_ : session.lapse;
  Store(session.id, [&](proto::SessionRecord& record) {
    record.set_lapse(session.lapse);
    record.set_lapsed_wall_ns(std::max<int64_t>(1, deps_.time.wall()));
    record.set_unconfirmed_since(session.unconfirmed_since);
  });
  deps_.file_locks.SessionLapsed(session);
  WhileLapsed(deps_, session.id, {}, std::bind_front(&DropStagedPuts, std::ref(deps_.pipeline)));
  RevokeRecalled(session);
}

// Not at once: the caller is in the middle of an operation, and has yet to queue for the inode.
void Courtesy::OnRecall(SessionId id) {
  if (!recalled_.insert(id).second) return;
  deps_.timers.At(deps_.time.now(), [this, id] {
    recalled_.erase(id);
    if (const Session* session = deps_.sessions.Find(id); session != nullptr && session->courtesy)
      RevokeRecalled(*session);
  });
}

void Courtesy::RevokeRecalled(const Session& session) {
  for (const RecallOrder& order : deps_.leases.PendingRecalls(session.id)) {
    const auto revoking = revoking_.find(session.id);
    if (revoking != revoking_.end() && revoking->second.contains(order.inode)) continue;
    const HeldLease& lease = *deps_.leases.Find(order.inode, session.id);
    if (lease.mode == LeaseMode::kRead) {
      FreeWhenDurable(session.id, order.inode, session.lapse, [this, order] {
        deps_.broker.LeaseReturned(order.inode, order.session, order.number, LeaseMode::kNone);
      });
    } else if (WriteLeaseNeeded(order.inode, lease)) {
      RevokeWriteLease(session, order.inode, order.number);
    }
  }
}

bool Courtesy::WriteLeaseNeeded(InodeId inode, const HeldLease& lease) {
  for (const SessionId waiter : deps_.broker.WaitingSessions(inode)) {
    if (deps_.sessions.MayContest(waiter, deps_.time.now())) return true;
  }
  return lease.recalled_by_master && ServersAreSteady();
}

// When the master itself was cut off, its servers return one by one and every chunk seems to need repair. The
// clients are about to return as well.
bool Courtesy::ServersAreSteady() const {
  bool any_up = false;
  for (const auto& [id, server] : deps_.servers.all()) {
    if (!server.up) continue;
    if (deps_.time.now() - server.registered_ns < deps_.sessions.reconnect_ns()) return false;
    any_up = true;
  }
  return any_up;
}

void Courtesy::RevokeWriteLease(const Session& session, InodeId inode, Epoch number) {
  int earlier = 0;
  Store(session.id, [&](proto::SessionRecord& record) {
    earlier = record.revoked_writes_size();
    if (earlier < kMaxRevokedListed) {
      record.add_revoked_writes(inode.value());
    } else {
      record.set_revoked_more(true);
    }
  });
  if (earlier < kMaxRevocationEvents) {
    deps_.events.Add(Severity::kWarning, "session.revoked",
                     SessionTitle(session) + " is silent and loses its write lease on " +
                         PathOf(deps_.pipeline.reader(), inode) + ", which is needed elsewhere",
                     {.inode = inode});
  }
  proto::LogCommand command;
  command.mutable_end_write_lease()->set_inode(inode.value());
  command.mutable_end_write_lease()->set_lease(number.value());
  const ApplyResult ended = deps_.pipeline.ApplyDeferred(command);
  // No client keeps this command, so a loss of power would give the lease back to its holder.
  FreeWhenDurable(session.id, inode, deps_.pipeline.log_index(),
                  [this, id = session.id, inode, number, command, effects = ended.effects] {
                    deps_.broker.LeaseReturned(inode, id, number, LeaseMode::kNone);
                    deps_.pipeline.DispatchEffects(effects, command);
                  });
}

void Courtesy::FreeWhenDurable(SessionId id, InodeId inode, uint64_t index, std::function<void()> free) {
  if (index <= deps_.pipeline.durable_index() || !deps_.options.rules.Hold(ServiceRule::kLostStaysLost)) {
    free();
    return;
  }
  revoking_[id][inode] = std::move(free);
  deps_.pipeline.WhenDurable(index, [this, id, inode] {
    const auto pending = revoking_.find(id);
    if (pending == revoking_.end()) return;  // Revalidate came first
    const auto entry = pending->second.extract(inode);
    if (pending->second.empty()) revoking_.erase(pending);
    if (!entry.empty()) entry.mapped()();
  });
}

void Courtesy::Resume(Session& session) {
  deps_.events.Add(
      Severity::kInfo, "session.resumed",
      SessionTitle(session) + " is back after " + FormatSeconds(deps_.time.now() - session.renewed_ns));
  deps_.sessions.EndCourtesy(session, deps_.time.now());
  deps_.leases.ExtendRecalls(session.id, deps_.time.now());
  // LogTail holds the Hello until this index is durable.
  session.kept_index = Store(session.id, [](proto::SessionRecord& record) { record.clear_lapsed_wall_ns(); });
}

void Courtesy::Revalidate(Session& session, const proto::Hello& hello, proto::HelloReply* reply) {
  // They are durable, because Resume is, but their callbacks may not have run yet.
  if (const auto pending = revoking_.extract(session.id); !pending.empty()) {
    for (const auto& [inode, free] : pending.mapped()) free();
  }
  reply->set_lapse(session.lapse);
  if (hello.lapse() == session.lapse) Confirm(session);
  if (session.unconfirmed_since == 0) return;
  const proto::SessionRecord record = StoredSession(deps_.pipeline.reader(), session.id);
  *reply->mutable_revoked_writes() = record.revoked_writes();
  reply->set_revoked_more(record.revoked_more());
}

void Courtesy::Confirm(Session& session) {
  if (std::exchange(session.unconfirmed_since, 0) == 0) return;
  Store(session.id, [](proto::SessionRecord& record) {
    record.clear_unconfirmed_since();
    record.clear_revoked_writes();
    record.clear_revoked_more();
  });
}

void Courtesy::OnStillFlushing(const Session& session, const proto::RecallReply& report) {
  const InodeId inode(report.inode());
  const HeldLease* held = deps_.leases.Find(inode, session.id);
  if (held == nullptr || !held->recalled || held->number != Epoch(report.number())) return;
  if (session.may_lapse && held->mode == LeaseMode::kWrite && LacksQuorum(inode)) {
    deps_.leases.ExtendRecalls(session.id, deps_.time.now());
  } else if (report.advancing()) {
    deps_.broker.OnFlushAdvancing(session.id);
  }
}

bool Courtesy::LacksQuorum(InodeId inode) const {
  const MetaReader& meta = deps_.pipeline.reader();
  std::set<uint32_t> up;
  for (const auto& [id, server] : deps_.servers.all()) {
    if (server.up) up.insert(id.value());
  }
  if (const auto policy = EffectivePolicy(meta, inode); policy.ok() && up.size() < policy->write_quorum())
    return true;
  return std::ranges::any_of(OpenChunksOf(meta, inode, kMostOpenChunksChecked), [&](ChunkId chunk) {
    const auto record = ChunkRecordOf(meta, chunk);
    const auto is_up = [&](uint32_t member) { return up.contains(member); };
    return record && std::cmp_less(std::count_if(record->members().begin(), record->members().end(), is_up),
                                   record->write_quorum());
  });
}

void Courtesy::Tick() {
  uint64_t oldest_since = UINT64_MAX;
  for (const auto& [id, session] : deps_.sessions.all()) {
    if (session.courtesy) RevokeRecalled(session);
    if (session.unconfirmed_since != 0) oldest_since = std::min(oldest_since, session.unconfirmed_since);
    if (session.unclaimed) oldest_since = std::min(oldest_since, start_index_);
  }
  if (deps_.sessions.courtesy_count() > 0) deps_.file_locks.ContestForWaiters();
  deps_.contests.Sweep(oldest_since);
}

void Courtesy::ReleaseOrphans() {
  if (!ServersAreSteady() || releasing_.use_count() > 1) return;
  const HoldPage page = [this, walk = releasing_](const Session& session, InodeId after) {
    return DropDeletedFiles(deps_, session, after);
  };
  for (const auto& [id, session] : deps_.sessions.all()) WhileLapsed(deps_, id, {}, page);
}

}  // namespace cairn::master
