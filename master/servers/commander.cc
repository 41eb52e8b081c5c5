#include "master/servers/commander.h"

#include <algorithm>
#include <limits>
#include <utility>

#include "common/check.h"
#include "common/replication/lineage_proto.h"
#include "master/servers/server_registry.h"

namespace cairn::master {

replication::ReplicaInfo FromProto(const proto::ReplicaInfoProto& info) {
  replication::ReplicaInfo result;
  result.chunk = ChunkId(info.chunk());
  result.promised = Epoch(info.promised());
  result.accepted = FromProto(info.accepted());
  result.durable = FromProto(info.durable());
  result.length = info.length();
  result.sealed = Epoch(info.sealed());
  result.tombstone = Epoch(info.tombstone());
  result.amnesic = info.amnesic();
  if (info.has_epoch_floor()) result.floor = Epoch(info.epoch_floor());
  result.corrupt = info.corrupt();
  result.missed = info.missed();
  result.read_only = info.read_only();
  result.lineage = LineageOf(info.lineage());
  return result;
}

uint64_t Commander::Send(ServerId server, proto::ChunkCommand command, int64_t deadline_ns, Done done) {
  const uint64_t id = next_call_++;
  calls_[id] = Call{server, 0, deadline_ns, std::move(done), command.has_sync() || command.has_begin() || command.has_fence(),
                    command.has_sync() || command.has_fork() || command.has_cold() ? command.chunk() : 0,
                    command.has_fork() || command.cold().kind() == proto::ColdCommand::DECODE};
  deadlines_[{deadline_ns, id}] = id;
  servers_[server].waiting.push_back({id, std::move(command)});
  return id;
}

void Commander::TellClass(const ServerInfo* server, ChunkId stored, const std::string& storage_class) {
  // Nothing may precede the reply to its registration.
  if (server == nullptr || !server->mixed || !server->up || (!server->reported && server->heard_ns == server->registered_ns)) return;
  // Without such a disk any will do, until repair has moved the copy to another server.
  servers_[server->id].classes[server->in_class(storage_class) ? storage_class : ""].add_chunks(stored.value());
}

void Commander::Flush() {
  for (auto& [server, state] : servers_) {
    for (auto& [storage_class, chunks] : std::exchange(state.classes, {})) {
      proto::MasterToChunkserver message;
      chunks.set_storage_class(storage_class);
      *message.mutable_classes() = std::move(chunks);
      send_(server, std::move(message));
    }
    std::vector<Waiting> quick;
    std::vector<Waiting> small_syncs;
    std::vector<Waiting> small_forks;
    while (!state.waiting.empty() && state.outstanding < options_.max_outstanding) {
      Waiting next = std::move(state.waiting.front());
      state.waiting.pop_front();
      if (!calls_.contains(next.call)) continue;  // its deadline passed before it was sent
      ++state.outstanding;
      const proto::SyncCommand& sync = next.command.sync();
      // A range may have to be read from disk, so it travels alone.
      const bool slow = next.command.has_sync() || next.command.has_fork() || next.command.has_sync_all() || next.command.has_digest() ||
                        next.command.has_sharing() || next.command.has_read_aside() || next.command.has_cold() || next.command.has_metadata_copy();
      if (!slow && next.command.list().digest().empty()) {
        quick.push_back(std::move(next));
        if (quick.size() == options_.max_batch) SendBatch(server, state, &quick);
      } else if (next.command.has_fork() && next.command.fork().length() <= kSmallChunkBytes) {
        small_forks.push_back(std::move(next));
        if (small_forks.size() == options_.max_sync_batch) SendBatch(server, state, &small_forks);
      } else if (sync.length() <= kSmallChunkBytes && sync.rate_bytes_per_s() == 0 && sync.urgency() != proto::COPY_NOW) {
        small_syncs.push_back(std::move(next));
        if (small_syncs.size() == options_.max_sync_batch) SendBatch(server, state, &small_syncs);
      } else {
        SendBatch(server, state, &quick);
        std::vector<Waiting> alone{std::move(next)};
        SendBatch(server, state, &alone);
      }
    }
    SendBatch(server, state, &quick);
    SendBatch(server, state, &small_syncs);
    SendBatch(server, state, &small_forks);
  }
}

void Commander::SendBatch(ServerId server, PerServer& state, std::vector<Waiting>* commands) {
  if (commands->empty()) return;
  proto::MasterToChunkserver message;
  proto::Command* batch = message.mutable_command();
  batch->set_number(next_batch_++);
  std::vector<uint64_t>& members = state.batches[batch->number()];
  for (Waiting& next : *commands) {
    calls_.at(next.call).batch = batch->number();
    members.push_back(next.call);
    *batch->add_chunks() = std::move(next.command);
  }
  commands->clear();
  send_(server, std::move(message));
}

bool Commander::Overdue(ServerId server) const {
  const auto state = servers_.find(server);
  return state != servers_.end() && !state->second.overdue.empty();
}

uint64_t Commander::ForkAdvances(ServerId server) const {
  const auto state = servers_.find(server);
  return state == servers_.end() ? 0 : state->second.fork_advances;
}

void Commander::Finish(uint64_t id, const CommandOutcome& outcome) {
  auto it = calls_.find(id);
  if (it == calls_.end()) return;  // timed out before
  if (it->second.fork && outcome.status.ok()) ++servers_[it->second.server].fork_advances;
  Done done = std::move(it->second.done);
  deadlines_.erase({it->second.deadline_ns, id});
  calls_.erase(it);
  done(outcome);
}

void Commander::OnResult(ServerId server, const proto::CommandResult& result) {
  auto state = servers_.find(server);
  if (state == servers_.end()) return;
  auto batch = state->second.batches.find(result.number());
  if (batch == state->second.batches.end()) return;
  const std::vector<uint64_t> members = std::move(batch->second);
  state->second.batches.erase(batch);
  state->second.overdue.erase(result.number());
  state->second.outstanding -= members.size();
  for (size_t i = 0; i < members.size(); ++i) {
    CommandOutcome outcome;
    outcome.answered = true;
    if (static_cast<int>(i) < result.results_size()) {
      const proto::ChunkResult& one = result.results(static_cast<int>(i));
      outcome.status = FromProto(one.status());
      outcome.has_info = one.has_info();
      if (one.has_info()) outcome.info = FromProto(one.info());
      outcome.bytes_transferred = one.bytes_transferred();
      outcome.bytes_differing = one.bytes_differing();
      outcome.refused_here = one.refused_here();
      if (one.has_allocated_bytes()) outcome.allocated_bytes = one.allocated_bytes();
      if (one.has_sharing()) outcome.sharing = one.sharing();
      outcome.data = one.data();
      outcome.digest_matches = one.digest_matches();
      outcome.digests.assign(one.digests().begin(), one.digests().end());
      for (const proto::ReplicaInfoProto& replica : one.listed()) outcome.listed.push_back(FromProto(replica));
      outcome.quarantine_until.assign(one.quarantine_until().begin(), one.quarantine_until().end());
    } else {
      outcome.status =
          Status(StatusCode::kMalformed, ToString(server) + " answered fewer commands than it was sent");
    }
    Finish(members[i], outcome);
  }
}

void Commander::OnSyncsAdvanced(ServerId server, const std::set<uint64_t>& chunks, int64_t deadline_ns) {
  const auto state = servers_.find(server);
  if (chunks.empty() || state == servers_.end()) return;
  bool reached = false;
  const auto advanced = [&](uint64_t id) { return calls_.contains(id) && chunks.contains(calls_.at(id).synced_chunk); };
  for (const auto& [number, members] : state->second.batches) {
    reached = reached || std::ranges::any_of(members, advanced);  // a batch is answered as a whole
    if (!reached) continue;
    for (const uint64_t id : members) {
      const auto call = calls_.find(id);
      if (advanced(id) && call->second.fork) ++state->second.fork_advances;
      if (call == calls_.end() || call->second.synced_chunk == 0 || call->second.deadline_ns >= deadline_ns) continue;
      deadlines_.erase({call->second.deadline_ns, id});
      call->second.deadline_ns = deadline_ns;
      deadlines_[{deadline_ns, id}] = id;
    }
  }
}

void Commander::OnServerDown(ServerId server, const Status& status) {
  auto it = servers_.find(server);
  if (it == servers_.end()) return;
  std::vector<uint64_t> failed;
  for (const auto& [number, members] : it->second.batches)
    failed.insert(failed.end(), members.begin(), members.end());
  for (const Waiting& waiting : it->second.waiting) failed.push_back(waiting.call);
  servers_.erase(it);
  for (uint64_t call : failed) Finish(call, CommandOutcome{.status = status});
}

void Commander::Expire(int64_t now_ns) {
  while (!deadlines_.empty() && deadlines_.begin()->first.first <= now_ns) {
    const uint64_t id = deadlines_.begin()->second;
    const ServerId server = calls_.at(id).server;
    if (const Call& call = calls_.at(id); call.changes && call.batch != 0) servers_[server].overdue.insert(call.batch);
    Finish(id, CommandOutcome{
                   .status = Status(StatusCode::kTimeout, ToString(server) + " did not answer in time")});
  }
}

int64_t Commander::NextDeadline() const {
  return deadlines_.empty() ? std::numeric_limits<int64_t>::max() : deadlines_.begin()->first.first;
}

}  // namespace cairn::master
