#include "client/data/server_sync.h"

#include <algorithm>
#include <chrono>
#include <future>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "client/interrupt.h"
#include "client/io/transport.h"
#include "client/write/stall_clock.h"
#include "client/write/sync_watch.h"

namespace cairn::client {
namespace {

constexpr auto kLook = std::chrono::milliseconds(50);

// The server's highest epoch floor.
Result<Epoch> Outcome(const Status& transport, std::span<const std::byte> meta) {
  CAIRN_RETURN_IF_ERROR(transport);
  CAIRN_ASSIGN_OR_RETURN(const wire::BatchReply reply, wire::DecodeBatchReply(meta));
  CAIRN_RETURN_IF_ERROR(reply.status);
  // An older one had nothing to do for an empty list, and says so at once.
  if (reply.items.empty()) return Status(StatusCode::kNotSupported, "its version cannot sync all of its disks; update it");
  for (const wire::ReplicaItem& disk : reply.items) CAIRN_RETURN_IF_ERROR(disk.status);
  const replication::ReplicaInfo& all = reply.items.front().info;
  return all.amnesic ? Epoch(UINT64_MAX) : all.promised;
}

}  // namespace

Status SyncServers(const FileDataContext& context, int64_t timeout_ms, SyncedServers* synced) {
  struct Asked {
    ServerId server;
    std::shared_future<Result<Epoch>> answer;
    SyncWatch watch;
  };
  std::vector<Asked> asked;
  const ServerCaller caller(*context.counters, *context.clock, *context.servers, *context.transport, *context.executor);
  const int64_t patience_ms = std::min(timeout_ms, PatienceMs(context.options));
  const int64_t began_ns = context.clock->NowNanos();
  const int64_t deadline_ns = began_ns + std::max(timeout_ms, SyncWatch::kTimeoutsPerSync * patience_ms) * kNanosPerMilli;
  const auto ask = [&](const ServerEntry& server) {
    const auto answer = std::make_shared<std::promise<Result<Epoch>>>();
    auto future = answer->get_future();
    context.counters->requests.fetch_add(1, std::memory_order_relaxed);
    context.transport->Call({server.server, server.address}, wire::MessageType::kFlush, net::SharedBytes::Own(wire::Encode(wire::FlushRequest{})), {},
                              deadline_ns, [answer](const Status& transport, std::span<const std::byte> meta, const net::SharedBytes&) {
                                answer->set_value(Outcome(transport, meta));
                              });
    return future;
  };
  for (const ServerEntry& server : context.servers->All()) {
    if (synced != nullptr && !server.alive) synced->all_up = false;
    if (server.alive) asked.push_back({server.server, ask(server), SyncWatch(server.server, began_ns, patience_ms)});
  }
  Status first;
  std::string names;
  for (auto& [server, answer, watch] : asked) {
    const auto answered = [&answer = answer] { return answer.wait_for(std::chrono::seconds(0)) == std::future_status::ready; };
    // Only the connection may have failed, so the server is asked once more.
    bool repeated = false;
    const auto ended = [&, id = server, reply = &answer] {
      if (!answered()) return false;
      const StatusCode code = reply->get().code();
      if ((code != StatusCode::kUnavailable && code != StatusCode::kTimeout) || std::exchange(repeated, true)) return true;
      *reply = ask(*context.servers->Find(id));
      return false;
    };
    bool silent = false;
    while (!ended() && !silent && !ThreadInterrupted() && context.servers->Find(server)->alive) {
      answer.wait_for(kLook);
      const int64_t now = context.clock->NowNanos();
      for (Asked& each : asked) (void)each.watch.Poll(caller, now);  // the others' time runs too
      silent = now - std::max(began_ns, watch.Poll(caller, now)) >= timeout_ms * kNanosPerMilli;
    }
    const auto floor    = answered()            ? answer.get()
                          : silent              ? Status(StatusCode::kTimeout, "no answer in time")
                          : ThreadInterrupted() ? Status(StatusCode::kInterrupted, "interrupted before it answered")
                                                : Status(StatusCode::kUnavailable, "it went down before it answered");
    if (floor.ok() && synced != nullptr) synced->floors.push_back(*floor);
    if (floor.ok()) continue;
    if (first.ok()) first = floor.status();
    names += (names.empty() ? "" : ", ") + context.servers->Describe(server);
  }
  return first.WithContext("what was written last may not be on the disks of " + names);
}

}  // namespace cairn::client
