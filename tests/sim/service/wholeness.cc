#include "tests/sim/service/wholeness.h"

#include <algorithm>
#include <map>
#include <utility>
#include <vector>

#include "master/repair/repair_manager.h"
#include "master/repair/replica_audit.h"
#include "master/state/chunk_queries.h"
#include "master/state/chunks/chunk_files.h"
#include "master/state/chunks/cold.h"
#include "master/state/chunks/replica_sets.h"
#include "master/state/fsck.h"
#include "master/state/queries.h"

namespace cairn::sim::service {

// A deleted chunk that a destroyed server will never erase is no concern of repair.
static bool AwaitsDestroyedServer(const proto::ChunkRecord& record, const auto& servers) {
  if (record.state() != proto::CHUNK_DELETING) return false;
  for (const uint32_t member : record.members()) {
    if (servers[member - 1]->destroyed()) return true;
  }
  return false;
}

void Wholeness::ForEachChunk(const EachChunk& fn) const {
  const master::MetaReader& txn = master_.core()->txn();
  for (auto it = txn.Scan(master::Family::kChunks, "", ""); it->Valid(); it->Next()) {
    proto::ChunkRecord record;
    uint64_t chunk = 0;
    for (unsigned char byte : it->key()) chunk = chunk << 8 | byte;
    if (record.ParseFromArray(it->value().data(), static_cast<int>(it->value().size()))) fn(ChunkId(chunk), record);
  }
}

std::string Wholeness::WhyNot() const {
  if (!master_.up()) return "the master is down";
  std::string why;
  ForEachChunk([&](ChunkId chunk, const proto::ChunkRecord& record) {
    if (!why.empty() || AwaitsDestroyedServer(record, servers_)) return;
    why = WhyNot(chunk, record);
    if (!why.empty()) why = "chunk " + ToString(chunk) + ": " + why;
  });
  return why;
}

std::string Wholeness::WhyNotClosed(const proto::ChunkRecord& record) const {
  std::string why = "it is " + master::ChunkStateName(record) + " " + record.detail() + record.pending_reason();
  why += ", members";
  for (uint32_t member : record.members()) why += " " + ToString(ServerId(member));
  if (record.writer_lease() != 0) {
    why += ", lease " + std::to_string(record.writer_lease()) + " of session " + std::to_string(record.writer_session());
    const auto lease = master::WriteLeaseOf(master_.core()->txn(), InodeId(record.inode()));
    why += !lease ? ", no lease on record" : lease->vanished ? ", vanished" : ", on record";
    const auto* session = master_.core()->sessions().Find(SessionId(record.writer_session()));
    why += session == nullptr ? ", session gone" : session->channel == nullptr ? ", session away" : ", session here";
    for (const master::HeldLease& held : master_.core()->leases().Holders(InodeId(record.inode())))
      why += ", held by " + ToString(held.session) + " as " + ToString(held.number) + (held.recalled ? " recalled" : "");
  }
  return why;
}

std::string Wholeness::WhyNot(ChunkId chunk, const proto::ChunkRecord& record) const {
  if (record.state() != proto::CHUNK_SEALED || record.pending_epoch() != 0) return WhyNotClosed(record);
  const auto policy = master::PolicyOfChunk(master_.core()->txn(), record);
  if (record.members_size() < static_cast<int>(policy.ok() && !master::IsCoded(record) ? std::min(policy->replicas(), record.replicas()) : record.replicas()))
    return "it has " + std::to_string(record.members_size()) + " members; next: " + master_.core()->repair().NextAttempt(chunk);
  const Stamp sealed = master::FromProto(record.sealed());
  for (uint32_t member : record.members()) {
    const StoredReplica* replica = servers_[member - 1]->disk().Find(master::StoredIdAt(chunk, record, ServerId(member)));
    // A writer may have begun another epoch on it since. In an older one the same number is that of something else.
    const bool current = replica != nullptr && replica->state.accepted >= sealed && replica->state.accepted.seq == sealed.seq;
    if (!current || replica->HasDamage())
      return ToString(ServerId(member)) + " does not hold " + ToString(sealed) + " but " +
             (replica == nullptr ? "nothing" : ToString(replica->state.accepted) + (replica->HasDamage() ? ", damaged" : "")) +
             "; to the master it is " + ConditionOf(chunk, ServerId(member)) + "; next: " + master_.core()->repair().NextAttempt(chunk);
  }
  return {};
}

bool Wholeness::InService(ServerId server) const {
  const master::ServerInfo* info = master_.core()->servers().Find(server);
  return info != nullptr && info->mode != proto::SERVER_REMOVED && !servers_[server.value() - 1]->destroyed();
}

std::string Wholeness::WhyNotAsPolicySays() const {
  std::string why;
  const master::MetaReader& txn = master_.core()->txn();
  ForEachChunk([&](ChunkId chunk, const proto::ChunkRecord& record) {
    const auto policy = master::PolicyOfChunk(txn, record);
    if (!why.empty() || !policy.ok() || master::IsCoded(record) || AwaitsDestroyedServer(record, servers_)) return;
    const std::string has = std::to_string(record.write_quorum()) + " of " + std::to_string(record.members_size());
    const std::string wants = std::to_string(policy->write_quorum()) + " of " + std::to_string(policy->replicas());
    if (has != wants)
      why = "chunk " + ToString(chunk) + " has a quorum of " + has + ", its policy is " + wants + "; next: " + master_.core()->repair().NextAttempt(chunk);
  });
  return why;
}

std::string Wholeness::WhatIsLeftOver() const {
  if (!master_.up()) return "the master is down";
  for (const auto& server : servers_) {
    const ServerId id = server->id();
    if (!InService(id)) continue;
    for (const ReplicaInfo& info : server->disk().Report()) {
      const ChunkId chunk = info.chunk;
      if (info.accepted == Stamp{}) continue;
      const auto record = master::ChunkRecordOf(master_.core()->txn(), WholeChunkOf(chunk));
      const bool member = record && master::IsRecordedCopy(*record, id, chunk);
      if (!member) return ToString(id) + " has a copy of chunk " + ToString(chunk) + (record ? ", of which it is no member" : ", which is gone");
    }
  }
  return {};
}

std::string Wholeness::WhoHasBytes() const {
  if (!master_.up()) return "the master is down";
  for (const auto& server : servers_) {
    if (!InService(server->id())) continue;
    for (const ReplicaInfo& info : server->disk().Report()) {
      const ChunkId chunk = info.chunk;
      if (info.accepted == Stamp{}) continue;
      const auto record = master::ChunkRecordOf(master_.core()->txn(), WholeChunkOf(chunk)).value_or(proto::ChunkRecord());
      std::string why = ToString(server->id()) + " has a copy of chunk " + std::to_string(chunk.value());
      for (const SessionId holder : master::HoldersOf(master_.core()->txn(), InodeId(record.inode())))
        why += ", kept for session " + ToString(holder);
      return why + ": " + record.ShortDebugString();
    }
  }
  return {};
}

ChunkId Wholeness::AnyThreefold() const {
  if (!master_.up()) return {};
  std::vector<ChunkId> chunks;
  ForEachChunk([&](ChunkId chunk, const proto::ChunkRecord& record) {
    if (WhyNot(chunk, record).empty() && record.carriers_size() >= 3) chunks.push_back(chunk);
  });
  return chunks.empty() ? ChunkId() : chunks[world_.Random(chunks.size())];
}

std::string Wholeness::ConditionOf(ChunkId chunk, ServerId server) const {
  const auto* difference = master_.core()->audit().Find(chunk, server);
  return difference == nullptr ? "as it should be" : master::ConditionName(difference->condition) + " (" + difference->detail + ")";
}

static bool CountersAgreeWithChunks(const master::MetaReader& meta) {
  std::map<master::ReplicaSet, std::pair<uint64_t, uint64_t>> counted, found;
  master::ForEachReplicaSet(meta, [&](const master::ReplicaSet& set, master::ChunkCount count) { counted[set] = {count.chunks, count.bytes}; });
  for (master::ChunkCursor all; const ChunkId chunk = all.Next(meta);) {
    const auto record = master::LoadChunk(meta, chunk);
    if (!record || record->state() == proto::CHUNK_DELETING) continue;
    auto& [chunks, bytes] = found[master::ReplicaSet::Of(*record)];
    ++chunks;
    bytes += master::StoredBytesPerMember(*record);
  }
  return counted == found;
}

// Names, sizes, chunks and lists of the master agree with one another (what `cairn fsck` looks at).
void Wholeness::CheckMetadata() const {
  ForEachChunk([&](ChunkId, const proto::ChunkRecord& record) {
    world_.cases.Judge(Checked::kHealing, ExcuseIf(AwaitsDestroyedServer(record, servers_), Excuse::kServerDestroyed));
  });
  const bool counted = world_.cases.Judge(Checked::kCounters, ExcuseIf(!master::AllChunksCounted(master_.core()->txn()), Excuse::kNotCounted));
  if (counted && !CountersAgreeWithChunks(master_.core()->txn())) return world_.Fail("promise 7: the counters per replica set contradict the chunks");
  std::string cursor;
  do {
    const auto page = master::CheckPage(master_.core()->txn(), kRootInode, cursor, 10'000);
    if (!page.ok()) return world_.Fail("the metadata cannot be checked: " + page.status().ToString());
    for (const proto::FsckProblem& problem : page->problems())
      return world_.Fail("promise 7: the metadata contradicts itself: " + problem.ShortDebugString());
    cursor = page->cursor();
  } while (!cursor.empty());
}

}  // namespace cairn::sim::service
