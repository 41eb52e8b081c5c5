// Sends a request to a chunkserver by its id, and counts it.
//
// Thread-safety: immutable; may be called from any thread, with locks held.
#pragma once

#include <cstdint>

#include "client/io/data_options.h"
#include "client/io/executor.h"
#include "client/io/server_directory.h"
#include "client/io/transport.h"
#include "common/clock.h"
#include "common/wire/messages.h"

namespace cairn::client {

// How long one read or extent request may go without progress.
inline constexpr int64_t kAskTimeoutMs = 5000;

class ServerCaller {
 public:
  ServerCaller(DataCounters& counters, const Clock& clock, const ServerDirectory& servers,
               Transport& transport, Executor& executor);

  // As Transport::Call. A server without a known address fails with kUnavailable.
  void Call(ServerId server, wire::MessageType type, net::SharedBytes meta, net::SharedBytes data,
            int64_t timeout_ms, Transport::Callback done) const;
  int64_t ProgressNanos(ServerId server, int64_t called_ns) const {
    return transport_.ProgressNanos(server, called_ns);
  }

 private:
  DataCounters& counters_;
  const Clock& clock_;
  const ServerDirectory& servers_;
  Transport& transport_;
  Executor& executor_;
};

}  // namespace cairn::client
