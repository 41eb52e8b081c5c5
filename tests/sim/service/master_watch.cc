#include "tests/sim/service/master_watch.h"

#include <fmt/format.h>

#include <algorithm>

#include "client/impl/client_impl.h"
#include "master/state/chunk_queries.h"
#include "master/state/chunks/cold.h"
#include "master/state/chunks/cuts.h"
#include "master/state/queries.h"
#include "master/state/records.h"
#include "tests/sim/service/name_user.h"

namespace cairn::sim::service {

MasterWatch::MasterWatch(Cluster* cluster) : cluster_(*cluster), world_(cluster->world) {
  cluster->gateway.from_client.emplace_back([this](Connection& end, proto::ClientMessage& message) {
    if (message.has_hello()) sessions_at_[&end] = {};
    if (message.has_request()) asking_[end.peer()] = std::max(asking_[end.peer()], sessions_at_[&end]);
    OnRequest(message.request());
    quota_.CheckSeals(message.recall_reply().commit());
    for (const auto& commit : message.request().write_back().commits()) quota_.CheckSeals(commit);
    return true;
  });
  cluster->gateway.to_client.emplace_back([this](Connection& end, proto::MasterMessage& message) {
    if (message.has_hello_reply()) sessions_at_[&end] = SessionId(message.hello_reply().session());
    OnOutput(end.peer(), message);
    return true;
  });
  cluster->gateway.from_server.emplace_back([this](Connection&, proto::ChunkserverMessage& message) {
    for (const auto& result : message.result().results()) {
      if (result.digest_matches()) world_.Mark("a digest of replicas matched");
    }
    return true;
  });
  cluster->gateway.to_server.emplace_back([this](Connection&, proto::MasterToChunkserver& message) {
    for (const auto& command : message.command().chunks()) {
      if (command.has_fork()) world_.Mark("a chunk was forked");
      if (command.has_sync()) world_.Mark("a replica was copied");
    }
    return true;
  });
  LookForever();
}

void MasterWatch::OnRequest(const proto::Request& request) {
  if (request.has_layout()) world_.Mark("an uncached layout was looked up");
  if (request.has_credit()) world_.Mark("a writer asked for credit");
  if (request.has_release()) world_.Mark("a lease was given back unasked");
  if (request.announce().count() > 1) world_.Mark("several chunks were announced at once");
  if (request.chunk_trouble().need_replacement()) world_.Mark("a writer asked for a replacement");
  for (const proto::MemberTrouble& member : request.chunk_trouble().members()) {
    if (member.status().code() == 0) world_.Mark("a writer asked for a member back");
  }
}

void MasterWatch::OnOutput(NodeId client, const proto::MasterMessage& message) {
  LookAtSessions();
  CheckCommitted(message);
  CheckCuts(message.reply());
  if (message.has_recall()) world_.Mark("a lease was recalled");
  if (const auto& removed = message.reply().remove(); removed.has_inode_attr() && !removed.orphaned())
    CheckTombstones(InodeId(removed.inode_attr().inode()));
  if (!message.has_hello_reply()) return;
  const proto::HelloReply& hello = message.hello_reply();
  if (hello.status().code() == static_cast<uint32_t>(StatusCode::kSessionUnknown))
    world_.Mark("a session was lost");
  if (hello.status().code() != 0) return;
  sessions_[client] =
      std::max(sessions_[client], SessionId(hello.session()));  // a dead process may be answered later
  const bool new_master = std::exchange(greeted_by_[client], hello.incarnation()) != hello.incarnation();
  if (new_master) cluster_.timeline.OnNewMaster();
  // A session can lapse and resume within one round.
  const auto is_this = [&](const auto& seen) { return seen.second == hello.lapse(); };
  if (hello.lapse() != 0 && std::ranges::none_of(lapses_, is_this)) {
    lapses_.emplace(hello.incarnation(), hello.lapse());
    cluster_.timeline.OnClientLost();
  }
  if (hello.forgot()) world_.Mark("a client met a master that forgot");
  if (hello.lost_commands() > 0) world_.Mark("commands were lost for good");
  if (hello.lapse() != 0 && new_master) world_.Mark("a lapsed session was resumed at a new master");
  if (hello.revoked_writes_size() > 0) world_.Mark("a write lease was revoked during a lapse");
}

void MasterWatch::CheckCommitted(const proto::MasterMessage& message) {
  master::TestMaster* core = cluster_.masters.core();
  if (core == nullptr || !message.has_reply()) return;
  const bool changed = message.reply().has_entry() || message.reply().has_remove() ||
                       message.reply().has_transaction() || message.reply().has_write_back();
  if (changed) world_.cases.Judge(Checked::kAnswers);
  if (changed && message.reply().log_index() > core->parts().log.committed_index())
    world_.Fail(fmt::format("command {} is answered before it is committed", message.reply().log_index()));
  if (message.reply().has_remove() && core->sessions().InGrace(core->now()))
    world_.Mark("a name was removed during the grace period");
  const proto::Attr& shown = message.reply().entry().attr();
  const auto stored = master::InodeRecordOf(*core->parts().log.store().Latest(), InodeId(shown.inode()));
  if (stored && stored->generation() < shown.generation())
    world_.Fail(fmt::format("inode {} is shown with a change that is not committed", shown.inode()));
}

// A writer's chunks must not depend on slices that a loss of power could take back.
void MasterWatch::CheckCuts(const proto::Reply& reply) {
  master::TestMaster* core = cluster_.masters.core();
  if (core == nullptr) return;
  for (const InodeId inode : master::FilesWithCuts(core->txn())) {
    if (master::InodeRecordOf(core->txn(), inode)->cut().deleted()) continue;
    world_.Mark("a file was truncated in slices");
    cut_at_[{core->incarnation(), inode}] = core->log_index();
  }
  const auto cut = cut_at_.find({core->incarnation(), InodeId(reply.layout().attr().inode())});
  if (cut != cut_at_.end() && reply.log_index() > cut->second &&
      core->parts().pipeline.durable_index() <= cut->second)
    world_.Fail(fmt::format("inode {} is used before the end of its truncation is on disk",
                            cut->first.second.value()));
}

void MasterWatch::LookForever() {
  world_.At(world_.now() + 100, [this] { LookForever(); });
  if (!cluster_.masters.up()) return recalls_.clear();
  if (cluster_.masters.committing()) return;
  LookAtSessions();
  CheckRecalls();
  quota_.CheckUsage();
}

// A session that the master has ended is over from then on, whenever its client hears of it.
void MasterWatch::LookAtSessions() {
  master::TestMaster* core = cluster_.masters.core();
  if (core == nullptr) return;
  if (core->log().tail_may_be_missing()) cluster_.timeline.OnMasterRecovering();
  for (const auto& [client, id] : sessions_) {
    const master::Session* session = core->sessions().Find(id);
    const bool ended = session == nullptr || !session->doomed.empty();
    if (!ended) ended_.erase(id);  // a power cut of the master undid its end
    const bool lost = ended
                          ? ended_.insert(id).second
                          : session->courtesy && lapses_.emplace(core->incarnation(), session->lapse).second;
    if (lost) cluster_.timeline.OnClientLost();
  }
}

void MasterWatch::CheckRecalls() {
  constexpr int64_t kRecallMs = 40'000;
  master::TestMaster& core = *cluster_.masters.core();
  const auto before = std::exchange(recalls_, {});
  for (const auto& [id, session] : core.sessions().all()) {
    for (const master::RecallOrder& order : core.leases().PendingRecalls(id)) {
      const std::pair key(id, order.number.value());
      if (!before.contains(key)) world_.cases.Judge(Checked::kRecalls);
      recalls_[key] = before.contains(key) ? before.at(key) : world_.now();
      if (world_.now() - recalls_[key] < kRecallMs) continue;
      world_.Fail(fmt::format("session {} has its lease on inode {} {} ms after the recall", id.value(),
                              order.inode.value(), kRecallMs));
    }
  }
}

// Promise 5, for as long as nobody has been told to erase the chunk.
void MasterWatch::CheckTombstones(InodeId inode) {
  master::TestMaster* core = cluster_.masters.core();
  const Excuse excuse =
      FirstExcuse(ExcuseIf(core == nullptr, Excuse::kNoSettledLeader),
                  ExcuseIf(cluster_.timeline.ServerForgotSinceHealing(), Excuse::kServerForgot));
  if (!world_.cases.Judge(Checked::kTombstones, excuse)) return;
  const bool sliced =
      master::InodeRecordOf(core->txn(), inode).value_or(proto::InodeRecord()).cut().tombstoned();
  if (sliced) world_.Mark("a file was deleted in slices");
  size_t chunks = 0;
  for (const ChunkId chunk : master::AllChunks(core->txn(), {}, SIZE_MAX)) {
    const proto::ChunkRecord record = *master::ChunkRecordOf(core->txn(), chunk);
    // Those that a truncation had cut off go without being asked for.
    const bool dropped = record.state() == proto::CHUNK_DELETING;
    if (record.inode() != inode.value() ||
        !(dropped ? record.deleted_by_quorum() : sliced && !record.shared()))
      continue;
    const int64_t since_ns =
        record.deleting_since().seconds() * kNanosPerSecond + record.deleting_since().nanos();
    if (dropped && core->wall() - since_ns >= core->options().delete_grace_ms * kNanosPerMilli) continue;
    if (++chunks == 2) world_.Mark("several chunks were deleted at once");
    const auto tombstones =
        std::count_if(record.members().begin(), record.members().end(), [&](uint32_t member) {
          return cluster_.servers[member - 1]->disk().HasTombstone(
              master::StoredIdAt(chunk, record, ServerId(member)));
        });
    // Of one that was never sealed, R are enough too.
    const int quorum = static_cast<int>(record.write_quorum());
    if (tombstones >=
        (record.sealed().epoch() != 0 ? quorum : std::min(quorum, record.members_size() - quorum + 1)))
      continue;
    world_.Fail(fmt::format("promise 5: inode {} is deleted with {} tombstones of chunk {}", inode.value(),
                            tombstones, chunk.value()));
  }
}

master::TestMaster* MasterWatch::SettledLeader(InodeId inode) {
  master::TestMaster* core = cluster_.masters.core();
  return core == nullptr || core->parts().session_volumes.InGrace(inode) || core->tail().HasHeld() ? nullptr
                                                                                                   : core;
}

void MasterWatch::CheckLease(NodeId client, InodeId inode) {
  master::TestMaster* core = SettledLeader(inode);
  if (core == nullptr) return void(world_.cases.Judge(Checked::kCachedLeases, Excuse::kNoSettledLeader));
  // After a restart, a writer on record may have given its lease back before this one was granted. It waits.
  const master::HeldLease* own = core->leases().Find(inode, asking_[client]);
  const SessionId writer = core->leases().Writer(inode);
  if (!world_.cases.Judge(Checked::kCachedLeases,
                          ExcuseIf(own != nullptr && own->recalled, Excuse::kLeaseRecalled)))
    return;
  if (!writer || writer == asking_[client]) return;
  world_.Fail(fmt::format("{} uses a lease on inode {}, which session {} may write", NodeName(client),
                          inode.value(), writer.value()));
}

// Other threads run while the client takes a lock, so each look at the leader follows the one at the cache.
void MasterWatch::Inspect(NodeId node, client::ClientImpl& client, const Site& site) {
  using Known = client::LeaseCache::Name;
  client::Session& session = client.session_for_tests();
  const uint64_t requests = session.requests();
  const bool answered = session.AllAnswered();
  for (const char* name : kFileNames) {
    InodeId cached;
    const Known known = client.cache_for_tests().FindName(site.directory, name, &cached);
    master::TestMaster* core = SettledLeader(site.directory);
    if (core == nullptr || site.rolled_back) {
      if (known != Known::kUnknown) site.Judge(Checked::kCachedNames, Excuse::kNoSettledLeader);
      return;
    }
    const InodeId stored(
        master::LoadDentry(core->txn(), site.directory, name).value_or(proto::DentryRecord()).inode());
    const master::HeldLease* held = core->leases().Find(site.directory, asking_[node]);
    const bool not_told = cluster_.timeline.MasterForgotLately() &&
                          (!session.Connected() || (held != nullptr && held->recalled));
    if (known != Known::kUnknown &&
        site.Judge(Checked::kCachedNames, FirstExcuse(ExcuseIf(!answered || session.requests() != requests,
                                                               Excuse::kRequestUnderWay),
                                                      ExcuseIf(not_told, Excuse::kMasterForgot))) &&
        cached != stored)
      world_.Fail(fmt::format("{} caches inode {} under the name {}; the master has {}", NodeName(node),
                              cached.value(), name, stored.value()));
    if (stored && client.cache_for_tests().Find(stored) && !site.rolled_back) CheckLease(node, stored);
  }
}

}  // namespace cairn::sim::service
