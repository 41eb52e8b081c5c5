#include "master/requests/delete_ahead.h"

#include <algorithm>
#include <utility>

#include "common/check.h"
#include "master/chunks/delete_procedure.h"
#include "master/chunks/reconfigurations.h"
#include "master/repair/repair_manager.h"
#include "master/runtime/event_queue.h"
#include "master/runtime/options.h"
#include "master/runtime/round_clock.h"
#include "master/runtime/scheduler.h"
#include "master/runtime/timers.h"
#include "master/state/chunk_queries.h"
#include "master/state/chunks/chunk_refs.h"
#include "master/state/keys.h"
#include "master/state/records.h"
#include "master/store/meta_store.h"

namespace cairn::master {
namespace {

constexpr int64_t kUnlinkPauseNanos = kNanosPerSecond;      // a longer one ends a run
constexpr int64_t kKeepNanos = 2 * kNanosPerSecond;   // tombstones that nobody came for
constexpr int kRunAfterMiss = -64;
constexpr size_t kMaxWindow = 128;
constexpr size_t kMaxPrepared = 4096;
constexpr size_t kMaxStreams = 1024;
constexpr size_t kMaxChunks = 4;  // of a file: larger ones are worth their own round trip

proto::DirIndexRecord ParseEntry(const std::string_view value) {
  proto::DirIndexRecord entry;
  CAIRN_CHECK(entry.ParseFromArray(value.data(), static_cast<int>(value.size())), "an entry cannot be parsed");
  return entry;
}

}  // namespace

void DeleteAhead::OnUnlinked(SessionId session, InodeId directory, uint64_t entry) {
  if (streams_.size() >= kMaxStreams && !streams_.contains(session)) {
    std::erase_if(streams_, [&](const auto& each) { return deps_.time.now() - each.second.last_ns > kKeepNanos; });
    if (streams_.size() >= kMaxStreams) return;
  }
  Stream& stream = streams_[session];
  if (deps_.time.now() - stream.last_ns > kUnlinkPauseNanos) {
    stream.run = std::min(stream.run, 0);
    stream.window = kFirstWindow;
  }
  stream.last_ns = deps_.time.now();
  ++stream.run;
  // Listings show the newest entry first, with the lowest number; who removes what he made himself often begins with the oldest.
  const bool listed_order = stream.directory == directory ? entry > stream.last_entry : stream.listed_order;
  if (stream.directory != directory || listed_order != stream.listed_order) stream.through = entry;
  // Several processes of one mount take turns, each in its directory. One window would serve just one of them, so each gets a small one.
  constexpr size_t kStep = 16;
  const bool in_turns = std::exchange(stream.directory, directory) != directory && stream.waiting > stream.window / 2;
  if (in_turns && entry % kStep == 0 && stream.run >= deps_.options.delete_ahead_after && stream.waiting < 4 * kMaxWindow) {
    Stream turn = stream;
    turn.window = 2 * kStep;
    Prepare(session, turn);
    stream.waiting = turn.waiting;
  }
  stream.listed_order = listed_order;
  stream.last_entry = entry;
  if (stream.run < deps_.options.delete_ahead_after || stream.waiting > stream.window / 2) return;
  stream.through = listed_order ? std::max(stream.through, entry) : std::min(stream.through, entry);
  PrepareSoon(session);
}

// In the next round: the answer that is due now goes first. Without room for that nothing is lost.
void DeleteAhead::PrepareSoon(SessionId session) {
  Stream& stream = streams_.at(session);
  if (stream.due) return;  // several unlinks may be answered together
  stream.due = deps_.inbox.Post([this, session] {
    const auto found = streams_.find(session);
    if (found == streams_.end()) return;
    found->second.due = false;
    Prepare(session, found->second);
  });
}

std::vector<InodeId> DeleteAhead::Next(Stream& stream) {
  std::vector<InodeId> files;
  const Result<proto::InodeRecord> directory = LoadInode(deps_.meta, stream.directory);
  if (!directory.ok()) return files;
  // A range of numbers, which are given downwards without gaps, and not so many entries: behind the last one lies what was removed
  // before, and the database would go through all of that to find that nothing follows.
  uint64_t begin = stream.through + 1;
  uint64_t end = begin + stream.window;
  if (!stream.listed_order) {
    end = stream.through;
    begin = std::max(directory->last_entry(), end - std::min<uint64_t>(end, stream.window));
  }
  if (begin >= end) return files;
  stream.through = stream.listed_order ? end - 1 : begin;
  const auto it = deps_.meta.Scan(Family::kDirIndex, keys::DirIndex(stream.directory, begin), keys::DirIndex(stream.directory, end));
  for (; it->Valid(); it->Next()) {
    const proto::DirIndexRecord entry = ParseEntry(it->value());
    if (entry.type() == proto::REGULAR) files.emplace_back(entry.inode());
  }
  return files;
}

void DeleteAhead::Prepare(SessionId session, Stream& stream) {
  const std::vector<InodeId> next = Next(stream);
  stream.window = std::min(stream.window * 2, kMaxWindow);
  std::vector<std::pair<InodeId, std::weak_ptr<DeleteProcedure>>> batch;
  for (const InodeId file : next) {
    if (prepared_.size() >= kMaxPrepared) break;
    if (!Start(session, file)) continue;
    ++stream.waiting;
    batch.emplace_back(file, prepared_.at(file).procedure);
  }
  if (batch.empty()) return;
  deps_.timers.At(deps_.time.now() + kKeepNanos, [this, batch = std::move(batch)] { Expire(batch); });
}

void DeleteAhead::Expect(SessionId session, InodeId inode) {
  if (!Start(session, inode)) return;
  deps_.timers.At(deps_.time.now() + kKeepNanos,
                  [this, inode, procedure = std::weak_ptr(prepared_.at(inode).procedure)] { Expire({{inode, procedure}}); });
}

// Only what an unlink would delete as it is now: the last name, closed chunks, nobody who writes.
bool DeleteAhead::Start(SessionId session, InodeId inode) {
  if (prepared_.contains(inode) || deps_.scheduler.inodes().Locked(inode) || WriteLeaseOf(deps_.meta, inode)) return false;
  const Result<proto::InodeRecord> record = LoadInode(deps_.meta, inode);
  if (!record.ok() || record->nlink() != 1) return false;
  std::vector<ChunkId> chunks;
  for (const ChunkAt& at : ChunksOfInode(deps_.meta, inode, 0, kMaxChunks + 1)) {
    const auto chunk = ChunkRecordOf(deps_.meta, at.chunk);
    if (!chunk || chunk->state() != proto::CHUNK_SEALED || chunk->pending_epoch() != 0) return false;
    if (IsFrozen(deps_.meta, *chunk)) return false;
    if (deps_.deletes.Concerns(at.chunk) || deps_.reconfigurations.AtWork(at.chunk)) return false;
    if (deps_.repair.Busy(at.chunk)) return false;  // a tombstone would end the copy that is being made
    chunks.push_back(at.chunk);
  }
  if (chunks.empty() || chunks.size() > kMaxChunks) return false;
  prepared_[inode] = {deps_.deletes.Start(chunks, kKeepNanos, 0), session};
  return true;
}

void DeleteAhead::Forget(std::unordered_map<InodeId, Prepared>::iterator it) {
  if (const auto stream = streams_.find(it->second.session); stream != streams_.end() && stream->second.waiting > 0)
    --stream->second.waiting;
  prepared_.erase(it);
}

const DeleteProcedure* DeleteAhead::Ready(InodeId inode) const {
  const auto it = prepared_.find(inode);
  return it != prepared_.end() && it->second.procedure->state() == DeleteProcedure::State::kReady ? it->second.procedure.get() : nullptr;
}

std::shared_ptr<DeleteProcedure> DeleteAhead::Take(InodeId inode, const std::vector<ChunkId>& chunks) {
  const auto it = prepared_.find(inode);
  if (it == prepared_.end()) return nullptr;
  std::shared_ptr<DeleteProcedure> procedure = it->second.procedure;
  if (procedure->state() == DeleteProcedure::State::kRefused || procedure->chunks() != chunks) return nullptr;
  Forget(it);
  return procedure;
}

bool DeleteAhead::GiveWay(InodeId inode) {
  const auto it = prepared_.find(inode);
  if (it == prepared_.end()) return false;
  const std::shared_ptr<DeleteProcedure> procedure = it->second.procedure;
  Forget(it);
  procedure->TakeBack();
  return true;
}

void DeleteAhead::Expire(const std::vector<std::pair<InodeId, std::weak_ptr<DeleteProcedure>>>& batch) {
  for (const auto& [inode, weak] : batch) {
    const auto it = prepared_.find(inode);
    if (it == prepared_.end() || it->second.procedure != weak.lock()) continue;
    // Not the order in which this session removes files.
    if (const auto stream = streams_.find(it->second.session); stream != streams_.end()) {
      stream->second.run = kRunAfterMiss;
      stream->second.window = kFirstWindow;
    }
    GiveWay(inode);
  }
}

}  // namespace cairn::master
