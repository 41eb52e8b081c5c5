// One lasting connection to each other witness, with at most one request unanswered.
//
// One thread sends a piece, syncs this master's own tail while the others sync theirs, and reads their
// replies. If the disk holds that thread beyond the timeout, a watchdog ends the call in its place.
//
// Thread-safety: as TailLinks.
#pragma once

#include <cstdint>
#include <functional>
#include <future>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "common/mutex.h"
#include "common/net/message_socket.h"
#include "common/worker_pool.h"
#include "master/replication/witness.h"

namespace cairn::master {

class TailConnections final : public TailLinks {
 public:
  struct Options {
    std::string own_name;
    Witness* own_witness = nullptr;
    std::shared_ptr<net::LinkSecurity> security;
    std::function<bool()> needs_tls;
  };

  explicit TailConnections(Options options) : options_(std::move(options)) {}

  Status Reach(const std::string& name, const std::string& address) override;
  std::function<void()> Call(std::vector<std::string> names, const proto::TailRequest& request,
                             int64_t timeout_ns, std::function<void(const Replies&)> done) override;

 private:
  // The present call owns all but the socket's thread-safe methods.
  struct Link {
    Status Send(const std::string& request);
    Result<proto::TailReply> Receive(int64_t deadline_ns);

    std::unique_ptr<net::MessageSocket> socket;
    std::optional<int64_t> unanswered_since_ns;
  };
  struct Peer {
    std::string address;
    Result<std::shared_ptr<Link>> link = Status(StatusCode::kUnavailable, "its tail is not connected yet");
    int64_t next_dial_ns = 0;
  };
  struct OpenCall {
    std::vector<std::string> names;
    proto::TailRequest request;
    std::function<void(const Replies&)> done;
    std::vector<Result<std::shared_ptr<Link>>> links;  // by `names`; null for this master
    int64_t deadline_ns = 0;
    std::promise<void> ended;
  };

  Result<std::shared_ptr<Link>> Dial(const std::string& address) const;
  void Send(OpenCall& call);
  // Nullopt: the watchdog has taken the call.
  std::optional<Result<proto::TailReply>> SyncOwnTail(const std::shared_ptr<OpenCall>& call);
  // Null: no call waits for the disk.
  std::shared_ptr<OpenCall> AwaitOverdueCall();
  static void End(OpenCall& call, const Result<proto::TailReply>& own_reply);

  const Options options_;
  Mutex mu_;
  std::map<std::string, Peer> peers_ CAIRN_GUARDED_BY(mu_);
  bool syncing_ CAIRN_GUARDED_BY(mu_) = false;
  std::shared_ptr<OpenCall> waits_for_disk_ CAIRN_GUARDED_BY(mu_);  // whoever takes it out ends it
  int64_t watched_until_ns_ CAIRN_GUARDED_BY(mu_) = 0;              // the deadline of the latest such call
  bool watching_ CAIRN_GUARDED_BY(mu_) = false;
  WorkerPool dialer_{"tail-dial", 1, 8};
  WorkerPool watchdog_{"tail-watch", 1, 1};
  WorkerPool senders_{"tail", 2, 1};  // the disk may hold one
};

}  // namespace cairn::master
