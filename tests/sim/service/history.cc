#include "tests/sim/service/history.h"

#include <algorithm>
#include <utility>

namespace cairn::sim::service {
namespace {

// A disk stalls for up to 8 s, a session lives 4 s beyond its client.
constexpr int64_t kTailMs = 15'000;

}  // namespace

std::string WriteName(uint64_t token) {
  const Piece piece = FromToken(token);
  return "write " + std::to_string(piece.number) + " of " + NodeName(piece.client);
}

// --- Disks ---

void History::OnReplicaChanged(ServerId server, ChunkId chunk, const Replica* before, const Replica* after) {
  if (after == nullptr) return;
  const bool grew = before != nullptr && IsPrefix(before->content, after->content);
  for (size_t i = grew ? before->content.size() : 0; i < after->content.size(); ++i) {
    for (const uint64_t write : mutations_.ChangeOf(after->content[i]).cells) applied_by_[write].insert(server);
  }
  Chunk& each = chunks_[chunk];
  const Stamp stamp = after->state.accepted;
  const auto [at, fresh] = each.at.try_emplace(stamp, after->content);
  if (!fresh && at->second != after->content) {
    Fail("chunk " + ToString(chunk) + ": " + ToString(server) + " holds other content at " + ToString(stamp) +
         " than was there before");
  }
  if (before != nullptr && stamp < before->state.accepted) {
    Fail("chunk " + ToString(chunk) + ": " + ToString(server) + " went back from " +
         ToString(before->state.accepted) + " to " + ToString(stamp));
  }
}

void History::OnMutationApplied(ChunkId chunk, Epoch epoch, NodeId writer) {
  const auto [known, fresh] = chunks_[chunk].writers.try_emplace(epoch, writer);
  if (!fresh && known->second != writer) {
    Fail("chunk " + ToString(chunk) + ": " + NodeName(writer) + " and " + NodeName(known->second) +
         " both write in epoch " + ToString(epoch));
  }
}

void History::OnMemoryLoss(ServerId) { ++memory_losses_; }

// --- Files ---

void History::OnWritten(InodeId inode, uint64_t token, uint64_t at) {
  const Piece piece = FromToken(token);
  world_.Trace(WriteName(token) + " in " + Name(inode) + " is finished, at " + std::to_string(at) + " to " + std::to_string(at + piece.cells));
  File& file = files_[inode];
  file.places[token] = file.writes.size();
  file.writes.push_back({.token = token, .client = piece.client, .first = at, .end = at + piece.cells});
}
void History::OnExtended(InodeId inode, uint64_t token, uint64_t size) {
  world_.Trace(WriteName(token) + " extends " + Name(inode) + " to " + std::to_string(size));
  File& file = files_[inode];
  file.places[token] = file.writes.size();
  file.writes.push_back({.token = token, .client = FromToken(token).client, .first = size, .end = size});
}
History::Write& History::WriteOf(InodeId inode, uint64_t token) {
  File& file = files_[inode];
  return file.writes[file.places.at(token)];
}
void History::OnAcknowledged(InodeId inode, uint64_t token) {
  world_.Trace(WriteName(token) + " in " + Name(inode) + " is acknowledged");
  WriteOf(inode, token).acknowledged = true;
}
void History::OnFsynced(InodeId inode, const std::vector<uint64_t>& tokens) {
  for (const uint64_t token : tokens) WriteOf(inode, token).acknowledged = WriteOf(inode, token).fsynced = true;
}
void History::OnFlushed(InodeId inode, uint64_t token, uint32_t write_quorum) {
  const size_t replicas = applied_by_[token].size();
  if (replicas >= write_quorum) return;
  Fail("promise 1: a flush of " + Name(inode) + " returned when " + std::to_string(replicas) + " replicas had " + WriteName(token));
}
void History::OnToldLost(InodeId inode, uint64_t token) { WriteOf(inode, token).told_lost = true; }
void History::OnClientLost(NodeId client) {
  client_lost_at_ = world_.now();
  LookAtTail();
  for (auto& [inode, file] : files_) OnLeaseLost(inode, client);
}
void History::OnLeaseLost(InodeId inode, NodeId client) {
  for (Write& write : files_[inode].writes) {
    if (write.client == client && !write.acknowledged) write.excused = true;
  }
}

// What the master's log had not on disk is brought back by clients, unless they went about the same time, or before a master that waits for
// them was up for long enough.
void History::LookAtTail() {
  if (!master_lost_at_ || !client_lost_at_) return;
  const int64_t whole_at = std::max(*master_lost_at_, forgetful_at_.value_or(0));
  if (*client_lost_at_ > *master_lost_at_ - kTailMs && *client_lost_at_ < whole_at + kTailMs) tail_lost_ = true;
}

// W is at least two, so one loss of memory loses nothing.
bool History::MayLose() const { return memory_losses_ >= 2 || tail_lost_; }

}  // namespace cairn::sim::service
