#include "master/rebalance/rebalance_planner.h"

#include <algorithm>
#include <cmath>
#include <utility>

#include "master/placement/copysets.h"

namespace cairn::master {
namespace {

constexpr uint64_t kLooksBeyondSample = 100'000;

const char* ObstacleText(MoveObstacle obstacle) {
  switch (obstacle) {
    case MoveObstacle::kOutOfScope: return "are outside the scope, or not of the storage class that is being evened out";
    case MoveObstacle::kOwnClass: return "are evened out only among the disks of their storage class";
    case MoveObstacle::kNotSealed: return "are in use; try again later";
    case MoveObstacle::kHasCopy: return "already have a copy on every emptier server; add a server";
    case MoveObstacle::kFailureDomain: return "would get two copies in one failure domain; add space to its domain";
    case MoveObstacle::kLessSpread: return "would move closer to their other copies; add space beside it";
    case MoveObstacle::kStorageClass: return "need a storage class that no emptier server has; tag a disk with it, or add the server to their volume";
    case MoveObstacle::kNoSpace: return "find no free space on the emptier servers; add space";
    case MoveObstacle::kCopyset: return "would leave their copyset; raise scatter_width";
    case MoveObstacle::kTooLarge: return "are larger than the difference that is left";
    case MoveObstacle::kBusy: return "could not be moved at the time; try again later";
    case MoveObstacle::kNone: break;
  }
  return "";
}

}  // namespace

BalanceModel::BalanceModel(const std::vector<BalanceServer>& servers, double threshold_percent)
    : threshold_(threshold_percent / 100) {
  for (const BalanceServer& server : servers) {
    const ServerId id = server.place.server;
    if (!TakesPart(server)) continue;
    use_[id] = {.used = server.used_bytes - std::min(server.used_bytes, server.leaving_bytes) + server.arriving_bytes, .disks = server.disks};
  }
  Update(servers);
}

void BalanceModel::Update(const std::vector<BalanceServer>& servers) {
  capacity_ = total_ = 0;
  for (const BalanceServer& server : servers) {
    places_[server.place.server] = server.place;
    if (!TakesPart(server)) continue;
    Use& use = use_.at(server.place.server);
    use.capacity = server.capacity_bytes;
    use.before = server.used_bytes;
    use.used = std::clamp(use.used, use.before - std::min(use.before, server.leaving_bytes), use.before + server.arriving_bytes);
    capacity_ += use.capacity;
    total_ += use.used;
  }
  UpdateGoals();
}

void BalanceModel::SetGoals(const std::map<ServerId, BalanceGoal>& goals) {
  surveyed_ = true;
  for (auto& [id, use] : use_) use.goal = goals.at(id);
  UpdateGoals();
}

void BalanceModel::UpdateGoals() {
  std::map<size_t, std::pair<double, double>> pools;  // bytes and capacity
  for (const auto& [id, use] : use_) {
    pools[use.goal.pool].first += static_cast<double>(use.used) + use.goal.gain_bytes;
    pools[use.goal.pool].second += static_cast<double>(use.capacity);
  }
  for (auto& [id, use] : use_)
    use.goal_ratio = pools.size() == 1 ? Mean() : std::max(0.0, pools[use.goal.pool].first / pools[use.goal.pool].second);
}

bool BalanceModel::AtGoals() const {
  return std::ranges::all_of(use_, [this](const auto& entry) { return std::abs(OverGoal(entry.first)) <= threshold_; });
}

double BalanceModel::Ratio(ServerId server) const {
  const Use& use = use_.at(server);
  return static_cast<double>(use.used) / static_cast<double>(use.capacity);
}

bool BalanceModel::Balanced() const {
  const double mean = Mean();
  return std::all_of(use_.begin(), use_.end(), [&](const auto& entry) {
    const double ratio = Ratio(entry.first);
    return ratio <= mean + threshold_ && ratio >= mean - threshold_;
  });
}

std::optional<ServerId> BalanceModel::Source() const {
  if (Balanced()) return std::nullopt;
  std::vector<ServerId> lacking;
  for (const auto& [id, use] : use_) {
    if (OverGoal(id) < -threshold_) lacking.push_back(id);
  }
  std::optional<ServerId> fullest;
  std::pair<bool, double> highest;
  for (const auto& [id, use] : use_) {
    if (exhausted_.contains(id)) continue;
    const auto feeds = [this, source = id](ServerId target) { return use_.at(source).goal.reach.contains(target) && Ratio(source) > Ratio(target); };
    const bool needed = OverGoal(id) > threshold_ || (OverGoal(id) >= -threshold_ && std::ranges::any_of(lacking, feeds));
    // The others above the mean are searched for chunks that the sample has missed.
    if (!needed && (Ratio(id) <= Mean() || (surveyed_ && use.stayed >= kLooksBeyondSample))) continue;
    if (const std::pair rank(needed, OverGoal(id)); !fullest || rank > highest) {
      fullest = id;
      highest = rank;
    }
  }
  return fullest;
}

MoveObstacle BalanceModel::Apart(const PlacementServer& target, ServerId source, const BalanceChunk& chunk) const {
  std::vector<const PlacementServer*> others;
  for (ServerId member : chunk.members) {
    const auto place = places_.find(member);
    if (member == source || place == places_.end()) continue;
    if (FailureDomainKey(place->second, chunk.domain) == FailureDomainKey(target, chunk.domain)) return MoveObstacle::kFailureDomain;
    others.push_back(&place->second);
  }
  if ((Crowded(target, others, chunk.parities) & ~Crowded(places_.at(source), others, chunk.parities)) != 0) return MoveObstacle::kLessSpread;
  return Shared(target, others) <= Shared(places_.at(source), others) ? MoveObstacle::kNone : MoveObstacle::kLessSpread;
}

std::optional<ServerId> BalanceModel::CopysetTarget(ServerId source, const BalanceChunk& chunk) const {
  const auto [sets, fresh] = copysets_.try_emplace({chunk.scatter_width, chunk.members.size(), chunk.domain, chunk.in_class});
  if (fresh) {
    std::vector<PlacementServer> all;
    std::vector<ServerId> outside;
    for (const auto& [id, place] : places_) {
      if (!chunk.in_class || chunk.in_class->contains(id)) {
        all.push_back(place);
      } else {
        outside.push_back(id);
      }
    }
    sets->second = AllCopysets(all, static_cast<uint32_t>(chunk.members.size()), chunk.domain, chunk.scatter_width,
                               outside);
  }
  std::vector<ServerId> keep;
  std::vector<ServerId> others;
  for (ServerId member : chunk.members) {
    if (member != source) keep.push_back(member);
  }
  for (const auto& [id, place] : places_) {
    const bool member = std::find(chunk.members.begin(), chunk.members.end(), id) != chunk.members.end();
    const bool may = place.accepting && (!chunk.may_take || chunk.may_take->contains(id));
    if (!member && may && Apart(place, source, chunk) == MoveObstacle::kNone) others.push_back(id);
  }
  return CopysetSuccessor(keep, others, sets->second);
}

MoveObstacle BalanceModel::Obstacle(ServerId source, ServerId target, const BalanceChunk& chunk,
                                    std::optional<ServerId> copyset) const {
  const PlacementServer& place = places_.at(target);
  const Use& use = use_.at(target);
  if (std::find(chunk.members.begin(), chunk.members.end(), target) != chunk.members.end()) return MoveObstacle::kHasCopy;
  if (const MoveObstacle close = Apart(place, source, chunk); close != MoveObstacle::kNone) return close;
  if (chunk.in_class && !chunk.in_class->contains(target)) return MoveObstacle::kStorageClass;
  if (chunk.may_take && !chunk.may_take->contains(target)) return MoveObstacle::kNoSpace;
  // Its free space is that of the beginning.
  if (place.full || place.free_bytes < chunk.bytes + use.used - std::min(use.used, use.before)) return MoveObstacle::kNoSpace;
  if (chunk.scatter_width > 0 && copyset != target) return MoveObstacle::kCopyset;
  return Improves(source, target, chunk.bytes) ? MoveObstacle::kNone : MoveObstacle::kTooLarge;
}

bool BalanceModel::Improves(ServerId source, ServerId target, uint64_t bytes) const {
  const Use& use = use_.at(target);
  // Only forward: after the move the target is still no fuller than the source is then.
  const Use& from = use_.at(source);
  const double target_after = static_cast<double>(use.used + bytes) / static_cast<double>(use.capacity);
  const double source_after =
      static_cast<double>(from.used - std::min(from.used, bytes)) / static_cast<double>(from.capacity);
  if (target_after > source_after) return false;
  // One of them must need it: while a new server fills, the others would else pass around the chunks that it has already.
  const auto toward = [&](double source_goal, double target_goal) {
    return (Ratio(source) > source_goal + threshold_ || Ratio(target) < target_goal - threshold_) && target_after <= target_goal + threshold_;
  };
  return toward(from.goal_ratio, use.goal_ratio) || (!from.goal.reach.contains(target) && use.goal.pool < from.goal.pool && toward(Mean(), Mean()));
}

std::vector<ServerId> BalanceModel::Reach(ServerId source, const BalanceChunk& chunk) const {
  const std::optional<ServerId> copyset = chunk.scatter_width > 0 ? CopysetTarget(source, chunk) : std::nullopt;
  std::vector<ServerId> reach;
  for (const auto& [id, use] : use_) {
    if (id != source && Obstacle(source, id, chunk, copyset) >= MoveObstacle::kTooLarge) reach.push_back(id);
  }
  return reach;
}

void BalanceModel::Stays(ServerId source, MoveObstacle why) {
  ++obstacles_[source][why];
  ++use_.at(source).stayed;
}

std::optional<ServerId> BalanceModel::Target(ServerId source, const BalanceChunk& chunk) {
  if (std::find(chunk.members.begin(), chunk.members.end(), source) == chunk.members.end())
    return std::nullopt;
  const std::optional<ServerId> copyset = chunk.scatter_width > 0 ? CopysetTarget(source, chunk) : std::nullopt;
  std::optional<ServerId> best;
  MoveObstacle last = MoveObstacle::kHasCopy;  // of the emptier server that passed the most checks
  for (const auto& [id, use] : use_) {
    const MoveObstacle obstacle = Obstacle(source, id, chunk, copyset);
    if (Ratio(id) < Mean()) last = std::max(last, obstacle);
    if (obstacle == MoveObstacle::kNone && (!best || OverGoal(id) < OverGoal(*best))) best = id;
  }
  // Other chunks of the source can go to a server that needs them more. This one might come back to where it was just taken from.
  const auto needier = [&](ServerId other) { return OverGoal(other) < OverGoal(*best) - threshold_ / 2 && Improves(source, other, chunk.bytes); };
  if (best && OverGoal(*best) >= -threshold_ && std::ranges::any_of(use_.at(source).goal.reach, needier)) {
    best.reset();
    last = MoveObstacle::kHasCopy;
  }
  if (!best) Stays(source, last);
  return best;
}

void BalanceModel::Move(ServerId source, ServerId target, uint64_t bytes, uint64_t times) {
  Use& from = use_.at(source);
  Use& to = use_.at(target);
  from.used -= std::min(from.used, bytes * times);
  to.used += bytes * times;
  from.goal.gain_bytes += static_cast<double>(bytes * times);
  to.goal.gain_bytes -= static_cast<double>(bytes * times);
  from.stayed = 0;
  from.moves_out += times;
  to.moves_in += times;
}

uint64_t BalanceModel::BytesToBalance() const {
  double excess = 0;
  double lack = 0;
  for (const auto& [id, use] : use_) {
    excess += std::max(0.0, OverGoal(id) - threshold_) * static_cast<double>(use.capacity);
    lack += std::max(0.0, -OverGoal(id) - threshold_) * static_cast<double>(use.capacity);
  }
  return static_cast<uint64_t>(std::max(excess, lack));
}

void BalanceModel::Undo(ServerId source, ServerId target, uint64_t bytes) {
  if (!use_.contains(source) || !use_.contains(target)) return;
  Use& from = use_.at(source);
  Use& to = use_.at(target);
  from.goal.gain_bytes -= static_cast<double>(bytes);
  to.goal.gain_bytes += static_cast<double>(bytes);
  from.used += bytes;
  to.used -= std::min(to.used, bytes);
  --from.moves_out;
  --to.moves_in;
  Stays(source, MoveObstacle::kBusy);
}

bool BalanceModel::SameServers(const std::vector<BalanceServer>& servers) const {
  size_t taking_part = 0;
  for (const BalanceServer& server : servers) {
    if (!TakesPart(server)) continue;
    ++taking_part;
    if (!use_.contains(server.place.server) || use_.at(server.place.server).disks != server.disks) return false;
  }
  return taking_part == use_.size();
}

double BalanceModel::SpreadPercent() const {
  if (use_.empty()) return 0;
  double low = 2;
  double high = 0;
  for (const auto& [id, use] : use_) {
    low = std::min(low, Ratio(id));
    high = std::max(high, Ratio(id));
  }
  return (high - low) * 100;
}

std::string BalanceModel::LimitedBy() const {
  if (Balanced() || Source()) return {};
  if (use_.size() < 2) return "fewer than two servers that may take part are up and in service";
  const ServerId fullest = std::ranges::max_element(use_, {}, [this](const auto& entry) { return Ratio(entry.first); })->first;
  const auto counts = obstacles_.find(fullest);
  if (counts == obstacles_.end()) return ToString(fullest) + ", the fullest server, has no chunks left to move";
  const auto [obstacle, chunks] = *std::ranges::max_element(counts->second, {}, [](const auto& entry) { return entry.second; });
  return std::to_string(chunks) + " chunks of " + ToString(fullest) + ", the fullest server, " + ObstacleText(obstacle);
}

std::vector<uint64_t> UseAfter(std::vector<DiskUse> disks, int64_t change) {
  constexpr uint64_t kSteps = 256;
  uint64_t held = 0;
  for (const DiskUse& disk : disks) held += disk.used_bytes;
  if (change < 0 && held > 0) {
    const double stays = 1 - std::min(1.0, static_cast<double>(-change) / static_cast<double>(held));
    for (DiskUse& disk : disks) disk.used_bytes = static_cast<uint64_t>(static_cast<double>(disk.used_bytes) * stays);
  }
  for (uint64_t left = change > 0 ? static_cast<uint64_t>(change) : 0; left > 0 && !disks.empty();) {
    const uint64_t step = std::min(left, static_cast<uint64_t>(change) / kSteps + 1);
    const auto emptiest = std::max_element(disks.begin(), disks.end(), [](const DiskUse& a, const DiskUse& b) {
      return std::pair(a.accepting, a.free_bytes) < std::pair(b.accepting, b.free_bytes);
    });
    emptiest->used_bytes += step;
    emptiest->free_bytes -= std::min(emptiest->free_bytes, step);
    left -= step;
  }
  std::vector<uint64_t> after;
  for (const DiskUse& disk : disks) after.push_back(disk.used_bytes);
  return after;
}

}  // namespace cairn::master
