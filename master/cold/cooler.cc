#include "master/cold/cooler.h"

#include <fmt/format.h>

#include "master/chunks/forgotten_writes.h"
#include "master/cold/form_switch.h"
#include "master/log/id_allocator.h"
#include "master/repair/repair_manager.h"
#include "master/runtime/options.h"
#include "master/runtime/round_clock.h"
#include "master/runtime/term.h"
#include "master/servers/cold_placement.h"
#include "master/servers/commander.h"
#include "master/servers/server_registry.h"
#include "master/servers/spare_room.h"
#include "master/servers/spread.h"
#include "master/state/chunks/chunk_files.h"

namespace cairn::master {

struct Cooler::Job {
  ChunkId chunk;
  proto::ChunkRecord record;
  Converted done;
  proto::Stripe stripe;
  std::vector<ServerId> holders;
  std::string storage_class;
  ServerId source;
  ServerId encoder;
  ServerId verifier;
  Stamp draft;
  size_t unanswered = 0;
  Status failure;
  std::string answer;
};

Status Cooler::CheckIdle(ChunkId chunk, const proto::ChunkRecord& record) const {
  CAIRN_RETURN_IF_ERROR(deps_.forms.CheckUndisputed(chunk, record));
  const auto written = [this](InodeId file) { return WriteLeaseOf(deps_.meta, file).has_value(); };
  if (record.shrink_pending() || deps_.repair.Busy(chunk) || !deps_.forgotten.SealIsLast(chunk, record) ||
      std::ranges::any_of(LiveFilesOfChunk(deps_.meta, record), written))
    return {StatusCode::kConflict, "its file is still open where it was written, or it is being repaired"};
  return Status::Ok();
}

// Returns the first, which is odd.
Epoch Cooler::TwoEpochs() {
  for (Epoch first = deps_.ids.NextEpoch();;) {
    const Epoch second = deps_.ids.NextEpoch();
    if (second.value() == VerifiedEpoch(first.value())) return first;
    first = second;
  }
}

Status Cooler::ChooseHolders(Job& job, const ColdGoal& goal, uint64_t seed) const {
  proto::Policy policy = OnColdClass(goal.policy);
  policy.clear_scatter_width();
  if (!deps_.options.rules.Hold(ServiceRule::kFragmentsAreApart)) policy.set_failure_domain("server");
  const Survival form = goal.code.form();
  const uint64_t bytes = AllocatedBytes(job.record) / form.needed;
  std::string_view advice;
  const auto suits = [&](const PlacementServer& server) {
    if (!server.up || server.free_bytes < bytes) return false;
    if (deps_.room.MayBorrow(server.server, bytes)) return true;
    advice = "; others would have to purge the trash (cairn trash purge)";
    return false;
  };
  job.storage_class = policy.storage_class();
  job.holders = PlaceCopies(policy, deps_.servers,
                            {.replicas = form.intact, .most_per_domain = form.losses()}, suits, seed);
  if (job.holders.size() < form.intact) {
    return {StatusCode::kUnavailable,
            fmt::format("the code {} needs {} {}s that are up and have room, and there are {}{}",
                        goal.code.Text(), form.intact, policy.failure_domain(), job.holders.size(), advice)};
  }
  const Levels exposed =
      deps_.spread.Exposed(job.holders, form) & deps_.spread.Attainable(Spread::Pool::Of(policy), form);
  if (exposed == 0) return Status::Ok();
  return {StatusCode::kUnavailable,
          fmt::format("one {} would get more than {} fragments, because servers elsewhere are down or full{}",
                      LevelName(exposed), form.losses(), advice)};
}

Status Cooler::ChooseEncoder(Job& job, const ColdCode& code) const {
  constexpr uint64_t kAmpleStripes = 16;
  const uint64_t bytes = AllocatedBytes(job.record) / code.data * code.fragments();
  job.encoder = job.source;
  if (deps_.room.MayFill(job.encoder, kAmpleStripes * bytes)) return Status::Ok();
  const auto room = [&](ServerId id) {
    const uint64_t free = deps_.servers.Find(id)->free_bytes("");
    return deps_.room.MayBorrow(id, bytes) && free >= bytes ? free - std::min(free - 1, deps_.room.Begun(id))
                                                            : 0;
  };
  for (const ServerId holder : job.holders) {
    const bool able = deps_.servers.Find(holder)->features.Has(Feature::kLeanCopies);
    if (able && room(holder) > room(job.encoder)) job.encoder = holder;
  }
  if (job.encoder == job.verifier) std::swap(job.source, job.verifier);
  if (room(job.encoder) != 0) return Status::Ok();
  return {
      StatusCode::kNoSpace,
      fmt::format("none of its servers has {} MiB to spare for encoding it; free space or purge the trash",
                  (bytes >> 20) + 1)};
}

Status Cooler::Start(ChunkId chunk, const proto::ChunkRecord& record, const ColdGoal& goal, Converted done) {
  CAIRN_RETURN_IF_ERROR(CheckIdle(chunk, record));
  const std::vector<MemberFacts> members = deps_.repair.FactsOf(chunk, record).members;
  if (members.empty() ||
      std::ranges::count(members, ReplicaCondition::kCurrent, &MemberFacts::condition) != std::ssize(members))
    return {StatusCode::kConflict, "its replicas are repaired first"};
  const auto job = std::make_shared<Job>(Job{.chunk = chunk, .record = record, .done = std::move(done)});
  const uint64_t seed = deps_.seeds.NextSeed();
  CAIRN_RETURN_IF_ERROR(ChooseHolders(*job, goal, seed));
  job->source = members[seed % members.size()].server;
  job->verifier = members[(seed % members.size() + 1) % members.size()].server;
  CAIRN_RETURN_IF_ERROR(ChooseEncoder(*job, goal.code));
  job->draft = {TwoEpochs(), record.sealed().seq()};
  job->stripe.set_data_fragments(goal.code.data);
  job->stripe.set_parity_fragments(goal.code.parity);
  job->stripe.set_compressed(goal.code.compressed);
  job->stripe.set_length(record.length());
  deps_.forms.Begin(chunk);
  for (size_t position = 0; position < job->holders.size(); ++position) {
    for (const ServerId server : {job->encoder, job->holders[position]})
      deps_.room.Take(server, AllocatedBytes(record) / goal.code.data);
    deps_.commander.TellClass(deps_.servers.Find(job->holders[position]), FragmentId(chunk, position),
                              job->storage_class);
  }
  proto::ChunkCommand encode = Order(*job, proto::ColdCommand::ENCODE, {});
  if (job->encoder != job->source)
    *encode.mutable_cold()->mutable_replica_source() =
        StripeLayoutAt(chunk, {}, {job->source}, deps_.servers).sources(0);
  Send(job, job->encoder, std::move(encode), &Cooler::Distribute);
  return Status::Ok();
}

proto::ChunkCommand Cooler::Order(const Job& job, proto::ColdCommand::Kind kind,
                                  const std::vector<ServerId>& sources) const {
  proto::StripeLayout layout = StripeLayoutAt(job.chunk, job.draft, sources, deps_.servers);
  *layout.mutable_stripe() = job.stripe;
  return ColdOrder(kind, job.record, std::move(layout), job.draft.epoch, proto::COPY_BACKGROUND);
}

void Cooler::Send(const JobPtr& job, ServerId server, proto::ChunkCommand command, Step next) {
  ++job->unanswered;
  const int64_t timeout_ms = deps_.servers.IsUp(server) ? deps_.options.sync_timeout_ms : 0;
  deps_.commander.Send(server, std::move(command), deps_.time.now() + timeout_ms * kNanosPerMilli,
                       [this, job, server, next](const CommandOutcome& outcome) {
                         if (job->failure.ok()) job->failure = outcome.status.WithContext(ToString(server));
                         job->answer = outcome.data;
                         if (--job->unanswered != 0) return;
                         if (!job->failure.ok()) return Finish(job, job->failure);
                         (this->*next)(job);
                       });
}

void Cooler::Distribute(const JobPtr& job) {
  const ColdCode code = CodeOf(job->stripe);
  if (!job->stripe.ParseFromString(job->answer) || CodeOf(job->stripe) != code ||
      job->stripe.length() != job->record.length())
    return Finish(
        job, {StatusCode::kMalformed, ToString(job->encoder) + " made another stripe than it was told to"});
  for (uint32_t position = 0; position < code.fragments(); ++position) {
    std::vector<ServerId> sources(code.fragments());
    sources[position] = job->encoder;
    proto::ChunkCommand fetch = Order(*job, proto::ColdCommand::FETCH, sources);
    fetch.mutable_cold()->set_position(position);
    Send(job, job->holders[position], std::move(fetch), &Cooler::Verify);
  }
}

void Cooler::Verify(const JobPtr& job) {
  if (!deps_.options.rules.Hold(ServiceRule::kStripeIsVerified)) return Confirm(job);
  Send(job, job->verifier, Order(*job, proto::ColdCommand::VERIFY, job->holders), &Cooler::Confirm);
}

void Cooler::Confirm(const JobPtr& job) {
  for (size_t position = 0; position < job->holders.size(); ++position) {
    proto::ChunkCommand command;
    command.set_chunk(FragmentId(job->chunk, position).value());
    command.mutable_begin()->set_epoch(VerifiedEpoch(job->draft.epoch.value()));
    *command.mutable_begin()->mutable_base() = ToProto(job->draft);
    command.mutable_begin()->set_durable(true);
    Send(job, job->holders[position], std::move(command), &Cooler::Switch);
  }
}

void Cooler::Switch(const JobPtr& job) { Finish(job, TrySwitch(*job)); }

Status Cooler::TrySwitch(const Job& job) {
  const proto::ChunkRecord now = ChunkRecordOf(deps_.meta, job.chunk).value_or(proto::ChunkRecord());
  const bool writers_win = deps_.options.rules.Hold(ServiceRule::kWritersBeatCooling);
  if (writers_win) CAIRN_RETURN_IF_ERROR(CheckIdle(job.chunk, now));
  const ColdGoal goal = ColdGoalOf(deps_.meta, now, deps_.options.min_coded_bytes);
  const bool apart = InDifferentDomains(goal.policy, deps_.servers, job.holders) ||
                     !deps_.options.rules.Hold(ServiceRule::kFragmentsAreApart);
  if (goal.code != CodeOf(job.stripe) || !apart)
    return {StatusCode::kConflict, "its policy or its servers have changed meanwhile"};
  proto::ChangeFormCmd change =
      FormChange(proto::ChangeFormCmd::COOL, job.chunk, writers_win ? job.record : now, job.holders);
  *change.mutable_stamp() = ToProto(Stamp{Epoch(VerifiedEpoch(job.draft.epoch.value())), job.draft.seq});
  *change.mutable_stripe() = job.stripe;
  return deps_.forms.Switch(change, fmt::format("coded as {} by {}, and verified by {}", goal.code.Text(),
                                                ToString(job.encoder), ToString(job.verifier)));
}

void Cooler::Finish(const JobPtr& job, const Status& outcome) {
  FormSwitch::Copies made;
  for (size_t position = 0; position < job->holders.size(); ++position) {
    for (const ServerId server : {job->encoder, job->holders[position]})
      made.emplace_back(FragmentId(job->chunk, position), server);
  }
  const auto now = ChunkRecordOf(deps_.meta, job->chunk);
  const bool overtaken = !outcome.ok() && (!now || now->epoch() != job->record.epoch());
  deps_.forms.End(
      job->chunk, std::move(made),
      std::bind_front(job->done,
                      overtaken ? Status(StatusCode::kConflict, "it has changed meanwhile") : outcome));
}

}  // namespace cairn::master
