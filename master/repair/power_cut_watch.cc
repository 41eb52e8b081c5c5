#include "master/repair/power_cut_watch.h"

#include <algorithm>
#include <optional>
#include <vector>

#include "common/features.h"
#include "master/log/commit_pipeline.h"
#include "master/repair/power_loss.h"
#include "master/repair/repair_manager.h"
#include "master/repair/replica_audit.h"
#include "master/runtime/round_clock.h"
#include "master/servers/server_registry.h"
#include "master/sessions/lease_broker.h"
#include "master/sessions/session_registry.h"
#include "master/state/chunks/power_cuts.h"
#include "master/state/queries.h"
#include "master/state/records.h"
#include "master/store/feature_level.h"

namespace cairn::master {
namespace {

constexpr size_t kMostSealsAsked = 100'000;
constexpr size_t kOpenChunksPerTick = 256;
// Machines that lost power together return at about the same time.
constexpr int64_t kBootSpreadNanos = 10 * kNanosPerSecond;
// Bridges the steps between finding a loss and recording it.
constexpr int64_t kSearchEchoNanos = kNanosPerSecond;
// A surviving writer may yet report a seal from before the cut.
constexpr int64_t kSuspicionNanos = 60 * kNanosPerSecond;

bool HasUnsyncedSeal(const proto::ChunkRecord& record) {
  return record.state() == proto::CHUNK_SEALED && !record.has_stripe() &&
         FromProto(record.durable()) < FromProto(record.sealed());
}

std::optional<ChunkId> ChunkAtEnd(const MetaReader& meta, InodeId inode) {
  const auto file = InodeRecordOf(meta, inode);
  if (!file || file->chunk_bytes() == 0 || file->size() == 0) return std::nullopt;
  return ChunkAtIndex(meta, inode, (file->size() - 1) / file->chunk_bytes());
}

bool HoldsAnyChunk(const MetaReader& meta, ServerId id, const ServerInfo& server) {
  return server.mode != proto::SERVER_REMOVED && !ChunksOfServer(meta, id, ChunkId(), 1).empty();
}

int MembersUp(const ServerRegistry& servers, const proto::ChunkRecord& record) {
  return static_cast<int>(
      std::ranges::count_if(record.members(), [&](uint32_t id) { return servers.IsUp(ServerId(id)); }));
}

}  // namespace

void PowerCutWatch::Start() {
  for (const auto& [id, server] : deps_.servers.all()) {
    if (const PowerCut cut = LastPowerCut(deps_.meta, id); !cut.checked) suspects_[id].floor = cut.floor;
  }
  returned_ns_ = active_ns_ = deps_.time.now();
}

void PowerCutWatch::Record(ServerId server, Epoch floor, bool checked) {
  if (FeatureLevel(deps_.meta) >= kPowerCutFeatureLevel && deps_.rules.Hold(ServiceRule::kPowerCutIsRecorded))
    deps_.pipeline.Write([&](MetaTxn* txn) { SavePowerCut(txn, server, {floor, checked}); });
}

void PowerCutWatch::OnRegistered(ServerId server, Epoch floor) {
  if (floor) {
    suspects_[server].floor = floor;
    Record(server, floor, /*checked=*/false);
  }
  if (!suspects_.contains(server)) return;
  suspects_.at(server).asked.clear();
  returned_ns_ = active_ns_ = deps_.time.now();
  open_cursor_ = {};
  open_chunks_seen_ = false;
}

void PowerCutWatch::Tick() {
  if (deps_.rollbacks.Advancing()) active_ns_ = deps_.time.now();
  if (deps_.sessions.InGrace(deps_.time.now())) {
    active_ns_ = deps_.time.now();
    return;
  }
  for (const ChunkId chunk : deps_.rollbacks.TakeDue()) {
    if (const auto record = ChunkRecordOf(deps_.meta, chunk)) RollBack(chunk, *record);
  }
  if (idle()) return;
  RecallWriters();
  DismissSuspects();
}

// A writer that died in the cut would keep its lease for an hour, and its files would be on no list.
void PowerCutWatch::RecallWriters() {
  const std::vector<ListedChunk> page = OpenChunks(deps_.meta, open_cursor_, kOpenChunksPerTick);
  open_cursor_ = page.size() < kOpenChunksPerTick ? ListedChunk{} : page.back();
  open_chunks_seen_ |= page.size() < kOpenChunksPerTick;
  for (const ListedChunk& open : page) {
    const auto record = ChunkRecordOf(deps_.meta, open.chunk);
    if (!record || MembersUp(deps_.servers, *record) < record->members_size() ||
        !QuorumLostPower(deps_.meta, *record))
      continue;
    deps_.broker.RecallAll(open.inode);
    // A recovery may be stuck for good.
    if (deps_.time.now() - returned_ns_ < kSuspicionNanos) active_ns_ = deps_.time.now();
  }
}

void PowerCutWatch::DismissSuspects() {
  if (deps_.time.now() - active_ns_ < kSuspicionNanos || !open_chunks_seen_) return;
  // One that is still down may be the last that a rollback waits for.
  const auto unchecked = [this](const auto& known) {
    return !deps_.audit.Audited(known.first) && HoldsAnyChunk(deps_.meta, known.first, known.second);
  };
  if (std::ranges::any_of(deps_.servers.all(), unchecked)) return;
  for (const auto& [id, suspect] : suspects_) Record(id, suspect.floor, /*checked=*/true);
  suspects_.clear();
}

bool PowerCutWatch::Searching() const {
  if (suspects_.size() < 2) return false;  // another member has what one has lost
  return deps_.time.now() - active_ns_ < kSearchEchoNanos || !open_chunks_seen_ || !deps_.repair.settled() ||
         deps_.repair.comparing();
}

bool PowerCutWatch::AwaitsServer() const {
  const auto& all = deps_.servers.all();
  if (idle() && std::ranges::any_of(all, [](const auto& known) { return known.second.up; })) return false;
  return std::ranges::any_of(all, [this](const auto& known) {
    return !known.second.up && HoldsAnyChunk(deps_.meta, known.first, known.second);
  });
}

bool PowerCutWatch::InDoubt(InodeId inode, uint64_t first, uint32_t count) {
  if (idle() || !deps_.rules.Hold(ServiceRule::kRollbackIsAwaited)) return false;
  const std::optional<ChunkId> last = ChunkAtEnd(deps_.meta, inode);
  bool doubt = last && SealInDoubt(*last);
  for (const ChunkAt& at : ChunksInRange(deps_.meta, inode, first, count)) doubt |= SealInDoubt(at.chunk);
  return doubt;
}

bool PowerCutWatch::EndIsAway(InodeId inode, uint64_t index) const {
  if (std::ranges::all_of(deps_.servers.all(), [](const auto& known) { return known.second.up; }))
    return false;
  const std::optional<ChunkId> last = ChunkAtEnd(deps_.meta, inode);
  const auto record = last ? ChunkRecordOf(deps_.meta, *last) : std::nullopt;
  return record && index >= record->index() && HasUnsyncedSeal(*record) && record->members_size() > 1 &&
         MembersUp(deps_.servers, *record) == 0;
}

PowerCutWatch::Copy PowerCutWatch::CopyAt(ServerId server, ChunkId chunk, Epoch sealed) {
  if (!deps_.servers.IsUp(server))
    return deps_.time.now() - returned_ns_ < kBootSpreadNanos ? Copy::kAwaited : Copy::kAbsent;
  if (deps_.audit.Find(chunk, server) != nullptr) return Copy::kAbsent;
  // It may have died with the others, and its heartbeat is not yet overdue.
  if (suspects_.size() > 1 && deps_.servers.Find(server)->heard_ns < returned_ns_) return Copy::kAwaited;
  const auto suspect = suspects_.find(server);
  if (suspect == suspects_.end() || suspect->second.floor <= sealed || deps_.audit.Audited(server))
    return Copy::kPresent;
  auto& asked = suspect->second.asked;
  if (asked.size() >= kMostSealsAsked) asked.clear();
  if (asked.insert(chunk).second) deps_.audit.Ask(chunk, server);
  return deps_.audit.Unknown(chunk, server) ? Copy::kAwaited : Copy::kPresent;
}

bool PowerCutWatch::SealInDoubt(ChunkId chunk) {
  const auto record = ChunkRecordOf(deps_.meta, chunk);
  if (!record || !HasUnsyncedSeal(*record)) return false;
  if (deps_.rollbacks.Running(chunk)) return true;
  bool awaited = false;
  for (const uint32_t member : record->members()) {
    const Copy copy = CopyAt(ServerId(member), chunk, Epoch(record->sealed().epoch()));
    if (copy == Copy::kPresent && std::ranges::count(record->carriers(), member) != 0) return false;
    awaited |= copy == Copy::kAwaited;
  }
  return awaited || RollBack(chunk, *record);
}

bool PowerCutWatch::RollBack(ChunkId chunk, const proto::ChunkRecord& record) {
  if (!deps_.rollbacks.SealIsGone(deps_.repair.FactsOf(chunk, record), record)) return false;
  // The seal may survive on a server that is no member.
  if (deps_.repair.settled() && deps_.audit.AllCopiesKnown(chunk)) deps_.rollbacks.Start(chunk, record);
  return true;
}

}  // namespace cairn::master
