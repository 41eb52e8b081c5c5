#include "master/sessions/session_teardown.h"

#include "master/log/commit_pipeline.h"
#include "master/runtime/options.h"
#include "master/runtime/round_clock.h"
#include "master/runtime/scheduler.h"
#include "master/runtime/timers.h"
#include "master/sessions/inode_access.h"
#include "master/sessions/lease_table.h"
#include "master/state/chunk_queries.h"

namespace cairn::master {
namespace {

std::vector<std::string> SessionRefKeys(const MetaReader& meta, SessionId session, const std::string& from,
                                        size_t limit) {
  std::vector<std::string> refs;
  auto it = meta.Scan(Family::kSessionRefs, from, keys::After(keys::Session(session)));
  for (; it->Valid() && refs.size() < limit; it->Next()) refs.emplace_back(it->key());
  return refs;
}

std::optional<proto::LogCommand> CommandToRelease(const MetaReader& meta, SessionId session,
                                                  const std::string& ref) {
  const InodeId inode(keys::NumberAt(ref, ref.size() - sizeof(uint64_t)));
  proto::LogCommand command;
  if (ref == keys::Ref(session, keys::SessionRef::kHold, inode)) {
    command.set_session(session.value());
    command.mutable_close_orphans()->add_inodes(inode.value());
    return command;
  }
  const auto lease = WriteLeaseOf(meta, inode);
  if (!lease || lease->vanished) return std::nullopt;
  command.mutable_end_write_lease()->set_inode(inode.value());
  command.mutable_end_write_lease()->set_lease(lease->lease.value());
  return command;
}

}  // namespace

bool HoldsMoreThan(const MetaReader& meta, SessionId session, size_t count) {
  return SessionRefKeys(meta, session, keys::Session(session), count + 1).size() > count;
}

void SessionTeardown::Release(const std::string& from) const {
  std::vector<std::pair<proto::LogCommand, Effects>> applied;
  std::string next = from;
  const bool spent = deps.timers.RoundIsSpent();
  for (const std::string& ref :
       SessionRefKeys(deps.meta, session, from, spent ? 0 : deps.options.slice_chunks)) {
    next = ref + '\0';
    if (auto command = CommandToRelease(deps.meta, session, ref)) {
      Effects effects = deps.pipeline.ApplyDeferred(*command).effects;
      applied.emplace_back(*std::move(command), std::move(effects));
    }
    if (deps.timers.RoundIsSpent()) break;
  }
  const bool last = !spent && next == from;
  deps.pipeline.WhenDurable(deps.pipeline.log_index(), [*this, applied = std::move(applied), next, last] {
    for (const auto& [command, effects] : applied) {
      if (const InodeId inode(command.end_write_lease().inode()); inode) {
        deps.leases.Returned(inode, session, Epoch(command.end_write_lease().lease()), LeaseMode::kNone);
        deps.scheduler.WakeInode(inode);
      }
      deps.pipeline.DispatchEffects(effects, command);
    }
    if (last) released();
    deps.timers.At(deps.time.now() + 1, [*this, next, last] { last ? AwaitRecoveries() : Release(next); });
  });
}

void SessionTeardown::AwaitRecoveries() const {
  const size_t slice = deps.options.slice_chunks;
  if (ForgetOpenRights(deps.pipeline, session, slice) && !HoldsMoreThan(deps.meta, session, slice))
    return closable();
  deps.timers.At(deps.time.now() + 100 * kNanosPerMilli, [*this] { AwaitRecoveries(); });
}

}  // namespace cairn::master
