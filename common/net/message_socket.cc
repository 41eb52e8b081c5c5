#include "common/net/message_socket.h"

#include <poll.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <sys/uio.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstring>
#include <utility>

#include "common/checksum.h"
#include "common/net/tls_connect.h"
#include "common/wire/frame.h"

namespace cairn::net {
namespace {

constexpr size_t kReceiveBytes = 64u << 10;

Status LimitWaits(const Stream& stream, int option, int64_t limit_ms) {
  if (limit_ms == 0) return Status::Ok();
  timeval limit{.tv_sec = limit_ms / 1000, .tv_usec = (limit_ms % 1000) * 1000};
  if (setsockopt(stream.fd(), SOL_SOCKET, option, &limit, sizeof limit) == 0) return Status::Ok();
  return Status(StatusCode::kIoError, std::string("limit the time that a socket waits: ") + std::strerror(errno));
}

}  // namespace

MessageSocket::MessageSocket(std::unique_ptr<Stream> stream, int64_t silence_ms)
    : stream_(std::move(stream)), silence_ms_(silence_ms), received_(kReceiveBytes) {}

Result<std::unique_ptr<MessageSocket>> MessageSocket::Connect(const std::string& address,
                                                              const Options& options) {
  TlsDial dial{.context = options.tls, .alpn = options.probe ? kAlpnProbe : options.alpn};
  if (!dial.context && options.security) {
    CAIRN_ASSIGN_OR_RETURN(dial.context,
                           options.security->ForMaster(address, options.connect_timeout_ms, options.give_up));
  }
  CAIRN_ASSIGN_OR_RETURN(auto stream, DialStream(address, dial, options.connect_timeout_ms, options.give_up));
  CAIRN_RETURN_IF_ERROR(MakeBlocking(stream->fd()));
  CAIRN_RETURN_IF_ERROR(LimitWaits(*stream, SO_SNDTIMEO, options.silence_ms));
  CAIRN_RETURN_IF_ERROR(LimitWaits(*stream, SO_RCVTIMEO, options.silence_ms));
  auto connected = std::make_unique<MessageSocket>(std::move(stream), options.silence_ms);
  if (options.chunkserver) connected->SendFrame(ControlFrame::kChunkserver, {});
  if (options.probe) connected->SendFrame(ControlFrame::kProbe, {});
  if (options.alpn == kAlpnTail) connected->SendFrame(ControlFrame::kTail, {});
  return connected;
}

bool MessageSocket::Write(std::span<const std::byte> message) {
  for (; message.size() > kControlPartBytes; message = message.subspan(kControlPartBytes)) {
    if (!SendFrame(ControlFrame::kPart, message.first(kControlPartBytes))) return false;
  }
  return SendFrame(ControlFrame::kMessage, message);
}

void MessageSocket::WritesDone() { stream_->Shutdown(Stream::Direction::kWrite); }

bool MessageSocket::AwaitInput(int64_t timeout_ms) {
  pollfd waiting{.fd = stream_->fd(), .events = POLLIN, .revents = 0};
  return !Unparsed().empty() || stream_->HasBuffered() || poll(&waiting, 1, static_cast<int>(timeout_ms)) > 0;
}

bool MessageSocket::Closed() const {
  pollfd ended{.fd = stream_->fd(), .events = POLLRDHUP, .revents = 0};
  return poll(&ended, 1, 0) > 0;
}

void MessageSocket::Cancel() { stream_->Shutdown(Stream::Direction::kBoth); }

Status MessageSocket::end() const {
  std::lock_guard lock(mu_);
  return end_;
}

void MessageSocket::Break(Status why) {
  std::lock_guard lock(mu_);
  if (!ended_) end_ = std::move(why);
  ended_ = true;
}

std::optional<std::span<const std::byte>> MessageSocket::Read() {
  parts_.clear();
  const auto broken = [&](Status why) {
    Break(std::move(why));
    return std::nullopt;
  };
  for (;;) {
    if (ended_.load(std::memory_order_relaxed)) return std::nullopt;  // what follows the reason does not count
    if (!Receive(wire::kHeaderBytes)) return std::nullopt;
    const auto header = wire::DecodeHeader(Unparsed().first<wire::kHeaderBytes>());
    if (!header.ok()) {
      return broken(header.code() == StatusCode::kVersionMismatch
                        ? header.status()
                        : Status(StatusCode::kUnavailable, "what answers there is no Cairn master"));
    }
    if (header->data_bytes != 0) return broken(Status(StatusCode::kMalformed, "a message with foreign data"));
    const size_t whole = wire::kHeaderBytes + header->meta_bytes;
    if (!Receive(whole)) return std::nullopt;
    const std::span<const std::byte> meta = Unparsed().subspan(wire::kHeaderBytes, header->meta_bytes);
    begin_ += whole;
    if (Crc32c(meta) != header->meta_crc) {
      return broken(Status(StatusCode::kMalformed, "the checksum of a message does not match"));
    }
    switch (static_cast<ControlFrame>(header->type)) {
      case ControlFrame::kEnd:
        return broken(DecodeControlEnd(meta));
      case ControlFrame::kTail:
        continue;
      case ControlFrame::kPart:
        if (parts_.size() + meta.size() > kMaxMessageBytes) {
          return broken(Status(StatusCode::kMalformed, "a message is too long"));
        }
        parts_.insert(parts_.end(), meta.begin(), meta.end());
        continue;
      case ControlFrame::kMessage:
        if (parts_.empty()) return meta;
        parts_.insert(parts_.end(), meta.begin(), meta.end());
        return parts_;
      default:
        return broken(
            Status(StatusCode::kMalformed, "unknown type of message " + std::to_string(header->type)));
    }
  }
}

bool MessageSocket::Receive(size_t bytes) {
  if (end_of_received_ - begin_ >= bytes) return true;
  if (begin_ == end_of_received_) begin_ = end_of_received_ = 0;
  if (begin_ + bytes > received_.size()) {
    std::memmove(received_.data(), received_.data() + begin_, end_of_received_ - begin_);
    end_of_received_ -= begin_;
    begin_ = 0;
    if (bytes > received_.size()) received_.resize(bytes);
  }
  while (end_of_received_ - begin_ < bytes) {
    const ssize_t n = stream_->ReadBytes(std::span(received_).subspan(end_of_received_));
    if (n < 0 && errno == EINTR) continue;
    if (n <= 0) {
      const bool silent = n < 0 && (errno == EAGAIN || errno == EWOULDBLOCK);
      Break(Status(StatusCode::kUnavailable, n == 0 ? "the connection was closed"
                                             : silent
                                                 ? "it was silent for " + std::to_string(silence_ms_) + " ms"
                                                 : std::string("connection lost: ") + std::strerror(errno)));
      return false;
    }
    end_of_received_ += static_cast<size_t>(n);
  }
  return true;
}

bool MessageSocket::SendFrame(ControlFrame type, std::span<const std::byte> bytes) {
  wire::FrameHeader header;
  header.type = static_cast<uint8_t>(type);
  header.meta_bytes = static_cast<uint32_t>(bytes.size());
  header.meta_crc = Crc32c(bytes);
  auto head = wire::EncodeHeader(header);
  std::array<iovec, 2> parts{iovec{head.data(), head.size()},
                             iovec{const_cast<std::byte*>(bytes.data()), bytes.size()}};
  std::span<iovec> out = parts;
  size_t left = head.size() + bytes.size();
  while (left > 0) {
    ssize_t n = stream_->Write(out, Stream::More::kNo);
    if (n < 0 && errno == EINTR) continue;
    if (n <= 0) return false;
    left -= static_cast<size_t>(n);
    while (n > 0) {  // what is gone
      iovec& first = out.front();
      const size_t take = std::min(first.iov_len, static_cast<size_t>(n));
      first.iov_base = static_cast<std::byte*>(first.iov_base) + take;
      first.iov_len -= take;
      n -= static_cast<ssize_t>(take);
      if (first.iov_len == 0 && out.size() > 1) out = out.subspan(1);
    }
  }
  return true;
}

}  // namespace cairn::net
