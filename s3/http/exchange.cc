#include "s3/http/exchange.h"

#include <fmt/format.h>

#include <array>
#include <boost/beast/http/buffer_body.hpp>
#include <boost/beast/http/parser.hpp>

#include "common/input_text.h"
#include "s3/wire/errors.h"
#include "s3/wire/text.h"

namespace cairn::s3 {
namespace {

namespace beast = boost::beast::http;

constexpr size_t kReceiveBytes = 16 << 10;
constexpr std::string_view kContinue = "HTTP/1.1 100 Continue\r\n\r\n";

std::string_view View(boost::beast::string_view text) { return {text.data(), text.size()}; }
Status RequestWasCut() { return Refuse(kIncompleteBody, "the connection was closed within the request"); }
Status HeadTooLarge() {
  return Refuse(kRequestHeaderSectionTooLarge, fmt::format("headers take at most {} bytes", kMaxHeadBytes));
}

}  // namespace

struct Exchange::Parser : beast::request_parser<beast::buffer_body> {};

Exchange::Exchange(Channel* channel, std::string* unread)
    : channel_(*channel), unread_(*unread), parser_(std::make_unique<Parser>()) {
  parser_->header_limit(kMaxHeadBytes);
  parser_->body_limit(UINT64_MAX);
}

Exchange::~Exchange() { unread_.erase(0, taken_); }

Status Exchange::ReceiveMore() {
  unread_.erase(0, std::exchange(taken_, 0));
  if (unread_.size() >= kMaxHeadBytes) return HeadTooLarge();  // also those of a chunk
  std::array<char, kReceiveBytes> buffer;
  CAIRN_ASSIGN_OR_RETURN(
      const size_t length,
      channel_.Receive(std::span(buffer).first(std::min(kReceiveBytes, kMaxHeadBytes - unread_.size()))));
  unread_.append(buffer.data(), length);
  return length == 0 ? RequestWasCut() : Status::Ok();
}

Status Exchange::Parse() {
  if (taken_ == unread_.size()) return ReceiveMore();
  boost::beast::error_code error;
  taken_ += parser_->put(boost::asio::const_buffer(unread_.data() + taken_, unread_.size() - taken_), error);
  if (!error || error == beast::error::need_buffer) return Status::Ok();
  if (error == beast::error::need_more) return ReceiveMore();
  return error == beast::error::header_limit
             ? HeadTooLarge()
             : Refuse(kInvalidRequest, "this is not HTTP/1.1: " + error.message());
}

Status Exchange::ReadHead() {
  // The parser's limit holds for each call, so it gets the head in one.
  while (unread_.find("\r\n\r\n") == std::string::npos &&
         (unread_.empty() || std::isupper(static_cast<unsigned char>(unread_[0])) != 0))
    CAIRN_RETURN_IF_ERROR(ReceiveMore());
  CAIRN_RETURN_IF_ERROR(Parse());
  if (!parser_->is_header_done()) return Refuse(kInvalidRequest, "this is not HTTP/1.1");
  request_.method = View(parser_->get().method_string());
  for (const auto& field : parser_->get()) {
    const auto [place, first] =
        request_.headers.emplace(AsciiLower(View(field.name_string())), View(field.value()));
    if (!first) place->second.append(",").append(View(field.value()));
  }
  CAIRN_RETURN_IF_ERROR(CheckFraming());
  awaits_continue_ = AsciiLower(request_.Header("expect")) == "100-continue";
  keep_alive_ = parser_->keep_alive() && parser_->get().version() == 11;
  return ParseTarget(View(parser_->get().target()), &request_);
}

// Strict, so that no proxy can see other requests in the same bytes.
Status Exchange::CheckFraming() {
  const bool has_length = request_.headers.contains("content-length");
  if (request_.headers.contains("transfer-encoding")) {
    if (!has_length && parser_->chunked() && AsciiLower(request_.Header("transfer-encoding")) == "chunked")
      return Status::Ok();
    return Refuse(kNotImplemented, "Transfer-Encoding can only be chunked, and excludes Content-Length");
  }
  request_.body_bytes = has_length ? ParseNumber(request_.Header("content-length")) : 0;
  return request_.body_bytes ? Status::Ok() : Refuse(kInvalidRequest, "Content-Length is not one number");
}

bool Exchange::BodyEnded() const {
  return request_.body_bytes ? received_bytes_ == *request_.body_bytes : parser_->is_done();
}

Result<size_t> Exchange::ReadBody(std::span<char> buffer) {
  if (std::exchange(awaits_continue_, false)) CAIRN_RETURN_IF_ERROR(channel_.Send(kContinue, ""));
  if (BodyEnded()) return size_t{0};
  size_t length = 0;
  if (request_.body_bytes) {  // past the parser, which would copy it
    buffer = buffer.first(std::min<uint64_t>(buffer.size(), *request_.body_bytes - received_bytes_));
    if (taken_ == unread_.size() && buffer.size() < kReceiveBytes) CAIRN_RETURN_IF_ERROR(ReceiveMore());
    length = unread_.copy(buffer.data(), buffer.size(), taken_);
    taken_ += length;
    if (length == 0) {
      CAIRN_ASSIGN_OR_RETURN(length, channel_.Receive(buffer));
    }
    if (length == 0) return RequestWasCut();
  } else {
    auto& body = parser_->get().body();
    body.data = buffer.data();
    body.size = buffer.size();
    while (body.size == buffer.size() && !parser_->is_done()) CAIRN_RETURN_IF_ERROR(Parse());
    length = buffer.size() - body.size;
  }
  received_bytes_ += length;
  return length;
}

Status Exchange::Answer(int status, std::string_view body) {
  Begin(status, body.size());
  CAIRN_RETURN_IF_ERROR(Write(body));
  return End();
}

void Exchange::Begin(int status, std::optional<uint64_t> body_bytes) {
  status_ = status;
  chunked_ = !body_bytes;
  keep_alive_ = keep_alive_ && BodyEnded();
  // Without it, older botocore misreads the next answer on the connection.
  if (awaits_continue_ && keep_alive_) unsent_ = kContinue;
  if (!keep_alive_) headers_["Connection"] = "close";
  if (body_bytes && status != 204 && status != 304) headers_["Content-Length"] = std::to_string(*body_bytes);
  if (chunked_ && keep_alive_) headers_["Transfer-Encoding"] = "chunked";
  unsent_ +=
      fmt::format("HTTP/1.1 {} {}\r\n", status, View(beast::obsolete_reason(beast::int_to_status(status))));
  for (auto& [name, value] : headers_) {
    std::ranges::replace_if(value, [](unsigned char c) { return c != '\t' && std::iscntrl(c) != 0; }, ' ');
    unsent_.append(name).append(": ").append(value).append("\r\n");
  }
  unsent_ += "\r\n";
}

Status Exchange::Write(std::string_view bytes) {
  if (bytes.empty() || request_.method == "HEAD") return Status::Ok();
  sent_bytes_ += bytes.size();
  if (chunked_ && keep_alive_)
    return channel_.Send(std::exchange(unsent_, ""), fmt::format("{:x}\r\n{}\r\n", bytes.size(), bytes));
  return channel_.Send(std::exchange(unsent_, ""), bytes);
}

Status Exchange::End() {
  CAIRN_RETURN_IF_ERROR(
      channel_.Send(std::exchange(unsent_, ""), chunked_ && keep_alive_ ? "0\r\n\r\n" : ""));
  ended_ = true;
  return Status::Ok();
}

}  // namespace cairn::s3
