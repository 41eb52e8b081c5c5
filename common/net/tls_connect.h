// Turns connected, non-blocking sockets into TLS streams, on an event loop or on the calling thread.
// Stream::tls() of the result says who the peer is. A stream is tied to no loop or thread.
//
// A dial fails with kWrongCluster if the peer's certificate is not of our authority and cluster, with
// kAccessDenied if it has another role, and otherwise with kUnavailable.
//
// Thread-safety: functions that take a loop run on its thread, and so does `done`, never inside the call.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "common/net/event_loop.h"
#include "common/net/stream.h"
#include "common/net/tls_context.h"

namespace cairn::net {

inline constexpr uint8_t kTlsFirstByte = 0x16;
inline constexpr int64_t kTlsHandshakeMillis = 10'000;

struct TlsDial {
  std::shared_ptr<const TlsContext> context;
  std::string_view alpn = kAlpnFrames;
  security::Role role = security::Role::kMaster;  // that the peer must have
};

struct TlsAccept {
  std::shared_ptr<const TlsContext> context;
  // The protocols served. A peer that names none gets the first. With kAlpnHttp first, no certificate is
  // asked for.
  std::vector<std::string_view> alpns = {kAlpnFrames};
};

// Runs once, unless the loop is destroyed first.
using StreamDone = std::function<void(Result<std::unique_ptr<Stream>>)>;

// Succeeds also for a peer without a valid certificate: see TlsPeer::refusal.
void AcceptTls(EventLoop* loop, Socket socket, const TlsAccept& accept, StreamDone done,
               int64_t timeout_ms = kTlsHandshakeMillis);
// Waits for the first byte, and gives a plain stream unless that starts a handshake.
void AcceptTlsOrPlain(EventLoop* loop, Socket socket, const TlsAccept& accept, StreamDone done,
                      int64_t timeout_ms);
void DialTls(EventLoop* loop, Socket socket, const TlsDial& dial, StreamDone done, int64_t timeout_ms);

// Blocks. The socket stays non-blocking.
Result<std::unique_ptr<Stream>> DialTls(Socket socket, const TlsDial& dial, int64_t timeout_ms,
                                        const std::function<bool()>& give_up = nullptr);
// Resolves "host:port", connects and, unless the context is null, shakes hands. Blocks; the stream does not.
Result<std::unique_ptr<Stream>> DialStream(const std::string& address, const TlsDial& dial,
                                           int64_t timeout_ms,
                                           const std::function<bool()>& give_up = nullptr);

}  // namespace cairn::net
