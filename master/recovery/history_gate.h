// Keeps clients and chunkservers away from the master until its metadata is known to be current.
//
//   waiting    after a start: each registration shows the last mark that its server saw (lineage.h)
//   confirmed  all servers were heard; or most of them, after 2 s; or some, 10 s after the first one
//   conflict   a mark is not in the metadata, at any time: nothing is served until the process ends
//
// With a replicated log the waits are 0.25 s and 1 s after the first server, so that one that died with the
// old leader hardly delays a failover. The store can then be old only if etcd went back with it.
//
// Messages are held for the first 2 s, so that an ordinary restart costs no reconnection. After that their
// streams are closed with the reason. Servers of release 0.1.0 keep no mark and are not waited for.
//
// Thread-safety: core thread only, except state().
#pragma once

#include <atomic>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "common/service_rules.h"
#include "master/log/batch_writer.h"
#include "master/runtime/channels.h"
#include "master/servers/server_registry.h"

namespace cairn::master {

class HistoryGate {
 public:
  enum class State : uint8_t { kWaiting, kConfirmed, kConflict };
  enum class Log : uint8_t { kLocal, kReplicated };

  // `writer` and `servers` outlive the gate.
  HistoryGate(BatchWriter* writer, const ServerRegistry* servers, std::string cluster_id,
              ServiceRules rules = {});

  // Begins a run. Call once, when `servers` has those on record.
  void Start(int64_t now_ns, Log log = Log::kLocal);

  State state() const { return state_; }
  bool open() const { return state_ == State::kConfirmed; }
  // Why it is not open, and what to do.
  std::string Reason() const;
  // The last other cluster of which a chunkserver came; zero: none did.
  Uuid other_cluster() const { return other_cluster_; }

  // True: the core handles the event now. Otherwise the gate has taken it.
  bool Admit(Event& event, int64_t now_ns);
  // Opens the gate when it is time. Returns what was held, for the core to handle.
  std::vector<Event> Advance(int64_t now_ns);
  // The marks to send now, to a bounded number of the servers whose last one is oldest.
  std::vector<std::pair<ServerId, proto::HistoryMark>> DueMarks(uint64_t durable_index, int64_t wall_ns);

 private:
  struct Sent {
    uint64_t log_index = 0;
    int64_t registered_ns = 0;  // of the stream that it went to
  };

  void Examine(const proto::Register& request, int64_t now_ns);
  std::vector<ServerId> Unheard() const;
  void Refuse(const Event& event) const;

  BatchWriter& writer_;
  const ServerRegistry& servers_;
  const std::string cluster_id_;
  const ServiceRules rules_;
  const uint64_t run_;
  Log log_ = Log::kLocal;
  int64_t hold_until_ns_ = 0;
  std::atomic<State> state_{State::kWaiting};
  std::string conflict_;
  Uuid other_cluster_;
  std::set<ServerId> heard_;
  int64_t first_heard_ns_ = 0;
  std::vector<Event> held_;  // bounded by each stream's window
  std::map<ServerId, Sent> sent_;
};

}  // namespace cairn::master
