// Connections work over a stream that behaves as TLS does: it transforms bytes, reads ahead, and writes in
// parts.
#include "common/net/stream.h"

#include <gtest/gtest.h>
#include <sys/socket.h>

#include <algorithm>
#include <array>
#include <deque>
#include <vector>

#include "common/net/frame_connection.h"
#include "common/net/message_socket.h"

namespace cairn::net {
namespace {

class InvertingStream final : public Stream {
 public:
  explicit InvertingStream(int fd) : inner_(MakeTcpStream(Socket(fd))) {}

  ssize_t Read(std::span<const iovec> parts) override {
    if (buffered_.empty()) {
      std::array<std::byte, 16384> record{};
      const ssize_t got = inner_->ReadBytes(record);
      if (got <= 0) return got;
      buffered_.assign(record.begin(), record.begin() + got);
    }
    const size_t count = std::min({parts[0].iov_len, buffered_.size(), size_t{7}});
    for (std::byte& out : std::span(static_cast<std::byte*>(parts[0].iov_base), count)) {
      out = ~buffered_.front();
      buffered_.pop_front();
    }
    return static_cast<ssize_t>(count);
  }
  ssize_t Write(std::span<const iovec> parts, More) override {
    const auto* first = static_cast<const std::byte*>(parts[0].iov_base);
    std::vector<std::byte> record(first, first + std::min<size_t>(parts[0].iov_len, 1000));
    for (std::byte& byte : record) byte = ~byte;
    return inner_->WriteBytes(record);
  }
  void Shutdown(Direction direction) override { inner_->Shutdown(direction); }
  int fd() const override { return inner_->fd(); }
  bool HasBuffered() const override { return !buffered_.empty(); }

 private:
  std::unique_ptr<Stream> inner_;
  std::deque<std::byte> buffered_;
};

// Pauses after each frame, so that the next ones wait inside the stream and cause no event.
class PausingEcho final : public FrameConnection::Owner {
 public:
  explicit PausingEcho(EventLoop* loop) : loop_(loop) {}
  void OnFrame(FrameConnection& connection, Frame frame) override {
    connection.Send(frame.header.type, 0, SharedBytes::Own(std::vector(frame.meta.begin(), frame.meta.end())),
                    {});
    connection.PauseReading();
    loop_->Post([held = connection.shared_from_this()] { held->ResumeReading(); });
  }
  void OnClosed(FrameConnection&, const Status&) override {}

 private:
  EventLoop* loop_;
};

TEST(StreamTest, FramesAndMessagesTravelOverAnotherImplementation) {
  std::array<int, 2> ends{};
  ASSERT_EQ(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, ends.data()), 0);
  Socket blocking(ends[0]);
  ASSERT_TRUE(MakeBlocking(blocking).ok());
  const timeval limit{.tv_sec = 20, .tv_usec = 0};
  ASSERT_EQ(setsockopt(blocking.fd(), SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof limit), 0);
  MessageSocket client(std::make_unique<InvertingStream>(blocking.Release()), 20'000);
  std::vector<std::vector<std::byte>> messages;
  for (const size_t size : {1, 5000, 33, 200}) {
    ASSERT_TRUE(client.Write(messages.emplace_back(size, static_cast<std::byte>(size))));
  }

  BufferPool pool(0);
  EventLoopThread thread;
  thread.loop()->Post([&] {
    FrameConnection::Start(thread.loop(), std::make_unique<InvertingStream>(ends[1]), "client", {}, &pool,
                           std::make_shared<PausingEcho>(thread.loop()));
  });
  for (const std::vector<std::byte>& sent : messages) {
    const auto echo = client.Read();
    ASSERT_TRUE(echo && std::ranges::equal(*echo, sent)) << client.end().ToString();
  }
}

}  // namespace
}  // namespace cairn::net
