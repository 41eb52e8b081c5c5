#include "master/cold/cold_keeper.h"

#include <fmt/format.h>

#include "common/backoff.h"
#include "common/escape.h"
#include "master/chunks/altered_chunks.h"
#include "master/chunks/form_adoption.h"
#include "master/cold/cooler.h"
#include "master/cold/form_switch.h"
#include "master/cold/warmer.h"
#include "master/log/commit_pipeline.h"
#include "master/log/event_log.h"
#include "master/repair/copy_slots.h"
#include "master/repair/repair_manager.h"
#include "master/runtime/options.h"
#include "master/runtime/round_clock.h"
#include "master/runtime/timers.h"
#include "master/servers/cold_placement.h"
#include "master/servers/server_registry.h"
#include "master/servers/spread.h"
#include "master/state/chunks/chunk_files.h"
#include "master/state/queries.h"
#include "master/store/feature_level.h"

namespace cairn::master {
namespace {

constexpr size_t kColdScanPage = 32;
constexpr size_t kMaxDueChunks = 10'000;
constexpr size_t kColdTriesPerTick = 64;
constexpr size_t kDisksPerConversion = 4;
constexpr int64_t kRestPerConversion = 5;  // times what it took
constexpr int64_t kLongestConversionRestNanos = 5 * kNanosPerSecond;
constexpr int64_t kPassNanosPerChunk = kNanosPerMilli;
constexpr Backoff<int64_t> kConversionBackoff{2 * kNanosPerSecond, 3600 * kNanosPerSecond};

// The chunk was in use.
bool IsHarmless(const Status& outcome) { return outcome.code() == StatusCode::kConflict; }

// Each server yields only to its own clients, but those of one host share its processors.
size_t ConversionsAtOnce(const ServerRegistry& servers) {
  size_t disks = 0;
  std::map<std::string_view, size_t> by_host;
  for (const auto& [id, server] : servers.all()) {
    if (!server.up) continue;
    disks += WorkingDisks(server);
    size_t& slots = by_host[server.host_id];
    slots = std::max({slots, size_t{1}, WorkingDisks(server) / kDisksPerConversion});
  }
  size_t of_hosts = 0;
  for (const auto& [host, slots] : by_host) of_hosts += slots;
  return std::max<size_t>(1, std::min(disks / kDisksPerConversion, of_hosts));
}

}  // namespace

ColdKeeper::ColdKeeper(const Deps& deps)
    : deps_(deps),
      scanning_(deps.time.clock(), deps.timers, [this] { return ScanOn(); }),
      feeding_(deps.time.clock(), deps.timers, [this] { return FeedOn(); }),
      walking_(deps.time.clock(), deps.timers, [this] { return WalkOn(); }) {}

void ColdKeeper::Tick() {
  if (!deps_.repair.settled() || !deps_.meta.Get(Family::kMeta, kColdUsedKey)) return;
  walking_.Run();
  if (!cursor_ && (deps_.time.now() >= next_pass_ns_ || passes_owed_ > 0)) cursor_.emplace();
  if (cursor_) scanning_.Run();
  feeding_.Run();
  meter_.Update(deps_.time.now(), std::max(left_, left_in_pass_));
  StartConversions();
}

void ColdKeeper::OnPolicyChanged(InodeId top) {
  if (!deps_.meta.Get(Family::kMeta, kColdUsedKey)) return;
  top == kRootInode ? Recount() : walks_.Add(top);
  setbacks_.clear();
}

bool ColdKeeper::WalkOn() {
  if (walks_.done() || deps_.time.overloaded()) return false;
  for (const ChunkId chunk : walks_.NextPage(deps_.meta, kColdScanPage)) {
    const auto record = ChunkRecordOf(deps_.meta, chunk);
    if (!record || record->state() == proto::CHUNK_DELETING) continue;
    const ColdGoal goal = ColdGoalOf(deps_.meta, *record, deps_.options.min_coded_bytes);
    const Need need = NeedOf(chunk, *record, goal);
    const bool converts = need == Need::kCooling || need == Need::kWarming;
    const bool kept = !goal.kept.empty() && deps_.time.TimeNow().seconds() >= goal.due_seconds;
    // While others wait to be converted, this one may have been counted among them.
    walk_met_cold_ |= converts || kept || IsCoded(*record) || left_ + left_in_pass_ > 0;
    if (need == Need::kAgeing) Age(chunk, *record);
    if (converts && due_.size() < QueueCapacity()) due_.insert(chunk);  // the recount finds the rest
  }
  if (walks_.done() && std::exchange(walk_met_cold_, false)) Recount();
  return !walks_.done();
}

void ColdKeeper::Age(ChunkId chunk, const proto::ChunkRecord& record) {
  (void)LogFormChange(deps_.pipeline,
                      FormChange(proto::ChangeFormCmd::AGE, chunk, record, {}));  // or in the next pass
}

ColdKeeper::Need ColdKeeper::NeedOf(ChunkId chunk, const proto::ChunkRecord& record,
                                    const ColdGoal& goal) const {
  if (record.state() != proto::CHUNK_SEALED) return Need::kNothing;
  if (IsCoded(record)) {
    if (goal.code != CodeOf(record.stripe())) return Need::kWarming;
    // Servers have left for good, and only replicas can be whole again.
    const auto leaves = [this](uint32_t holder) {
      const ServerInfo* server = deps_.servers.Find(ServerId(holder));
      return server == nullptr || server->mode == proto::SERVER_REMOVED ||
             server->mode == proto::SERVER_DRAINING;
    };
    const bool homeless = std::any_of(record.holders().begin(), record.holders().end(), leaves) &&
                          !CheckColdFits(goal.policy, deps_.servers).ok();
    return homeless && deps_.repair.PlanOf(chunk, record).stuck ? Need::kWarming : Need::kNothing;
  }
  if (goal.deleted) return Need::kNothing;
  if (!goal.wanted) return record.aged() ? Need::kAgeing : Need::kNothing;
  if (deps_.time.TimeNow().seconds() < goal.due_seconds) return Need::kNothing;
  if (goal.code.data != 0) return Need::kCooling;
  return record.aged() || goal.policy.cold().storage_class().empty() ? Need::kNothing : Need::kAgeing;
}

Levels ColdKeeper::GivenUp(const proto::ChunkRecord& record, const ColdGoal& goal) const {
  const std::vector<ServerId> holders(record.members().begin(), record.members().end());
  return deps_.spread.Exposed(holders, CodeOf(record.stripe()).form()) &
         deps_.spread.Attainable(Spread::Pool::Of(goal.policy), WarmForm(goal.policy));
}

bool ColdKeeper::ScanOn() {
  if (!cursor_ || deps_.time.overloaded()) return false;
  for (const ChunkId chunk : cursor_->NextPage(deps_.meta, kColdScanPage)) {
    const auto record = ChunkRecordOf(deps_.meta, chunk);
    if (record && record->state() != proto::CHUNK_DELETING) Survey(chunk, *record);
  }
  if (!cursor_->done()) return true;
  cursor_.reset();
  counted_ = std::exchange(counting_, {});
  passes_owed_ = std::max(passes_owed_ - 1, 0);
  left_ = std::exchange(left_in_pass_, 0);
  next_pass_ns_ = deps_.time.now() + kNanosPerSecond +
                  static_cast<int64_t>(CountersOf(deps_.meta).chunks) * kPassNanosPerChunk;
  std::erase_if(setbacks_, [this](const auto& each) {
    return deps_.time.now() > each.second.retry_ns + 3600 * kNanosPerSecond;
  });
  return false;
}

void ColdKeeper::Survey(ChunkId chunk, const proto::ChunkRecord& record) {
  const ColdGoal goal = ColdGoalOf(deps_.meta, record, deps_.options.min_coded_bytes);
  const uint64_t bytes = AllocatedBytes(record);
  if (IsCoded(record)) {
    const uint64_t stored = BytesOfStripe(record.stripe());
    counting_.set_coded_chunks(counting_.coded_chunks() + 1);
    counting_.set_data_bytes(counting_.data_bytes() + bytes);
    counting_.set_stored_bytes(counting_.stored_bytes() + stored);
    counting_.set_saved_bytes(counting_.saved_bytes() +
                              static_cast<int64_t>(bytes * goal.policy.replicas() - stored));
    if (const Levels levels = GivenUp(record, goal); levels != 0) {
      counting_.set_exposed_chunks(counting_.exposed_chunks() + 1);
      if (counting_.exposure().empty())
        counting_.set_exposure(fmt::format("one {}, such as in {}", LevelName(levels),
                                           EscapeInvalidUtf8(PathOfChunk(deps_.meta, record))));
    }
  } else if (!goal.kept.empty() && deps_.time.TimeNow().seconds() >= goal.due_seconds) {
    counting_.set_kept_chunks(counting_.kept_chunks() + 1);
  }
  switch (NeedOf(chunk, record, goal)) {
    case Need::kNothing:
      return;
    case Need::kAgeing:
      return Age(chunk, record);
    case Need::kCooling:
      counting_.set_cooling_chunks(counting_.cooling_chunks() + 1);
      counting_.set_cooling_bytes(counting_.cooling_bytes() + bytes);
      break;
    case Need::kWarming:
      counting_.set_warming_chunks(counting_.warming_chunks() + 1);
      break;
  }
  ++left_in_pass_;
  if (const auto setback = setbacks_.find(chunk); setback != setbacks_.end()) {
    if (counting_.problem().empty() && !IsHarmless(setback->second.why))
      counting_.set_problem(EscapeInvalidUtf8(PathOfChunk(deps_.meta, record) +
                                              " cannot be converted: " + setback->second.why.message()));
    if (deps_.time.now() < setback->second.retry_ns) return;
  }
  if (due_.contains(chunk)) return;
  if (feed_cursor_) {
    feed_again_ |= chunk <= feed_cursor_->position() && !deps_.forms.Running(chunk);
  } else if (due_.size() < QueueCapacity()) {
    due_.insert(chunk);
  } else {
    feed_cursor_.emplace(ServerId{}, ChunkId(chunk.value() - 1));
  }
}

size_t ColdKeeper::QueueCapacity() const {
  return std::min(kMaxDueChunks, deps_.options.repair_queue_capacity);
}

bool ColdKeeper::FeedOn() {
  if (!feed_cursor_ || due_.size() >= QueueCapacity() || deps_.time.overloaded()) return false;
  for (const ChunkId chunk : feed_cursor_->NextPage(deps_.meta, kColdScanPage)) {
    const auto record = ChunkRecordOf(deps_.meta, chunk);
    if (!record || record->state() != proto::CHUNK_SEALED) continue;
    const Need need = NeedOf(chunk, *record, ColdGoalOf(deps_.meta, *record, deps_.options.min_coded_bytes));
    if (need == Need::kCooling || need == Need::kWarming) due_.insert(chunk);
  }
  if (!feed_cursor_->done()) return true;
  feed_cursor_.reset();
  if (std::exchange(feed_again_, false)) feed_cursor_.emplace();
  return false;
}

void ColdKeeper::StartConversions() {
  if (deps_.time.overloaded()) return;
  const RepairCounters repair = deps_.repair.counters();
  if (repair.below_quorum > repair.stuck && repair.running > 0) return;
  const size_t limit = due_.empty() ? 0 : ConversionsAtOnce(deps_.servers);
  std::erase_if(rests_until_ns_, [this](int64_t until_ns) {
    return deps_.time.now() >= until_ns || !ClientsAreServed(deps_.servers);
  });
  if (limit != 0) room_.Update(deps_.time.now());
  for (size_t tries = 0; tries < kColdTriesPerTick && running_ + rests_until_ns_.size() < limit &&
                         !due_.empty() && room_.HasRoom();
       ++tries)
    Convert(due_.extract(due_.begin()).value());
}

void ColdKeeper::Convert(ChunkId chunk) {
  const auto record = ChunkRecordOf(deps_.meta, chunk);
  if (!record || deps_.forms.Running(chunk)) return;
  if (setbacks_.contains(chunk) && deps_.time.now() < setbacks_.at(chunk).retry_ns) return;
  const ColdGoal goal = ColdGoalOf(deps_.meta, *record, deps_.options.min_coded_bytes);
  const Need need = NeedOf(chunk, *record, goal);
  if (need != Need::kCooling && need != Need::kWarming) return;
  const auto done = [this, chunk, need, began_ns = deps_.time.now()](const Status& outcome) {
    --running_;
    NoteOutcome(chunk, outcome);
    if (!outcome.ok()) return;
    if (left_ > 0) --left_;
    if (left_in_pass_ > 0 && cursor_ && chunk <= cursor_->position()) --left_in_pass_;
    const int64_t rest_ns =
        std::min(kRestPerConversion * (deps_.time.now() - began_ns), kLongestConversionRestNanos);
    rests_until_ns_.push_back(deps_.time.now() + rest_ns);
    if (need == Need::kWarming)
      due_.insert(chunk);  // for another code, before all the others take the space of replicas too
    StartConversions();
    if (running_ == 0 && due_.empty())
      next_pass_ns_ = std::min(next_pass_ns_, deps_.time.now() + (next_pass_ns_ - deps_.time.now()) / 10);
  };
  const Status started = need == Need::kCooling ? deps_.cooler.Start(chunk, *record, goal, done)
                                                : deps_.warmer.Start(chunk, Warmer::Purpose::kPolicy, done);
  if (started.ok()) {
    ++running_;
    room_.Add(chunk, *record, deps_.time.now());
  } else if (setbacks_.size() < kMaxDueChunks || setbacks_.contains(chunk)) {
    setbacks_[chunk].why = started;
    setbacks_[chunk].retry_ns = deps_.time.now();
  }
}

void ColdKeeper::NoteOutcome(ChunkId chunk, const Status& outcome) {
  if (outcome.ok() || IsHarmless(outcome)) {
    setbacks_.erase(chunk);
    return;
  }
  if (setbacks_.size() >= kMaxDueChunks) setbacks_.erase(setbacks_.begin());
  Setback& setback = setbacks_[chunk];
  setback.why = outcome;
  setback.retry_ns = deps_.time.now() + kConversionBackoff.After(setback.failures++);
  if (deps_.time.now() < next_event_ns_) return;
  next_event_ns_ = deps_.time.now() + 60 * kNanosPerSecond;
  deps_.events.Add(Severity::kWarning, "cold.failed",
                   "chunk " + ToString(chunk) + " stays as it is: " + outcome.message(), {.chunk = chunk});
}

void ColdKeeper::FillStatus(proto::StatusResponse* status) const {
  if (!deps_.adoption.empty() && FeatureLevel(deps_.meta) < kColdFeatureLevel)
    status->add_warnings(
        "chunks were erasure-coded after the restored backup: run `cairn feature-level raise` to get them "
        "back");
  if (!deps_.meta.Get(Family::kMeta, kColdUsedKey)) return;
  *status->mutable_cold() = counted_;
  meter_.AddTo("cooling", status);
  if (passes_owed_ > 0 || !walks_.done()) status->set_scanning(true);
  if (!counted_.problem().empty()) status->add_warnings(counted_.problem());
  if (counted_.exposed_chunks() != 0)
    status->add_warnings(
        fmt::format("unlike replicas, {} coded chunks would be unreadable without {}: add servers elsewhere, "
                    "or parities to cold_code",
                    counted_.exposed_chunks(), counted_.exposure()));
}

std::string ColdKeeper::Explain(ChunkId chunk, const proto::ChunkRecord& record) const {
  const ColdGoal goal = ColdGoalOf(deps_.meta, record, deps_.options.min_coded_bytes);
  const ColdCode code = CodeOf(record.stripe());
  std::string text = IsCoded(record) ? fmt::format("coded as {}{}: {} bytes for {} of data", code.Text(),
                                                   code.compressed ? " with zstd" : "",
                                                   BytesOfStripe(record.stripe()), AllocatedBytes(record))
                                     : "replicas";
  const Need need = NeedOf(chunk, record, goal);
  if (deps_.forms.Running(chunk)) return text + "; it is being converted";
  if (need == Need::kCooling || need == Need::kWarming)
    return text + "; it waits to be converted" +
           (setbacks_.contains(chunk) ? ": " + setbacks_.at(chunk).why.message()
                                      : ", in its turn and after urgent repairs");
  if (!goal.kept.empty()) return fmt::format("{}; it is not coded because {}", text, goal.kept);
  if (const int64_t left = goal.due_seconds - deps_.time.TimeNow().seconds(); left > 0)
    return fmt::format("{}; it becomes cold in {} h {} min", text, (left + 59) / 3600, (left + 59) / 60 % 60);
  if (IsCoded(record)) {
    const Levels levels = GivenUp(record, goal);
    return levels == 0 ? text
                       : fmt::format("{}; it does not survive the loss of every {}", text, LevelName(levels));
  }
  text += "; it is not coded because ";
  if (!goal.wanted) return text + "its policy has no cold_after";
  return text +
         (goal.code.data == 0 ? "its policy has no cold_code" : "it is being written, deleted or recovered");
}

}  // namespace cairn::master
