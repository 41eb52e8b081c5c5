#include "s3/api/call.h"

#include "common/input_text.h"
#include "s3/wire/parsing_cost.h"
#include "s3/wire/text.h"

namespace cairn::s3 {
namespace {

constexpr uint64_t kXmlBudgetBytes = 16 << 20;
constexpr size_t kXmlPieceBytes = 16 << 10;
constexpr int64_t kHeartbeatNanos = 5 * kNanosPerSecond;

}  // namespace

Status AnswerXml(Exchange& exchange, int status, XmlWriter& xml) {
  if (exchange.status() == 0) {
    exchange.headers()["Content-Type"] = "application/xml";
    return exchange.Answer(status, std::string(kXmlDeclaration) + xml.Finish());
  }
  CAIRN_RETURN_IF_ERROR(exchange.Write(xml.Finish()));
  return exchange.End();
}

Result<Payload> Call::OpenContent(ChecksumKind kept_kind) {
  // Or a body that runs until the connection closes would empty the object.
  if (request().body_bytes && !request().headers.contains("content-length"))
    return Refuse(kMissingContentLength, "the request needs a Content-Length");
  CAIRN_ASSIGN_OR_RETURN(const StatedChecksum checksum, ChecksumInHeaders(request()));
  return Payload::Open(request(), admission_.chain, std::bind_front(&Exchange::ReadBody, &exchange_),
                       {.max_bytes = kMaxPutBytes, .checksum = checksum, .kept_kind = kept_kind});
}

Result<std::string> Call::ReadText(size_t max_bytes, bool checked) {
  Payload::Options options{.max_bytes = max_bytes, .too_large = kMaxMessageLengthExceeded};
  if (checked) {
    CAIRN_ASSIGN_OR_RETURN(options.checksum, ChecksumInHeaders(request()));
  }
  CAIRN_ASSIGN_OR_RETURN(
      Payload payload,
      Payload::Open(request(), admission_.chain, std::bind_front(&Exchange::ReadBody, &exchange_), options));
  std::string text;
  for (std::string piece(kXmlPieceBytes, '\0'); !payload.ended();) {
    CAIRN_ASSIGN_OR_RETURN(const size_t length, payload.Read(piece));
    CAIRN_RETURN_IF_ERROR(received_.Add(length));
    text.append(piece, 0, length);
    if (text.size() == length) continue;  // small documents always have room
    reserved_bytes_ += length;
    const uint64_t in_use = share_.document_bytes += length;
    if (in_use > kXmlBudgetBytes)
      return Refuse(kSlowDown, "too many large requests are under way; try again");
  }
  return text;
}

Result<pugi::xml_node> Call::ReadXml(std::string_view root) {
  CAIRN_ASSIGN_OR_RETURN(const std::string text, ReadText(kMaxXmlBytes, root != "CompleteMultipartUpload"));
  if (text.empty()) return pugi::xml_node();
  CAIRN_RETURN_IF_ERROR(AwaitMemory(ParsedXmlBytes(text)));
  CAIRN_ASSIGN_OR_RETURN(document_, ParseXml(text, root));
  return document_->document_element();
}

Status Call::AwaitMemory(uint64_t bytes) {
  if (ReserveMemory(bytes).ok()) return Status::Ok();
  share_.EndTurn();  // the requests that hold the memory need turns to finish
  Status reserved = parsed_.Await(bytes);
  share_.BeginTurn();
  return reserved;
}

Heartbeat Call::KeepAlive() {
  return [this, last_ns = SystemClock::Get()->NowNanos()]() mutable {
    const int64_t now_ns = SystemClock::Get()->NowNanos();
    if (now_ns - last_ns < kHeartbeatNanos) return Status::Ok();
    last_ns = now_ns;
    if (exchange_.status() != 0) return exchange_.Write(" ");
    exchange_.headers()["Content-Type"] = "application/xml";
    exchange_.Begin(200, std::nullopt);
    return exchange_.Write(kXmlDeclaration);
  };
}

Status Call::Receive(Payload& payload, StagedObject* content) {
  // The first piece is small, so that a slow client shows itself before it holds much.
  for (uint64_t most = kSmallTransferBytes; !payload.ended(); most = kTransferBytes) {
    const std::span<char> piece = buffer_.Next(std::min(payload.length().value_or(most) + 1, most));
    CAIRN_ASSIGN_OR_RETURN(const size_t length, buffer_.Timed([&] { return payload.Read(piece); }));
    CAIRN_RETURN_IF_ERROR(content->Append({piece.data(), length}));
  }
  return content->Finish(payload.tag());
}

Result<uint64_t> NumberIn(const Fields& fields, const std::string& name, uint64_t absent) {
  const std::string_view text = ValueOf(fields, name);
  const auto number = text.empty() ? absent : ParseNumber(text);
  if (!number) return Refuse(kInvalidArgument, name + " must be a number from 0, not " + QuoteInput(text));
  return *number;
}

Result<uint64_t> PageSizeIn(const Fields& fields, const std::string& name) {
  CAIRN_ASSIGN_OR_RETURN(const uint64_t wanted, NumberIn(fields, name, kMaxPageEntries));
  return std::min(wanted, kMaxPageEntries);
}

}  // namespace cairn::s3
