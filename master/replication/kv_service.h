// What the replicated log needs from etcd: linearizable transactions, compaction and the members' status.
// Implemented over gRPC (master/etcd/) and by a model for tests (tests/replicated_log/model_kv.h).
//
// Every call blocks for at most `timeout_ns` and sends its request at most once. After a failure the
// implementation uses another member for the next call. The caller does the retrying.
//
// Thread-safety: implementations may be called from several threads at once.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "common/status.h"

namespace cairn::master {

// etcd's default limits for one request (--max-request-bytes, --max-txn-ops).
inline constexpr size_t kKvMaxRequestBytes = size_t{1536} << 10;
inline constexpr size_t kKvMaxOperations = 128;
// The largest reply that an implementation must accept.
inline constexpr size_t kKvMaxReplyBytes = size_t{128} << 20;

struct KvPair {
  std::string key;
  std::string value;
};

// True if `key` holds `value`. Without a value: true if the key does not exist.
struct KvCompare {
  std::string key;
  std::optional<std::string> value;
};

// The keys in [begin, end), or only `begin` if `end` is empty.
struct KvRange {
  std::string begin;
  std::string end;
  uint32_t limit = 0;  // reads only; 0: no limit
};

// A key may be put only once, and not inside a deleted range. A transaction that only reads must not go
// through etcd's log.
struct KvTxn {
  std::vector<KvCompare> compares;
  // If all comparisons are true, in this order:
  std::vector<KvRange> deletes;
  std::vector<KvPair> puts;
  std::vector<KvRange> reads;
  // Otherwise:
  std::vector<KvRange> else_reads;
};

struct KvReply {
  bool succeeded = false;
  int64_t revision = 0;
  // One entry per range of `reads` or `else_reads`, each in key order.
  std::vector<std::vector<KvPair>> reads;
};

struct KvMemberStatus {
  std::string endpoint;
  Status status;  // if not ok, the other fields are unset
  std::string version;
  bool leads = false;
  bool has_leader = false;
  uint64_t database_bytes = 0;
  uint64_t used_bytes = 0;  // without the free pages
  std::vector<std::string> alarms;
  int64_t revision = 0;     // that it has applied
  uint32_t voters = 0;      // of its cluster; 0: not known
  std::string certificate;  // PEM; empty without TLS
};

class KvService {
 public:
  virtual ~KvService() = default;

  // Errors: kNoSpace (etcd's quota), kInvalidArgument (beyond its limits), kAccessDenied, kTimeout and
  // kUnavailable. After any error the transaction may have been executed, or may still be executed later.
  virtual Result<KvReply> Txn(const KvTxn& txn, int64_t timeout_ns) = 0;
  // Starts to discard the history before `revision`. Ok if that has been done already. With 0, discards
  // all history and waits for that, which also works while etcd is too full for any transaction.
  virtual Status Compact(int64_t revision, int64_t timeout_ns) = 0;
  // Defragments the members and clears etcd's NOSPACE alarm, which otherwise stays after space was freed.
  virtual Status ReclaimSpace(int64_t timeout_ns) = 0;
  // One entry per configured endpoint.
  virtual std::vector<KvMemberStatus> Members(int64_t timeout_ns) = 0;
};

}  // namespace cairn::master
