// The part of the cluster's health that needs memory: faults that get one event when they begin and one when
// they end, the last clock jump, the policies in use, and whether the chunk counts can be trusted yet.
//
// Thread-safety: none; owned by the core thread.
#pragma once

#include <cstdint>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "common/ids.h"
#include "master/health/health_mark.h"
#include "master/health/policy_census.h"
#include "master/health/silent_writers.h"
#include "master/repair/job_meter.h"

namespace cairn::master {

class EventLog;
class MetaReader;
class RepairManager;
class RoundClock;
class ServerRegistry;
struct ServerInfo;

class HealthWatch {
 public:
  struct Deps {
    const RoundClock& time;
    const MetaReader& meta;
    EventLog& events;
    const ServerRegistry& servers;
    const RepairManager& repair;
    const ReplicaAudit& audit;
  };

  HealthWatch(const Deps& deps, const SilentWriters::Deps& writers, const HealthMark::Deps& mark)
      : deps_(deps), silent_writers_(writers), mark_(mark) {}

  const SilentWriters& silent_writers() const { return silent_writers_; }

  void Start(bool log_is_whole);
  void Tick();
  void OnRound() { mark_.OnRound(); }

  // Chunks may violate their policy without being counted until the repair loop has scanned them.
  void AwaitScan();
  bool awaiting_scan() const { return awaiting_scan_; }
  // Says so, and lists the progress of the repair loop's jobs.
  void FillStatus(proto::StatusResponse* status) const;

  void OnClockJump(int64_t jump_seconds);
  // Empty unless the clock jumped within the last hour.
  std::string ClockWarning() const;

  // The root's comes first.
  std::vector<PolicyUse> Policies();

 private:
  // Servers whose disks differ say in their next heartbeat what a scan has found.
  bool HeardOfClassesSince(int64_t when_ns) const;
  void AddMisplacedReplicas(proto::StatusResponse* status) const;
  void AddWaitingDrains(proto::StatusResponse* status) const;
  void WatchAddress(const ServerInfo& server);
  void WatchDisks(const ServerInfo& server);

  const Deps deps_;
  SilentWriters silent_writers_;
  HealthMark mark_;
  JobMeter repairs_;
  JobMeter moves_;
  JobMeter disk_drains_;
  JobMeter disk_classes_;
  JobMeter scans_;
  JobMeter comparisons_;
  PolicyCensus census_;
  bool awaiting_scan_ = false;
  std::optional<int64_t> scanned_ns_;  // when that scan ended
  std::set<ServerId> unreachable_;
  std::set<std::pair<ServerId, std::string>> hung_disks_;  // by path
  std::string clock_warning_;
  int64_t clock_warning_until_ns_ = 0;
};

}  // namespace cairn::master
