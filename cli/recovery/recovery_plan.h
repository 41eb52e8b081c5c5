// Decides how a cluster without a leader comes back: from which metadata, by which method, or not yet
// (docs/design/machines.md). `cairn machine recover` and `cairn up --recover` gather the facts and act.
//
// Thread-safety: pure functions.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "proto/cairn/masters.pb.h"

namespace cairn::cli {

// Metadata that this machine can read.
struct RecoverySource {
  enum Kind : uint8_t { kStore, kCopy, kBackup };  // among equals, the first is preferred
  Kind kind = kStore;
  proto::StoreSurvey survey;
  bool given = false;     // by the administrator
  bool examined = false;  // all of it has been read
};

// A master of another machine.
struct OtherMaster {
  enum State : uint8_t { kSilent, kRunning, kWaitsWithCopiedTail, kServing };
  std::string name;
  std::string host;
  State state = kSilent;
  std::optional<proto::StoreSurvey> store;  // if it runs and told
};

struct RecoveryFacts {
  std::string cluster;  // that the machine or its disks belong to; empty: the sources must agree on one
  int64_t now_unix_seconds = 0;
  bool needs_security = true;
  bool resumed = false;  // an interrupted recovery has put the store in place
  OtherMaster::State own_master = OtherMaster::kSilent;
  bool own_is_out_of_date = false;  // as its running master says
  std::vector<RecoverySource> sources;
  std::vector<OtherMaster> masters;
  std::vector<std::string> stopped;      // names or hosts, by the administrator's word
  std::vector<std::string> copy_places;  // other machines that held copies
};

struct RecoveryPlan {
  enum Method : uint8_t {
    kRefuse,
    kResume,
    kAcceptCopiedTails,  // all masters go on
    kStart,              // a single master's store, as it is
    kRollBack,           // a store, with the precautions of a restore
    kRestore,
  };
  Method method = kRefuse;
  std::optional<size_t> source;       // also in a refusal, if there is a best one
  std::vector<std::string> refusals;  // each says what to do
  std::vector<std::string> losses;    // sentences
};

// Whether `a` has changes that `b` lacks, as far as their numbers tell.
bool IsNewerSource(const RecoverySource& a, const RecoverySource& b);
// Why it cannot be used; empty if it can.
std::string WhyUnusable(const RecoveryFacts& facts, const RecoverySource& source);
// The newest usable one, among the given ones if there are any.
std::optional<size_t> ChooseRecoverySource(const RecoveryFacts& facts);

RecoveryPlan PlanRecovery(const RecoveryFacts& facts);

}  // namespace cairn::cli
