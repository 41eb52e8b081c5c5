// Puts a question about a chunk to its replicas, one after the other, until one answers it.
//
// Thread-safety: immutable; called with the file lock, which it releases while it waits.
#pragma once

#include <algorithm>
#include <memory>
#include <span>
#include <utility>
#include <vector>

#include "client/io/data_options.h"
#include "client/io/monitor.h"
#include "client/io/server_caller.h"
#include "client/layout/read_source.h"
#include "client/read/read_deadline.h"
#include "client/read/replica_ranker.h"

namespace cairn::client {

class ReplicaAsker {
 public:
  ReplicaAsker(const FileDataOptions& options, FileMonitor& monitor, const ServerCaller& caller,
               ReplicaRanker& ranker)
      : options_(options), monitor_(monitor), caller_(caller), ranker_(ranker) {}

  template <typename Reply>
  Result<Reply> Ask(const ReadSource& source, wire::MessageType type, const wire::Bytes& request,
                    Result<Reply> (*decode)(std::span<const std::byte>)) CAIRN_REQUIRES(FileRole::kLock) {
    Status failure(StatusCode::kUnavailable, "no replica");
    const std::vector<ServerId> order = ranker_.Rank(source.servers, source.chunk);
    for (const ServerId server : order) {
      const auto answer = std::make_shared<Answer<Reply>>();
      caller_.Call(server, type, net::SharedBytes::Own(wire::Bytes(request)), {}, kAskTimeoutMs,
                   [self = monitor_.Pin(this), answer, decode](
                       const Status& transport, std::span<const std::byte> meta, const net::SharedBytes&) {
                     Result<Reply> reply = transport.ok() ? decode(meta) : transport;
                     const FileLock lock(self->monitor_);
                     answer->reply = std::move(reply);
                     answer->done = true;
                     self->monitor_.NotifyAll();
                   });
      CAIRN_RETURN_IF_ERROR(
          Await(server, server == order.back() ? kAskTimeoutMs : kPatienceMs, answer->done));
      const Status status = answer->reply.ok() ? answer->reply->status : answer->reply.status();
      if (status.ok()) return std::move(answer->reply);
      // A replica that is away is worth waiting for, whatever the others say.
      if (server == order.front() || ReadDeadline::IsRefusal(failure.code())) failure = status;
      ranker_.Suspect(server);
    }
    return failure;
  }

 private:
  // After this much silence, the next replica is asked if there is one.
  static constexpr int64_t kPatienceMs = 1000;

  template <typename Reply>
  struct Answer {
    bool done = false;
    Result<Reply> reply = Status(StatusCode::kUnavailable, "no answer yet");
  };

  // Silence is no error.
  Status Await(ServerId server, int64_t patience_ms, const bool& done) CAIRN_REQUIRES(FileRole::kLock) {
    const int64_t asked_ns = monitor_.Now();
    while (!done) {
      const int64_t deadline_ns = std::max(asked_ns, caller_.ProgressNanos(server, asked_ns)) +
                                  std::min(options_.read_timeout_ms, patience_ms) * kNanosPerMilli;
      if (monitor_.Now() >= deadline_ns) break;
      if (monitor_.shut_down()) return ShuttingDown();
      if (monitor_.Wait(deadline_ns))
        return {StatusCode::kInterrupted, "interrupted while waiting for a replica"};
    }
    return Status::Ok();
  }

  const FileDataOptions& options_;
  FileMonitor& monitor_;
  const ServerCaller& caller_;
  ReplicaRanker& ranker_;
};

}  // namespace cairn::client
