// The session's stream over frames: protobuf messages on a blocking socket (common/net/message_socket.h).
#include <atomic>
#include <span>
#include <vector>

#include "client/session/stream.h"
#include "common/identity/keyring.h"
#include "common/net/message_socket.h"

namespace cairn::client {
namespace {

class FrameStream final : public MasterStream {
 public:
  FrameStream(std::unique_ptr<net::MessageSocket> socket, std::string address,
              std::shared_ptr<identity::Keyring> keyring, std::shared_ptr<std::atomic<bool>> needs_token)
      : socket_(std::move(socket)),
        address_(std::move(address)),
        keyring_(std::move(keyring)),
        needs_token_(std::move(needs_token)) {}

  bool Write(const proto::ClientMessage& message) override {
    if (!message.hello().admin_token().empty() && socket_->tls() == nullptr && !*needs_token_) {
      proto::ClientMessage bare = message;
      bare.mutable_hello()->clear_admin_token();
      withheld_token_ = message.hello().session() == 0;
      return Write(bare);
    }
    outgoing_.resize(message.ByteSizeLong());
    return message.SerializeToArray(outgoing_.data(), static_cast<int>(outgoing_.size())) &&
           socket_->Write(outgoing_);
  }
  bool Read(proto::MasterMessage* message) override {
    if (keyring_) identity::EndIfPlaintextIsOver(*keyring_, *socket_);
    const auto bytes = socket_->Read();
    if (!bytes) return false;
    if (message->ParseFromArray(bytes->data(), static_cast<int>(bytes->size()))) {
      if (keyring_) NoteSecurity(*message);
      if (!withheld_token_ || !message->hello_reply().squash_root()) return true;
      StartOverWithToken();
      return false;
    }
    socket_->Break(Status(StatusCode::kMalformed, "a message does not decode"));
    return false;
  }
  void Cancel() override { socket_->Cancel(); }
  bool EndedSession() const override { return socket_->end().code() == StatusCode::kSessionUnknown; }

  Status Finish() override {
    const Status end = socket_->end();
    if (keyring_ && end.code() == StatusCode::kAccessDenied) keyring_->Refused();
    const std::string what = "master " + address_ + ": ";
    switch (end.code()) {
      case StatusCode::kOk:
        return Status(StatusCode::kUnavailable, what + "ended the session's stream");
      case StatusCode::kAccessDenied:
      case StatusCode::kWrongCluster:
      case StatusCode::kVersionMismatch:
        return Status(end.code(), what + end.message());
      default:
        return Status(StatusCode::kUnavailable, what + end.message());
    }
  }

 private:
  // Ends the session that was just opened. Nobody else writes during the handshake.
  void StartOverWithToken() {
    *needs_token_ = true;
    proto::ClientMessage goodbye;
    goodbye.mutable_goodbye();
    if (Write(goodbye)) socket_->WritesDone();
  }

  void NoteSecurity(const proto::MasterMessage& message) {
    const bool greeted = message.has_hello_reply() && message.hello_reply().status().code() == 0;
    if (!greeted && !message.notice().has_security()) return;
    const proto::SecurityMode mode = greeted ? message.hello_reply().security() : message.notice().security();
    keyring_->Told(address_, identity::ModeFromWire(mode), socket_->tls() != nullptr);
  }

  const std::unique_ptr<net::MessageSocket> socket_;
  const std::string address_;
  const std::shared_ptr<identity::Keyring> keyring_;  // may be null
  // The admin token goes out in plaintext only once a master has said that it squashes root.
  const std::shared_ptr<std::atomic<bool>> needs_token_;
  std::atomic<bool> withheld_token_{false};  // from the Hello of a new session
  std::vector<std::byte> outgoing_;  // of the writer
};

class FrameConnector final : public MasterConnector {
 public:
  explicit FrameConnector(std::shared_ptr<identity::Keyring> keyring) : keyring_(std::move(keyring)) {}

  discovery::Prober prober() const override { return identity::ProberOf(keyring_); }
  std::function<std::vector<std::string>()> further_addresses() const override { return identity::NewMastersOf(keyring_); }
  const identity::Keyring* keyring() const override { return keyring_.get(); }
  Result<std::unique_ptr<MasterStream>> Open(const std::string& address, int64_t timeout_ms,
                                             const std::function<bool()>& give_up) override {
    auto socket = net::MessageSocket::Connect(address, {.connect_timeout_ms = timeout_ms, .give_up = give_up, .security = keyring_});
    if (!socket.ok()) return (keyring_ ? keyring_->Explain(socket.status()) : socket.status()).WithContext("master " + address);
    return std::unique_ptr<MasterStream>(std::make_unique<FrameStream>(*std::move(socket), address, keyring_, needs_token_));
  }

 private:
  const std::shared_ptr<identity::Keyring> keyring_;
  const std::shared_ptr<std::atomic<bool>> needs_token_ = std::make_shared<std::atomic<bool>>(false);
};

}  // namespace

std::unique_ptr<MasterConnector> MakeFrameConnector(std::shared_ptr<identity::Keyring> keyring) {
  return std::make_unique<FrameConnector>(std::move(keyring));
}

}  // namespace cairn::client
