// One attempt to copy another master's store, on a thread of its own.
//
// Thread-safety: one thread.
#pragma once

#include <atomic>
#include <future>
#include <memory>
#include <optional>
#include <string>

#include "common/net/link_security.h"
#include "master/replication/replicator.h"
#include "master/seed/seed_receiver.h"

namespace grpc {
class ClientContext;
}

namespace cairn::master {

class SeedDownload {
 public:
  // `own` is the store in `store_directory`. It must stay open until Poll has returned the outcome.
  SeedDownload(std::string source, const ReplicationView& view, const std::string& store_directory,
               const MetaStore& own, const Clock& clock, std::shared_ptr<net::LinkSecurity> security);
  ~SeedDownload();  // cancels

  // The outcome, once. Gives up on a source that has stopped sending.
  std::optional<Status> Poll(const ReplicationView& view);
  std::string Progress() const;
  // Preconditions: the outcome was ok, and the own store is closed.
  Status Install() { return receiver_.Install(); }

 private:
  Status Copy(const std::string& secret, const MetaStore& own);
  void Cancel();

  const std::string source_;
  const Clock& clock_;
  const std::shared_ptr<net::LinkSecurity> security_;
  const std::unique_ptr<grpc::ClientContext> call_;
  SeedReceiver receiver_;
  std::atomic<bool> cancelled_{false};
  std::atomic<int64_t> waits_since_ns_{0};  // 0: it does not wait for the source
  std::atomic<uint64_t> bytes_{0};
  std::future<Status> outcome_;  // last: its destructor joins the thread
};

}  // namespace cairn::master
