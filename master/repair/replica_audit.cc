#include "master/repair/replica_audit.h"

#include <algorithm>
#include <functional>

#include "common/log.h"
#include "master/chunks/chunk_history.h"
#include "master/chunks/delete_procedure.h"
#include "master/chunks/forgotten_writes.h"
#include "master/chunks/form_adoption.h"
#include "master/chunks/reconfigurations.h"
#include "master/gc/erasure.h"
#include "master/log/commit_pipeline.h"
#include "master/log/event_log.h"
#include "master/log/id_allocator.h"
#include "master/log/metadata_log.h"
#include "master/recovery/restore_report.h"
#include "master/repair/repair_manager.h"
#include "master/runtime/options.h"
#include "master/runtime/round_clock.h"
#include "master/runtime/timers.h"
#include "master/servers/commander.h"
#include "master/servers/server_registry.h"
#include "master/sessions/session_registry.h"
#include "master/state/chunk_queries.h"
#include "master/state/chunks/adoption.h"
#include "master/state/chunks/chunk_files.h"
#include "master/state/chunks/cold.h"
#include "master/state/keys.h"
#include "master/state/queries.h"
#include "master/state/snapshots/shown_reader.h"
#include "master/store/meta_store.h"

namespace cairn::master {
namespace {

constexpr size_t kAuditPage = 500;
constexpr size_t kMaxAsked = 2000;  // of one server, without an answer yet
constexpr size_t kMaxLater = 100'000;
constexpr uint32_t kListPage = 500;
constexpr size_t kLaterPerTick = 2000;  // more than moves leave behind meanwhile
constexpr size_t kLeastLaterPerTick = 100;
constexpr int64_t kSurplusRetryNanos = 5 * kNanosPerSecond;
constexpr int64_t kSurplusFirstNanos = kNanosPerSecond;
constexpr int64_t kDiscardNanos = kNanosPerSecond / 5;  // conversions wait for the room
constexpr int64_t kAskAgainNanos = kNanosPerSecond;
constexpr const char* kBadBlock = "holds a block that failed its checksum";

bool IsCarrier(const proto::ChunkRecord& record, ServerId server) {
  return std::find(record.carriers().begin(), record.carriers().end(), server.value()) !=
         record.carriers().end();
}

bool IsDraft(const replication::ReplicaInfo& info) { return IsFragment(info.chunk) && !IsVerified(info.accepted); }

// A tombstone shows that its file was deleted, and a promise alone holds nothing.
bool MayBeWanted(const replication::ReplicaInfo& info) { return !info.tombstone && info.length != 0 && !IsDraft(info); }

}  // namespace

ReplicaAudit::ReplicaAudit(const Deps& deps)
    : deps_(deps),
      strays_(deps_.options.max_unknown_replicas),
      finding_(deps_.time.clock(), deps_.timers, [this] { return FindMissing(); }),
      comparison_({deps_.options, deps_.time, deps_.timers, deps_.meta, deps_.commander, deps_.log.store()}, ComparisonHooks()) {}

RangeComparison::Hooks ReplicaAudit::ComparisonHooks() {
  return {
      .suspect = [this](ServerId server, ChunkId chunk) { return Find(WholeChunkOf(chunk), server) != nullptr; },
      .listed = [this](ServerId server, const replication::ReplicaInfo& info) { Compare(server, info, /*reported=*/true); },
      .absent =
          [this](ServerId server, ChunkId chunk) {
            if (ShouldHave(server, chunk)) Ask(WholeChunkOf(chunk), server);
          },
      .congested = [this](ServerId server) { return Congested(server) || deps_.spares_wait(server); },
      .usable =
          [this](ServerId server) {
            deps_.servers.Find(server)->reported = true;
            deps_.repair.OnServerReported(server);
          },
      .next_chunk = [this] { return deps_.ids.chunks_next(); },
  };
}

bool ReplicaAudit::Congested(ServerId server) const { return Unanswered(server) >= kMaxAsked; }

bool ReplicaAudit::Unsure(ServerId id) const {
  const auto report = reports_.find(id);
  if (report == reports_.end()) return false;
  const ServerInfo& server = *deps_.servers.Find(id);
  return report->second.outdated || (server.lost_disk() && (!server.reported || comparison_.Running(id)));
}

uint64_t ReplicaAudit::ReplicasToCompare() const {
  uint64_t left = 0;
  for (const auto& [id, server] : deps_.servers.all()) {
    if (comparison_.Running(id)) left += server.chunks() - std::min(server.chunks(), comparison_.Compared(id));
  }
  return left;
}

bool ReplicaAudit::AllCopiesKnown(ChunkId chunk) {
  if (!comparison_.TakeOutOfTurn(chunk, [&](ServerId server) { Ask(chunk, server); })) return false;
  return std::ranges::none_of(unknown_, [&](const auto& asked) { return comparison_.Running(asked.first) && asked.second.contains(chunk); });
}

void ReplicaAudit::ForgetAnswers(ServerId server) {
  comparison_.Stop(server);
  differences_.erase(server);
  differing_.erase(server);
  unknown_.erase(server);
  strays_.ForgetServer(server);
}

void ReplicaAudit::OnRegistered(ServerId server) {
  ForgetAnswers(server);
  Report& report = reports_[server];
  report = Report();
  report.cursor = ChunkCursor(server);
  report.registered = deps_.ids.NextEpoch();
  report.chunks_below = deps_.ids.chunks_next().value();
}

void ReplicaAudit::OnDown(ServerId server) {
  ForgetAnswers(server);
  reports_.erase(server);
}

void ReplicaAudit::OnDiskFailed(ServerId server) {
  const auto it = reports_.find(server);
  if (it == reports_.end()) return;
  it->second.outdated = true;
  if (!it->second.complete) return;
  it->second.chunks_below = deps_.ids.chunks_next().value();
  it->second.cursor = ChunkCursor(server);
}

void ReplicaAudit::OnSealed(ChunkId chunk, ServerId server, Epoch epoch) {
  // A server takes writes beside a bad block, so its seal says nothing about that.
  const ReplicaDifference* known = Find(chunk, server);
  if (known != nullptr && known->condition == ReplicaCondition::kCorrupt) return Ask(chunk, server);
  Clear(chunk, server);
  const auto report = reports_.find(server);
  if (report == reports_.end()) return;
  // The chunk may have been open, and so passed over, when its disk turned read-only.
  const bool read_only = std::ranges::any_of(deps_.servers.Find(server)->disks, &proto::DiskInfo::read_only);
  if (epoch < report->second.registered || read_only) Ask(chunk, server);
}

void ReplicaAudit::OnReport(ServerId server, const proto::ReplicaReport& report) {
  auto it = reports_.find(server);
  if (it == reports_.end() || it->second.complete) return;
  if (report.by_digests()) {
    it->second.complete = true;
    if (!it->second.outdated) it->second.chunks_below = 0;  // the comparison finds what is missing
    return comparison_.Start(server);
  }
  for (const proto::ReplicaInfoProto& replica : report.replicas()) {
    const replication::ReplicaInfo info = FromProto(replica);
    it->second.seen.insert(info.chunk);
    Compare(server, info, /*reported=*/true);
  }
  if (!report.last()) return;
  it->second.complete = true;
  deps_.servers.Find(server)->reported = true;
  deps_.forgotten.OnReported(server);
  CAIRN_LOG(Info, "{} reported {} replicas", ToString(server), it->second.seen.size());
}

void ReplicaAudit::Compare(ServerId server, const replication::ReplicaInfo& info, bool reported) {
  const ChunkId chunk = WholeChunkOf(info.chunk);
  auto record = ChunkRecordOf(deps_.meta, chunk);
  if (info.read_only && (!record || !IsRecordedCopy(*record, server, info.chunk))) return;  // it can be neither a spare nor erased
  deps_.forms.OnCopy(server, info, record ? &*record : nullptr);
  if (!record) {
    deps_.restore_report.OnUnknownReplica(info);
    if (chunk.value() >= deps_.ids.chunks_reserved_below()) {
      CAIRN_LOG(Error, "{} holds chunk {}, which this cluster never allocated; it is left alone",
                ToString(server), ToString(chunk));
      return;
    }
    if (deps_.meta.Get(Family::kServerChunks, keys::ServerChunk(server, info.chunk))) {
      // Deleting a chunk takes it from this list, too: the record was lost, and what is here may be acknowledged data.
      CAIRN_LOG(Error, "{} holds chunk {}, whose record is lost; it is kept, see cairn fsck --repair", ToString(server),
                ToString(chunk));
      return;
    }
    if (MayBeWanted(info)) strays_.Found(server, info.chunk);
    // A session that is still missing may bring its unrecorded tail back, so wait for the end of the grace
    // period.
    const bool waits = deps_.options.rules.Hold(ServiceRule::kUnknownIsKept);
    Postpone({server, info}, waits ? deps_.sessions.GraceLeft(deps_.time.now()) +
                                         deps_.options.delete_grace_ms * kNanosPerMilli
                                   : 0);
    return;
  }
  if (!IsRecordedCopy(*record, server, info.chunk)) {  // also of a chunk that is being deleted: only its members are told to erase it
    deps_.copy_outside(server, info, *record);
    Postpone({.server = server, .info = info, .returned = reported}, kSurplusFirstNanos);
    return;
  }
  if (record->state() == proto::CHUNK_DELETING) {
    deps_.erasure.Add(chunk, deps_.pipeline.log_index());
    return;
  }
  deps_.forgotten.OnReplica(server, info, *record);
  // Its writer or its recovery looks after it, in an epoch above any tombstone; an abort would fence them.
  if (record->state() != proto::CHUNK_SEALED) {
    if (info.corrupt) Note(chunk, server, ReplicaCondition::kCorrupt, kBadBlock);  // which a writer need not meet
    return;
  }
  const Stamp sealed = FromProto(record->sealed());
  // A report is as old as its beginning, and answers to commands overtake it: what it says against a copy is asked again.
  if (reported && (info.accepted < sealed || Find(chunk, server) != nullptr)) return Ask(chunk, server);
  if (info.tombstone && !info.read_only) deps_.deletes.AbortStray(chunk, server);
  if (info.corrupt) {
    Note(chunk, server, ReplicaCondition::kCorrupt, kBadBlock);
  } else if (info.accepted == sealed) {
    // A holder does not know what a decoder found. The repair reads the fragment, and decides.
    const ReplicaDifference* known = Find(chunk, server);
    if (IsCoded(*record) && known != nullptr && known->condition == ReplicaCondition::kCorrupt) return;
    if (info.read_only) return Note(chunk, server, ReplicaCondition::kReadOnly, "its disk takes no more writes");
    Clear(chunk, server);
    if (!IsCarrier(*record, server)) AddCarrier(chunk, sealed, server);
  } else if (info.accepted < sealed || IsCoded(*record)) {
    Note(chunk, server, ReplicaCondition::kStale,
         "accepted " + ToString(info.accepted) + ", but the recorded version is " + ToString(sealed));
  }
}

bool ReplicaAudit::ShouldHave(ServerId server, ChunkId stored) {
  const ChunkId chunk = WholeChunkOf(stored);
  auto record = ChunkRecordOf(deps_.meta, chunk);
  if (!record) return false;
  if (record->state() == proto::CHUNK_DELETING) {  // nothing there to erase any more
    deps_.erasure.Add(chunk, deps_.pipeline.log_index());
    return false;
  }
  return record->state() == proto::CHUNK_SEALED && IsRecordedCopy(*record, server, stored);
}

void ReplicaAudit::Missing(ServerId server, ChunkId stored) {
  if (ShouldHave(server, stored)) Note(WholeChunkOf(stored), server, ReplicaCondition::kMissing, "the server does not have it");
}

void ReplicaAudit::Note(ChunkId chunk, ServerId server, ReplicaCondition condition, std::string detail) {
  auto [it, inserted] = differences_[server].try_emplace(chunk);
  if (inserted || it->second.condition != condition) {
    deps_.history.Add(chunk, deps_.time.wall(), ToString(server) + " is " + ConditionName(condition) + ": " + detail);
  }
  differing_[server].Insert(chunk);
  it->second = {condition, std::move(detail)};
  if (deps_.restore_report.active()) NoteIfGoneSinceBackup(chunk);
  deps_.repair.Look(chunk);
}

void ReplicaAudit::NoteGoneChunksOf(InodeId file, uint64_t first_slot) {
  while (!deps_.timers.RoundIsSpent()) {
    const std::vector<ChunkAt> page = ChunksOfInode(ShownReader(deps_.meta), file, first_slot, kAuditPage);
    for (const ChunkAt& at : page) NoteIfGoneSinceBackup(at.chunk);
    if (page.size() < kAuditPage) return;
    first_slot = page.back().index + 1;
  }
  deps_.timers.At(deps_.time.now(), [this, file, first_slot] { NoteGoneChunksOf(file, first_slot); });
}

void ReplicaAudit::NoteIfGoneSinceBackup(ChunkId chunk) {
  const auto record = ChunkRecordOf(deps_.meta, chunk);
  if (!record || deps_.forms.PendingSince(chunk)) return;
  const auto without = std::count_if(record->members().begin(), record->members().end(), [&](uint32_t member) {
    const ReplicaDifference* difference = Find(chunk, ServerId(member));
    return difference != nullptr && difference->condition != ReplicaCondition::kCorrupt;
  });
  if (2 * without > record->members_size()) deps_.restore_report.OnChunkGone(*record);
}

bool ReplicaAudit::Audited(ServerId server) const {
  const auto report = reports_.find(server);
  const auto asked = unknown_.find(server);
  return report != reports_.end() && report->second.complete && report->second.chunks_below == 0 &&
         !comparison_.Running(server) && (asked == unknown_.end() || asked->second.empty());
}

const ReplicaDifference* ReplicaAudit::Find(ChunkId chunk, ServerId server) const {
  auto it = differences_.find(server);
  if (it == differences_.end()) return nullptr;
  auto difference = it->second.find(chunk);
  return difference == it->second.end() ? nullptr : &difference->second;
}

void ReplicaAudit::Clear(ChunkId chunk, ServerId server) {
  auto it = differences_.find(server);
  if (it != differences_.end() && it->second.erase(chunk) != 0) differing_[server].Erase(chunk);
}

KnownDamage ReplicaAudit::Damage() const {
  KnownDamage damage{.copies = differing_};
  for (const auto& [id, server] : deps_.servers.all()) {
    if (Unsure(id)) damage.unsure.insert(id);
  }
  return damage;
}

bool ReplicaAudit::AddCarrier(ChunkId chunk, Stamp stamp, ServerId server) {
  auto record = ChunkRecordOf(deps_.meta, chunk);
  if (!record) return false;
  proto::LogCommand command;
  auto* report = command.mutable_report_carriers();
  report->set_chunk(chunk.value());
  *report->mutable_stamp() = ToProto(stamp);
  for (uint32_t carrier : record->carriers()) {
    if (ServerId(carrier) != server && Find(chunk, ServerId(carrier)) == nullptr)
      report->add_carriers(carrier);
  }
  report->add_carriers(server.value());
  return deps_.pipeline.Apply(command).ok();
}

void ReplicaAudit::ForgetChunk(ChunkId chunk) {
  for (auto& [server, differences] : differences_) {
    if (differences.erase(chunk) != 0) differing_[server].Erase(chunk);
  }
}

void ReplicaAudit::OnDamage(ServerId server, const proto::DamageReport& damage) {
  const ChunkId stored(damage.chunk());
  if (IsFragment(stored) && damage.holder() != 0) server = ServerId(damage.holder());  // its repair begins with a check
  auto record = ChunkRecordOf(deps_.meta, WholeChunkOf(stored));
  if (!record || !IsRecordedCopy(*record, server, stored)) return;
  CAIRN_LOG(Warning, "{}: chunk {} is damaged at byte {}: {}", ToString(server),
            ToString(ChunkId(damage.chunk())), damage.offset(), damage.detail());
  Note(WholeChunkOf(stored), server, ReplicaCondition::kCorrupt,
       "block at byte " + std::to_string(damage.offset()) + " failed its checksum: " + damage.detail());
}

void ReplicaAudit::OnWrongContent(ChunkId chunk, ServerId server, std::string detail) {
  const auto record = ChunkRecordOf(deps_.meta, chunk);
  if (record && IsMember(*record, server)) Note(chunk, server, ReplicaCondition::kCorrupt, std::move(detail));
}

void ReplicaAudit::OnTrouble(ChunkId chunk, ServerId server, Epoch epoch, const Status& status) {
  auto record = ChunkRecordOf(deps_.meta, chunk);
  if (!record || !IsMember(*record, server) || status.ok()) return;
  if (status.code() == StatusCode::kCorrupt && !IsCoded(*record)) {  // a decoder may fail through no fault of its fragment
    Note(chunk, server, ReplicaCondition::kCorrupt, "a reader found: " + status.message());
  } else if (record->state() == proto::CHUNK_OPEN) {
    // Its writer goes on without it: out of this epoch until a sync. What was said of an earlier epoch is settled.
    if (epoch != Epoch(record->epoch())) return;
    if (deps_.servers.IsUp(server)) {
      Note(chunk, server, ReplicaCondition::kStale, "dropped by its writer: " + status.ToString());
    }
  } else {
    Query(chunk, server);
  }
}

void ReplicaAudit::LookForSurplus(ChunkId stored, ServerId server) {
  const auto record = ChunkRecordOf(deps_.meta, WholeChunkOf(stored));
  if (!record || !IsRecordedCopy(*record, server, stored)) QueryStored(stored, server);
}

void ReplicaAudit::Discard(ChunkId stored, ServerId server) {
  Postpone({.server = server, .info = {.chunk = stored}, .discarded = true}, kDiscardNanos);
}

void ReplicaAudit::LookForBytes(ChunkId chunk, ServerId server) {
  if (!deps_.servers.IsUp(server)) return;  // it reports what it has when it is back
  proto::ChunkCommand command;
  command.set_chunk(chunk.value());
  command.mutable_query();
  deps_.commander.Send(server, std::move(command), deps_.time.now() + deps_.options.command_timeout_ms * kNanosPerMilli,
                       [this, chunk, server](const CommandOutcome& outcome) {
                         if (!outcome.answered) {
                           deps_.timers.At(deps_.time.now() + kAskAgainNanos,
                                           [this, chunk, server] { LookForBytes(chunk, server); });
                         } else if (outcome.has_info && outcome.info.accepted != Stamp{}) {
                           OnAnswer(chunk, server, outcome);
                         }
                       });
}

void ReplicaAudit::Ask(ChunkId chunk, ServerId server) {
  if (deps_.servers.IsUp(server) && unknown_[server].insert(chunk).second) Query(chunk, server);
}

bool ReplicaAudit::Unknown(ChunkId chunk, ServerId server) const {
  const auto it = unknown_.find(server);
  return it != unknown_.end() && it->second.contains(chunk);
}

void ReplicaAudit::Query(ChunkId chunk, ServerId server) { QueryStored(StoredIdAt(deps_.meta, chunk, server), server); }

void ReplicaAudit::QueryStored(ChunkId chunk, ServerId server) {
  if (!deps_.servers.IsUp(server)) return;
  proto::ChunkCommand command;
  command.set_chunk(chunk.value());
  command.mutable_query();
  deps_.commander.Send(server, std::move(command), deps_.time.now() + deps_.options.command_timeout_ms * kNanosPerMilli,
                       [this, chunk, server](const CommandOutcome& outcome) { OnAnswer(chunk, server, outcome); });
}

void ReplicaAudit::OnAnswer(ChunkId stored, ServerId server, const CommandOutcome& outcome) {
  const ChunkId chunk = WholeChunkOf(stored);
  bool unknown = Unknown(chunk, server);
  if (unknown && stored != StoredIdAt(deps_.meta, chunk, server)) {  // this answers for another form
    Query(chunk, server);
    unknown = false;
  }
  const StatusCode code = outcome.status.code();
  const bool read_only = outcome.info.read_only && outcome.info.accepted != Stamp{};
  const bool has = outcome.answered && (outcome.status.ok() || read_only) && outcome.has_info;
  const bool has_not = outcome.answered && code == StatusCode::kUnknownChunk;
  const bool disk_failed = outcome.answered && code == StatusCode::kIoError && unknown;  // nor did it report the chunk
  if (has || has_not || disk_failed) {
    if (unknown) unknown_[server].erase(chunk);
    if (!has) return Missing(server, stored);
    replication::ReplicaInfo info = outcome.info;
    info.chunk = stored;
    return Compare(server, info);
  }
  if (!unknown) return;
  // Too busy, or its answer was lost: nothing is known yet, and no report will say it.
  deps_.timers.At(deps_.time.now() + kAskAgainNanos, [this, chunk, server] {
    if (!Unknown(chunk, server)) return;
    if (ShouldHave(server, StoredIdAt(deps_.meta, chunk, server))) return Query(chunk, server);
    unknown_[server].erase(chunk);
  });
}

void ReplicaAudit::Postpone(Later copy, int64_t delay_ns) {
  if (!postponed_.emplace(copy.server, copy.info.chunk).second) return;
  copy.not_before_ns = deps_.time.now() + delay_ns;
  later_.push_back(copy);
  if (later_.size() <= kMaxLater) return;
  const Later& oldest = later_.front();
  const auto first = left_out_.try_emplace(oldest.server, oldest.info.chunk).first;
  first->second = std::min(first->second, oldest.info.chunk);
  postponed_.erase({oldest.server, oldest.info.chunk});
  later_.pop_front();
}

// A server that was away for long brings back more than can be kept in mind.
void ReplicaAudit::ListLeftOut() {
  if (listing_ || left_out_.empty() || later_.size() > kMaxLater / 2 || deps_.time.now() < list_again_ns_) return;
  const auto [server, from] = *left_out_.begin();
  proto::ChunkCommand command;
  command.set_chunk(from.value() - 1);  // those after it
  command.mutable_list()->set_max_replicas(kListPage);
  listing_ = true;
  deps_.commander.Send(server, std::move(command), deps_.time.now() + deps_.options.command_timeout_ms * kNanosPerMilli,
                       [this, server = server, from = from](const CommandOutcome& outcome) {
                         listing_ = false;
                         const auto left = left_out_.find(server);
                         if (left == left_out_.end() || left->second < from) return;  // more fell out meanwhile: from there again
                         if (!outcome.status.ok() && deps_.servers.IsUp(server)) {
                           list_again_ns_ = deps_.time.now() + kSurplusRetryNanos;
                           return;
                         }
                         // One that is down reports everything when it is back.
                         if (!outcome.status.ok() || outcome.listed.size() < kListPage) {
                           left_out_.erase(left);
                         } else {
                           left->second = ChunkId(outcome.listed.back().chunk.value() + 1);
                         }
                         for (const replication::ReplicaInfo& info : outcome.listed) {
                           const auto record = ChunkRecordOf(deps_.meta, WholeChunkOf(info.chunk));
          if (!record || !IsRecordedCopy(*record, server, info.chunk)) Compare(server, info, /*reported=*/true);
                         }
                       });
}

void ReplicaAudit::Erase(const Later& copy, Epoch epoch, bool quarantine, const std::string& why) {
  const ChunkId chunk = copy.info.chunk;
  CAIRN_LOG(Info, "{} erases chunk {}: {}", ToString(copy.server), ToString(chunk), why);
  const std::string what = IsFragment(chunk) ? " of fragment " + std::to_string(PositionOf(chunk)) : "";
  deps_.history.Add(WholeChunkOf(chunk), deps_.time.wall(), ToString(copy.server) + " erases its copy" + what + ": " + why);
  deps_.forms.OnErasing(copy.server, chunk);
  proto::ChunkCommand command;
  command.set_chunk(chunk.value());
  command.mutable_erase()->set_epoch(epoch.value());
  command.mutable_erase()->set_quarantine(quarantine);
  deps_.commander.Send(copy.server, std::move(command), deps_.time.now() + deps_.options.command_timeout_ms * kNanosPerMilli,
                       [this, copy](const CommandOutcome& outcome) {
                         if (outcome.status.ok() || outcome.status.code() == StatusCode::kUnknownChunk) return;
                         if (outcome.answered && outcome.status.code() == StatusCode::kIoError)
                           return;  // its disk failed: until it reports again
                         CAIRN_LOG(Warning, "{} did not erase chunk {}: {}", ToString(copy.server), ToString(copy.info.chunk),
                                   outcome.status.ToString());
                         Postpone(copy, kSurplusRetryNanos);
                       });
}

void ReplicaAudit::EraseStray(const Later& copy) {
  const bool none_held = strays_.Held(copy.server).empty();
  if (!MayBeWanted(copy.info) || strays_.MayErase(copy.server, copy.info.chunk, copy.info.length, deps_.time.now())) {
    Erase(copy, deps_.ids.NextEpoch(), !copy.info.tombstone && !copy.discarded && !IsDraft(copy.info), "it belongs to no file");
  } else if (none_held) {
    deps_.events.Add(
        Severity::kWarning, "quarantine.held",
        ToString(copy.server) + " has many replicas that belong to no file; they are kept until `cairn quarantine approve`",
        {.server = copy.server});
  }
}

std::unordered_set<ChunkId> ReplicaAudit::ToBeErased(ServerId server) const {
  std::unordered_set<ChunkId> chunks;
  for (const Later& later : later_) {
    if (later.server == server) chunks.insert(later.info.chunk);
  }
  return chunks;
}

bool ReplicaAudit::InWork(ChunkId chunk) const {
  return deps_.reconfigurations.AtWork(chunk) || deps_.repair.Busy(chunk) || deps_.converting(chunk) || deps_.forms.PendingSince(chunk);
}

uint32_t ReplicaAudit::CurrentMembers(ChunkId chunk, const proto::ChunkRecord& record) const {
  return std::ranges::count_if(record.members(), [&](uint32_t member) {
    const ServerId id(member);
    const auto report = reports_.find(id);
    if (report == reports_.end() || !report->second.complete || report->second.chunks_below != 0)
      return false;
    return !comparison_.Running(id) && IsCarrier(record, id) && deps_.servers.IsUp(id) &&
           Find(chunk, id) == nullptr && !Unknown(chunk, id);
  });
}

SurplusFacts ReplicaAudit::FactsOfSurplus(const Later& copy, const proto::ChunkRecord& record) const {
  const ChunkId chunk = WholeChunkOf(copy.info.chunk);
  const CopyAge age = AgeOfCopy(copy.info, record, deps_.options.rules);
  SurplusFacts facts{
      .age = age,
      .sealed = record.state() == proto::CHUNK_SEALED,
      .in_work = InWork(chunk),
      .record_may_lag = age == CopyAge::kNewer && deps_.forgotten.MayGoBehind(chunk, record),
      .returned = copy.returned,
      .in_the_way = IsFragment(copy.info.chunk) && copy.info.accepted > FromProto(record.sealed()),
      .current_members = CurrentMembers(chunk, record),
      .replicas = record.replicas(),
      .write_quorum = record.write_quorum()};
  if (IsCoded(record)) {
    facts.data_fragments = MembersToRead(record);
    if (!deps_.options.rules.Hold(ServiceRule::kNewFormIsWhole)) facts.current_members = facts.replicas;
  } else if (const auto policy = PolicyOfChunk(deps_.meta, record); policy.ok()) {
    // A chunk that had no more members than a lower N asks for needed no new configuration, and has the old N
    // on record.
    facts.replicas = std::min(facts.replicas, policy->replicas());
  }
  return facts;
}

void ReplicaAudit::Tick() {
  finding_.Run();
  comparison_.Tick();
  ListLeftOut();
  const size_t count = std::min(later_.size(), kLaterPerTick);
  for (size_t i = 0; i < count; ++i) {
    Later later = std::move(later_.front());
    later_.pop_front();
    const ChunkId chunk = later.info.chunk;
    const bool up = deps_.servers.IsUp(later.server);  // it reports again when it is back
    if (up && later.not_before_ns > deps_.time.now()) {
      later_.push_back(std::move(later));
      continue;
    }
    postponed_.erase({later.server, chunk});
    if (up) SettleCopy(later);
    if (i >= kLeastLaterPerTick && deps_.timers.RoundIsSpent()) break;
  }
}

void ReplicaAudit::SettleCopy(const Later& copy) {
  const ChunkId chunk = WholeChunkOf(copy.info.chunk);
  const auto record = ChunkRecordOf(deps_.meta, chunk);
  // The record of a deleted chunk stays for as long as a member is down. Copies elsewhere do not wait for that, except after a
  // restore: the record may be that of a fork which was under way at the backup, and which its file will adopt.
  const bool deleted = record && record->state() == proto::CHUNK_DELETING && !IsRecordedCopy(*record, copy.server, copy.info.chunk) &&
                       !AdoptionIsOpen(deps_.meta);
  if (record && !deleted) {
    strays_.Forget(copy.server, copy.info.chunk);
    if (!IsRecordedCopy(*record, copy.server, copy.info.chunk)) return SettleSurplus(copy, *record);
    if (record->state() == proto::CHUNK_DELETING) deps_.erasure.Add(chunk, deps_.pipeline.log_index());
    return;
  }
  // A delete that is not on disk yet could come back, and so could the record with what clients still have of the log.
  const bool may_return = deps_.pipeline.durable_index() < deps_.pipeline.committed_index() || deps_.pipeline.local_write_in_flight() ||
                          deps_.log.tail_may_be_missing();
  const StrayFacts facts{
      .record_may_return = may_return && deps_.options.rules.Hold(ServiceRule::kUnknownIsKept),
      .file_may_adopt = SlotMayAdopt(deps_.meta, chunk, copy.info.lineage.inode, copy.info.lineage.index)};
  if (JudgeStray(facts) == CopyVerdict::kKeep)
    return Postpone(copy, facts.record_may_return ? 0 : kSurplusFirstNanos);
  EraseStray(copy);
}

void ReplicaAudit::SettleSurplus(const Later& copy, const proto::ChunkRecord& record) {
  deps_.forms.OnCopy(copy.server, copy.info, &record);  // the record may have changed its form
  const auto now = ChunkRecordOf(deps_.meta, WholeChunkOf(copy.info.chunk));
  const SurplusFacts facts = now ? FactsOfSurplus(copy, *now) : SurplusFacts{};
  const CopyVerdict verdict = JudgeSurplus(facts);
  if (verdict == CopyVerdict::kKeep) return KeepSurplus(copy, record);
  if (verdict == CopyVerdict::kReadmit) {
    if (!deps_.readmit(copy.server, copy.info)) Postpone(copy, kSurplusRetryNanos);
    return;
  }
  // A fresh epoch: a copy that was made, or an attempt that was given up, had it promise more than the record's. Whoever makes it a
  // member again does so in a higher one.
  Erase(copy, deps_.ids.NextEpoch(), verdict == CopyVerdict::kQuarantine,
        facts.age == CopyAge::kNewer ? "it is newer than the record, which others confirm"
                                     : "surplus: the chunk has all its copies elsewhere");
}

void ReplicaAudit::KeepSurplus(const Later& copy, const proto::ChunkRecord& record) {
  // Repair remembers only so many spares, and this may be the last copy.
  const auto lacks_it = [&](uint32_t member) {
    return !deps_.servers.IsUp(ServerId(member)) || Find(copy.info.chunk, ServerId(member)) != nullptr;
  };
  if (IsFragment(copy.info.chunk) || IsCoded(record)) {
    deps_.copy_outside(copy.server, copy.info, record);
  } else if (record.state() != proto::CHUNK_DELETING && copy.info.accepted >= FromProto(record.sealed()) &&
             std::ranges::all_of(record.members(), lacks_it)) {
    QueryStored(copy.info.chunk, copy.server);
  }
  const bool soon = copy.discarded && deps_.converting(WholeChunkOf(copy.info.chunk));
  Postpone(copy, soon ? kDiscardNanos : kSurplusRetryNanos);
}

bool ReplicaAudit::FindMissing() {
  const auto found = std::find_if(reports_.begin(), reports_.end(), [this](const auto& entry) {
    return entry.second.complete && entry.second.chunks_below != 0 && !Congested(entry.first);
  });
  if (found == reports_.end()) return false;
  const ServerId server = found->first;
  Report& report = found->second;
  for (ChunkId chunk : report.cursor.NextPage(deps_.meta, kAuditPage)) {
    if (!IsFragment(chunk) && chunk.value() >= report.chunks_below) {
      report.cursor = ChunkCursor(server, FragmentId({}, 0));
      return true;
    }
    // A report is as old as its beginning: the server may have been given the chunk since, by a recovery or by its writer.
    if ((report.outdated || !report.seen.contains(chunk)) && ShouldHave(server, chunk)) Ask(WholeChunkOf(chunk), server);
  }
  if (report.cursor.done()) {
    report.seen = {};
    report.chunks_below = 0;  // done
    report.outdated = false;
    deps_.repair.OnServerReported(server);
  }
  return true;
}

}  // namespace cairn::master
