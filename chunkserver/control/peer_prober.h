// Connects to every master and to the other chunkservers now and then. A failover or a repair needs these
// links, but nothing else uses them until then. Each probe opens a new connection, because a stateful
// firewall lets established ones pass.
//
// Thread-safety: any thread.
#pragma once

#include <map>
#include <memory>
#include <string>

#include "common/identity/keyring.h"
#include "common/mutex.h"
#include "common/net/data_client.h"
#include "common/net/event_loop.h"
#include "common/periodic_threads.h"
#include "proto/cairn/cluster.pb.h"

namespace cairn::chunkserver {

class PeerProber {
 public:
  PeerProber(const std::shared_ptr<identity::Keyring>& keyring, const Clock* clock);
  ~PeerProber();

  void SetMasters(Uuid cluster, const proto::MasterDirectory& directory);
  void SetServer(ServerId server, const std::string& address);
  void Report(proto::Heartbeat* heartbeat) const;

 private:
  struct Target {
    void Note(const Status& status, int64_t now_ns);

    proto::PeerReport report;
    int failures = 0;  // in a row
    int64_t due_ns = 0;
  };

  void Run();
  void ProbeServers() CAIRN_EXCLUDES(mu_);
  void ProbeNextMaster() CAIRN_EXCLUDES(mu_);

  const discovery::Prober probe_master_;
  const Clock& clock_;
  mutable Mutex mu_;
  std::map<std::string, Target> masters_ CAIRN_GUARDED_BY(mu_);
  std::map<ServerId, Target> servers_ CAIRN_GUARDED_BY(mu_);
  net::EventLoopThread loop_{"probe-io"};
  net::DataClient client_;  // its destructor runs callbacks
  PeriodicThreads thread_;
};

}  // namespace cairn::chunkserver
