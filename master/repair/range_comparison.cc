#include "master/repair/range_comparison.h"

#include <algorithm>
#include <utility>

#include "common/log.h"
#include "common/metrics/metrics.h"
#include "common/replication/range_digest.h"
#include "master/runtime/options.h"
#include "master/runtime/round_clock.h"
#include "master/runtime/timers.h"
#include "master/state/chunk_queries.h"

namespace cairn::master {
namespace {

constexpr ChunkId kHighestChunk{UINT64_MAX};
constexpr int64_t kComparisonSliceNanos = 2 * kNanosPerMilli;
constexpr int64_t kPausePerWork = 4;
constexpr int64_t kLongestComparisonPauseNanos = 100 * kNanosPerMilli;
constexpr int64_t kUsableAfterNanos = kNanosPerSecond;
constexpr int64_t kRangeRetryNanos = kNanosPerSecond;
constexpr size_t kMaxOutOfTurn = 100'000;

metrics::Counter* RangeCounter(metrics::Registry* registry, const char* result) {
  if (registry == nullptr) return nullptr;
  return &registry->GetCounter("cairn_master_replica_ranges_total",
                               "Ranges of replicas that were compared with a chunkserver by digest",
                               {{"result", result}});
}

metrics::Counter* ListedCounter(metrics::Registry* registry) {
  if (registry == nullptr) return nullptr;
  return &registry->GetCounter("cairn_master_replicas_listed_total",
                               "Replicas that chunkservers listed because no matching digest covered them");
}

// The answer moves the cursor, so a wrong one could skip chunks or never end.
Status CheckListing(const CommandOutcome& answer, ChunkId after, ChunkId through) {
  for (const replication::ReplicaInfo& replica : answer.listed) {
    if (replica.chunk <= after || replica.chunk > through)
      return {StatusCode::kMalformed, "it listed chunk " + ToString(replica.chunk) + " out of order"};
    after = replica.chunk;
  }
  return answer.status;
}

}  // namespace

RangeComparison::RangeComparison(const Deps& deps, Hooks hooks)
    : deps_(deps),
      hooks_(std::move(hooks)),
      matching_(RangeCounter(deps.options.metrics, "matching")),
      differing_(RangeCounter(deps.options.metrics, "differing")),
      listed_(ListedCounter(deps.options.metrics)) {}

void RangeComparison::Start(ServerId server) {
  Stop(server);
  Pass& pass = passes_[server];
  pass.number = ++last_pass_;
  pass.started_ns = deps_.time.now();
  pass.first_new = hooks_.next_chunk();
  ReadRange(server, pass);
}

void RangeComparison::Stop(ServerId server) {
  passes_.erase(server);
  std::erase(ready_, server);
}

void RangeComparison::Tick() {
  for (auto& [server, pass] : passes_) {
    // Not only in its turn: that may wait for repair, or for a starved master, while its replicas count as
    // down.
    const bool answers = pass.ranges != 0 || (pass.answer && pass.answer->answered);
    if (answers && deps_.time.now() - pass.started_ns >= kUsableAfterNanos &&
        !std::exchange(pass.usable, true))
      hooks_.usable(server);
    if (!pass.resume_ns || deps_.time.now() < *pass.resume_ns) continue;
    pass.resume_ns.reset();
    Schedule(server);
  }
}

bool RangeComparison::InBackground() const {
  return std::ranges::any_of(passes_,
                             [](const auto& entry) { return entry.second.usable && !entry.second.failing; });
}

bool RangeComparison::TakeOutOfTurn(ChunkId chunk, const std::function<void(ServerId)>& ask) {
  for (auto& [server, pass] : passes_) {
    if (chunk <= pass.cursor || pass.out_of_turn.contains(chunk)) continue;
    if (pass.out_of_turn.size() >= kMaxOutOfTurn) return false;
    pass.out_of_turn.insert(chunk);
    ask(server);
  }
  return true;
}

void RangeComparison::Schedule(ServerId server) {
  ready_.push_back(server);
  if (!std::exchange(armed_, true)) deps_.timers.At(deps_.time.now(), [this] { Work(); });
}

// Unlike Slices, this adds up its time over rounds: each answer brings only a little work.
void RangeComparison::Work() {
  const Clock& clock = deps_.time.clock();
  while (!ready_.empty() && spent_ns_ < kComparisonSliceNanos) {
    const ServerId server = ready_.front();
    ready_.pop_front();
    const int64_t begin_ns = clock.NowNanos();
    Step(server, passes_.at(server));
    spent_ns_ += clock.NowNanos() - begin_ns;
    if (deps_.timers.RoundIsSpent()) {
      deps_.timers.At(deps_.time.now(), [this] { Work(); });
      return;
    }
  }
  armed_ = spent_ns_ >= kComparisonSliceNanos;
  if (!armed_) return;
  const int64_t paced_ns =
      std::min(kPausePerWork * std::exchange(spent_ns_, 0), kLongestComparisonPauseNanos);
  const int64_t pause_ns = deps_.time.overloaded() ? kLongestComparisonPauseNanos : paced_ns;
  deps_.timers.At(clock.NowNanos() + pause_ns, [this] { Work(); });
}

void RangeComparison::Step(ServerId server, Pass& pass) {
  const std::optional<CommandOutcome> answer = std::exchange(pass.answer, std::nullopt);
  if (!answer) return ReadRange(server, pass);

  const Status status = CheckListing(*answer, pass.cursor, pass.through);
  if (status.ok()) {
    TakeRange(server, pass, *answer);
  } else if (!pass.failing) {
    CAIRN_LOG(Warning, "the replicas of {} cannot be compared: {}; trying again", ToString(server),
              status.ToString());
  }
  pass.failing = !status.ok();

  const int64_t age_ns = deps_.time.now() - pass.started_ns;
  const bool complete = pass.cursor == kHighestChunk;
  // A refusal counts too: one hung disk must not take the server's other disks out of service.
  const bool usable = complete || (answer->answered && age_ns >= kUsableAfterNanos);
  const bool became_usable = usable && !std::exchange(pass.usable, true);
  if (complete) {
    CAIRN_LOG(Info, "{} compared {} ranges in {} and listed {} replicas", ToString(server), pass.ranges,
              FormatSeconds(age_ns), pass.listed);
    passes_.erase(server);
  } else if (pass.failing) {
    pass.resume_ns = deps_.time.now() + kRangeRetryNanos;
  } else {
    ReadRange(server, pass);
  }
  if (became_usable) hooks_.usable(server);
}

void RangeComparison::ReadRange(ServerId server, Pass& pass) {
  if (hooks_.congested(server)) {
    pass.resume_ns = deps_.time.now();
    return;
  }
  // New chunks need no comparison, and might be created faster than they are compared.
  if (pass.cursor >= pass.first_new)
    pass.cursor = std::max(pass.cursor, ChunkId(hooks_.next_chunk().value() - 1));
  reader_.Read(server, pass.cursor, kRangeChunks,
               [this, server, number = pass.number](const RangeReader::Range& range) {
                 const auto current = passes_.find(server);
                 if (current != passes_.end() && current->second.number == number)
                   SendRange(server, current->second, range);
               });
}

void RangeComparison::SendRange(ServerId server, Pass& pass, const RangeReader::Range& range) {
  pass.recorded.clear();
  for (const RecordedReplica& replica : range) pass.recorded.push_back(replica.chunk);
  pass.through = pass.recorded.size() == kRangeChunks ? pass.recorded.back() : kHighestChunk;
  pass.excluded.clear();

  proto::ChunkCommand command;
  command.set_chunk(pass.cursor.value());
  proto::ListCommand* list = command.mutable_list();
  list->set_max_replicas(kMaxListed);
  list->set_through(pass.through.value());
  std::vector<replication::ReplicaInfo> expected;
  for (const auto& [chunk, stamp] : range) {
    if (stamp && !hooks_.suspect(server, chunk)) {
      expected.push_back({.chunk = chunk, .accepted = *stamp});
    } else {
      pass.excluded.push_back(chunk);
      list->add_excluded(chunk.value());
    }
  }
  list->set_digest(replication::RangeDigest(expected));
  deps_.commander.Send(server, std::move(command),
                       deps_.time.now() + deps_.options.command_timeout_ms * kNanosPerMilli,
                       [this, server, number = pass.number](const CommandOutcome& outcome) {
                         const auto current = passes_.find(server);
                         if (current == passes_.end() || current->second.number != number) return;
                         current->second.answer = outcome;
                         Schedule(server);
                       });
}

void RangeComparison::TakeRange(ServerId server, Pass& pass, const CommandOutcome& answer) {
  pass.cursor = answer.listed.size() < kMaxListed ? pass.through : answer.listed.back().chunk;
  pass.out_of_turn.erase(pass.out_of_turn.begin(), pass.out_of_turn.upper_bound(pass.cursor));
  ++pass.ranges;
  pass.listed += answer.listed.size();
  if (listed_ != nullptr) {
    (answer.digest_matches ? matching_ : differing_)->Add();
    listed_->Add(answer.listed.size());
  }
  for (const replication::ReplicaInfo& replica : answer.listed) hooks_.listed(server, replica);
  for (const ChunkId chunk : answer.digest_matches ? pass.excluded : pass.recorded) {
    if (chunk > pass.cursor) break;
    if (!std::ranges::binary_search(answer.listed, chunk, {}, &replication::ReplicaInfo::chunk))
      hooks_.absent(server, chunk);
  }
}

}  // namespace cairn::master
