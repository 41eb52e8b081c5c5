// Finds all that would keep a machine from its roles, before anything changes.
//
// Thread-safety: one thread. Calls block.
#pragma once

#include <string>
#include <vector>

#include "cli/machine/changes.h"
#include "cli/machine/plan.h"

namespace cairn::cli {

Status CheckRoot();
Status CheckSystemd();
// For the command line: what is wrong with this --timeout in seconds.
std::string NeedsMachineTimeout(const std::string& text);

class MachineChecks {
 public:
  MachineChecks(MachineChanges& changes, const MachinePlan& plan) : changes_(changes), plan_(plan) {}

  // Returns whether it is ok.
  bool Note(const Status& status);
  void Refuse(const std::string& problem) { Note({StatusCode::kFailedPrecondition, problem}); }

  // `cluster` is empty for one that is yet to be founded.
  void OfThisMachine(const std::string& cluster);
  void OfDiskOwners(const std::string& cluster);
  // Of a view that has just arrived.
  void OfCluster(const proto::MachineView& view);

  // The message has a line for each problem.
  Status Verdict() const;

 private:
  bool is_set_up() { return !changes_.state().secret().empty(); }
  Status OfUnit(const std::string& unit, const std::string& package);
  // Returns whether its ports should be free.
  Result<bool> OfService(const std::string& unit, bool ours);
  void OfServices();
  Status OfNewPort(const std::string& file, const std::string& key, uint16_t port);
  Status OfGateway();
  Status OfDaemonConfig(const std::string& file, uint16_t port, bool stopped);
  Status OfMasterData();
  Status OfIdentities();
  void OfDisks();
  Status OfBackups(const std::string& cluster);
  Status OfMountPoint();

  MachineChanges& changes_;
  const MachinePlan& plan_;
  std::vector<Status> problems_;
};

}  // namespace cairn::cli
