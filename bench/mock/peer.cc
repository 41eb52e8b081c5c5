#include "bench/mock/peer.h"

#include <thread>

#include "common/clock.h"

namespace cairn::bench {

void MockPeer::Start() {
  std::thread([this] {
    while (true) {
      // Real peers retry after 3 s, but on their own processors.
      auto socket = net::MessageSocket::Connect(
          options_.leader(),
          {.connect_timeout_ms = 60'000, .chunkserver = options_.chunkserver, .security = options_.keyring});
      if (socket.ok()) {
        socket_ = *std::move(socket);
        Serve();
        socket_.reset();
      }
      incarnation_ = 0;
      std::this_thread::sleep_for(
          std::chrono::milliseconds(restart_.exchange(false) ? 2'000 : 500 + options_.number % 500));
    }
  }).detach();
}

void MockPeer::Serve() {
  const auto now_ms = [] { return SystemClock::Get()->NowNanos() / kNanosPerMilli; };
  Greet();
  for (int64_t next_ms = now_ms() + beat_ms_; !restart_;) {
    if (const int64_t left_ms = next_ms - now_ms(); left_ms <= 0) {
      if (incarnation_ != 0) Beat();
      next_ms = now_ms() + beat_ms_;
    } else if (socket_->AwaitInput(left_ms)) {
      const auto bytes = socket_->Read();
      if (!bytes) return;
      Receive(*bytes);
    }
  }
}

void MockPeer::Send(const google::protobuf::MessageLite& message) {
  const std::string bytes = message.SerializeAsString();
  socket_->Write(std::as_bytes(std::span(bytes)));
}

}  // namespace cairn::bench
