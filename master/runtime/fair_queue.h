// Shares the core thread between tenants. Messages of sessions wait here, and the tenant that has used the
// least time goes next, however many sessions the others have.
//
// Each stream keeps its order, except that a renewal passes waiting requests. A message counts against its
// stream's window until it is handled, which bounds the queue and pushes back on a flood.
//
// Output leaves at the end of a round. Rounds are therefore short while some tenant waits for its answers,
// and long, for larger commits, while all have more to do.
//
// Thread-safety: core thread only.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <list>
#include <map>
#include <set>
#include <unordered_map>
#include <utility>

#include "common/clock.h"
#include "master/runtime/channels.h"

namespace cairn::master {

class FairQueue {
 public:
  using TenantOf = std::function<uint64_t(const SessionChannel*)>;

  FairQueue(const Clock& clock, TenantOf tenant_of) : clock_(clock), tenant_of_(std::move(tenant_of)) {}

  // Takes the event, unless the caller is to handle it at once.
  bool Take(Event& event);
  // Passes one round's events to `handle`. `commit_ns`: what the end of a round costs at present.
  // It also ends when `spent` says so.
  void Run(int64_t commit_ns, const std::function<void(Event&)>& handle,
           const std::function<bool()>& spent = {});
  bool empty() const { return ready_.empty(); }

 private:
  struct Lane {
    std::list<Event> events;
    size_t barriers = 0;  // events other than requests: the answer to a renewal confirms their arrival
    int64_t next_renewal_ns = 0;
    int turn = 0;  // events handled since it came to the front
  };
  struct Tenant {
    std::deque<const SessionChannel*> lanes;
    int64_t used_ns = 0;
    int64_t active_ns = 0;
  };

  void Enlist(const SessionChannel* channel);
  // Returns the time at which it was done.
  int64_t HandleNext(int64_t now_ns, const std::function<void(Event&)>& handle);

  const Clock& clock_;
  const TenantOf tenant_of_;
  std::unordered_map<const SessionChannel*, Lane> lanes_;  // none is empty
  std::map<uint64_t, Tenant> tenants_;                     // those with events, or active lately
  std::set<std::pair<int64_t, uint64_t>> ready_;           // used_ns and id of those with events
  int64_t virtual_ns_ = 0;                                 // the highest used_ns at which a tenant was chosen
  int64_t next_sweep_ns_ = 0;
};

}  // namespace cairn::master
