// Keeps etcd small: deletes the batches that trim_policy.h releases, and compacts etcd's history, without
// which deleted batches and old heads would keep their space. Whatever fails is tried again by the next call.
//
// Thread-safety: one thread at a time.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "master/replication/log_client.h"
#include "master/replication/member_table.h"

namespace cairn::master {

class LogTrimmer {
 public:
  LogTrimmer(LogClient* client, const MemberTable* members, const Clock* clock)
      : client_(*client), members_(*members), clock_(*clock) {}

  // The leader's regular work. `durable` is what its store has on disk.
  void Run(const LogState& state, const proto::LogPosition& durable);
  // For any master, because a full etcd cannot elect a leader. With an empty `durable`, no batch is deleted.
  void MakeRoom(const proto::LogPosition& durable);

 private:
  enum class Pressure : uint8_t { kNormal, kEtcdFull };

  Status Trim(const LogState& state, const proto::LogPosition& durable, Pressure pressure);
  Status FindStart(const LogState& state);

  LogClient& client_;
  const MemberTable& members_;
  const Clock& clock_;
  std::optional<std::string> term_;  // in which `trimmed_` was read
  uint64_t trimmed_ = 0;
  int64_t next_compaction_ns_ = 0;
  int64_t next_reclaim_ns_ = 0;
};

}  // namespace cairn::master
