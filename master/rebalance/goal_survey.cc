#include "master/rebalance/goal_survey.h"

#include <algorithm>
#include <cmath>
#include <utility>

#include "master/state/chunks/cold.h"

namespace cairn::master {
namespace {

constexpr size_t kSampledInAll = 8192;
constexpr size_t kSampledPerStep = 8;
constexpr size_t kSpreadPerStep = 64;
constexpr size_t kMostSpreadRounds = 200;
constexpr double kStillLevels = 1e-5;  // of the highest level
constexpr double kSameLevel = 1e-3;

// The last id of the same kind. The store has no backward scan.
uint64_t LastChunkLike(const MetaReader& reader, ServerId server, uint64_t known) {
  constexpr int kIdBits = 56;
  for (uint64_t step = uint64_t{1} << kIdBits; step != 0; step /= 2) {
    for (const ChunkId next : ChunkCursor(server, ChunkId(known + step - 1)).NextPage(reader, 1)) {
      if (next.value() >> kIdBits == known >> kIdBits) known = next.value();
    }
  }
  return known;
}

}  // namespace

GoalSurvey::GoalSurvey(const MetaReader& reader, const MoveFinder& finder, const BalanceScope& scope,
                       BalanceModel* model)
    : reader_(reader), finder_(finder), scope_(scope), model_(*model) {
  for (const auto& [id, use] : model->use()) {
    levels_[id] = {static_cast<double>(use.used), static_cast<double>(use.used),
                   static_cast<double>(use.capacity)};
    highest_ratio_ = std::max(highest_ratio_, levels_[id].ratio());
    unsampled_.push_back(id);
  }
}

bool GoalSurvey::Step() {
  if (scope_.limits_files()) return false;  // a sample may miss all of them, so the goal stays the mean
  if (!unsampled_.empty()) {
    Sample();
    return true;
  }
  for (size_t count = 0; !groups_.empty() && spread_ < kMostSpreadRounds * groups_.size(); ++count) {
    if (count == kSpreadPerStep) return true;
    change_ = std::max(change_, Spread(groups_[spread_ % groups_.size()]));
    if (++spread_ % groups_.size() == 0 && std::exchange(change_, 0) <= kStillLevels * highest_ratio_) break;
  }
  Finish();
  return false;
}

void GoalSurvey::BeginRange(ChunkId first) {
  const ServerId server = unsampled_.back();
  const size_t steps = kSampledInAll / levels_.size() / kSampledPerStep / (IsFragment(first) ? 8 : 1) + 1;
  sampled_through_ = first.value() - 1;
  range_end_ = LastChunkLike(reader_, server, first.value());
  ChunkCursor dense(server, first);
  dense.NextPage(reader_, steps * kSampledPerStep);
  stride_ = (range_end_ - std::min(range_end_, dense.position().value())) / steps;
}

void GoalSurvey::Sample() {
  const ServerId server = unsampled_.back();
  std::vector<ChunkId> sample =
      ChunkCursor(server, ChunkId(sampled_through_)).NextPage(reader_, kSampledPerStep);
  // Chunks that were written since the range began must not keep the survey going.
  if (!sample.empty() && range_end_ != 0 && sample.front().value() > range_end_)
    sample = ChunkCursor(server, ChunkId(range_end_ | UINT64_MAX >> 8)).NextPage(reader_, 1);
  if (sample.empty()) return EndServer();
  if (sample.front().value() > range_end_) return BeginRange(sample.front());
  std::erase_if(sample, [this](ChunkId stored) { return stored.value() > range_end_; });
  // They also stand for those that are skipped.
  const uint64_t through = std::min(range_end_, sample.back().value() + stride_);
  const double weight = static_cast<double>(through - sampled_through_) /
                        static_cast<double>(sample.back().value() - sampled_through_);
  sampled_through_ = through;
  for (const ChunkId stored : sample) {
    const auto found = finder_.Examine(WholeChunkOf(stored), scope_);
    if (!found || !found->on_compared_disks) continue;
    const bool moves = found->obstacle == MoveObstacle::kNone;
    bytes_by_targets_[moves ? model_.Reach(server, found->chunk) : std::vector<ServerId>()] +=
        weight * static_cast<double>(found->group.bytes);
  }
}

void GoalSurvey::EndServer() {
  const ServerId server = unsampled_.back();
  double sampled = 0;
  for (const auto& [targets, bytes] : bytes_by_targets_) sampled += bytes;
  for (const auto& [targets, bytes] : std::exchange(bytes_by_targets_, {})) {
    if (targets.empty() || bytes == 0) continue;
    Group& group = groups_.emplace_back();
    group.emplace_back(&levels_[server], levels_[server].before * bytes / sampled);
    for (const ServerId target : targets) group.emplace_back(&levels_[target], 0);
    goals_[server].reach.insert(targets.begin(), targets.end());
  }
  sampled_through_ = range_end_ = 0;
  unsampled_.pop_back();
}

double GoalSurvey::Spread(Group& group) {
  double bytes = 0;
  for (const auto& [level, share] : group) {
    level->bytes -= share;
    bytes += share;
  }
  std::ranges::sort(group, {}, [](const auto& member) { return member.first->ratio(); });
  double capacity = 0;
  for (const auto& [level, share] : group) {
    if (capacity != 0 && level->ratio() >= bytes / capacity) break;
    bytes += level->bytes;
    capacity += level->capacity;
  }
  double change = 0;
  for (auto& [level, share] : group) {
    const double now = std::max(0.0, bytes / capacity * level->capacity - level->bytes);
    change = std::max(change, std::abs(now - std::exchange(share, now)) / level->capacity);
    level->bytes += now;
  }
  return change;
}

void GoalSurvey::Finish() {
  std::multimap<double, ServerId> by_ratio;
  for (const auto& [id, level] : levels_) by_ratio.emplace(level.ratio(), id);
  size_t pool = 0;
  double last = 0;
  for (const auto& [ratio, id] : by_ratio) {
    if (ratio - std::exchange(last, ratio) > kSameLevel * highest_ratio_) ++pool;
    goals_[id].pool = pool;
    goals_[id].gain_bytes = levels_[id].bytes - levels_[id].before;
  }
  model_.SetGoals(goals_);
}

}  // namespace cairn::master
