#include "master/repair/content_comparer.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>
#include <vector>

#include "common/replication/content_vote.h"
#include "common/wire/messages.h"
#include "master/chunks/reconfigurations.h"
#include "master/log/event_log.h"
#include "master/repair/repair_manager.h"
#include "master/repair/replica_audit.h"
#include "master/runtime/options.h"
#include "master/runtime/round_clock.h"
#include "master/servers/commander.h"
#include "master/servers/server_registry.h"
#include "master/state/chunk_queries.h"
#include "master/state/chunks/chunk_files.h"
#include "proto/cairn/admin.pb.h"

namespace cairn::master {
namespace {

constexpr uint64_t kComparedWindowBytes = 1u << 20;
constexpr size_t kMaxContentComparisons = 4;
constexpr size_t kMaxDisputedChunks = 256;

}  // namespace

struct ContentComparer::Job {
  ChunkId chunk;
  proto::ChunkRecord record;  // at the start
  uint64_t first_window = 0;
  uint64_t window = 0;
  std::set<ServerId> voters;  // have answered every window so far
  std::string absent;         // why the other members have not
  std::map<ServerId, CommandOutcome> answers;
  // With the offset of a range that shows it.
  std::map<ServerId, uint64_t> outvoted;
  std::map<ServerId, uint64_t> bad_checksums;
  Outcome outcome;

  void Exclude(ServerId server, const std::string& why) {
    voters.erase(server);
    absent += "; " + ToString(server) + ": " + why;
  }

  Status VoteOnRange(size_t range, uint64_t offset) {
    std::vector<replication::ContentBallot> ballots;
    for (const ServerId server : voters) {
      const std::string& digest = answers.at(server).digests[range];
      if (digest.empty()) {
        bad_checksums.emplace(server, offset);
      } else {
        ballots.push_back({server, digest});
      }
    }
    const auto vote = replication::VoteOnContent(ballots, static_cast<size_t>(record.members_size()));
    for (const ServerId server : vote.outvoted) outvoted.emplace(server, offset);
    if (vote.winner || ballots.empty()) return Status::Ok();
    return {absent.empty() ? StatusCode::kDamaged : StatusCode::kNoQuorum,
            fmt::format("no content has a majority in the 64 KiB at byte {} of the chunk{}", offset, absent)};
  }

  Status VoteOnWindow() {
    const uint64_t begin = window * kComparedWindowBytes;
    const uint64_t bytes = std::min(kComparedWindowBytes, record.length() - begin);
    const size_t ranges = (bytes + wire::kDigestRangeBytes - 1) / wire::kDigestRangeBytes;
    for (const auto& [server, answer] : answers) {
      if (!answer.status.ok()) {
        Exclude(server, answer.status.message());
      } else if (answer.digests.size() < ranges) {
        Exclude(server, "its replica is too short");
      }
    }
    for (size_t range = 0; range < ranges; ++range)
      CAIRN_RETURN_IF_ERROR(VoteOnRange(range, begin + range * wire::kDigestRangeBytes));
    if (2 * voters.size() > static_cast<size_t>(record.members_size())) return Status::Ok();
    return {StatusCode::kNoQuorum, "too few replicas can be compared" + absent};
  }
};

std::shared_ptr<const ContentComparer::Outcome> ContentComparer::Compare(ChunkId chunk, uint64_t offset) {
  const auto job = std::make_shared<Job>();
  job->chunk = chunk;
  if (const Status prepared = Prepare(*job, offset); prepared.ok()) {
    running_.insert(chunk);
    AskWindow(job);
  } else {
    job->outcome.emplace(prepared);
  }
  return {job, &job->outcome};
}

Status ContentComparer::Prepare(Job& job, uint64_t offset) const {
  auto record = ChunkRecordOf(deps_.meta, job.chunk);
  if (!record || record->state() != proto::CHUNK_SEALED)
    return {StatusCode::kBusy, "the chunk is being changed; read it again later"};
  if (record->has_stripe())
    return {StatusCode::kNotSupported, "the chunk is erasure-coded, and has no replicas to compare"};
  if (offset >= record->length())
    return {StatusCode::kInvalidArgument, fmt::format("the chunk ends before byte {}", offset)};
  if (running_.contains(job.chunk) || running_.size() >= kMaxContentComparisons)
    return {StatusCode::kBusy, "other comparisons are running; read it again later"};
  job.record = *std::move(record);
  job.window = job.first_window = offset / kComparedWindowBytes;
  for (const uint32_t member : job.record.members()) {
    job.voters.emplace(member);
    if (!deps_.servers.IsUp(ServerId(member))) job.Exclude(ServerId(member), "it is down");
  }
  return Status::Ok();
}

void ContentComparer::AskAll(const JobRef& job, const std::set<ServerId>& servers,
                             proto::ChunkCommand command, Step next) {
  job->answers.clear();
  if (servers.empty()) return (this->*next)(job);
  command.set_chunk(job->chunk.value());
  const int64_t deadline_ns = deps_.time.now() + deps_.options.command_timeout_ms * kNanosPerMilli;
  for (const ServerId server : servers) {
    deps_.commander.Send(server, command, deadline_ns,
                         [this, job, server, next, asked = servers.size()](const CommandOutcome& answer) {
                           job->answers[server] = answer;
                           if (job->answers.size() == asked) (this->*next)(job);
                         });
  }
}

void ContentComparer::AskWindow(const JobRef& job) {
  proto::ChunkCommand command;
  proto::DigestCommand* digest = command.mutable_digest();
  *digest->mutable_stamp() = job->record.sealed();
  digest->set_offset(job->window * kComparedWindowBytes);
  digest->set_length(kComparedWindowBytes);
  AskAll(job, job->voters, std::move(command), &ContentComparer::OnWindow);
}

void ContentComparer::OnWindow(const JobRef& job) {
  const auto now = ChunkRecordOf(deps_.meta, job->chunk);
  if (!now || now->state() != proto::CHUNK_SEALED || now->epoch() != job->record.epoch())
    return Fail(job, {StatusCode::kBusy, "the chunk changed meanwhile; read it again later"});
  if (const Status voted = job->VoteOnWindow(); !voted.ok()) return Fail(job, voted);
  if (job->outvoted.empty()) return StartRepair(job);
  if (++job->window * kComparedWindowBytes >= job->record.length()) job->window = 0;
  if (job->window != job->first_window) return AskWindow(job);
  MarkOutvoted(job);
}

void ContentComparer::MarkOutvoted(const JobRef& job) {
  const auto intact = [&](ServerId server) {
    return !job->outvoted.contains(server) && !job->bad_checksums.contains(server);
  };
  if (std::ranges::none_of(job->voters, intact))
    return Fail(job, {StatusCode::kDamaged, "no replica agrees with the majority everywhere" + job->absent});
  // A move under way might drop the intact replica.
  if (deps_.repair.Busy(job->chunk) || deps_.reconfigurations.AtWork(job->chunk))
    return Fail(job, {StatusCode::kBusy, "the chunk is being copied; read it again later"});
  std::set<ServerId> servers;
  for (const auto& [server, offset] : job->outvoted) {
    servers.insert(server);
    ++outvoted_;
    deps_.events.Add(
        Severity::kError, "replica.outvoted",
        fmt::format("{} differs from the majority in the 64 KiB at byte {} of chunk {} ({}), with "
                    "valid checksums; it is repaired. Check the machine's memory and disks",
                    ToString(server), offset, ToString(job->chunk), PathOfChunk(deps_.meta, job->record)),
        {.server = server, .chunk = job->chunk, .inode = InodeId(job->record.inode())});
  }
  proto::ChunkCommand command;
  command.mutable_outvote();
  AskAll(job, servers, std::move(command), &ContentComparer::StartRepair);
}

void ContentComparer::StartRepair(const JobRef& job) {
  for (const auto& [server, offset] : job->outvoted)
    deps_.audit.OnWrongContent(job->chunk, server, fmt::format("outvoted near byte {}", offset));
  for (const auto& [server, offset] : job->bad_checksums)
    deps_.audit.OnWrongContent(job->chunk, server, fmt::format("a checksum fails near byte {}", offset));
  std::set<ServerId> repairing;
  for (const uint32_t member : job->record.members()) {
    if (deps_.audit.Find(job->chunk, ServerId(member)) != nullptr) repairing.emplace(member);
  }
  if (repairing.empty() && !job->absent.empty())
    return Fail(job, {StatusCode::kNoQuorum, "not every replica can be compared" + job->absent});
  const auto dispute = disputes_.find(job->chunk);
  if (dispute != disputes_.end() && (!job->outvoted.empty() || dispute->second.window == job->window))
    disputes_.erase(dispute);
  running_.erase(job->chunk);
  job->outcome.emplace(std::move(repairing));
}

void ContentComparer::Fail(const JobRef& job, const Status& status) {
  running_.erase(job->chunk);
  job->outcome.emplace(status);
  if (status.code() != StatusCode::kDamaged) return;
  ForgetChangedChunks();
  if (disputes_.contains(job->chunk)) return;
  if (disputes_.size() < kMaxDisputedChunks)
    disputes_[job->chunk] = {job->record.sealed().seq(), job->window};
  deps_.events.Add(Severity::kError, "chunk.disputed",
                   fmt::format("the replicas of chunk {} ({}) differ: {}. All are kept; write the file anew",
                               ToString(job->chunk), PathOfChunk(deps_.meta, job->record), status.message()),
                   {.chunk = job->chunk, .inode = InodeId(job->record.inode())});
}

void ContentComparer::ForgetChangedChunks() {
  std::erase_if(disputes_, [this](const auto& entry) {
    const auto record = ChunkRecordOf(deps_.meta, entry.first);
    return !record || record->state() == proto::CHUNK_DELETING ||
           (record->state() == proto::CHUNK_SEALED && record->sealed().seq() != entry.second.seq);
  });
}

void ContentComparer::FillStatus(proto::StatusResponse* status) {
  ForgetChangedChunks();
  status->set_replicas_outvoted(outvoted_);
  status->set_chunks_disputed(disputes_.size());
  if (disputes_.empty()) return;
  status->add_warnings(
      fmt::format("the replicas of {} chunk{} differ and cannot be repaired; `cairn events` names the files",
                  disputes_.size(), disputes_.size() == 1 ? "" : "s"));
}

}  // namespace cairn::master
