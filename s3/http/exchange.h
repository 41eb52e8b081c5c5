// One HTTP/1.1 request and its answer, on a connection.
//
//   ReadHead -> ReadBody ... -> Answer, or Begin -> Write ... -> End
//
// Thread-safety: the connection's thread.
#pragma once

#include <memory>
#include <string>

#include "s3/load/share.h"
#include "s3/wire/request.h"

namespace cairn::s3 {

inline constexpr size_t kMaxHeadBytes = 32 << 10;

// The bytes of a connection, with its deadlines.
class Channel {
 public:
  virtual ~Channel() = default;
  // 0: the peer has closed it.
  virtual Result<size_t> Receive(std::span<char> buffer) = 0;
  virtual Status Send(std::string_view first, std::string_view second) = 0;
  // While a tenant is set, the request has no deadline but must make progress, and works in that tenant's
  // turns.
  virtual void SetTenant(Share* /*tenant*/) {}
};

class Exchange {
 public:
  // `unread` holds what was received beyond one request, for the next.
  Exchange(Channel* channel, std::string* unread);
  ~Exchange();

  Status ReadHead();
  Channel& channel() { return channel_; }
  Request& request() { return request_; }
  // As BodySource. The first call sends 100 Continue if the client waits for that.
  Result<size_t> ReadBody(std::span<char> buffer);

  // Of the answer. Control characters in values become spaces.
  Fields& headers() { return headers_; }
  Status Answer(int status, std::string_view body = "");
  // Without a length the body is chunked. The head leaves with the first bytes.
  void Begin(int status, std::optional<uint64_t> body_bytes);
  Status Write(std::string_view bytes);
  Status End();
  void CloseAfterwards() { keep_alive_ = false; }  // before Begin

  int status() const { return status_; }  // 0 before Begin
  bool chunked() const { return chunked_; }
  bool ended() const { return ended_; }
  bool reusable() const { return ended_ && keep_alive_; }
  uint64_t received_bytes() const { return received_bytes_; }
  uint64_t sent_bytes() const { return sent_bytes_; }

 private:
  struct Parser;

  Status ReceiveMore();
  Status Parse();
  Status CheckFraming();
  bool BodyEnded() const;

  Channel& channel_;
  std::string& unread_;
  size_t taken_ = 0;  // of unread_
  const std::unique_ptr<Parser> parser_;
  Request request_;
  bool awaits_continue_ = false;
  bool keep_alive_ = false;
  uint64_t received_bytes_ = 0;

  Fields headers_;
  std::string unsent_;
  int status_ = 0;
  bool chunked_ = false;
  bool ended_ = false;
  uint64_t sent_bytes_ = 0;
};

}  // namespace cairn::s3
