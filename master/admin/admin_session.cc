#include "master/admin/admin_session.h"

#include <algorithm>
#include <string>
#include <vector>

#include "common/escape.h"
#include "master/log/event_log.h"
#include "master/runtime/conversions.h"
#include "master/runtime/round_budget.h"
#include "master/runtime/round_clock.h"
#include "master/sessions/hold_pages.h"
#include "master/sessions/lease_table.h"
#include "master/sessions/session_lifecycle.h"
#include "master/sessions/session_registry.h"
#include "master/state/chunk_queries.h"
#include "master/state/queries.h"
#include "master/store/meta_store.h"

namespace cairn::master {

// The session is not ended at once: a client that is cut off would go on using leases that others hold by
// then.
proto::EvictSessionResponse SessionAdmin::EvictSession(const proto::EvictSessionRequest& request) {
  proto::EvictSessionResponse response;
  const std::string name = "session " + std::to_string(request.session());
  Session* session = deps_.sessions.Find(SessionId(request.session()));
  if (session == nullptr) {
    *response.mutable_status() =
        ToProto(Status(StatusCode::kNotFound, "there is no " + name + " (see cairn session list)"));
    return response;
  }
  const int64_t left_ns = session->courtesy ? 0
                                            : std::max(session->expires_ns - deps_.time.now(),
                                                       deps_.sessions.GraceLeft(deps_.time.now()));
  response.set_ends_in_ms(static_cast<uint64_t>(left_ns / kNanosPerMilli));
  response.set_write_leases(deps_.leases.WriteLeaseCount(session->id));
  const std::string evicted = name + " (" + EncodeName(session->client_name) + ") is evicted";
  response.set_outcome(evicted + "; its leases and locks end in " + FormatSeconds(left_ns));
  if (!session->doomed.empty() && !session->may_lapse) return response;
  const std::string because = request.reason().empty() ? "" : ": " + request.reason();
  deps_.events.Add(Severity::kWarning, "session.evicted", evicted + because, {.by = request.operator_()});
  deps_.lifecycle.Evict(*session, "an administrator evicted it");
  return response;
}

bool SessionAdmin::FillSessions(bool with_leases, proto::SessionsResponse* response) {
  bool counted = true;
  size_t keys_read = 0;
  for (const auto& [id, session] : deps_.sessions.all()) {
    proto::SessionStatus* status = response->add_sessions();
    status->set_session(id.value());
    status->set_client_name(EncodeName(session.client_name));
    status->set_client_version(EncodeName(session.client_version));
    status->set_clock_skew_ms(session.clock_skew_ms);
    status->set_last_renewal_ms(
        session.missing ? 0
                        : static_cast<uint64_t>((deps_.time.now() - session.renewed_ns) / kNanosPerMilli));
    status->set_read_leases(deps_.leases.ReadLeaseCount(id));
    const std::vector<InodeId> writes = deps_.leases.WriteLeases(id);
    status->set_write_leases(writes.size());
    status->set_requests(session.requests);
    status->set_ending(session.doomed);
    status->set_courtesy(session.courtesy);
    if (session.courtesy && session.expires_ns > deps_.time.now())
      status->set_courtesy_left_ms(
          static_cast<uint64_t>((session.expires_ns - deps_.time.now()) / kNanosPerMilli));
    if (counted) {
      status->set_open_orphans(HoldsAfter(deps_.meta, id, {}).size());
      keys_read += 1 + status->open_orphans();
      counted = status->open_orphans() < kHoldsPerPage && keys_read < RoundBudget::kKeys;
    }
    if (!with_leases) continue;
    for (InodeId inode : writes) status->add_write_lease_inodes(inode.value());
  }
  return counted;
}

}  // namespace cairn::master
