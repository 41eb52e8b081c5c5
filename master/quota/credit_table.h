// The space that writers below quotas were promised and have not reported yet (docs/design/quotas.md).
//
// Credit belongs to a write lease and ends with it, so recalling the lease both returns the unused credit and
// makes the file's usage exact. Nothing is stored: a lease from an earlier term, or from before its quota,
// has an unknown credit and is recalled. There is at most one entry per write lease.
//
// Thread-safety: core thread only.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <unordered_map>
#include <vector>

#include "common/service_rules.h"
#include "master/state/state_machine.h"

namespace cairn::master {

class EventLog;
class LeaseBroker;
class LeaseTable;
class RoundClock;
class SessionRegistry;
class SessionVolumes;

class CreditTable {
 public:
  struct Deps {
    const RoundClock& time;
    const MetaReader& meta;
    EventLog& events;
    SessionRegistry& sessions;
    LeaseTable& leases;
    LeaseBroker& broker;
    const SessionVolumes& volumes;
    ServiceRules rules;
  };

  // Of the quota that has the least.
  struct Room {
    InodeId quota;
    uint64_t bytes = UINT64_MAX;
  };

  explicit CreditTable(const Deps& deps) : deps_(deps) {}

  // Call when the write leases of earlier terms are in the lease table.
  void Start() {
    generation_ = 0;
    Review();
  }
  // Follows changes of quotas. Call after a change that was no command.
  void Review();
  void OnApplied(const Effects& effects);
  // Tells the credit of each write lease in the reply.
  void Attach(proto::Reply* reply) const;
  bool any_quota() const { return any_quota_; }

  // What is neither used nor promised, if each limit were higher by `overdraft_bytes`.
  Room RoomIn(const std::vector<InodeId>& quotas, uint64_t overdraft_bytes = 0) const;
  // Whether a live writer below these quotas has yet to return an unknown credit.
  bool Uncertain(const std::vector<InodeId>& quotas) const;
  // Raises the credit of the file's writer to at least the total that `op` names, and returns it. Nullopt if
  // there is no room.
  std::optional<uint64_t> Raise(const proto::CreditOp& op);

  std::vector<InodeId> WrittenBelow(InodeId quota) const;
  // Makes the file's writer report, and go on as a reader.
  void Recall(InodeId file);
  // Frees the file's credit if its writer is gone.
  void WriteOff(InodeId file);
  // The error for what does not fit. Also records an event, unless the quota had one recently.
  Status Refuse(InodeId quota);

 private:
  struct Credit {
    uint64_t promised() const { return granted_bytes > grown_bytes ? granted_bytes - grown_bytes : 0; }

    std::vector<InodeId> quotas;
    bool known = false;
    uint64_t granted_bytes = 0;
    uint64_t grown_bytes = 0;      // the sum of the file's reported growth under the lease
    uint64_t allocated_bytes = 0;  // of the file, as last seen
  };
  struct Account {
    uint64_t promised_bytes = 0;
    std::set<InodeId> files;
    std::set<InodeId> unknown;
  };

  void OnGranted(const LeaseChange& lease);
  void Refresh(InodeId file);
  void NoteGrowth(InodeId file, SessionId session);
  void Put(InodeId file, Credit credit);
  void Erase(InodeId file);
  uint64_t Promised(InodeId quota) const;

  const Deps deps_;
  uint64_t generation_ = 0;
  bool any_quota_ = false;
  std::unordered_map<InodeId, Credit> credits_;
  std::map<InodeId, Account> accounts_;
  std::map<InodeId, int64_t> quiet_until_ns_;  // by quota; cleared beyond kMaxQuotas
};

}  // namespace cairn::master
