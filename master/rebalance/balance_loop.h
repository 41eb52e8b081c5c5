// Steers one rebalancing by what the servers report. It works in passes: each takes the parts of the scope in
// turn, surveys their goals, and offers a model to move by until no source is left and every move is
// reported. The first pass that moves nothing is the last, so the verdict rests on reports alone.
//
// Thread-safety: none; owned by the core thread.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <tuple>
#include <vector>

#include "master/rebalance/goal_survey.h"
#include "master/rebalance/move_ledger.h"

namespace cairn::master {

class BalanceLoop {
 public:
  BalanceLoop(const MetaReader& meta, const ServerRegistry& servers, const MoveLedger& ledger,
              BalanceScope scope, double threshold_percent);
  BalanceLoop(const BalanceLoop&) = delete;
  BalanceLoop& operator=(const BalanceLoop&) = delete;

  // Takes in the latest reports. `at_rest`: they include every move.
  void Update(int64_t now_ns, bool at_rest);
  // One step of the survey, which moves wait for. False: none is due.
  bool Survey();
  void OnMoved() { moved_ = true; }

  // What has yet to begin moving between servers. Empty while the goals are not known.
  std::optional<uint64_t> BytesLeft();

  // Null when it has ended.
  BalanceModel* model() { return model_ ? &*model_ : nullptr; }
  MoveFinder& finder() { return finder_; }
  const BalanceScope& part() const { return parts_[part_]; }
  // When it has ended: why the servers are not balanced; empty if they are.
  const std::string& limited_by() const { return limited_by_; }

 private:
  // The goals of a later part, which only the total needs.
  struct Forecast {
    BalanceModel model;
    std::optional<GoalSurvey> survey = {};
  };

  void UpdateForecasts(bool anew);
  std::vector<BalanceServer> Reports(const BalanceScope& part);
  void BeginPass(int64_t now_ns);
  void BeginPart(int64_t now_ns);
  bool Balanced();

  const MetaReader& meta_;
  const ServerRegistry& servers_;
  const MoveLedger& ledger_;
  const BalanceScope scope_;
  const double threshold_percent_;
  MoveFinder finder_;
  std::vector<BalanceScope> parts_;
  size_t part_ = 0;
  int passes_ = 0;
  bool moved_ = false;  // in this pass
  std::optional<BalanceModel> model_;
  std::optional<GoalSurvey> survey_;
  std::map<size_t, Forecast> forecasts_;  // by part
  int64_t next_survey_ns_ = 0;
  std::string limited_by_;
  // The largest seen, by class, server and number of disks.
  std::map<std::tuple<std::string, ServerId, size_t>, uint64_t> capacities_;
};

}  // namespace cairn::master
