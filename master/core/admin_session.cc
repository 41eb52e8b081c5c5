// Eviction of a client's session.
#include <algorithm>
#include <string>

#include "master/cluster/event_log.h"
#include "master/core/admin.h"
#include "master/state/queries.h"

namespace cairn::master {

// The session is not ended at once: a client that is cut off would go on using leases that others hold by
// then.
proto::EvictSessionResponse EvictSession(Core& core, const proto::EvictSessionRequest& request) {
  proto::EvictSessionResponse response;
  const std::string name = "session " + std::to_string(request.session());
  Session* session = core.sessions().Find(SessionId(request.session()));
  if (session == nullptr) {
    *response.mutable_status() =
        ToProto(Status(StatusCode::kNotFound, "there is no " + name + " (see cairn session list)"));
    return response;
  }
  const int64_t left_ns = std::max(session->expires_ns - core.now(), core.sessions().GraceLeft(core.now()));
  response.set_ends_in_ms(static_cast<uint64_t>(left_ns / kNanosPerMilli));
  response.set_write_leases(core.leases().WriteLeaseCount(session->id));
  const std::string evicted = name + " (" + ReadableName(session->client_name) + ") is evicted";
  response.set_outcome(evicted + "; its leases and locks end in " + FormatSeconds(left_ns));
  if (!session->doomed.empty()) return response;
  const std::string because = request.reason().empty() ? "" : ": " + request.reason();
  core.events().Add(Severity::kWarning, "session.evicted", evicted + because, {.by = request.operator_()});
  core.StopRenewing(*session, "an administrator evicted it");
  return response;
}

}  // namespace cairn::master
