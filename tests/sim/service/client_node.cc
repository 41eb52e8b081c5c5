#include "tests/sim/service/client_node.h"

#include "client/impl/client_impl.h"

namespace cairn::sim::service {

void ClientNode::Boot() {
  lives_.push_back({node_});
  kernel_.Boot(node_, [this] {
    for (;; kernel_.threads().Sleep(100)) Run();
  });
}

// Returns if no master answers.
void ClientNode::Run() {
  client::ClientParts parts = *client::ProductionParts(options_.client, SystemClock::Get(),
                                                       options_.service_rules, /*fixed_lanes=*/node_ % 3);
  parts.rules = options_.client_rules;
  const client::DataCounters* counters = parts.counters;
  const auto client = client::ClientImpl::Start(std::move(parts));
  if (!client.ok()) return world_.Trace(NodeName(node_) + " cannot connect: " + client.status().ToString());
  counters_ = counters;
  app_.emplace(App{**client, lives_.back(), {}, queues()});
  for (int i = 0; i < 2; ++i) kernel_.threads().Start(node_, [this] { RunSteps(); });
  for (;; Pause(50)) options_.inspect(node_, **client);
}

void ClientNode::Pause(int64_t most_ms) {
  kernel_.threads().Sleep(world_.Between(1, most_ms));
  while (quiet_) kernel_.threads().Wait(this);
}

void ClientNode::RunSteps() {
  for (const int64_t pause_ms = world_.Chance(500) ? 150 : 600;; ++finished_) {
    Pause(pause_ms);
    if (freeze_ms_ != 0) kernel_.threads().FreezeAfter(world_.Random(200), std::exchange(freeze_ms_, 0));
    ++busy_;
    options_.step(*app_);
    --busy_;
  }
}

void ClientNode::Start(std::function<void(const App&)> work) {
  ++busy_;
  kernel_.threads().Start(node_, [this, work = std::move(work)] {
    work(*app_);
    --busy_;
  });
}

void ClientNode::Visit() {
  Start([this](const App&) {
    client::ClientOptions visitor = options_.client;
    visitor.name = "visitor";
    const auto client = client::ClientImpl::Start(
        *client::ProductionParts(visitor, SystemClock::Get(), options_.service_rules, /*fixed_lanes=*/0));
    if (!client.ok()) world_.Fail("liveness: a visitor cannot connect: " + client.status().ToString());
  });
}

void ClientNode::SetQuiet(bool quiet) {
  quiet_ = quiet;
  freeze_ms_ = 0;
  kernel_.threads().WakeAll(this);
}

void ClientNode::Crash() {
  MarkCounted();
  world_.Chance(300) ? kernel_.CutPower(node_) : kernel_.Kill(node_);
  lives_.back().died = timeline_.Now();
  timeline_.OnClientLost();
  app_.reset();
  busy_ = 0;
}

void ClientNode::MarkCounted() {
  const client::DataCounters* counters = std::exchange(counters_, nullptr);
  if (counters == nullptr) return;
  world_.Mark("a member was dropped", counters->dropped_members);
  world_.Mark("a writer went on in a new configuration", counters->reconfigurations);
  world_.Mark("a read failed over", counters->read_failovers);
  world_.Mark("a read was hedged", counters->hedged_reads);
  world_.Mark("a reader found a bad checksum", counters->corrupt_replies);
  world_.Mark("a relayed write was sent another way", counters->relay_fallbacks);
  if (counters->bytes_copied != 0) world_.Mark("chunkservers copied for a client");
  if (counters->bytes_relayed != 0) world_.Mark("a client relayed writes");
  if (counters->read_ahead_bytes != 0) world_.Mark("a client read ahead");
}

}  // namespace cairn::sim::service
