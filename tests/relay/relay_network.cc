#include "tests/relay/relay_network.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <string>
#include <utility>

#include "client/relay/locality.h"

namespace cairn::relay_test {

using net::SharedBytes;
using wire::MessageType;

RelayNetwork::RelayNetwork() {
  node(0).mbit = 500;
  for (uint32_t id = 1; id < kNodes; ++id) {
    directory_.Update(
        {{.server = ServerId{id}, .address = "cs" + std::to_string(id) + ".invalid:1", .relays = true}});
    hosts_[id].forwarder = std::make_unique<chunkserver::Forwarder>(
        [this, id](const net::Peer& peer, SharedBytes meta, SharedBytes payload, Callback done) {
          Request(id, peer.server.value(), MessageType::kPush, std::move(meta), std::move(payload),
                  std::move(done));
        });
    for (uint32_t peer = 0; peer < kNodes; ++peer) Connect(peer, id);
  }
  const auto is_remote = [](const client::ServerEntry& server) { return client::IsRemote(server, "own"); };
  sender_ = std::make_shared<client::RelaySender>(
      client::RelaySender::Ports{counters_, clock_, directory_, *this, *this, is_remote});
}

RelayNetwork::~RelayNetwork() { sender_->Stop(); }

void RelayNetwork::Connect(uint32_t from, uint32_t to) {
  Host& host = hosts_[to];
  host.forwarder->SetAddress(ServerId{from}, "simulated");
  const auto reply = [this, from, to](const wire::FrameHeader& request, wire::Bytes meta) {
    Reply(to, from, request.request_id, std::move(meta));
  };
  const auto post = [this, to](Work task) { RunOn(to, Now(), std::move(task)); };
  host.gates[from] = std::make_shared<chunkserver::RelayGate>(
      chunkserver::RelayGate::Ports{&clock_, &host.inbox, host.forwarder.get(), reply, post});
}

void RelayNetwork::Freeze(uint32_t id, int64_t ms) {
  if (std::exchange(hosts_[id].frozen, true)) return;
  events_.emplace(Now() + ms * kNanosPerMilli, [&host = hosts_[id]] {
    host.frozen = false;
    for (const Work& work : std::exchange(host.on_thaw, {})) work();
  });
}

void RelayNetwork::Kill(uint32_t id) {
  hosts_[id].dead = true;
  for (const auto& [request, done] : std::exchange(hosts_[id].unanswered, {}))
    done(Status(StatusCode::kUnavailable, "killed"), {}, {});
}

void RelayNetwork::CutLink(uint32_t id, int64_t ms) {
  hosts_[id].out_free_ns = std::max(hosts_[id].out_free_ns, Now()) + ms * kNanosPerMilli;
}

void RelayNetwork::RunAfter(int64_t delay_ms, Work work) {
  RunOn(0, Now() + delay_ms * kNanosPerMilli, std::move(work));
}

void RelayNetwork::RunOn(uint32_t id, int64_t at_ns, Work work) {
  Work run = [this, id, work = std::move(work)] {
    if (hosts_[id].dead) return;
    work();
    if (id != 0) Drain(id);
  };
  events_.emplace(at_ns, [&host = hosts_[id], run = std::move(run)] {
    host.frozen ? host.on_thaw.push_back(run) : run();
  });
}

void RelayNetwork::Call(const net::Peer& peer, MessageType type, SharedBytes meta, SharedBytes data, int64_t,
                        Callback done) {
  EXPECT_TRUE(type == MessageType::kMutate ||
              directory_.Find(peer.server).value_or(client::ServerEntry{}).relays);
  Request(0, peer.server.value(), type, std::move(meta), std::move(data), std::move(done));
}

int64_t RelayNetwork::ProgressNanos(ServerId server, int64_t called_ns) const {
  int64_t progress_ns = 0;
  for (const Transfer& transfer : hosts_[server.value()].from_client) {
    if (transfer.called_ns <= called_ns && transfer.start_ns <= Now())
      progress_ns = std::min(Now(), transfer.end_ns);
  }
  return progress_ns;
}

void RelayNetwork::Request(uint32_t from, uint32_t to, MessageType type, SharedBytes meta, SharedBytes data,
                           Callback done) {
  Host& sender = hosts_[from];
  Host& receiver = hosts_[to];
  const wire::FrameHeader header{static_cast<uint8_t>(type), ++requests_};
  receiver.unanswered[header.request_id] = std::move(done);
  if (receiver.dead) return Run([this, to] { Kill(to); });
  if (sender.unreachable.contains(to)) return;
  const auto bytes = static_cast<int64_t>(wire::kHeaderBytes + meta.size() + data.size());
  sender.sent_bytes += bytes;
  const int64_t start_ns = std::max(Now(), sender.out_free_ns);
  const int64_t delay_ns = sender.delay_ms * kNanosPerMilli;
  sender.out_free_ns = start_ns + bytes * 8000 / std::min(sender.mbit, sender.out_mbit);
  receiver.in_free_ns = std::max(Now(), receiver.in_free_ns) + bytes * 8000 / receiver.mbit;
  const int64_t end_ns = std::max(sender.out_free_ns, receiver.in_free_ns) + delay_ns;
  if (from == 0) receiver.from_client.push_back({Now(), start_ns + delay_ns, end_ns});
  RunOn(to, end_ns, [this, from, to, header, meta = std::move(meta), data = std::move(data)] {
    if (hosts_[from].dead) return;
    const net::Frame frame{header, meta.bytes, data};
    if (!*hosts_[to].gates[from]->Take(frame)) Apply(to, frame);
  });
}

void RelayNetwork::Reply(uint32_t from, uint32_t to, uint64_t request, wire::Bytes meta) {
  RunOn(to, Now() + kNanosPerMilli / 10, [this, from, request, meta = std::move(meta)] {
    if (const auto call = hosts_[from].unanswered.extract(request)) call.mapped()(Status::Ok(), meta, {});
  });
}

void RelayNetwork::Drain(uint32_t id) {
  while (const auto request = hosts_[id].gates[0]->Next()) Apply(id, request->frame());
}

void RelayNetwork::Apply(uint32_t id, const net::Frame& frame) {
  const wire::MutateRequest request = frame.header.type == static_cast<uint8_t>(MessageType::kMutate)
                                          ? *wire::DecodeMutateRequest(frame.meta)
                                          : wire::DecodeMutateRelayedRequest(frame.meta)->mutate;
  EXPECT_EQ(request.mutation.seq, ++hosts_[id].applied) << "at server " << id;
  EXPECT_EQ(frame.data.data(), &source_[request.mutation.seq]) << "at server " << id;
  Reply(id, 0, frame.header.request_id, wire::Encode(wire::MutateReply{}));
}

void RelayNetwork::Write(uint64_t seq, size_t bytes, const Work& done) {
  constexpr std::array kMembers{ServerId{1}, ServerId{2}, ServerId{3}};
  const SharedBytes payload{std::span(source_).subspan(seq, bytes)};
  const wire::MutateRequest mutate{{.chunk = ChunkId{1}, .seq = seq, .length = bytes}};
  const Callback count = [done, confirmed = std::make_shared<int>()](
                             const Status& status, std::span<const std::byte> meta, const SharedBytes&) {
    if (status.ok() && wire::DecodeMutateReply(meta)->status.ok() && ++*confirmed == 2) done();
  };
  const client::RelaySender::Route route = sender_->Send(kMembers, payload);
  for (const ServerId member : kMembers) {
    if (std::ranges::count(route.members, member) != 0) {
      Call({member}, MessageType::kMutateRelayed,
           SharedBytes::Own(wire::Encode(wire::MutateRelayedRequest{route.token, mutate})), {}, 0, count);
    } else {
      Call({member}, MessageType::kMutate, SharedBytes::Own(wire::Encode(mutate)), payload, 0, count);
    }
  }
}

RelayNetwork::Result RelayNetwork::Stream(uint64_t count, std::vector<size_t> sizes) {
  const int64_t start_ns = Now();
  int64_t done_ns = start_ns;
  uint64_t seq = 0;
  double bytes = 0;
  Result result;
  const Work next = [&] {
    result.longest_pause_ms = std::max(result.longest_pause_ms, (Now() - done_ns) / kNanosPerMilli);
    done_ns = Now();
    if (seq == count) return;
    const size_t size = sizes[++seq % sizes.size()];
    bytes += static_cast<double>(size);
    Write(seq, size, next);
  };
  for (int i = 0; i < 8; ++i) next();
  while (!events_.empty() && Now() - done_ns < 60 * kNanosPerSecond) {
    const auto event = events_.extract(events_.begin());
    clock_.Advance(event.key() - Now());
    event.mapped()();
  }
  EXPECT_TRUE(events_.empty()) << "the sender never comes to rest";
  for (uint32_t id = 1; id < kNodes; ++id) {
    if (hosts_[id].dead) continue;
    EXPECT_EQ(hosts_[id].applied, count) << "at server " << id;
    hosts_[id].inbox.Expire(Now() + chunkserver::PayloadInbox::kKeepNanos);
    EXPECT_EQ(hosts_[id].inbox.used_bytes(), 0u) << "at server " << id;
  }
  result.link_share = bytes * 8000 / static_cast<double>(node(0).mbit * (done_ns - start_ns));
  result.sent_per_byte = static_cast<double>(node(0).sent_bytes) / bytes;
  return result;
}

}  // namespace cairn::relay_test
