// Lets a server that returns after a repair keep its current copies. Each is a move whose copy is already
// there: it takes the place of the fullest member, whose copy is then erased like that of any move.
//
// Thread-safety: core thread only.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <optional>

#include "master/rebalance/move_ledger.h"
#include "master/repair/repair_manager.h"

namespace cairn::master {

class Readmissions {
 public:
  struct Deps {
    const CoreOptions& options;
    const RoundClock& time;
    Timers& timers;
    const MetaReader& meta;
    const ServerRegistry& servers;
    RepairManager& repair;
    ReplicaAudit& audit;
  };

  explicit Readmissions(const Deps& deps) : deps_(deps) {}

  // False: too many wait. A copy that does not become a member goes back to the audit.
  bool Offer(ServerId server, const replication::ReplicaInfo& copy);
  void Tick();
  // Copies are waiting, or servers have yet to report their effect.
  bool busy() const { return !waiting_.empty() || running_ != 0 || !ledger_.all_reported(); }

 private:
  struct Offered {
    ServerId server;
    replication::ReplicaInfo copy;
  };
  enum class Outcome : uint8_t { kStarted, kDeclined, kLater };

  void StartSome();
  bool AwaitsReports();
  Outcome TryToStart(const Offered& offered);
  // The fullest member that the copy may replace; zero: none.
  ServerId MemberToReplace(const Offered& offered, const proto::ChunkRecord& record,
                           const ChunkFacts& facts) const;
  double Fullness(ServerId id, const std::string& storage_class, uint64_t less_bytes) const;

  const Deps deps_;
  std::deque<Offered> waiting_;
  size_t running_ = 0;
  bool armed_ = false;
  bool awaits_reports_ = false;
  int64_t next_wait_ns_ = 0;
  // What the last master's moves left behind looks like the copies of a server that has returned. Some
  // versions of a family may be erased already, and taking the others back would store their blocks twice.
  std::optional<int64_t> leftovers_until_ns_;
  MoveLedger ledger_;
  std::map<uint64_t, ServerId> family_sources_;  // bounded
};

}  // namespace cairn::master
