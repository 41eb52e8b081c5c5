// The member records as last read, and which masters are alive. Clocks are not compared between machines: a
// master is alive while its record keeps changing.
//
// Thread-safety: may be used from any thread.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "common/mutex.h"
#include "master/replication/log_client.h"
#include "master/replication/member_view.h"

namespace cairn::master {

class MemberTable {
 public:
  MemberTable(LogClient* client, const Clock* clock) : client_(*client), clock_(*clock) {}

  // Reads etcd and updates the table.
  Result<LogState> Refresh() CAIRN_EXCLUDES(mu_);
  // Takes over a record that this master has just written.
  void Wrote(const proto::LogMember& record) CAIRN_EXCLUDES(mu_);

  std::vector<MemberView> All() const CAIRN_EXCLUDES(mu_);
  std::optional<MemberView> Find(const std::string& name) const CAIRN_EXCLUDES(mu_);
  // Checks that `name` can take over from this master, or picks the best standby if it is empty.
  Result<std::string> Successor(const std::string& name) const;
  // The best successor with at least `free_bytes` on its disk.
  Result<std::string> BestStandby(uint64_t free_bytes) const;
  // Deletes the record of a master that is down.
  Status Remove(const std::string& name);

 private:
  Status Unknown(const std::string& name) const;
  Status CheckSuccessor(const MemberView& member) const;

  LogClient& client_;
  const Clock& clock_;
  mutable Mutex mu_;
  std::vector<MemberView> members_ CAIRN_GUARDED_BY(mu_);
  int64_t read_ns_ CAIRN_GUARDED_BY(mu_) = 0;
};

}  // namespace cairn::master
