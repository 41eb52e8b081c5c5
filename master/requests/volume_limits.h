// Holds requests back so that each volume stays within its request rate and bandwidth, and notes for which
// volume each session works.
//
// A held request is an operation that has not had its first step, so it survives a reconnect and ends with
// its session. Its client is told regularly that the wait makes progress, and does not time out.
//
// Thread-safety: core thread only.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <optional>

#include "master/runtime/timers.h"
#include "master/sessions/inode_access.h"
#include "master/sessions/session_registry.h"
#include "proto/cairn/volumes.pb.h"

namespace cairn::master {

class CreditTable;
class LeaseTable;
class MetaReader;
class RoundClock;
class Scheduler;
class SessionSender;

// The answer to a BandwidthOp: at most a tenth of a second's worth, so that clients take turns.
proto::BandwidthResult GrantBandwidth(const MetaReader& meta, const proto::BandwidthOp& op);

class VolumeLimits {
 public:
  struct Deps {
    const RoundClock& time;
    Timers& timers;
    Scheduler& scheduler;
    const MetaReader& meta;
    SessionRegistry& sessions;
    const LeaseTable& leases;
    SessionSender& to_sessions;
    CreditTable& credits;
  };
  struct Cost {
    uint64_t volume = 0;            // 0: the request is free
    std::optional<uint64_t> bytes;  // absent: it counts as one request
    InodeId blocked;                // the file whose writes and commits the client holds back meanwhile
    bool by_writer = false;         // of that file
  };

  explicit VolumeLimits(const Deps& deps) : deps_(deps) {}

  // Reads the volumes: at the start of a term, and after each change.
  void Reload();
  // For an authorised request, before its operation starts.
  Cost Assess(Session& session, const InodeAccess& access, const proto::Request& request);
  // Right after it has started.
  void Charge(const Cost& cost, OperationId operation);
  void Tick();

  // For FairQueue: the volume that the session used last, or else a number for its identity.
  uint64_t TenantOf(const SessionChannel* channel) const;
  bool has_volumes() const { return !volumes_.empty(); }
  bool limits_bandwidth() const { return limits_bandwidth_; }
  void AddCounters(proto::VolumeInfo* info) const;

 private:
  struct Held {
    OperationId operation = 0;
    uint64_t units = 0;
    InodeId blocked;
  };
  // A token bucket, kept as the time up to which its tokens are spent.
  struct Bucket {
    uint64_t per_second = 0;
    int64_t spent_until_ns = INT64_MIN;
    std::deque<Held> held;  // bounded by the requests that sessions may have in flight
    std::optional<Timers::Id> timer;
    uint64_t delayed = 0;
  };
  struct Volume {
    Bucket requests;
    Bucket bytes;
    uint64_t request_count = 0;
  };

  // Starts the operations that are due, and sets a timer for the next.
  void Release(Bucket& bucket);
  // Pays for a request that cannot wait. True if it was over the limit.
  bool Overdraw(Bucket& bucket) const;

  const Deps deps_;
  std::map<uint64_t, Volume> volumes_;
  bool limits_bandwidth_ = false;
};

}  // namespace cairn::master
