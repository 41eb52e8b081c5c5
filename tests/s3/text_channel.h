// A connection that delivers a text in pieces of one size.
#pragma once

#include "s3/http/exchange.h"
#include "s3/wire/payload.h"

namespace cairn::s3 {

class TextChannel final : public Channel {
 public:
  TextChannel(std::string_view text, size_t piece_bytes) : text_(text), piece_bytes_(piece_bytes) {}
  Result<size_t> Receive(std::span<char> buffer) override {
    const size_t length = text_.copy(buffer.data(), std::min(buffer.size(), piece_bytes_));
    text_.remove_prefix(length);
    return length;
  }
  Status Send(std::string_view, std::string_view) override { return Status::Ok(); }

 private:
  std::string_view text_;
  size_t piece_bytes_;
};

inline Result<std::string> ContentOf(Exchange& exchange, const SignatureChain& chain) {
  CAIRN_ASSIGN_OR_RETURN(const StatedChecksum checksum, ChecksumInHeaders(exchange.request()));
  CAIRN_ASSIGN_OR_RETURN(Payload payload, Payload::Open(exchange.request(), chain,
                                                        std::bind_front(&Exchange::ReadBody, &exchange),
                                                        {.max_bytes = 1 << 20, .checksum = checksum}));
  std::string content;
  for (std::string piece(1000, 0); !payload.ended();) {
    CAIRN_ASSIGN_OR_RETURN(const size_t length, payload.Read(piece));
    content.append(piece, 0, length);
  }
  return content;
}

}  // namespace cairn::s3
