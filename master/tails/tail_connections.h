// One lasting connection to each witness, with at most one request unanswered.
//
// Thread-safety: as TailLinks.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "master/tails/tail_service.h"

namespace cairn::master {

class TailConnections final : public TailLinks {
 public:
  struct Options {
    std::string own_name;
    TailService* own_service = nullptr;  // reached like the others, so that its disk may hang too
    std::shared_ptr<net::LinkSecurity> security;
    std::function<bool()> needs_tls;
  };

  explicit TailConnections(Options options) : options_(std::move(options)) {}

  Status Reach(const std::string& name, const std::string& address) override;
  std::vector<Result<proto::TailReply>> Call(const std::vector<std::string>& names,
                                             const proto::TailRequest& request, int64_t timeout_ns) override;

 private:
  // Call owns all but the socket's thread-safe methods.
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

  Result<std::shared_ptr<Link>> Dial(const std::string& name, const std::string& address) const;

  const Options options_;
  Mutex mu_;
  std::map<std::string, Peer> peers_ CAIRN_GUARDED_BY(mu_);
  WorkerPool dialer_{"tail-dial", 1, 8};
};

}  // namespace cairn::master
