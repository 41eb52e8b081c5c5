#include "master/health/silent_writers.h"

#include <fmt/format.h>

#include <algorithm>
#include <memory>

#include "common/escape.h"
#include "master/runtime/conversions.h"
#include "master/runtime/round_clock.h"
#include "master/servers/commander.h"
#include "master/servers/server_registry.h"
#include "master/sessions/lease_broker.h"
#include "master/sessions/lease_table.h"
#include "master/sessions/session_registry.h"
#include "master/state/chunk_queries.h"
#include "master/state/queries.h"

namespace cairn::master {
namespace {

constexpr int64_t kSilentRoundNanos = 2 * kNanosPerSecond;
constexpr size_t kSilentChunksPerRound = 512;

}  // namespace

void SilentWriters::Tick() {
  if (deps_.time.now() < next_ns_) return;
  next_ns_ = deps_.time.now() + kSilentRoundNanos;
  std::map<InodeId, SessionId> files;
  for (const auto& [id, session] : deps_.sessions.all()) {
    if (!session.courtesy) continue;
    for (const InodeId inode : deps_.leases.WriteLeases(id)) files[inode] = id;
  }
  std::erase_if(chunks_, [&](const auto& each) {
    const auto file = files.find(each.second.inode);
    return file == files.end() || file->second != each.second.writer;
  });
  auto file = files.lower_bound(read_through_.inode);
  for (size_t i = 0; i < kSilentChunksPerRound && file != files.end(); ++i) {
    if (read_through_.inode != file->first) read_through_ = {file->first, ChunkId{}};
    const std::vector<ListedChunk> next = OpenChunks(deps_.meta, read_through_, 1);
    if (next.empty() || next.front().inode != file->first) {
      ++file;
      continue;
    }
    read_through_ = next.front();
    chunks_.try_emplace(read_through_.chunk, Watched{file->second, file->first});
    Ask(read_through_.chunk);
  }
  if (file == files.end()) read_through_ = {};
}

void SilentWriters::Ask(ChunkId chunk) {
  const auto record = ChunkRecordOf(deps_.meta, chunk);
  if (!record) return;
  std::vector<ServerId> up;
  for (const uint32_t member : record->members()) {
    if (deps_.servers.IsUp(ServerId(member))) up.emplace_back(member);
  }
  const auto answers = std::make_shared<std::vector<replication::ReplicaInfo>>();
  const auto take = [this, chunk, answers, asked = up.size()](const CommandOutcome& outcome) {
    if (!outcome.status.ok() && outcome.status.code() != StatusCode::kUnknownChunk) return;
    answers->push_back(outcome.info);
    if (answers->size() == asked) Judge(chunk, *answers);
  };
  proto::ChunkCommand command;
  command.set_chunk(chunk.value());
  command.mutable_query();
  for (const ServerId server : up)
    deps_.commander.Send(server, command, deps_.time.now() + 5 * kSilentRoundNanos, take);
}

void SilentWriters::Judge(ChunkId chunk, const std::vector<replication::ReplicaInfo>& answers) {
  using replication::ReplicaInfo;
  const auto found = chunks_.find(chunk);
  const auto record = ChunkRecordOf(deps_.meta, chunk);
  if (found == chunks_.end() || !record) return;
  Watched& watched = found->second;
  const auto session = deps_.sessions.all().find(watched.writer);
  if (session == deps_.sessions.all().end() || !session->second.courtesy) return;

  // What fewer than W members have was never acknowledged.
  const Stamp lowest = std::ranges::min(answers, {}, &ReplicaInfo::accepted).accepted;
  const auto ahead =
      std::ranges::count_if(answers, [&](const ReplicaInfo& info) { return info.accepted > lowest; });
  watched.lacks_copy = std::cmp_greater_equal(ahead, record->write_quorum());

  const auto forgetful = static_cast<size_t>(std::ranges::count_if(answers, [&](const ReplicaInfo& info) {
    return info.amnesic && (!info.floor || *info.floor > Epoch(record->epoch()));
  }));
  const bool undecidable = std::cmp_less(answers.size(), record->members_size()) &&
                           answers.size() - forgetful < ReadQuorumOf(*record);
  if (forgetful > 0 && undecidable)
    deps_.broker.SendRecalls(
        deps_.leases.RecallOne(watched.inode, watched.writer, LeaseMode::kNone, false, deps_.time.now()));
}

void SilentWriters::AddFindings(proto::StatusResponse* status) const {
  std::map<SessionId, std::vector<InodeId>> lacking;
  for (const auto& [chunk, watched] : chunks_) {
    if (watched.lacks_copy) lacking[watched.writer].push_back(watched.inode);
  }
  for (const auto& [writer, files] : lacking) {
    status->add_reasons(EscapeInvalidUtf8(
        fmt::format("{} chunks that the silent session {} was writing lack a copy, such as one of {}: if "
                    "that client is gone, run `cairn session evict {}`",
                    files.size(), writer.value(), PathOf(deps_.meta, files.front()), writer.value())));
  }
}

}  // namespace cairn::master
