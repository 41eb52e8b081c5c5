#include "tests/sim/service/data_transport.h"

#include <memory>
#include <utility>

namespace cairn::sim::service {

DataTransport::DataTransport(World* world, NodeId node, const Clock* clock, std::vector<DataServer> servers,
                             FiberExecutor* fibers, ChunkWatch* watch, std::function<void()> after_reply)
    : world_(*world),
      node_(node),
      clock_(*clock),
      servers_(std::move(servers)),
      fibers_(*fibers),
      watch_(*watch),
      after_reply_(std::move(after_reply)) {}

void DataTransport::Call(const net::Peer& peer, wire::MessageType type, net::SharedBytes meta,
                         net::SharedBytes data, int64_t deadline_ns, Callback done) {
  const uint64_t request = next_request_++;
  pending_[request] = {peer.server, meta.size() + data.size(), std::move(done)};
  if (fibers_.stopped()) return;
  watch_.OnRequest(type, meta.bytes);
  const DataServer& server = servers_.at(peer.server.value() - 1);
  // This object is touched only after it is certain that its process still lives.
  const auto respond = [this, request, world = &world_, from = server.node(), to = node_,
                        incarnation = world_.Incarnation(node_)](const DataFrame& reply) {
    world->Send(from, to, [this, request, world, to, incarnation, reply] {
      if (world->Incarnation(to) == incarnation) Complete(request, reply);
    });
  };
  const DataFrame frame{std::move(meta), std::move(data)};
  world_.SendOrdered(
      node_, server.node(),
      [server, client = node_, type, frame, respond] { server.Serve(client, type, frame, respond); },
      [this, request] { BreakConnection(request); });
  world_.AfterOn(node_, (deadline_ns - clock_.NowNanos()) / kNanosPerMilli,
                 [this, request] { Fail(request, StatusCode::kTimeout, "no answer in time"); });
}

DataTransport::Outcome DataTransport::CallBlocking(const net::Peer& peer, wire::MessageType type,
                                                   std::span<const std::byte> meta, int64_t timeout_ms,
                                                   const UseReply& use) {
  if (world_.Chance(200)) return Outcome::kNotTried;
  Outcome outcome = Outcome::kFailed;
  // The wait ends before the callback only when the process is gone, and then no callback runs.
  Call(peer, type, net::SharedBytes::Own(wire::Bytes(meta.begin(), meta.end())), {},
       clock_.NowNanos() + timeout_ms * kNanosPerMilli,
       [&](const Status& status, std::span<const std::byte> reply, const net::SharedBytes& data) {
         fibers_.Notify(&outcome);
         if (!status.ok()) return;
         use(reply, data.bytes);
         outcome = Outcome::kAnswered;
       });
  fibers_.Wait(&outcome);
  return outcome;
}

DataTransport::Load DataTransport::Outstanding(ServerId server) const {
  Load load{.connected = true};
  for (const auto& [request, pending] : pending_) {
    if (pending.server != server) continue;
    ++load.requests;
    load.bytes += pending.bytes;
  }
  return load;
}

void DataTransport::Complete(uint64_t request, const DataFrame& reply) {
  const auto ended = pending_.extract(request);
  if (!ended) return;
  ended.mapped().done(Status::Ok(), reply.meta.bytes, reply.data);
  after_reply_();
}

void DataTransport::Fail(uint64_t request, StatusCode code, const char* why) {
  if (const auto ended = pending_.extract(request)) ended.mapped().done(Status(code, why), {}, {});
}

void DataTransport::BreakConnection(uint64_t request) {
  const auto lost = pending_.find(request);
  if (lost == pending_.end()) return;
  std::vector<uint64_t> broken;
  for (const auto& [other, pending] : pending_) {
    if (pending.server == lost->second.server) broken.push_back(other);
  }
  for (const uint64_t each : broken) Fail(each, StatusCode::kUnavailable, "connection lost");
}

}  // namespace cairn::sim::service
