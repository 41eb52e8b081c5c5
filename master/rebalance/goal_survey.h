// Finds how full each server would be if its chunks were spread as evenly as their failure domains, classes
// and copysets allow. It samples where each server's chunks may go, and then lets each such group of bytes
// flow to the emptiest of its servers, over and over, until the levels stand still.
//
// Thread-safety: none; one owner.
#pragma once

#include <cstdint>
#include <map>
#include <vector>

#include "master/rebalance/move_finder.h"

namespace cairn::master {

class GoalSurvey {
 public:
  GoalSurvey(const MetaReader& reader, const MoveFinder& finder, const BalanceScope& scope,
             BalanceModel* model);

  // Does a little. False: the model has its goals.
  bool Step();

 private:
  struct Level {
    double ratio() const { return bytes / capacity; }
    double before = 0;
    double bytes = 0;
    double capacity = 0;
  };
  // One server's bytes that have the same candidate servers, and how many are assigned to each.
  using Group = std::vector<std::pair<Level*, double>>;

  // Sets the stride for the ids from `first` on that are of its kind: replicas, or fragments at one position.
  void BeginRange(ChunkId first);
  // A few chunks of the last unsampled server.
  void Sample();
  void EndServer();
  // Returns the largest change of a level.
  static double Spread(Group& group);
  void Finish();

  const MetaReader& reader_;
  const MoveFinder& finder_;
  const BalanceScope& scope_;
  BalanceModel& model_;
  std::map<ServerId, Level> levels_;
  std::map<ServerId, BalanceGoal> goals_;
  double highest_ratio_ = 0;
  std::vector<ServerId> unsampled_;
  // Of the server that is being sampled.
  uint64_t sampled_through_ = 0;
  uint64_t range_end_ = 0;
  uint64_t stride_ = 0;  // ids that are skipped between two steps
  std::map<std::vector<ServerId>, double> bytes_by_targets_;
  std::vector<Group> groups_;
  size_t spread_ = 0;  // groups, over all rounds
  double change_ = 0;  // in this round
};

}  // namespace cairn::master
