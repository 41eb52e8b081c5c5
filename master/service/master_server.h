// A whole master in one object: the port, gRPC, the console and the metrics endpoint, which last as long as the
// process, around a Leadership, which starts and ends terms. Used by main.cc and by tests.
//
// Thread-safety: Start and Stop from one thread; the rest is internal.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "common/clock.h"
#include "common/flag_value.h"
#include "common/metrics/endpoint.h"
#include "common/status.h"
#include "master/console/console.h"
#include "master/etcd/etcd_options.h"
#include "master/recovery/backup_schedule.h"
#include "master/runtime/options.h"
#include "master/store/meta_store.h"
#include "master/store/rocksdb_store.h"

namespace cairn::master {

// For one of several masters.
struct GroupOptions {
  EtcdOptions etcd;
  std::string prefix = "/cairn/";
  uint64_t etcd_quota_bytes = uint64_t{2} << 30;
  RocksdbStoreOptions store;      // how to reopen the store after seeding has replaced it
  std::string shared_token_file;  // receives the token in etcd; empty: that token is not accepted

  bool enabled() const { return !etcd.endpoints.empty(); }
};

struct MasterServerOptions {
  CoreOptions core;
  std::string listen = "127.0.0.1:9400";  // port 0: any free one
  std::string advertise;                  // host[:port]; empty: as `listen`
  std::string name;                       // empty: the advertised address, or "master" for a single one
  int64_t address_probe_ms = 0;           // between checks of each chunkserver's advertised address; 0: none
  metrics::EndpointOptions metrics;
  console::ConsoleOptions console;
  BackupOptions backups;
  GroupOptions group;
  std::string mount_id;     // MountIdentity of the store
  std::string admin_token;  // whoever changes the cluster must show it; empty: nobody has to, and there is no console
  std::vector<FlagValue> flags;  // only to be shown
};

// The address that others reach: the advertised one, or the listening one with its actual port.
std::string AdvertisedAddress(const MasterServerOptions& options, int port);

class MasterServer {
 public:
  // `store` is taken over. `on_failure` is called, from any thread, when the master cannot go on (disk
  // failure).
  static Result<std::unique_ptr<MasterServer>> Start(const MasterServerOptions& options,
                                                     std::unique_ptr<MetaStore> store,
                                                     const Clock* clock = SystemClock::Get(),
                                                     std::function<void(const Status&)> on_failure = nullptr);
  ~MasterServer();  // stops
  MasterServer(const MasterServer&) = delete;
  MasterServer& operator=(const MasterServer&) = delete;

  int port() const;
  int console_port() const;  // 0: there is no console
  std::string cluster_id() const;  // empty while one of several masters has not joined
  std::string Obstacle() const;    // why commands on this machine would fail now; empty if they work
  // Before a planned stop; see ServingTerm::CollectTimes.
  void CollectTimes();
  // Ends streams, commits what is in the round, syncs the log, closes the store. Repeats do no harm.
  void Stop();

 private:
  MasterServer() = default;
  struct State;
  std::unique_ptr<State> state_;
};

}  // namespace cairn::master
