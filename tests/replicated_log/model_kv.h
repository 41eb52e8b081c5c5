// A model of etcd for tests and the simulator.
//
// ModelKv is the database: instant and deterministic, with etcd's request limits, its history and its quota.
// A copy is a snapshot, and assigning one restores it. FaultyKv is one master's unreliable connection to it.
//
// Thread-safety: one thread at a time.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <vector>

#include "master/replication/kv_service.h"

namespace cairn::master {

class ModelKv final : public KvService {
 public:
  struct Limits {
    size_t request_bytes = kKvMaxRequestBytes;
    size_t operations = kKvMaxOperations;
    uint64_t quota_bytes = uint64_t{2} << 30;
  };

  Result<KvReply> Txn(const KvTxn& txn, int64_t timeout_ns) override;
  Status Compact(int64_t revision, int64_t timeout_ns) override;
  Status ReclaimSpace(int64_t timeout_ns) override;
  std::vector<KvMemberStatus> Members(int64_t timeout_ns) override;

  Limits& limits() { return limits_; }
  const std::map<std::string, std::string>& contents() const { return contents_; }
  std::vector<KvPair> Read(const KvRange& range) const;
  int64_t revision() const { return revision_; }
  // The current values and the history that is not compacted yet.
  uint64_t used_bytes() const { return used_bytes_; }
  // The size of the file, which shrinks only in ReclaimSpace.
  uint64_t database_bytes() const { return database_bytes_; }
  bool alarm() const { return alarm_; }

 private:
  Status Admit(const KvTxn& txn);
  void Write(const KvTxn& txn);

  Limits limits_;
  std::map<std::string, std::string> contents_;
  std::map<int64_t, uint64_t> obsolete_bytes_;  // by the revision that replaced or deleted them
  int64_t revision_ = 1;
  uint64_t used_bytes_ = 0;
  uint64_t database_bytes_ = 0;
  bool alarm_ = false;
};

enum class KvFault : uint8_t {
  kNone,
  kLostRequest,
  kLostReply,
  kLateExecution,  // times out, and is executed by DeliverLate
  kNoQuorum,       // fails at once
};

struct FaultyKv final : KvService {
  Result<KvReply> Txn(const KvTxn& txn, int64_t timeout_ns) override;
  Status Compact(int64_t revision, int64_t timeout_ns) override;
  Status ReclaimSpace(int64_t timeout_ns) override;
  std::vector<KvMemberStatus> Members(int64_t timeout_ns) override { return target->Members(timeout_ns); }
  void DeliverLate();

  KvService* target = nullptr;
  std::function<void(int64_t nanos)> wait;     // lets a timeout pass
  std::function<KvFault(const KvTxn&)> fault;  // optional; other requests appear as an empty transaction
  std::function<void()> before_next_reply;     // optional; runs once, after a transaction was executed
  std::vector<KvTxn> late;
};

}  // namespace cairn::master
