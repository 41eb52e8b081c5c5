// The machines that `cairn machine` has set up (docs/design/machines.md). A term keeps all records in memory,
// so the machines' periodic requests read nothing from the store.
//
// Thread-safety: core thread only.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "common/status.h"
#include "proto/cairn/machines.pb.h"

namespace cairn::master {

class CommitPipeline;
class RoundClock;

inline constexpr size_t kMaxMachines = 20'000;  // removed ones included
inline constexpr int64_t kMachineSilenceMinutes = 5;

class MachineRegistry {
 public:
  MachineRegistry(const RoundClock& time, CommitPipeline& pipeline) : time_(time), pipeline_(pipeline) {}

  Status Start();

  // By id.
  const std::map<std::string, proto::MachineRecord>& all() const { return machines_; }
  const proto::MachineRecord* Find(const std::string& id) const;
  // The member, or else the one that left last.
  Result<proto::MachineRecord> Named(const std::string& name) const;
  // In every state, by name.
  std::vector<proto::MachineRecord> Masters() const;
  // Its token is empty if there is none.
  const proto::EtcdFounding& founding() const { return founding_; }

  // Whether Save can take a new machine, perhaps by forgetting a removed one.
  Status CheckRoom() const;
  // Notes the time of a new state. The round is synced before its output.
  void Save(proto::MachineRecord machine);
  // Writes only a change, and does not sync: the machine repeats its report.
  void SaveReport(const std::string& id, const proto::MachineReport& report);
  void SaveFounding(const proto::EtcdFounding& founding);

  void NoteSeen(const std::string& id);
  // 0: not in this term.
  int64_t SeenUnixSeconds(const std::string& id) const;
  bool IsSilent(const std::string& id) const;

 private:
  const proto::MachineRecord* OldestRemoved() const;
  void Remember(const proto::MachineRecord& machine);

  const RoundClock& time_;
  CommitPipeline& pipeline_;
  std::map<std::string, proto::MachineRecord> machines_;
  std::set<std::string> master_ids_;
  proto::EtcdFounding founding_;
  std::map<std::string, int64_t> seen_ns_;
  int64_t started_ns_ = 0;
};

}  // namespace cairn::master
