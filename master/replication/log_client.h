// One log's keys in etcd: reads its state, founds it and closes it. Every method makes a single attempt.
//
// Thread-safety: may be used from any thread.
#pragma once

#include <atomic>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "common/ids.h"
#include "master/replication/kv_service.h"
#include "master/replication/log_keys.h"
#include "master/replication/options.h"
#include "proto/cairn/replicated_log.pb.h"

namespace cairn::master {

// A record with the bytes that a comparison needs.
template <typename Message>
struct EtcdValue {
  Message value;
  std::optional<std::string> bytes;  // nullopt: the key does not exist

  const Message* operator->() const { return &value; }
};

// Everything but the batches, as of one revision.
struct LogState {
  EtcdValue<proto::LogIdentity> identity;
  EtcdValue<proto::LogTerm> term;
  EtcdValue<proto::LogHead> head;
  std::vector<EtcdValue<proto::LogMember>> members;  // by name

  bool exists() const { return head.bytes.has_value(); }
};

class LogClient {
 public:
  // Uses only `prefix` and `attempt_ns` of the options itself.
  LogClient(KvService* kv, ReplicationOptions options)
      : kv_(*kv), options_(std::move(options)), keys_(options_.prefix) {}

  // kCorrupt: the keys do not hold a log.
  Result<LogState> Read();
  // Creates an empty log without a leader. False: `seen` is out of date.
  Result<bool> Found(const LogState& seen, const proto::LogIdentity& identity,
                     const proto::LogPosition& start);
  // Deletes the log and its members, if any, and leaves a closed identity. `end` is the position of the store
  // that goes on. False: `seen` is out of date, as it soon is while a master leads.
  Result<bool> Close(const LogState& seen, Uuid cluster, const proto::LogPosition& end,
                     const std::string& gave_way = "");

  Result<KvReply> Txn(const KvTxn& txn);
  // Whether etcd has reported that it is out of space since the last call.
  bool TakeOutOfSpace() { return out_of_space_.exchange(false); }
  // etcd's revision in a recent reply; 0 before the first.
  int64_t revision() const { return revision_; }

  KvService& kv() { return kv_; }
  const ReplicationOptions& options() const { return options_; }
  bool Holds(LogRule rule) const { return options_.rules.Hold(rule); }
  const LogKeys& keys() const { return keys_; }
  ReplicationCounters& counters() { return counters_; }
  const ReplicationCounters& counters() const { return counters_; }

 private:
  KvService& kv_;
  const ReplicationOptions options_;
  const LogKeys keys_;
  ReplicationCounters counters_;
  std::atomic<bool> out_of_space_{false};
  std::atomic<int64_t> revision_{0};
};

}  // namespace cairn::master
