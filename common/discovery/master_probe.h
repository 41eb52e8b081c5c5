// Asks one master whether it leads and which other masters there are (ControlFrame::kProbe).
//
// Thread-safety: any thread.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>

#include "common/net/link_security.h"
#include "common/status.h"
#include "proto/cairn/types.pb.h"

namespace cairn::discovery {

// Connecting and the answer may each take `timeout_ms`. `give_up` is polled meanwhile and may be null.
// A master that predates probes is reported as a single master that leads.
Result<proto::MasterProbe> ProbeMaster(const std::string& address, int64_t timeout_ms,
                                       const std::function<bool()>& give_up);
// The same over TLS, unless `tls` is null.
Result<proto::MasterProbe> ProbeMasterWith(const std::shared_ptr<const net::TlsContext>& tls,
                                           const std::string& address, int64_t timeout_ms,
                                           const std::function<bool()>& give_up);

using Prober = std::function<decltype(ProbeMaster)>;

}  // namespace cairn::discovery
