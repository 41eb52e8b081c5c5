#include "common/net/tls_stream.h"

#include <openssl/err.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstring>
#include <utility>

namespace cairn::net {
namespace {

constexpr size_t kTlsRecordBytes = SSL3_RT_MAX_PLAIN_LENGTH;
// Per system call: few calls, and the buffer still fits the CPU's second cache.
constexpr size_t kTlsBatchBytes = 256u << 10;
constexpr size_t kTlsFirstBufferBytes = 8u << 10;
// Larger buffers are freed when they are empty. A client has a connection per server and lane, which would
// otherwise keep 800 KiB each, and the allocator hands the next connection memory that is still in the cache.
constexpr size_t kTlsKeptBufferBytes = 128u << 10;

ssize_t TlsBroken() {
  errno = EPROTO;
  return -1;
}

}  // namespace

TlsStream::TlsStream(std::unique_ptr<Stream> transport, Ssl ssl)
    : transport_(std::move(transport)), ssl_(std::move(ssl)), receive_buffer_bytes_(kTlsFirstBufferBytes) {
  BIO* const bio = BIO_new(BufferMethod());
  CAIRN_CHECK(bio != nullptr, "out of memory");
  BIO_set_data(bio, this);
  BIO_set_init(bio, 1);
  SSL_set_bio(ssl_.get(), bio, bio);
}

const BIO_METHOD* TlsStream::BufferMethod() {
  static const BIO_METHOD* const method = [] {
    BIO_METHOD* const made = BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "cairn");
    CAIRN_CHECK(made != nullptr, "out of memory");
    BIO_meth_set_read_ex(made, GiveInput);
    BIO_meth_set_write_ex(made, TakeOutput);
    BIO_meth_set_ctrl(made,
                      [](BIO*, int command, auto, void*) { return command == BIO_CTRL_FLUSH ? 1L : 0L; });
    return made;
  }();
  return method;
}

int TlsStream::GiveInput(BIO* bio, char* to, size_t room, size_t* given) {
  auto& self = *static_cast<TlsStream*>(BIO_get_data(bio));
  BIO_clear_retry_flags(bio);
  *given = 0;
  // SSL_write reads too if the peer left a handshake message unfinished, and would race with Receive.
  if (!self.reading_) return 0;
  if (self.received_.empty()) {
    self.starved_ = true;
    BIO_set_retry_read(bio);
    return 0;
  }
  *given = std::min(room, self.received_.size());
  std::memcpy(to, self.received_.data(), *given);
  self.received_ = self.received_.subspan(*given);
  return 1;
}

int TlsStream::TakeOutput(BIO* bio, const char* from, size_t size, size_t* taken) {
  std::vector<std::byte>& output = static_cast<TlsStream*>(BIO_get_data(bio))->output_;
  const auto* const bytes = reinterpret_cast<const std::byte*>(from);
  output.insert(output.end(), bytes, bytes + size);
  *taken = size;
  return 1;
}

TlsStream::Negotiation TlsStream::Negotiate() {
  const MutexLock lock(mu_);
  starved_ = false;
  reading_ = true;
  const bool done = SSL_do_handshake(ssl_.get()) == 1;
  reading_ = false;
  if (done) return Negotiation::kDone;
  return starved_ ? Negotiation::kNeedsInput : Negotiation::kFailed;
}

ssize_t TlsStream::Read(std::span<const iovec> parts) {
  if (std::all_of(parts.begin(), parts.end(), [](const iovec& part) { return part.iov_len == 0; })) return 0;
  for (size_t fruitless_bytes = 0;; fruitless_bytes += received_.size()) {
    if (const size_t bytes = Decrypt(parts); bytes > 0) {
      ReleaseReceiveBuffer();
      return static_cast<ssize_t>(bytes);
    }
    if (read_end_ != ReadEnd::kNo) return read_end_ == ReadEnd::kClosed ? 0 : TlsBroken();
    if (fruitless_bytes > 2 * kTlsRecordBytes) {
      errno = EINTR;  // a flood of records without data must not keep an event loop here
      return -1;
    }
    if (const ssize_t bytes = Receive(); bytes <= 0) return bytes;
  }
}

ssize_t TlsStream::Receive() {
  if (buffer_was_full_) receive_buffer_bytes_ = std::min(receive_buffer_bytes_ * 4, kTlsBatchBytes);
  if (buffer_was_full_ || receive_buffer_ == nullptr)
    receive_buffer_ = std::make_unique_for_overwrite<std::byte[]>(receive_buffer_bytes_);
  const ssize_t bytes = transport_->ReadBytes({receive_buffer_.get(), receive_buffer_bytes_});
  received_ = {receive_buffer_.get(), bytes > 0 ? static_cast<size_t>(bytes) : 0};
  buffer_was_full_ = received_.size() == receive_buffer_bytes_;
  ReleaseReceiveBuffer();
  return bytes;
}

void TlsStream::ReleaseReceiveBuffer() {
  if (!received_.empty() || receive_buffer_bytes_ <= kTlsKeptBufferBytes) return;
  const int error = errno;
  receive_buffer_.reset();
  errno = error;
}

size_t TlsStream::Decrypt(std::span<const iovec> parts) {
  size_t total = 0;
  for (const iovec& part : parts) {
    for (std::span room(static_cast<std::byte*>(part.iov_base), part.iov_len); !room.empty();) {
      if (read_end_ != ReadEnd::kNo || !HasBuffered()) return total;
      const size_t bytes = DecryptRecord(room);
      room = room.subspan(bytes);
      total += bytes;
    }
  }
  return total;
}

size_t TlsStream::DecryptRecord(std::span<std::byte> room) {
  const MutexLock lock(mu_);
  size_t bytes = 0;
  starved_ = false;
  reading_ = true;
  const bool read = SSL_read_ex(ssl_.get(), room.data(), room.size(), &bytes) == 1;
  reading_ = false;
  decrypted_left_ = read && SSL_pending(ssl_.get()) > 0;
  if (read) return bytes;
  if (!starved_) {
    read_end_ = SSL_get_error(ssl_.get(), 0) == SSL_ERROR_ZERO_RETURN ? ReadEnd::kClosed : ReadEnd::kBroken;
    ERR_clear_error();
  }
  return 0;
}

ssize_t TlsStream::Write(std::span<const iovec> parts, More) {
  size_t offered = 0;
  for (const iovec& part : parts) offered += part.iov_len;
  if (offered == 0) return 0;
  if (!write_broken_ && unreported_bytes_ == 0) {
    if (offered > kTlsRecordBytes) ReserveOutput(std::min(offered, kTlsBatchBytes + kTlsRecordBytes));
    write_broken_ = !Encrypt(parts);
  }
  if (write_broken_) return TlsBroken();
  while (unsent_.size() >= unreported_bytes_) {
    if (!SendSome()) return -1;
  }
  const size_t taken = std::min(offered, unreported_bytes_ - unsent_.size());
  unreported_bytes_ -= taken;
  return static_cast<ssize_t>(taken);
}

// Growing record by record would copy them again.
void TlsStream::ReserveOutput(size_t plain_bytes) {
  constexpr size_t kRoomForHeadersAndTags = 1024;
  const MutexLock lock(mu_);
  output_.reserve(plain_bytes + kRoomForHeadersAndTags);
}

// Small parts share a record; whole records are encrypted from where they lie.
bool TlsStream::Encrypt(std::span<const iovec> parts) {
  std::array<std::byte, kTlsRecordBytes> gathered;
  size_t filled = 0;
  for (const iovec& part : parts) {
    std::span rest(static_cast<const std::byte*>(part.iov_base), part.iov_len);
    // One record beyond the batch, so that a frame's header does not push its last bytes into another call.
    while (!rest.empty() && unreported_bytes_ <= kTlsBatchBytes) {
      const auto piece = rest.first(std::min(rest.size(), kTlsRecordBytes - filled));
      rest = rest.subspan(piece.size());
      if (piece.size() == kTlsRecordBytes) {
        if (!EncryptRecord(piece)) return false;
        continue;
      }
      std::memcpy(gathered.data() + filled, piece.data(), piece.size());
      filled = (filled + piece.size()) % kTlsRecordBytes;
      if (filled == 0 && !EncryptRecord(gathered)) return false;
    }
  }
  if (filled > 0 && !EncryptRecord(std::span(gathered).first(filled))) return false;
  CollectOutput();
  return true;
}

bool TlsStream::EncryptRecord(std::span<const std::byte> bytes) {
  const MutexLock lock(mu_);
  // OpenSSL does not change keys by itself, and a mount's connections last for months.
  const bool keyed =
      ++records_ % records_per_key_ != 0 || SSL_key_update(ssl_.get(), SSL_KEY_UPDATE_NOT_REQUESTED) == 1;
  size_t written = 0;
  if (!keyed || SSL_write_ex(ssl_.get(), bytes.data(), bytes.size(), &written) != 1) {
    ERR_clear_error();
    return false;
  }
  unreported_bytes_ += written;
  return true;
}

void TlsStream::CollectOutput() {
  const MutexLock lock(mu_);
  send_buffer_.clear();
  send_buffer_.swap(output_);
  unsent_ = send_buffer_;
}

bool TlsStream::SendSome() {
  const ssize_t sent = transport_->WriteBytes(unsent_);
  if (sent < 0) return false;
  unsent_ = unsent_.subspan(static_cast<size_t>(sent));
  if (unsent_.empty()) {  // hand the memory back, so that only one of the two buffers grows
    if (send_buffer_.capacity() > kTlsKeptBufferBytes) send_buffer_ = std::vector<std::byte>();
    const MutexLock lock(mu_);
    send_buffer_.clear();
    if (output_.empty()) output_.swap(send_buffer_);
  }
  return true;
}

}  // namespace cairn::net
