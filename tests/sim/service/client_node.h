// A machine that runs the production client, as Client::Connect builds it, with two threads of applications.
//
// Thread-safety: none.
#pragma once

#include <deque>
#include <functional>
#include <optional>
#include <utility>

#include "client/files/client_rules.h"
#include "common/service_rules.h"
#include "tests/sim/os/kernel.h"
#include "tests/sim/service/workload.h"

namespace cairn::client {
class ClientImpl;
struct DataCounters;
}  // namespace cairn::client

namespace cairn::sim::service {

class ClientNode {
 public:
  struct Options {
    client::ClientOptions client;
    ServiceRules service_rules;
    client::ClientRules client_rules;
    std::function<void(const App&)> step;                      // of an application
    std::function<void(NodeId, client::ClientImpl&)> inspect;  // called often, by a thread of its own
  };

  ClientNode(Kernel* kernel, Timeline* timeline, NodeId node, Options options)
      : kernel_(*kernel),
        world_(kernel->world()),
        timeline_(*timeline),
        node_(node),
        options_(std::move(options)) {}

  NodeId node() const { return node_; }
  bool queues() const { return options_.client.write_behind; }
  void Boot();
  void Crash();
  // No new steps. A client begins quiet.
  void SetQuiet(bool quiet);
  // It is connected, and in no step.
  bool idle() const { return app_ && busy_ == 0; }
  // Runs `work` on a new thread. Precondition: it is connected.
  void Start(std::function<void(const App&)> work);
  // Another program on this machine connects and leaves again, as a short command does.
  void Visit();
  // The process freezes at some lock that the next step takes.
  void FreezeInNextStep(int64_t duration_ms) { freeze_ms_ = duration_ms; }
  uint64_t finished_steps() const { return finished_; }
  // Marks the rare paths that the present process has counted.
  void MarkCounted();

 private:
  void Run();
  void RunSteps();
  void Pause(int64_t most_ms);

  Kernel& kernel_;
  World& world_;
  Timeline& timeline_;
  const NodeId node_;
  const Options options_;
  std::deque<Process> lives_;
  std::optional<App> app_;
  const client::DataCounters* counters_ = nullptr;
  bool quiet_ = true;
  int busy_ = 0;
  int64_t freeze_ms_ = 0;
  uint64_t finished_ = 0;
};

}  // namespace cairn::sim::service
