// Single incidents in a healthy group of masters under load. With no other fault to excuse it, a drill can
// demand more than safety: a short pause, no lost session, a bounded log.
//
// Thread-safety: none.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <utility>

#include "tests/sim/service/master_group.h"

namespace cairn::sim::service {

class MasterDrills {
 public:
  // `run` advances the world. `visit` starts a client that connects and leaves. `quiet` pauses the others.
  MasterDrills(World* world, MasterGroup* group, std::function<void(int64_t duration_ms)> run,
               std::function<void()> visit, std::function<void(bool)> quiet)
      : world_(*world),
        group_(*group),
        run_(std::move(run)),
        visit_(std::move(visit)),
        quiet_(std::move(quiet)) {}

  // Without a name, consecutive seeds choose each drill in turn. Needs at least three masters.
  void Run(std::string_view name, uint64_t seed);
  // Fails the run unless all masters reach the end of the log with equal stores.
  void AwaitEqualStores();

 private:
  void CrashLeader();
  void FreezeLeader();
  void HandOver();
  void SpoilTail();
  void RelistTail();
  void TearTails();
  void EndIdleness();
  void LoseReplies();
  void LoseQuorum();
  void LoseStandby();
  void WipeStandby();
  void RestoreEtcd();
  void MeetEmptyEtcd();

  // Until a new leader serves and every session has returned to it.
  void AwaitNewLeader(int64_t within_ms);
  void RunWithWrites(int64_t duration_ms);
  void Require(bool condition, const std::string& otherwise);

  World& world_;
  MasterGroup& group_;
  const std::function<void(int64_t)> run_;
  const std::function<void()> visit_;
  const std::function<void(bool)> quiet_;
};

}  // namespace cairn::sim::service
