#include "master/gc/erasure.h"

#include <algorithm>

#include "common/log.h"
#include "master/copies/copy_keeper.h"
#include "master/log/commit_pipeline.h"
#include "master/log/id_allocator.h"
#include "master/runtime/options.h"
#include "master/runtime/round_clock.h"
#include "master/servers/commander.h"
#include "master/servers/server_registry.h"
#include "master/servers/spare_room.h"
#include "master/state/chunk_queries.h"
#include "master/state/chunks/cold.h"
#include "master/state/chunks/replica_sets.h"
#include "master/store/meta_store.h"

namespace cairn::master {
namespace {

constexpr size_t kCapacity = 200'000;
constexpr size_t kEraseLooksPerTick = 4000;
constexpr size_t kMaxErasures = 4096;
constexpr size_t kErasePage = 2000;
constexpr int64_t kEraseRetryNanos = 5 * kNanosPerSecond;
// Until a chunkserver that is short of space has given erased room back, and looked at its disks again.
constexpr int64_t kMeasuredNanos = 2 * kNanosPerSecond;
constexpr int64_t kLongestReportNanos = 10 * kNanosPerSecond;
constexpr int64_t kLongestWaitForCopiesNanos = 60 * kNanosPerSecond;

}  // namespace

void Erasure::Add(ChunkId chunk, uint64_t log_index) {
  if (held_.contains(chunk)) return;
  if (const auto queued = queue_.find(chunk); queued != queue_.end()) {
    // Whoever reports it now may have been down when the commands under way were sent: another round.
    if (queued->second.running > 0) queued->second.failed = true;
    return;
  }
  if (queue_.size() >= kCapacity) {
    overflow_ = true;
    return;
  }
  Entry& entry = queue_[chunk];
  entry.log_index = log_index;
  const auto record = ChunkRecordOf(deps_.meta, chunk);
  if (!record) return;
  entry.bytes = StoredBytesPerMember(*record);
  for (const uint32_t member : record->members())
    frees_[entry.counted.emplace_back(member)].queued += entry.bytes;
}

Erasure::Queue::iterator Erasure::Drop(Queue::iterator entry) {
  for (const ServerId server : entry->second.counted) frees_[server].queued -= entry->second.bytes;
  return queue_.erase(entry);
}

void Erasure::NoteErased(ServerId server, Entry& entry) {
  if (std::erase(entry.counted, server) == 0) return;
  Frees& frees = frees_[server];
  frees.queued -= entry.bytes;
  const int64_t now_ns = deps_.time.now();
  while (!frees.erased.empty() && frees.erased.front().first < now_ns - kLongestReportNanos)
    frees.erased.pop_front();
  if (frees.erased.empty() || frees.erased.back().first < now_ns - kMeasuredNanos / 10)
    frees.erased.emplace_back(now_ns, 0);
  frees.erased.back().second += entry.bytes;
}

uint64_t Erasure::Freeing(ServerId server) const {
  const auto frees = frees_.find(server);
  if (frees == frees_.end()) return 0;
  uint64_t bytes = frees->second.queued;
  for (const auto& [when_ns, erased] : frees->second.erased)
    bytes += when_ns + kMeasuredNanos > deps_.servers.Find(server)->heard_ns ? erased : 0;
  return bytes;
}

void Erasure::Tick() {
  Refill();
  const uint64_t durable = deps_.pipeline.durable_index();
  auto it = queue_.upper_bound(cursor_);
  for (size_t looks = 0; looks < kEraseLooksPerTick && looks <= queue_.size() && !queue_.empty(); ++looks) {
    if (it == queue_.end()) it = queue_.begin();
    if (running_ >= kMaxErasures) break;
    Entry& entry = it->second;
    cursor_ = it->first;
    const bool waits = deps_.options.rules.Hold(ServiceRule::kEraseAfterDurableDelete);
    if (entry.running > 0 || (entry.log_index > durable && waits)) {
      ++it;
      continue;
    }
    if (entry.due_ns == 0) entry.due_ns = deps_.time.now() + deps_.options.delete_grace_ms * kNanosPerMilli;
    if ((entry.due_ns > deps_.time.now() && waits) || AwaitsCopies(it->first, entry) || Send(it->first, entry)) {
      ++it;
    } else {
      it = Drop(it);
    }
  }
}

// After a recovery from a copy that lacks the delete, a file that was replaced would have neither version.
bool Erasure::AwaitsCopies(ChunkId chunk, const Entry& entry) const {
  if (deps_.time.now() > entry.due_ns + kLongestWaitForCopiesNanos || !deps_.copies.Lacks(entry.log_index)) return false;
  const auto record = ChunkRecordOf(deps_.meta, chunk);
  const auto needs_room = [this](uint32_t member) {
    const ServerInfo* server = deps_.servers.Find(ServerId(member));
    return server != nullptr && server->up && (server->full("") || MissingRoom(*server) != 0);
  };
  return record && std::ranges::none_of(record->members(), needs_room) && deps_.options.rules.Hold(ServiceRule::kErasureAwaitsCopies);
}

// What found no place, a page at a time. Chunks that wait for servers that are down would take the places of all others.
void Erasure::Refill() {
  if (!refilling_) {
    if (!overflow_ || queue_.size() >= kCapacity / 2) return;
    refilling_ = true;
    overflow_ = false;
    refilled_to_ = {};
  }
  if (queue_.size() + kErasePage > kCapacity) return;
  const auto page = DeletingChunks(deps_.meta, refilled_to_, kErasePage);
  for (ChunkId chunk : page) {
    const auto record = ChunkRecordOf(deps_.meta, chunk);
    const bool somebody = record && std::any_of(record->members().begin(), record->members().end(),
                                                [this](uint32_t member) { return deps_.servers.IsUp(ServerId(member)); });
    if (somebody) Add(chunk, deps_.pipeline.log_index());
  }
  refilling_ = page.size() == kErasePage;
  if (refilling_) refilled_to_ = page.back();
}

bool Erasure::Send(ChunkId chunk, Entry& entry) {
  auto record = ChunkRecordOf(deps_.meta, chunk);
  if (!record || record->state() != proto::CHUNK_DELETING) return false;
  const Epoch epoch = deps_.ids.NextEpoch();
  for (uint32_t member : record->members()) {
    const ServerId server(member);
    if (!deps_.servers.IsUp(server)) continue;  // its next report brings the chunk back here
    ++entry.running;
    ++running_;
    proto::ChunkCommand command;
    command.set_chunk(StoredIdAt(chunk, *record, server).value());
    command.mutable_erase()->set_epoch(epoch.value());
    deps_.commander.Send(
        server, std::move(command), deps_.time.now() + deps_.options.command_timeout_ms * kNanosPerMilli,
        [this, chunk, server](const CommandOutcome& outcome) {
          --running_;
          auto it = queue_.find(chunk);
          CAIRN_CHECK(it != queue_.end());
          Entry& mine = it->second;
          --mine.running;
          const StatusCode code = outcome.status.code();
          if (outcome.status.ok() || code == StatusCode::kUnknownChunk) {
            mine.erased.push_back(server);
            NoteErased(server, mine);
          } else if (!outcome.answered || code != StatusCode::kIoError) {  // its disk failed: like a server that is down
            mine.failed = true;
            CAIRN_LOG(Warning, "{} did not erase chunk {}: {}", ToString(server), ToString(chunk), outcome.status.ToString());
          }
          if (mine.running > 0) return;
          for (const ServerId holder : std::exchange(mine.erased, {})) {
            proto::LogCommand done;
            done.mutable_chunk_erased()->set_chunk(chunk.value());
            done.mutable_chunk_erased()->set_server(holder.value());
            deps_.pipeline.Apply(done);
          }
          if (mine.failed) {
            mine.failed = false;
            mine.due_ns = deps_.time.now() + kEraseRetryNanos;
          } else {
            Drop(it);
          }
        });
  }
  return entry.running > 0;
}

}  // namespace cairn::master
