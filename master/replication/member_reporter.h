// Writes this master's member record. The record is also the lock on its name and address: they are taken
// from another process only when that one is known to be gone.
//
// That is after a clean stop, after 3 s without a change, or on a restart with the same machine and address.
// A newcomer exits if the record keeps changing, or if it advertises the address of a running master.
//
// Thread-safety: Sync, Publish and durable from one thread at a time; the rest from any thread.
#pragma once

#include <atomic>
#include <cstdint>
#include <optional>
#include <string>

#include "common/mutex.h"
#include "master/replication/log_client.h"
#include "master/replication/member_table.h"
#include "master/store/meta_store.h"

namespace cairn::master {

class MemberReporter {
 public:
  struct Report {
    proto::LogMember::State state = proto::LogMember::JOINING;
    std::string reason;
    proto::LogPosition seeding_since;
    bool disk_full = false;
  };

  MemberReporter(LogClient* client, MemberTable* members, MetaStore* store)
      : client_(*client), members_(*members), store_(*store) {}

  // Without a report, no record is written.
  void SetReport(std::optional<Report> report) CAIRN_EXCLUDES(mu_);
  void SetDetails(std::string details) CAIRN_EXCLUDES(mu_);
  void SetSecurity(std::string security) CAIRN_EXCLUDES(mu_);
  // Whether the state has changed since the last call, so that the record should be written at once.
  bool TakeChanged() { return changed_.exchange(false); }

  // Makes what the store has applied durable. Errors are the store's.
  Status Sync() CAIRN_EXCLUDES(mu_);
  // Writes the record if the name is free in `state`. Errors are the store's; see also status().
  Status Publish(const LogState& state) CAIRN_EXCLUDES(mu_);

  const proto::LogPosition& durable() const { return durable_; }
  // The state last written; nullopt while this process does not hold its name.
  std::optional<proto::LogMember::State> published() const CAIRN_EXCLUDES(mu_);
  // Of the last write: etcd's error, or kAlreadyExists if another live master has the name or address.
  Status status() const CAIRN_EXCLUDES(mu_);
  bool short_of_space() const { return short_of_space_; }

 private:
  bool MayReplace(const proto::LogMember& holder) const;
  bool HoldsOwnAddress(const proto::LogMember& other) const;
  void YieldTo(const proto::LogMember& holder) CAIRN_EXCLUDES(mu_);
  std::optional<proto::LogMember> Draft() const CAIRN_EXCLUDES(mu_);

  LogClient& client_;
  MemberTable& members_;
  MetaStore& store_;

  // Owned by the publishing thread.
  proto::LogPosition durable_;
  uint64_t beat_ = 0;       // of the last record that is known to be written
  proto::LogMember rival_;  // the first record seen of another process with this name or address

  std::atomic<bool> changed_{false};
  std::atomic<bool> short_of_space_{false};
  mutable Mutex mu_;
  std::optional<Report> report_ CAIRN_GUARDED_BY(mu_);
  std::string details_ CAIRN_GUARDED_BY(mu_);
  std::string security_ CAIRN_GUARDED_BY(mu_);
  std::optional<proto::LogMember::State> published_ CAIRN_GUARDED_BY(mu_);
  Status status_ CAIRN_GUARDED_BY(mu_);
};

}  // namespace cairn::master
