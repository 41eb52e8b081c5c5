// The master's answers, for people and for programs. Thread-safety: pure functions.
#pragma once

#include <google/protobuf/message.h>

#include <nlohmann/json_fwd.hpp>
#include <string>

#include "client/types.h"
#include "proto/cairn/admin.pb.h"

namespace cairn::cli {

// "2026-11-20 21:45:03  warning  server.down  cs3 (...) is down: ..." with the line's end.
std::string EventLine(const proto::Event& event);
// State, progress, rate in force and why it is less; settings: also the spread and what is set, on a line of its own while something
// runs. Ends with the line's end; further lines begin with `indent`.
std::string RebalanceText(const proto::RebalanceStatus& state, const std::string& indent = "  ", bool settings = true);
std::string StatusText(const proto::StatusResponse& status);
// A report without a leader (AdminClient::ClusterHealth) has no figures, so its JSON leaves them out instead of showing zeros.
inline bool IsLeaderless(const proto::StatusResponse& status) { return status.has_master_group() && status.cluster_id().empty(); }
nlohmann::json HealthJson(const proto::StatusResponse& status);
// "35 % of 3.4 GiB read at 8.0 MiB/s at most, no bad blocks; last complete 2026-11-20 21:45:03"
std::string ScrubText(const proto::ScrubStatus& scrub);
// Protocol Buffers' JSON mapping with the names of the .proto files: 64-bit integers are strings, nothing is
// left out.
nlohmann::json ToJson(const google::protobuf::Message& message);
client::Policy PolicyFrom(const proto::Policy& policy);
nlohmann::json PolicyJson(const client::Policy& policy);

}  // namespace cairn::cli
