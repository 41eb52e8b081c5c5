#include "s3/wire/payload.h"

#include <fmt/format.h>

#include "common/input_text.h"
#include "s3/wire/text.h"

namespace cairn::s3 {

Result<StatedChecksum> ChecksumInHeaders(const Request& request) {
  constexpr std::string_view kPrefix = "x-amz-checksum-";
  StatedChecksum stated;
  for (const auto& [header, value] : request.headers) {
    const bool trails = header == "x-amz-trailer";
    const std::string name = trails ? AsciiLower(value) : header;
    if (!trails && (!name.starts_with(kPrefix) || name.ends_with("-algorithm") || name.ends_with("-type") ||
                    name.ends_with("-mode")))
      continue;
    if (stated.kind != proto::CHECKSUM_NONE || !name.starts_with(kPrefix) || name == kPrefix || value.empty())
      return Refuse(kInvalidRequest, "give one x-amz-checksum- header or trailer, with a value");
    CAIRN_ASSIGN_OR_RETURN(stated.kind, ParseChecksumName(name.substr(kPrefix.size())));
    if (!trails) stated.text = value;
  }
  for (const char* header : {"x-amz-sdk-checksum-algorithm", "x-amz-checksum-algorithm"}) {
    CAIRN_ASSIGN_OR_RETURN(const ChecksumKind named, ParseChecksumName(request.Header(header)));
    if (stated.kind == proto::CHECKSUM_NONE) stated.kind = named;
  }
  return stated;
}

Payload::Payload(const Options& options)
    : options_(options),
      checksum_(options.checksum.kind),
      kept_(options.kept_kind == options.checksum.kind ? proto::CHECKSUM_NONE : options.kept_kind) {}

Result<Payload> Payload::Open(const Request& request, const SignatureChain& chain, BodySource source,
                              const Options& options) {
  Payload payload(options);
  payload.source_ = std::move(source);
  CAIRN_RETURN_IF_ERROR(payload.ChooseFraming(request, chain));
  CAIRN_RETURN_IF_ERROR(payload.CheckLength(payload.length_.value_or(0)));
  if (request.headers.contains("content-md5")) {
    payload.stated_md5_ = FromBase64(request.Header("content-md5")).value_or("");
    if (payload.stated_md5_.size() != 16)
      return Refuse(kInvalidDigest, "Content-MD5 must be 16 bytes in base64");
  }
  return payload;
}

Status Payload::ChooseFraming(const Request& request, const SignatureChain& chain) {
  const std::string_view form = request.Header("x-amz-content-sha256");
  const std::string trailer = AsciiLower(request.Header("x-amz-trailer"));
  if (!trailer.empty() && !form.ends_with("-TRAILER"))
    return Refuse(kInvalidRequest, "x-amz-trailer needs an x-amz-content-sha256 that ends in -TRAILER");
  const bool states_length = request.headers.contains("x-amz-decoded-content-length");
  length_ = ParseNumber(request.Header("x-amz-decoded-content-length"));
  if (states_length && !length_)
    return Refuse(kInvalidArgument, "x-amz-decoded-content-length is not a number");
  if (form == "STREAMING-AWS4-HMAC-SHA256-PAYLOAD" || form == "STREAMING-AWS4-HMAC-SHA256-PAYLOAD-TRAILER") {
    chunks_.emplace(source_, chain, trailer);
  } else if (form == "STREAMING-UNSIGNED-PAYLOAD-TRAILER") {
    chunks_.emplace(source_, std::nullopt, trailer);
  } else if (form.size() == 64 && Trim(form, "0123456789abcdefABCDEF").empty()) {
    stated_sha256_ = AsciiLower(form);
    sha256_ = Digest(proto::CHECKSUM_SHA256);
  } else if (!form.empty() && form != "UNSIGNED-PAYLOAD") {
    return Refuse(form.starts_with("STREAMING-") ? kNotImplemented : kInvalidArgument,
                  "x-amz-content-sha256 " + QuoteInput(form) + " is not supported");
  }
  if (chunks_) return Status::Ok();
  if (!states_length) length_ = request.body_bytes;
  // The framing would be stored as content.
  if (length_ != 0 && AsciiLower(request.Header("content-encoding")).find("aws-chunked") != std::string::npos)
    return Refuse(kInvalidRequest,
                  "an aws-chunked body needs an x-amz-content-sha256 that begins with STREAMING-");
  return Status::Ok();
}

Status Payload::CheckLength(uint64_t bytes) const {
  if (bytes <= options_.max_bytes) return Status::Ok();
  return Refuse(options_.too_large, fmt::format("this request takes at most {} bytes", options_.max_bytes));
}

Result<size_t> Payload::Read(std::span<char> buffer) {
  size_t filled = 0;
  while (filled < buffer.size() && !ended_) {
    const std::span<char> rest = buffer.subspan(filled);
    CAIRN_ASSIGN_OR_RETURN(const size_t length, chunks_ ? chunks_->Read(rest) : source_(rest));
    for (Digest* digest : {&md5_, &sha256_, &checksum_, &kept_}) digest->Add({rest.data(), length});
    filled += length;
    read_bytes_ += length;
    CAIRN_RETURN_IF_ERROR(CheckLength(read_bytes_));
    if (length == 0 || read_bytes_ > length_.value_or(UINT64_MAX)) CAIRN_RETURN_IF_ERROR(Finish());
  }
  return filled;
}

Status Payload::Finish() {
  if (length_ && *length_ != read_bytes_)
    return Refuse(kIncompleteBody,
                  fmt::format("{} bytes were announced, and {} came", *length_, read_bytes_));
  if (Hex(sha256_.Finish()) != stated_sha256_)
    return Refuse(kXAmzContentSHA256Mismatch, "the content does not match x-amz-content-sha256");
  tag_.set_md5(md5_.Finish());
  if (!stated_md5_.empty() && stated_md5_ != tag_.md5())
    return Refuse(kBadDigest, "the content does not match Content-MD5");
  tag_.set_checksum_kind(options_.checksum.kind);
  tag_.set_checksum(checksum_.Finish());
  const std::string& stated =
      chunks_ && options_.checksum.text.empty() ? chunks_->trailer_value() : options_.checksum.text;
  if (!stated.empty() && stated != Base64(tag_.checksum()))
    return Refuse(kBadDigest, "the content does not match " + ChecksumHeader(tag_.checksum_kind()));
  if (std::string kept = kept_.Finish(); !kept.empty()) {
    tag_.set_checksum_kind(options_.kept_kind);
    tag_.set_checksum(std::move(kept));
  }
  ended_ = true;
  return Status::Ok();
}

}  // namespace cairn::s3
