// Decides from the etcd members' last status replies which of them gets a request, or why none can.
//
// Thread-safety: values and pure functions.
#pragma once

#include <cstddef>
#include <cstdint>
#include <vector>

#include "common/status.h"
#include "master/replication/kv_service.h"

namespace cairn::master {

struct EtcdMemberView {
  KvMemberStatus reported;
  uint64_t cluster_id = 0;
  uint64_t member_id = 0;
  uint64_t term = 0;
  int64_t revision = 0;
  int64_t asked_ns = 0;   // when the status request behind `reported` began; 0: none has ended yet
  bool late = false;      // the next status reply is overdue
  int64_t failed_ns = 0;  // when a request to it failed, if that was a moment ago; otherwise 0

  bool serves() const { return reported.status.ok() && reported.has_leader; }
};

// If the endpoints are not distinct members of one etcd cluster, gives an error status to all but a majority
// that is. Masters that wrote to separate etcd clusters would each believe that they lead.
void RejectForeignMembers(std::vector<EtcdMemberView>& members);

// The index of the best member. Otherwise the one cause: no quorum, unreachable, or kAccessDenied.
Result<size_t> ChooseEtcdMember(const std::vector<EtcdMemberView>& members);

// An error if a request that went to member `chosen` in `term` has better prospects when it is sent again.
Status CheckWorthWaiting(const std::vector<EtcdMemberView>& members, size_t chosen, uint64_t term);

}  // namespace cairn::master
