// Evens out how full the servers and their disks are, by a plan that an administrator applied or by itself when they drift apart.
//
// What is recorded is the goal (a threshold and a rate), not a list of moves: after a restart of the master the moves are found
// anew from what is there. A BalanceLoop says what to move; this starts the moves, at the pace that clients allow.
//
// Thread-safety: none; owned by the core thread.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "common/ids.h"
#include "common/status.h"
#include "master/rebalance/absences.h"
#include "master/rebalance/balance_loop.h"
#include "master/rebalance/disk_work.h"
#include "master/rebalance/move_finder.h"
#include "master/rebalance/rate_meter.h"
#include "master/rebalance/rebalance_planner.h"
#include "master/rebalance/rebalance_preview.h"
#include "master/rebalance/rebalance_scope.h"
#include "master/repair/job_meter.h"
#include "master/repair/move_governor.h"
#include "master/repair/repair_manager.h"
#include "master/servers/server_registry.h"
#include "master/store/meta_store.h"
#include "proto/cairn/admin.pb.h"
#include "proto/cairn/state.pb.h"

namespace cairn::master {

class CommitPipeline;
class EventLog;
class Readmissions;
class RoundClock;

inline constexpr double kAutomaticThresholdPercent = 10;
inline constexpr double kPlanThresholdPercent = 1;

class Rebalancer {
 public:
  struct Deps {
    const RoundClock& time;
    Timers& timers;
    CommitPipeline& pipeline;
    const MetaReader& meta;
    EventLog& events;
    const ServerRegistry& servers;
    RepairManager& repair;
    const Readmissions& readmissions;
  };

  explicit Rebalancer(const Deps& deps) : deps_(deps) {}

  void Tick();
  // Counts what the server has moved between its disks, and tells it whether to go on.
  void OnHeartbeat(const ServerInfo& server, proto::HeartbeatReply* reply);
  // Apply, pause, resume, cancel, set. `planned_bytes`: of the preview, for the progress.
  Status Change(const proto::RebalanceRequest& request, uint64_t planned_bytes);
  void FillStatus(proto::RebalanceStatus* status);
  CopySpeed copy_speed() const { return deps_.repair.copy_speed(); }

 private:
  proto::RebalanceRecord& Record();
  void Save();
  void Start(bool by_hand, const proto::RebalanceScope& scope, double threshold, uint64_t planned_bytes,
             const std::string& by);
  BalanceScope Scope() { return BalanceScope(Record().scope()); }
  void Finish(const std::string& how, const std::string& by = "");
  void NotePastRun(const std::string& result);
  void ConsiderAutomatic();
  void Run();
  void YieldToClients();
  // Brings the total, the rate and the time left up to date.
  void Measure(bool waits);
  // Empty unless nothing has moved for a while.
  std::string Stalled();
  void FinishAtGoal();
  void ResumeFamilies();
  // The servers that have not finished with their disks.
  size_t BalancingDisks();
  std::string LimitedBy() const;
  // Fills the free slots with moves.
  void StartMoves();
  void StartMovesAt(int64_t when_ns);
  // Looks at the fullest server's next chunk, and moves it if it should; false when nothing can be started now.
  bool TryNextChunk();
  struct Move {
    ChunkId chunk;
    ServerId from, to;
    uint64_t bytes = 0;   // of its whole group, with the first move
    uint64_t family = 0;  // zero: it moves alone
    int failures = 0;
  };
  RepairManager::MoveStart StartMove(const Move& move);
  // A member of a family is tried again, because the others do not wait for it.
  void OnMoveFailed(Move move);
  void EndMove(const Move& move, bool moved);
  // False when there is no slot for it.
  bool TryNextFollower();
  std::string Hindered();

  const Deps deps_;
  std::optional<proto::RebalanceRecord> record_;
  MoveLedger ledger_;
  std::optional<BalanceLoop> loop_;
  DiskWork disks_;  // empty while it is hindered
  bool resumed_ = false;
  MoveGovernor governor_;
  bool armed_ = false;          // a timer will call StartMoves
  JobMeter meter_;
  RateMeter rate_;
  Absences absences_;
  std::string waited_for_;                   // the last hindrance or absence, while the loop cannot end
  uint64_t moving_bytes_ = 0;                // begun, and not ended
  bool without_slot_ = false;                // the last move that was tried found none
  std::deque<Move> followers_;  // the rest of one MoveGroup
  std::map<uint64_t, size_t> family_moves_;  // that have not ended; meanwhile the family forms no new group
  RepairManager::MoveOptions pace_;
  std::string yielding_;
  size_t running_ = 0;
  int64_t next_ns_ = 0;
  int64_t next_automatic_ns_ = 0;
  // Of the last automatic balancing that found nothing to move.
  std::optional<BalanceModel> futile_;
  int64_t futile_until_ns_ = 0;
  int64_t next_save_ns_ = 0;
  bool dirty_ = false;
};

}  // namespace cairn::master
