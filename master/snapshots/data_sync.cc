#include "master/snapshots/data_sync.h"

#include <algorithm>
#include <utility>

#include "common/escape.h"
#include "master/runtime/options.h"
#include "master/runtime/round_clock.h"
#include "master/runtime/scheduler.h"
#include "master/servers/commander.h"
#include "master/servers/server_registry.h"
#include "master/state/chunk_queries.h"
#include "master/state/chunks/chunk_refs.h"
#include "master/state/queries.h"
#include "master/state/snapshots/history.h"
#include "master/state/snapshots/snapshot_reader.h"
#include "master/state/snapshots/snapshots.h"

namespace cairn::master {
namespace {

constexpr int64_t kSyncAllTimeoutNanos = 300 * kNanosPerSecond;
constexpr int64_t kSlowSyncNanos = kNanosPerSecond;  // then try to do without that server
constexpr size_t kChunksPerSyncCheck = 256;

}  // namespace

DataSync::DataSync(const DataSyncDeps& deps, proto::SnapshotRecord snapshot, Epoch since, OperationId waiter)
    : deps_(deps),
      snapshot_(std::move(snapshot)),
      since_(since),
      waiter_(waiter),
      began_ns_(deps.time.now()),
      advanced_ns_(began_ns_) {}

DataSync::Outcome DataSync::Advance() {
  bool awaited = false;
  for (const auto& [id, info] : deps_.servers.all()) {
    Server& server = (*servers_)[id];
    if (server.failure.code() == StatusCode::kFailedPrecondition) {
      obstacle_ = deps_.servers.Describe(id) + " lost power, or its disks have changed";
      return Outcome::kPowerLost;
    }
    if (info.up && !server.synced && !server.asking && deps_.time.now() >= server.next_try_ns)
      Ask(id, server);
    awaited |= server.asking;
  }
  if (awaited && deps_.time.now() - began_ns_ < kSlowSyncNanos) return Outcome::kWaiting;
  for (auto& [id, server] : *servers_) {
    if (server.synced || server.unchecked.done()) continue;
    if (const uint64_t previous = PreviousSnapshot()) return CheckChanges(previous);
    if (const Outcome outcome = CheckChunks(id, server); outcome != Outcome::kDurable) return outcome;
  }
  return Outcome::kDurable;
}

void DataSync::Ask(ServerId id, Server& server) {
  server.asking = true;
  server.next_try_ns = deps_.time.now() + kBusyNanos;
  proto::ChunkCommand command;
  command.mutable_sync_all()->set_since_epoch(since_.value());
  deps_.commander.Send(
      id, std::move(command), deps_.time.now() + kSyncAllTimeoutNanos,
      [servers = servers_, id, wake = deps_.scheduler.Waker(waiter_)](const CommandOutcome& outcome) {
        Server& answered = servers->at(id);
        answered.asking = false;
        answered.synced = outcome.status.ok();
        answered.failure = outcome.status;
        wake();
      });
}

// A carrier that is added after its server's sync counts too: repair makes its copy durable.
DataSync::Outcome DataSync::CheckChunks(ServerId id, Server& server) {
  if (!server.unchecked.server()) server.unchecked = ChunkCursor(id);
  for (size_t checked = 0; checked < kChunksPerSyncCheck; ++checked) {
    const ChunkId chunk = server.unchecked.Peek(deps_.meta);
    if (!chunk) return Outcome::kDurable;
    if (const Outcome outcome = CheckChunk(chunk); outcome != Outcome::kDurable) return outcome;
    server.unchecked.Next(deps_.meta);
  }
  obstacle_ = "checking the other replicas of the chunks on " + deps_.servers.Describe(id);
  return Outcome::kWaiting;
}

uint64_t DataSync::PreviousSnapshot() const {
  uint64_t previous = 0;
  for (const proto::SnapshotRecord& other : SnapshotsOf(deps_.meta, snapshot_.volume())) {
    if (other.id() < snapshot_.id()) previous = other.state() == proto::SNAPSHOT_READY ? other.id() : 0;
  }
  return previous;
}

// All other slots hold what that snapshot has made durable.
DataSync::Outcome DataSync::CheckChanges(uint64_t previous) {
  const std::string prefix = keys::Key(kKeptIndexPrefix, previous);
  if (!next_change_.starts_with(prefix)) next_change_ = prefix;
  obstacle_ = "checking the replicas of the chunks that changed";
  size_t rows = 0;
  for (auto it = deps_.meta.Scan(Family::kMeta, std::string(next_change_), keys::After(prefix)); it->Valid();
       it->Next()) {
    next_change_ = it->key();
    if (++rows > kChunksPerSyncCheck) return Outcome::kWaiting;
    const auto kept = KeptKey::OfIndexRow(it->key());
    if (!kept || kept->family != Family::kInodeChunks) continue;
    const auto slot = ValueAtSnapshot(deps_.meta, kept->family, kept->key, snapshot_.id());
    if (!slot) continue;
    if (const Outcome outcome = CheckChunk(ChunkId(keys::NumberAt(*slot, 0))); outcome != Outcome::kDurable)
      return outcome;
  }
  return Outcome::kDurable;
}

DataSync::Outcome DataSync::CheckChunk(ChunkId chunk) {
  const auto record = LoadChunk(deps_.meta, chunk);
  if (record && record->state() == proto::CHUNK_SEALED &&
      FromProto(record->durable()) < FromProto(record->sealed()) &&
      SyncedCarriers(*record) < record->write_quorum()) {
    if (const InodeId file = FileInSnapshot(chunk, *record)) return WaitFor(file, *record);
  }
  advanced_ns_ = deps_.time.now();
  return Outcome::kDurable;
}

uint32_t DataSync::SyncedCarriers(const proto::ChunkRecord& record) const {
  uint32_t count = 0;
  for (const uint32_t carrier : record.carriers()) {
    const auto found = servers_->find(ServerId(carrier));
    if (found != servers_->end() && found->second.synced) ++count;
  }
  return count;
}

InodeId DataSync::FileInSnapshot(ChunkId chunk, const proto::ChunkRecord& record) const {
  const SnapshotReader then(deps_.meta, snapshot_);
  for (const ChunkRef& ref : RefsOfChunk(deps_.meta, chunk, record)) {
    if (ref.volume == snapshot_.volume() && InodeExists(then, ref.inode) &&
        ChunkAtIndex(then, ref.inode, record.index()) == chunk)
      return ref.inode;
  }
  return {};
}

DataSync::Outcome DataSync::WaitFor(InodeId file, const proto::ChunkRecord& record) {
  obstacle_ = EscapeLine(PathOf(deps_.meta, file)) + " is on " + std::to_string(SyncedCarriers(record)) +
              " of the " + std::to_string(record.write_quorum()) + " disks required";
  for (const auto& [id, server] : *servers_) {
    if (server.synced || !IsMember(record, id)) continue;
    if (!deps_.servers.IsUp(id)) {
      obstacle_ += "; " + deps_.servers.DownReason(id, deps_.time.now());
    } else if (!server.failure.ok()) {
      obstacle_ += "; " + ToString(id) + ": " + server.failure.message();
    } else {
      obstacle_ += "; " + ToString(id) + " is syncing";
      advanced_ns_ = deps_.time.now();
    }
  }
  const int64_t patience_ns = 2 * deps_.options.write_timeout_ms * kNanosPerMilli;
  return deps_.time.now() - advanced_ns_ < patience_ns ? Outcome::kWaiting : Outcome::kStuck;
}

}  // namespace cairn::master
