// One term of leadership as the network sees it: a Leader, its core thread, the connections of its peers and
// its administration service. The core thread also serves the peers' sockets, so a lone request is
// received, carried out and answered without changing threads. Under load it only runs rounds.
//
//   Start -> ... -> Stop (quick; no output and no write to the log after it) -> the destructor (may be slow)
//
// Thread-safety: Start, Stop and the destructor one after another, not on the core thread; the rest from any
// thread.
#pragma once

#include <atomic>
#include <functional>
#include <memory>
#include <string>

#include "common/mutex.h"
#include "common/net/buffer_pool.h"
#include "common/net/event_loop.h"
#include "common/net/socket.h"
#include "master/leader/leader.h"
#include "master/recovery/history_gate.h"
#include "master/service/address_prober.h"
#include "master/service/connections.h"
#include "master/service/load_gauge.h"
#include "master/service/open_calls.h"
#include "master/service/services.h"
#include "master/service/socket_thread.h"
#include "master/service/status_metrics.h"

namespace cairn::master {

struct BackupState;
struct MasterContext;

class ServingTerm {
 public:
  struct Hooks {
    // The facts about the masters, for the status.
    std::function<proto::MasterGroupStatus()> group;
    // Called once, on the core thread, when the term cannot go on.
    std::function<void(const Status&)> failed;
    // Optional. Runs between two rounds, at most every 50 ms. An error ends the term.
    std::function<Status(Leader&)> tick = nullptr;
  };

  // All three must outlive the term.
  ServingTerm(MasterContext& context, MetadataLog& log, MetaStore& store, Hooks hooks);
  // Waits for the scan and the backup that are running, and fails all other calls.
  ~ServingTerm();
  ServingTerm(const ServingTerm&) = delete;
  ServingTerm& operator=(const ServingTerm&) = delete;

  Status Start(const proto::MasterDirectory& directory);
  // Asks the writers for the sizes and times that only they know, and waits for at most two seconds. When all
  // machines shut down together, there will be no later chance. Serving goes on meanwhile.
  void CollectTimes();
  // Gives open calls a moment unless the term has failed, then closes all connections. May be repeated.
  void Stop();

  bool leads() const { return log_.leads() && !over_; }
  uint64_t epoch() const { return epoch_; }
  HistoryGate::State history() const;
  // The limits on sessions in total and per host.
  std::pair<size_t, size_t> session_limits() const { return {max_sessions_, max_sessions_per_host_}; }
  grpc::Service& admin() const { return *admin_; }

  // Takes over the connection of a client or a chunkserver.
  void Serve(std::unique_ptr<net::Stream> stream, std::string peer, std::shared_ptr<void> slot);
  void Wake() { leader_->inbox().Wake(); }
  // No further round runs.
  void Halt() { over_ = true; }
  void ReportBackups(const BackupState& state);
  // Runs `change` on the core thread and waits for its commit. After an error it may still run.
  Status Commit(std::function<void(Components&)> change);

 private:
  void WakeCore();
  // Called on the loop. Runs a round, or wakes the core thread if it is running apart from the loop.
  void OnRoundDue();
  // While the socket thread runs the loop.
  void RunRoundsApart();
  void WakeRoundsApart() CAIRN_EXCLUDES(apart_mu_);
  void Round();
  void EndServing();
  void PublishLimits();

  MasterContext& context_;
  MetadataLog& log_;
  MetaStore& store_;
  const Hooks hooks_;
  uint64_t epoch_ = 0;
  std::atomic<bool> over_{false};
  std::atomic<bool> round_due_{false};
  std::atomic<size_t> max_sessions_{0};
  std::atomic<size_t> max_sessions_per_host_{0};
  OpenCalls calls_;
  Mutex apart_mu_;  // orders the wait for round_due_ with its notification
  CondVar apart_wake_;
  LoadGauge load_;  // on the loop

  // Destroyed from the bottom up.
  net::BufferPool pool_;
  net::EventLoopThread core_;
  SocketThread sockets_;
  const std::unique_ptr<Leader> leader_;
  SessionConnections connections_;
  std::unique_ptr<AddressProber> prober_;
  std::unique_ptr<grpc::Service> admin_;
  std::unique_ptr<StatusMetrics> status_metrics_;

  // Core thread only.
  net::EventLoop::TimerId next_round_ = 0;
  int64_t next_tick_ns_ = 0;
};

}  // namespace cairn::master
