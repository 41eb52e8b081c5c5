// Chooses the next step of a master's machine (docs/design/machines.md). No plan is kept: the caller takes
// the one step, reads everything again and asks again.
//
// Thread-safety: pure functions.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "cli/etcd/members.h"
#include "cli/machine/changes.h"
#include "proto/cairn/machines.pb.h"

namespace cairn::cli {

// Begins the problem that machines report until the former masters' have joined again.
inline constexpr char kBackToOneMaster[] = "the cluster went back to one master";

enum class EtcdPhase : uint8_t {
  kUnused,     // set-up has never touched this machine's etcd
  kResetting,  // its data is being moved aside
  kEmpty,
  kFounding,  // configured for its first start, as a founder
  kJoining,   // likewise, as a learner
  kSealed,    // it got its data, and cannot start without
};

struct MasterFacts {
  EtcdPhase phase = EtcdPhase::kUnused;
  std::string founding;  // the token with which etcd was last started
  bool has_etcd_data = false;
  std::string initial_cluster;  // in etcd.conf
  UnitState etcd = UnitState::kStopped;
  UnitState master = UnitState::kStopped;
  bool master_has_etcd = false;  // in master.conf
  bool converting = false;       // kConvert was begun
  bool rewriting = false;        // master.conf may have other endpoints than the report
  bool awaits_founders = false;  // a person waits to hear that failover works
  bool votes = false;            // as in MachineReport
  std::string endpoints;         // likewise
};

struct EtcdSurvey {
  Result<EtcdMembership> members;
  proto::MachineView view_after;  // read after `members`
};

struct MasterStep {
  enum Kind : uint8_t {
    kIdle,     // `text`, if any, is a lasting problem
    kWait,     // for `text`
    kBlocked,  // likewise, but it may need an administrator
    kSurvey,   // ask again with an EtcdSurvey

    kRequestFounding,
    kFinishRemoval,  // of the machine `value`

    kResetEtcd,
    kFoundEtcd,  // these three have etcd's initial cluster in `value`
    kJoinEtcd,
    kSealEtcd,

    kAddLearner,
    kPromote,  // `member`
    kRemoveMember,

    kConvert,  // these four have etcd's endpoints in `value`
    kStartMaster,
    kRestartMaster,
    kWriteEndpoints,
    kResumeVoting,
    kDetachMaster,  // takes etcd's settings from a master that runs without them
    kStopMaster,
  };
  Kind kind = kIdle;
  std::string text;
  std::string value;
  uint64_t member = 0;
};

MasterStep PlanMasterStep(const proto::MachineView& view, const MasterFacts& facts,
                          const std::optional<EtcdSurvey>& survey);

std::string EtcdPeerUrl(const proto::MachineRecord& machine);
std::string EtcdClientUrl(const proto::MachineRecord& machine);
// Ends the members' names. An abandoned etcd may still run at the same addresses, with valid certificates.
std::string EtcdNameSuffix(const proto::MachineView& view);

}  // namespace cairn::cli
