#include "client/data/server_sync.h"

#include <chrono>
#include <future>
#include <memory>
#include <string>
#include <vector>

#include "client/interrupt.h"
#include "client/io/transport.h"

namespace cairn::client {
namespace {

constexpr auto kLook = std::chrono::milliseconds(50);

Status Outcome(const Status& transport, std::span<const std::byte> meta) {
  CAIRN_RETURN_IF_ERROR(transport);
  CAIRN_ASSIGN_OR_RETURN(const wire::BatchReply reply, wire::DecodeBatchReply(meta));
  CAIRN_RETURN_IF_ERROR(reply.status);
  // An older one had nothing to do for an empty list, and says so at once.
  if (reply.items.empty()) return {StatusCode::kNotSupported, "its version cannot sync all of its disks; update it"};
  for (const wire::ReplicaItem& disk : reply.items) CAIRN_RETURN_IF_ERROR(disk.status);
  return Status::Ok();
}

}  // namespace

Status SyncServers(const FileDataContext& context, int64_t timeout_ms) {
  struct Asked {
    ServerId server;
    std::future<Status> answer;
  };
  std::vector<Asked> asked;
  const int64_t deadline_ns = context.clock->NowNanos() + timeout_ms * kNanosPerMilli;
  for (const ServerEntry& server : context.servers->All()) {
    if (!server.alive) continue;
    const auto answer = std::make_shared<std::promise<Status>>();
    asked.push_back({server.server, answer->get_future()});
    context.counters->requests.fetch_add(1, std::memory_order_relaxed);
    context.transport->Call({server.server, server.address}, wire::MessageType::kFlush, net::SharedBytes::Own(wire::Encode(wire::FlushRequest{})), {},
                              deadline_ns, [answer](const Status& transport, std::span<const std::byte> meta, const net::SharedBytes&) {
                                answer->set_value(Outcome(transport, meta));
                              });
  }
  Status first;
  std::string names;
  for (auto& [server, answer] : asked) {
    const auto answered = [&answer = answer] { return answer.wait_for(std::chrono::seconds(0)) == std::future_status::ready; };
    while (!answered() && !ThreadInterrupted() && context.servers->Find(server)->alive) answer.wait_for(kLook);
    const Status status = answered()            ? answer.get()
                          : ThreadInterrupted() ? Status(StatusCode::kInterrupted, "interrupted before it answered")
                                                : Status(StatusCode::kUnavailable, "it went down before it answered");
    if (status.ok()) continue;
    if (first.ok()) first = status;
    names += (names.empty() ? "" : ", ") + context.servers->Describe(server);
  }
  return first.WithContext("what was written last may not be on the disks of " + names);
}

}  // namespace cairn::client
