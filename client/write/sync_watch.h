// Tells a slow disk from a dead server while a flush request is unanswered. A sync sends nothing until it
// ends, so the server is probed with empty queries, which need no disk.
//
// Thread-safety: none. It may be destroyed while a probe is under way.
#pragma once

#include <atomic>
#include <cstdint>
#include <memory>

#include "client/io/server_caller.h"
#include "common/ids.h"

namespace cairn::client {

class SyncWatch {
 public:
  // A server that answers probes gets this many timeouts for a sync. After that its disk is taken for hung.
  static constexpr int64_t kTimeoutsPerSync = 10;

  // `sent_ns`: a time just after the flush was handed to the transport.
  SyncWatch(ServerId server, int64_t sent_ns, int64_t timeout_ms)
      : server_(server), sent_ns_(sent_ns), timeout_ms_(timeout_ms), probed_ns_(sent_ns) {}

  // Sends a probe if one is due, and returns the time of the last sign of life; 0: none.
  int64_t Poll(const ServerCaller& caller, int64_t now_ns);

 private:
  enum class Probe : uint8_t { kSent, kAnswered, kFailed };

  ServerId server_;
  int64_t sent_ns_;
  int64_t timeout_ms_;
  int64_t probed_ns_;
  int64_t alive_ns_ = 0;
  std::shared_ptr<std::atomic<Probe>> probe_;
};

}  // namespace cairn::client
