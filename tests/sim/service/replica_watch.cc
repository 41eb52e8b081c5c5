#include "tests/sim/service/replica_watch.h"

#include <fmt/format.h>

#include <algorithm>

#include "tests/sim/service/cells.h"
#include "tests/sim/service/model_store.h"

namespace cairn::sim::service {

void ReplicaWatch::OnChanged(ServerId server, ChunkId chunk, const StoredReplica* before,
                             const StoredReplica* after) {
  const auto name = [&] { return fmt::format("chunk {} on {}", chunk.value(), ToString(server)); };
  if (after == nullptr || after->quarantined) return world_.Trace(name() + " is erased");
  const replication::ReplicaState& state = after->state;
  if (world_.tracing()) {
    world_.Trace(fmt::format("{} is at {}: {} bytes, promised {}, sealed {}, tombstone {}", name(),
                             ToString(state.accepted), state.length, state.promised.value(),
                             state.sealed.value(), state.tombstone.value()));
  }
  holders_[{chunk, state.accepted}].insert(server);
  uint64_t fingerprint = state.length;  // the same whether zeros are stored or are holes
  for (size_t i = 0; i < after->blocks.size(); ++i) {
    const auto& block = after->blocks[i];
    if (!block || block->zeros) continue;
    fingerprint = fingerprint * 0x100000001B3 + block->checksum;
    if (before != nullptr && i < before->blocks.size() && before->blocks[i] == block) continue;
    for (size_t at = 0; at < kBlockBytes; at += kCellBytes) {
      uint32_t write = 0;
      std::memcpy(&write, &block->bytes[at], sizeof(write));
      appliers_[write].insert(server);
    }
  }
  world_.cases.Judge(Checked::kReplicas);
  if (fingerprints_.try_emplace({chunk, state.accepted}, fingerprint).first->second != fingerprint)
    world_.Fail(name() + " has other bytes at " + ToString(state.accepted) + " than were there before");
  if (before != nullptr && state.accepted < before->state.accepted)
    world_.Fail(name() + " went back to " + ToString(state.accepted));
}

void ReplicaWatch::OnMutation(const replication::Mutation& mutation, std::span<const std::byte> data) {
  if (data.empty()) return;
  const auto whole = data.first(data.size() - data.size() % kCellBytes);
  const std::vector<Cell> cells = CellsOf(whole).value_or(std::vector<Cell>());
  // Text and the bytes of a record can look like cells.
  const bool unnamed = cells.empty() || cells.front().write == 0 || cells.front().writer >= ' ' << 8 ||
                       (whole.size() != data.size() && cells.front().write < kFirstQueuedWrite);
  const auto may_carry = [&](const Change* copy) {
    return cells.front().write < std::min(copy->ended, copy->process->died);
  };
  const Excuse excuse =
      unnamed ? Excuse::kNoCells : ExcuseIf(std::ranges::any_of(copies_, may_carry), Excuse::kCopiedCells);
  if (!world_.cases.Judge(Checked::kWriters, excuse)) return;
  if (mutation.offset != 0 && cells.front().index * kCellBytes >= 64 << 10)
    world_.Mark("a write was split inside a chunk");
  const NodeId writer = cells.front().writer;
  const NodeId known = writers_.try_emplace({mutation.chunk, mutation.epoch}, writer).first->second;
  if (known == writer) return;
  world_.Fail(fmt::format("{} and {} both write in epoch {} of chunk {}", NodeName(known), NodeName(writer),
                          mutation.epoch.value(), mutation.chunk.value()));
}

}  // namespace cairn::sim::service
