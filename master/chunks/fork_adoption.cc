#include "master/chunks/fork_adoption.h"

#include <algorithm>
#include <tuple>

#include "common/log.h"
#include "common/replication/lineage_proto.h"
#include "master/chunks/forgotten_writes.h"
#include "master/chunks/next_members.h"
#include "master/chunks/reconfigurations.h"
#include "master/log/commit_pipeline.h"
#include "master/recovery/restore_report.h"
#include "master/runtime/options.h"
#include "master/runtime/round_clock.h"
#include "master/runtime/scheduler.h"
#include "master/sessions/lease_broker.h"
#include "master/sessions/lease_table.h"
#include "master/state/chunk_queries.h"
#include "master/state/chunks/adoption.h"
#include "master/state/chunks/cold.h"
#include "master/state/queries.h"
#include "master/state/snapshots/past_restores.h"

namespace cairn::master {
namespace {

constexpr size_t kAdoptionsPerTick = 200;

const replication::ReplicaInfo& NewestReplica(const std::map<ServerId, replication::ReplicaInfo>& holders) {
  return std::ranges::max_element(holders, {}, [](const auto& holder) { return holder.second.accepted; })
      ->second;
}

}  // namespace

void ForkAdoption::OnUnknownReplica(ServerId server, const replication::ReplicaInfo& info) {
  if (IsFragment(info.chunk)) return OnUnknownFragment(server, info);
  const replication::Lineage& lineage = info.lineage;
  if (!lineage.inode || info.missed || !deps_.options.rules.Hold(ServiceRule::kForksAreAdopted) ||
      !SlotMayAdopt(deps_.meta, info.chunk, lineage.inode, lineage.index))
    return;
  File& file = files_[lineage.inode];
  replication::ReplicaInfo& known = file.slots[lineage.index][info.chunk][server];
  if (info.accepted >= known.accepted) known = info;
  file.awaits_servers = false;
  file.next_slot = 0;
}

// The fork goes on record as if it had replicas from just before its cooling. FormAdoption corrects that.
void ForkAdoption::OnUnknownFragment(ServerId server, replication::ReplicaInfo info) {
  if (!IsVerified(info.accepted)) return;
  const ChunkId old = ChunkAtIndex(deps_.meta, info.lineage.inode, info.lineage.index).value_or(ChunkId{});
  info.length = ChunkRecordOf(deps_.meta, old).value_or(proto::ChunkRecord()).length();
  info.chunk = WholeChunkOf(info.chunk);
  info.accepted.epoch = Epoch(info.accepted.epoch.value() - 1);
  OnUnknownReplica(server, info);
}

bool ForkAdoption::Pending(InodeId inode) const {
  const auto file = files_.find(inode);
  return file != files_.end() && !file->second.awaits_servers;
}

void ForkAdoption::Tick() {
  if (files_.empty()) {
    if (deps_.forgotten.None() && AdoptionIsOpen(deps_.meta)) deps_.pipeline.Write(EndAdoption);
    return;
  }
  if (!deps_.forgotten.AllUpAnswered()) return;
  size_t slots_left = kAdoptionsPerTick;
  for (size_t left = std::min(files_.size(), kAdoptionsPerTick); left > 0 && slots_left > 0; --left) {
    auto next = files_.upper_bound(cursor_);
    if (next == files_.end()) next = files_.begin();
    cursor_ = next->first;
    if (deps_.forgotten.EverybodyAnswered()) next->second.awaits_servers = false;
    if (!next->second.awaits_servers) Settle(cursor_, next->second, &slots_left);
    if (next->second.slots.empty()) files_.erase(next);
  }
}

void ForkAdoption::Settle(InodeId inode, File& file, size_t* slots_left) {
  const proto::SnapshotRestores restores = deps_.options.rules.Hold(ServiceRule::kRestoresAreRemembered)
                                               ? PastRestores(deps_.meta)
                                               : proto::SnapshotRestores();
  const uint64_t volume = InodeRecordOf(deps_.meta, inode).value_or(proto::InodeRecord()).volume();
  const auto has_fork = [&](uint64_t index) {
    return file.slots.contains(index) && std::ranges::any_of(file.slots.at(index), [&](const auto& fork) {
             return ForkStands(restores, volume, fork.first, UINT64_MAX);
           });
  };
  uint64_t end = 0;
  deps_.pipeline.Write([&](MetaTxn* txn) { end = FixEndOfAdoption(txn, inode, has_fork); });
  for (auto slot = file.slots.lower_bound(file.next_slot); slot != file.slots.end();) {
    file.next_slot = slot->first;
    if (*slots_left == 0) return;
    --*slots_left;
    std::erase_if(slot->second,
                  [&](const auto& fork) { return !ForkStands(restores, volume, fork.first, end); });
    const Holders* chosen = Choose(inode, slot->first, slot->second);
    if (chosen != nullptr) {
      deps_.broker.SendRecalls(
          deps_.leases.RecallOthers(inode, SessionId{}, LeaseMode::kNone, false, deps_.time.now()));
      if (deps_.leases.OthersHoldMore(inode, SessionId{}, LeaseMode::kNone)) return;
    }
    const bool adopted = chosen != nullptr && Adopt(*chosen);
    file.adopted |= adopted;
    slot = adopted || chosen == nullptr ? file.slots.erase(slot) : std::next(slot);
  }
  file.next_slot = 0;
  file.awaits_servers = true;
  deps_.scheduler.WakeInode(inode);
  if (std::exchange(file.adopted, false)) deps_.note_if_gone(inode);
}

const ForkAdoption::Holders* ForkAdoption::Choose(InodeId inode, uint64_t index, const Forks& forks) const {
  const Holders* chosen = nullptr;
  uint64_t seq = deps_.forgotten.HighestSeq(ChunkAtIndex(deps_.meta, inode, index).value_or(ChunkId{}));
  for (const auto& [chunk, holders] : forks) {
    if (!SlotMayAdopt(deps_.meta, chunk, inode, index)) continue;
    // One that was never written may have failed, and its source may have been written after it.
    const replication::ReplicaInfo& newest = NewestReplica(holders);
    const bool adds_nothing = newest.accepted.seq < seq || (newest.accepted.seq == seq && chosen != nullptr);
    if (newest.accepted.seq == newest.lineage.seq && adds_nothing) continue;
    chosen = &holders;
    seq = newest.accepted.seq;
  }
  return chosen;
}

proto::AdoptChunkCmd ForkAdoption::CommandFor(const Holders& holders, const proto::Policy& policy) const {
  const replication::ReplicaInfo& newest = NewestReplica(holders);
  std::vector<ServerId> members;
  for (const auto& [server, info] : holders) members.push_back(server);
  std::ranges::stable_sort(members, {}, [&](ServerId server) {
    return std::pair(holders.at(server).accepted != newest.accepted, holders.at(server).corrupt);
  });
  members.resize(std::min<size_t>(members.size(), policy.replicas()));

  proto::AdoptChunkCmd command;
  for (const ServerId server : members) {
    if (holders.at(server).accepted == newest.accepted) command.add_carriers(server.value());
  }
  proto::ChunkRecord wanted;
  wanted.set_inode(newest.lineage.inode.value());
  wanted.set_index(newest.lineage.index);
  wanted.set_replicas(policy.replicas());
  const std::vector<ServerId> filled = deps_.chooser.MembersAround(wanted, members);
  for (const ServerId server : filled.empty() ? members : filled) command.add_members(server.value());
  command.set_chunk(newest.chunk.value());
  StoreLineage(newest.lineage, command.mutable_lineage());
  *command.mutable_stamp() = ToProto(newest.accepted);
  command.set_length(newest.length);
  command.set_replicas(policy.replicas());
  command.set_write_quorum(std::min<uint32_t>(policy.write_quorum(), command.members_size()));
  return command;
}

bool ForkAdoption::Adopt(const Holders& holders) {
  const replication::ReplicaInfo& newest = NewestReplica(holders);
  const InodeId inode = newest.lineage.inode;
  const auto policy = EffectivePolicy(deps_.meta, inode);
  if (!policy.ok()) return true;
  const size_t needed = std::max(policy->write_quorum(), policy->replicas() - policy->write_quorum() + 1);
  if (holders.size() < needed && !deps_.forgotten.EverybodyAnswered()) return false;
  const ChunkId old = ChunkAtIndex(deps_.meta, inode, newest.lineage.index).value_or(ChunkId{});
  const proto::ChunkRecord replaced = ChunkRecordOf(deps_.meta, old).value_or(proto::ChunkRecord());
  proto::LogCommand command;
  *command.mutable_adopt_chunk() = CommandFor(holders, *policy);
  if (const ApplyResult result = deps_.pipeline.Apply(command); !result.ok()) {
    CAIRN_LOG(Warning, "chunk {} is not adopted: {}", ToString(newest.chunk),
              result.reply.status().message());
    return true;
  }
  CAIRN_LOG(Info, "inode {} adopts chunk {}, which was copied on write after the backup", ToString(inode),
            ToString(newest.chunk));
  deps_.reconfigurations.HoldWriters(inode, deps_.pipeline.log_index());
  deps_.report.OnAdopted(inode,
                         newest.length < replaced.length() ? FileChange::kTruncated : FileChange::kModified);
  for (const uint32_t member : replaced.members())
    deps_.query(StoredIdAt(old, replaced, ServerId(member)), ServerId(member));
  ReconfigureRequest request;
  request.chunk = newest.chunk;
  request.purpose = replication::ReconfigurePurpose::kRepair;
  request.reason = "it was adopted after a metadata restore";
  unfenced_[newest.chunk] = deps_.time.now();
  deps_.reconfigurations.Start(std::move(request),
                               [this, chunk = newest.chunk](const Status&) { unfenced_.erase(chunk); });
  return true;
}

}  // namespace cairn::master
