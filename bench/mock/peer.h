// A chunkserver or client that speaks only to the master. Each has a thread, which reconnects whenever its
// stream ends.
//
// Thread-safety: the public methods from any thread. A peer lives until the process ends.
#pragma once

#include <google/protobuf/message_lite.h>

#include <atomic>
#include <functional>
#include <memory>
#include <string>

#include "common/identity/keyring.h"
#include "common/net/message_socket.h"

namespace cairn::bench {

class MockPeer {
 public:
  struct Options {
    std::shared_ptr<identity::Keyring> keyring;
    std::function<std::string()> leader;
    bool chunkserver = false;
    size_t number = 0;
  };

  explicit MockPeer(Options options) : options_(std::move(options)) {}
  virtual ~MockPeer() = default;

  void Start();
  // Ends the stream at the next beat, and stays away for two seconds.
  void Restart() { restart_ = true; }
  // The master that has greeted it on the present stream; 0: none.
  uint64_t incarnation() const { return restart_ ? 0 : incarnation_.load(); }

 protected:
  virtual void Greet() = 0;
  virtual void Beat() = 0;
  virtual void Receive(std::span<const std::byte> bytes) = 0;
  void Send(const google::protobuf::MessageLite& message);

  const Options options_;
  std::atomic<uint64_t> incarnation_{0};
  int64_t beat_ms_ = 500;

 private:
  void Serve();

  std::atomic<bool> restart_{false};
  std::unique_ptr<net::MessageSocket> socket_;
};

}  // namespace cairn::bench
