#include "master/cold/warmer.h"

#include <fmt/format.h>

#include "master/chunks/altered_chunks.h"
#include "master/cold/form_switch.h"
#include "master/log/commit_pipeline.h"
#include "master/log/event_log.h"
#include "master/log/id_allocator.h"
#include "master/repair/stripes.h"
#include "master/runtime/options.h"
#include "master/runtime/round_clock.h"
#include "master/runtime/scheduler.h"
#include "master/runtime/term.h"
#include "master/servers/chunk_placer.h"
#include "master/servers/cold_placement.h"
#include "master/servers/commander.h"
#include "master/servers/policy_fit.h"
#include "master/servers/server_registry.h"
#include "master/servers/spare_room.h"
#include "master/sessions/lease_broker.h"
#include "master/sessions/session_sender.h"
#include "master/state/chunks/chunk_files.h"

namespace cairn::master {
namespace {

constexpr size_t kMaxWarmings = 16'384;
// A change of policy leaves each server room for so many chunks, for writers and for coding again.
constexpr uint64_t kSpareChunks = 8;
// A failure is the answer for this long, so that retries do not keep the disks busy.
constexpr int64_t kWarmingPauseNanos = 500 * kNanosPerMilli;

}  // namespace

struct Warmer::Job {
  ChunkId chunk;
  Purpose purpose;
  Converted done;
  proto::ChunkRecord record;
  Epoch epoch;
  uint32_t write_quorum = 0;
  std::string storage_class;
  std::vector<ServerId> members;
  std::vector<ServerId> carriers;
  std::vector<ServerId> unfit;            // also in the attempts just before
  std::map<ServerId, uint64_t> decoding;  // with Commander::ForkAdvances as last seen
  std::map<OperationId, SessionId> waiters;
  Status failure{StatusCode::kNoQuorum, "its new servers do not answer"};
  int64_t advanced_ns = 0;
  int64_t quorum_ns = 0;
  int64_t finished_ns = 0;
};

Status Warmer::Start(ChunkId chunk, Purpose purpose, Converted done) {
  const auto job = std::make_shared<Job>(Job{.chunk = chunk, .purpose = purpose, .done = std::move(done)});
  if (const JobPtr earlier = jobs_.contains(chunk) ? jobs_.at(chunk) : nullptr) {
    if (earlier->finished_ns == 0)
      earlier->failure = {StatusCode::kConflict, "a writer or an operator has taken over"};
    earlier->carriers.clear();
    Finish(earlier);
    job->unfit = earlier->unfit;
  }
  job->record = ChunkRecordOf(deps_.pipeline.reader(), chunk).value_or(proto::ChunkRecord());
  if (!IsCoded(job->record) || jobs_.size() >= kMaxWarmings)
    return {StatusCode::kConflict, "it cannot be converted to replicas now; try again"};
  CAIRN_RETURN_IF_ERROR(deps_.forms.CheckUndisputed(chunk, job->record));
  CAIRN_RETURN_IF_ERROR(ChooseMembers(*job));
  jobs_[chunk] = job;
  deps_.forms.Begin(chunk);
  Send(job);
  return Status::Ok();
}

Status Warmer::ChooseMembers(Job& job) const {
  const MetaReader& meta = deps_.pipeline.reader();
  CAIRN_ASSIGN_OR_RETURN(const proto::Policy warm, WarmPolicyOfChunk(meta, job.record));
  CAIRN_ASSIGN_OR_RETURN(const proto::Policy cold, PolicyOfChunk(meta, job.record));
  job.write_quorum = deps_.options.rules.Hold(ServiceRule::kWarmingNeedsQuorum) ? warm.write_quorum() : 1;
  const uint64_t room = job.record.stripe().data_bytes() +
                        (job.purpose == Purpose::kPolicy ? kSpareChunks * warm.chunk_bytes() : 0);
  const auto suits = [&](const PlacementServer& server) {
    if (job.purpose != Purpose::kPolicy) return server.spills || server.free_bytes >= room;
    return server.free_bytes >= room && deps_.room.MayFill(server.server, job.record.stripe().data_bytes());
  };
  const auto place = [&](const proto::Policy& policy, const std::vector<ServerId>& avoid) {
    job.storage_class = policy.storage_class();
    job.members = PlaceCopies(policy, deps_.servers, {.replicas = warm.replicas(), .exclude = avoid}, suits,
                              deps_.seeds.NextSeed());
    return job.members.size();
  };
  if (job.purpose != Purpose::kWriter && place(cold, job.unfit) == warm.replicas()) return Status::Ok();
  // A change of policy can wait for room; half-done, it would take the space of both forms.
  const uint32_t needed = job.purpose == Purpose::kPolicy ? warm.replicas() : job.write_quorum;
  if (place(warm, job.unfit) >= needed || place(warm, {}) >= needed) return Status::Ok();
  auto all = deps_.servers.ForPlacement(warm.storage_class(), ServersOf(warm));
  for (PlacementServer& server : all) server.full |= !suits(server);
  const auto placed =
      PlaceForWriter({.replicas = warm.replicas(), .write_quorum = needed, .domain = FailureDomainOf(warm)},
                     all, deps_.servers, meta, job.chunk.value());
  if (job.purpose == Purpose::kWriter && placed.ok()) {
    job.members = *placed;
    return Status::Ok();
  }
  const auto up = std::ranges::count_if(
      all, [](const PlacementServer& server) { return server.up && server.accepting && server.in_class; });
  const bool full = std::ranges::any_of(
      all, [&](const PlacementServer& server) { return server.up && server.in_class && !suits(server); });
  return {full && std::cmp_greater_equal(up, needed) ? StatusCode::kNoSpace : StatusCode::kNoQuorum,
          fmt::format(
              "{} of the {} servers required are up and have room for a replica; free space or add servers",
              job.members.size(), needed)};
}

void Warmer::Send(const JobPtr& job) {
  proto::StripeLayout layout = deps_.stripes.Locate(job->chunk);
  const bool salvage = job->purpose == Purpose::kAcceptedLoss;
  for (auto& source : *layout.mutable_sources()) {
    if (salvage && !deps_.servers.IsUp(ServerId(source.server()))) source.Clear();
  }
  job->epoch = deps_.ids.NextEpoch();
  job->advanced_ns = deps_.time.now();
  const auto order = ColdOrder(salvage ? proto::ColdCommand::SALVAGE : proto::ColdCommand::DECODE,
                               job->record, std::move(layout), job->epoch,
                               job->purpose == Purpose::kPolicy ? proto::COPY_BACKGROUND : proto::COPY_NOW);
  for (const ServerId member : job->members) {
    job->decoding[member] = deps_.commander.ForkAdvances(member);
    deps_.room.Take(member, job->record.stripe().data_bytes());
    deps_.commander.TellClass(deps_.servers.Find(member), job->chunk, job->storage_class);
    deps_.commander.Send(member, order, deps_.time.now() + deps_.options.sync_timeout_ms * kNanosPerMilli,
                         std::bind_front(&Warmer::OnAnswer, this, job, member));
    if (salvage) {  // two could salvage different bytes, so repair copies the one
      job->write_quorum = 1;
      break;
    }
  }
}

Status Warmer::Await(ChunkId chunk, const Operation& request) {
  const JobPtr job = jobs_.contains(chunk) ? jobs_.at(chunk) : nullptr;
  const bool ended = job != nullptr && job->finished_ns != 0;
  Status status = ended ? job->failure : Status::Ok();
  if (job == nullptr || job->purpose == Purpose::kPolicy ||
      (ended && deps_.time.now() > job->finished_ns + kWarmingPauseNanos))
    status = Start(chunk, Purpose::kWriter, [](const Status&) {});
  if (status.ok()) {
    jobs_.at(chunk)->waiters[request.id] = request.session;
    return status;
  }
  const StatusCode code = status.code() == StatusCode::kCorrupt ? StatusCode::kDamaged : status.code();
  return {
      code == StatusCode::kDamaged || code == StatusCode::kNoSpace ? code : StatusCode::kNoQuorum,
      "chunk " + ToString(chunk) + " is erasure-coded and must become replicas first: " + status.message()};
}

void Warmer::OnAnswer(const JobPtr& job, ServerId server, const CommandOutcome& outcome) {
  job->decoding.erase(server);
  if (job->finished_ns != 0) {  // a late replica becomes a carrier, or is erased
    deps_.forms.Begin(job->chunk);
    return deps_.forms.End(job->chunk, {{job->chunk, server}}, [] {});
  }
  if (outcome.status.ok()) {
    job->carriers.push_back(server);
    if (job->carriers.size() == job->write_quorum) job->quorum_ns = deps_.time.now();
  } else {
    job->failure = outcome.status.WithContext(ToString(server));
    // Only a second refusal of one server says that there is no room elsewhere.
    if (outcome.refused_here && std::ranges::count(job->unfit, server) == 0) {
      job->unfit.push_back(server);
      job->failure = {StatusCode::kNoQuorum, job->failure.message()};
    }
  }
  if (job->decoding.empty()) Finish(job);
}

Status Warmer::TrySwitch(const Job& job) {
  if (job.carriers.size() < job.write_quorum) return job.failure;
  proto::ChangeFormCmd change = FormChange(proto::ChangeFormCmd::WARM, job.chunk, job.record, job.members);
  *change.mutable_stamp() = ToProto(Stamp{job.epoch, job.record.sealed().seq()});
  change.clear_carriers();
  for (const ServerId carrier : job.carriers) change.add_carriers(carrier.value());
  change.set_for_writer(job.purpose != Purpose::kPolicy);
  CAIRN_RETURN_IF_ERROR(deps_.forms.Switch(change, job.purpose == Purpose::kWriter
                                                       ? "decoded into replicas for a writer"
                                                       : "decoded into replicas"));
  if (job.purpose != Purpose::kAcceptedLoss) return Status::Ok();
  deps_.broker.RecallFilesOf(job.chunk, job.record);
  RenewGuidsOfSnapshots(deps_.pipeline, deps_.events, job.chunk, job.record, job.epoch);
  return Status::Ok();
}

void Warmer::Finish(const JobPtr& job) {
  if (job->finished_ns != 0) return;
  job->finished_ns = deps_.time.now();
  job->failure = TrySwitch(*job);
  if (job->failure.ok()) jobs_.erase(job->chunk);
  FormSwitch::Copies made;
  for (const ServerId member : job->members) made.emplace_back(job->chunk, member);
  deps_.forms.End(job->chunk, std::move(made), [this, job] {
    for (const auto& [waiter, session] : job->waiters) deps_.scheduler.Wake(waiter);
    job->done(job->failure);
  });
}

void Warmer::Watch(const JobPtr& job) {
  const int64_t now_ns = deps_.time.now();
  // Progress with any chunk counts, since this one may be queued behind it.
  bool advanced = false;
  for (auto& [server, seen] : job->decoding)
    advanced |=
        std::exchange(seen, deps_.commander.ForkAdvances(server)) != deps_.commander.ForkAdvances(server);
  if (advanced) {
    job->advanced_ns = now_ns;
    for (const auto& [waiter, session] : job->waiters) {
      proto::MasterMessage message;
      message.mutable_notice()->set_fork_advancing(true);
      deps_.to_sessions.Send(session, std::move(message));
      deps_.broker.OnFlushAdvancing(session);
    }
  }
  const bool stuck = now_ns - job->advanced_ns >= deps_.options.command_timeout_ms * kNanosPerMilli;
  if (!stuck && (job->quorum_ns == 0 || now_ns - job->quorum_ns < kWarmingPauseNanos)) return;
  for (const auto& [server, seen] : job->decoding) {
    if (std::ranges::count(job->unfit, server) == 0) job->unfit.push_back(server);
  }
  Finish(job);
}

void Warmer::Tick() {
  std::erase_if(jobs_, [this](const auto& each) {
    return each.second->finished_ns != 0 &&
           deps_.time.now() > each.second->finished_ns + 10 * kWarmingPauseNanos;
  });
  for (const auto& [chunk, job] : std::map(jobs_)) {
    if (job->purpose == Purpose::kWriter && job->finished_ns == 0) Watch(job);
  }
}

}  // namespace cairn::master
