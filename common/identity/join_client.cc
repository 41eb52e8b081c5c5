#include "common/identity/join_client.h"

#include <atomic>
#include <optional>

#include "common/clock.h"
#include "common/mutex.h"
#include "common/net/message_socket.h"
#include "common/peer_errors.h"
#include "common/threads.h"

namespace cairn::identity {
namespace {

constexpr int64_t kJoinPollMs = 20;
constexpr int64_t kJoinTimeoutMs = 10'000;
constexpr std::chrono::milliseconds kJoinHeadStart{250};

Result<proto::JoinReply> ExchangeJoin(const std::string& address, const net::MessageSocket::Options& options,
                                      const proto::JoinRequest& request) {
  CAIRN_ASSIGN_OR_RETURN(const auto socket, net::MessageSocket::Connect(address, options));
  const std::string question = request.SerializeAsString();
  (void)socket->Write(std::as_bytes(std::span(question)));  // Read reports a failure
  for (int64_t waited_ms = kJoinPollMs; !socket->AwaitInput(kJoinPollMs); waited_ms += kJoinPollMs) {
    if (waited_ms >= options.silence_ms || (options.give_up && options.give_up()))
      return Status(StatusCode::kUnavailable, "no answer after " + std::to_string(waited_ms) + " ms");
  }
  const auto bytes = socket->Read();
  if (!bytes)
    return socket->end().ok() ? Status(StatusCode::kUnavailable, "the connection was closed") : socket->end();
  proto::JoinReply reply;
  if (!reply.ParseFromArray(bytes->data(), static_cast<int>(bytes->size())))
    return Status(StatusCode::kMalformed, "its answer does not decode");
  return reply;
}

class JoinRace {
 public:
  void Report(const std::string& address, const Result<proto::JoinReply>& reply) {
    const MutexLock lock(mu_);
    if (decided_) return;
    if (reply.code() == StatusCode::kUnavailable || reply.code() == StatusCode::kWrongCluster) {
      if (reply.code() == StatusCode::kWrongCluster) code_ = reply.code();
      reasons_ += (reasons_.empty() ? "master " : "; master ") + address + ": " + reply.status().message();
    } else {
      outcome_ = reply.ok() ? Result<MasterReply>({address, *reply}) : reply.status();
      decided_ = true;
    }
    ++reports_;
    reported_.NotifyAll();
  }
  void AwaitBriefly(size_t reports) {
    const MutexLock lock(mu_);
    if (!decided_ && reports_ < reports) reported_.WaitFor(mu_, kJoinHeadStart);
  }
  bool decided() const { return decided_; }
  Result<MasterReply> outcome() {
    const MutexLock lock(mu_);
    return outcome_.value_or(Status(code_, reasons_.empty() ? "no master's address is known" : reasons_));
  }

 private:
  std::atomic<bool> decided_{false};
  Mutex mu_;
  CondVar reported_;
  size_t reports_ CAIRN_GUARDED_BY(mu_) = 0;
  std::optional<Result<MasterReply>> outcome_ CAIRN_GUARDED_BY(mu_);
  StatusCode code_ CAIRN_GUARDED_BY(mu_) = StatusCode::kUnavailable;
  std::string reasons_ CAIRN_GUARDED_BY(mu_);
};

}  // namespace

Status StatusOf(const proto::JoinReply& reply) { return DecodeStatus(reply.status()); }

Result<proto::JoinReply> AskMaster(const std::string& address,
                                   const std::shared_ptr<const net::TlsContext>& context,
                                   const proto::JoinRequest& request, int64_t timeout_ms,
                                   const std::function<bool()>& give_up) {
  CAIRN_CHECK(context != nullptr, "a join request is never sent in plaintext");
  const net::MessageSocket::Options options{.connect_timeout_ms = timeout_ms,
                                            .silence_ms = timeout_ms,
                                            .give_up = give_up,
                                            .tls = context,
                                            .alpn = net::kAlpnJoin};
  CAIRN_ASSIGN_OR_RETURN(proto::JoinReply reply, ExchangeJoin(address, options, request));
  if (StatusOf(reply).code() == StatusCode::kUnavailable && !reply.leader_address().empty()) {
    CAIRN_ASSIGN_OR_RETURN(reply, ExchangeJoin(reply.leader_address(), options, request));
  }
  CAIRN_RETURN_IF_ERROR(StatusOf(reply));
  return reply;
}

Result<MasterReply> AskAnyMaster(const std::vector<std::string>& addresses,
                                 const std::shared_ptr<const net::TlsContext>& context,
                                 const proto::JoinRequest& request, const std::function<bool()>& give_up) {
  JoinRace race;
  const auto over = [&] { return race.decided() || (give_up && give_up()); };
  std::vector<std::thread> threads;
  for (const std::string& address : addresses) {
    if (over()) break;
    const auto ask = [&, address] {
      race.Report(address, AskMaster(address, context, request, kJoinTimeoutMs, over));
    };
    if (!threads.emplace_back(StartThread(ask)).joinable()) ask();
    race.AwaitBriefly(threads.size());
  }
  for (std::thread& thread : threads) {
    if (thread.joinable()) thread.join();
  }
  return race.outcome();
}

}  // namespace cairn::identity
