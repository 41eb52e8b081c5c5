// TLS records over a plain stream. OpenSSL only sees memory buffers, so its lock is never held across a
// system call, and one call carries many records. Made by TlsHandshake.
//
// Write reports its last bytes as taken only when their records have left. So the caller keeps waiting for
// the socket as with TCP, and nothing needs a flush.
//
// No close_notify is sent or required: every protocol above marks the ends of its messages itself.
//
// Thread-safety: as Stream.
#pragma once

#include <openssl/ssl.h>

#include <memory>
#include <vector>

#include "common/mutex.h"
#include "common/net/stream.h"
#include "common/net/tls_context.h"
#include "common/security/x509.h"

namespace cairn::net {

class TlsStream final : public Stream {
 public:
  using Ssl = security::x509::Owned<SSL, SSL_free>;

  TlsStream(std::unique_ptr<Stream> transport, Ssl ssl);

  ssize_t Read(std::span<const iovec> parts) override;
  ssize_t Write(std::span<const iovec> parts, More more) override;
  void Shutdown(Direction direction) override { transport_->Shutdown(direction); }
  int fd() const override { return transport_->fd(); }
  bool HasBuffered() const override {
    return !received_.empty() || decrypted_left_ || read_end_ != ReadEnd::kNo;
  }
  const TlsPeer* tls() const override { return &peer_; }

  // For tests. The default is a third of what RFC 8446, 5.5 allows AES-GCM.
  void set_records_per_key(uint64_t records) { records_per_key_ = records; }

 private:
  friend class TlsHandshake;
  enum class ReadEnd : uint8_t { kNo, kClosed, kBroken };
  enum class Negotiation : uint8_t { kNeedsInput, kDone, kFailed };

  static const BIO_METHOD* BufferMethod();
  static int GiveInput(BIO* bio, char* to, size_t room, size_t* given);
  static int TakeOutput(BIO* bio, const char* from, size_t size, size_t* taken);

  Negotiation Negotiate();
  ssize_t Receive();  // as Read; precondition: received_ is empty
  void ReleaseReceiveBuffer();
  size_t Decrypt(std::span<const iovec> parts);
  size_t DecryptRecord(std::span<std::byte> room);
  void ReserveOutput(size_t plain_bytes);
  bool Encrypt(std::span<const iovec> parts);
  bool EncryptRecord(std::span<const std::byte> bytes);
  void CollectOutput();  // precondition: unsent_ is empty
  bool SendSome();       // false: see errno

  const std::unique_ptr<Stream> transport_;
  TlsPeer peer_;  // constant after the handshake

  // Guarded by mu_. Not annotated: the analysis cannot follow OpenSSL's calls back.
  Mutex mu_;
  const Ssl ssl_;
  std::vector<std::byte> output_;
  bool reading_ = false;  // the reader is the thread inside OpenSSL

  // Used only by the reading thread.
  std::unique_ptr<std::byte[]> receive_buffer_;  // may be null while received_ is empty
  size_t receive_buffer_bytes_;
  std::span<const std::byte> received_;  // not given to OpenSSL yet
  bool buffer_was_full_ = false;
  bool starved_ = false;  // OpenSSL asked for more than that
  bool decrypted_left_ = false;
  ReadEnd read_end_ = ReadEnd::kNo;

  // Used only by the writing thread.
  std::vector<std::byte> send_buffer_;
  std::span<const std::byte> unsent_;
  size_t unreported_bytes_ = 0;  // encrypted, but not reported as taken
  uint64_t records_ = 0;
  uint64_t records_per_key_ = uint64_t{1} << 23;
  bool write_broken_ = false;
};

}  // namespace cairn::net
