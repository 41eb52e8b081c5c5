// One authenticated request, as an operation sees it.
//
// Thread-safety: the connection's thread.
#pragma once

#include <atomic>

#include "s3/http/exchange.h"
#include "s3/store/objects.h"
#include "s3/wire/payload.h"
#include "s3/wire/xml.h"

namespace cairn::s3 {

inline constexpr uint64_t kMaxPutBytes = uint64_t{5} << 30;
inline constexpr uint64_t kMaxPageEntries = 1000;

// Also after a Heartbeat has begun the answer.
Status AnswerXml(Exchange& exchange, int status, XmlWriter& xml);

class Call {
 public:
  // `xml_bytes` counts the large documents of all calls.
  Call(Exchange& exchange, Volume volume, ObjectName name, SignatureChain chain,
       std::atomic<uint64_t>& xml_bytes)
      : exchange_(exchange),
        volume_(std::move(volume)),
        name_(std::move(name)),
        chain_(std::move(chain)),
        xml_bytes_(xml_bytes) {}
  ~Call() { xml_bytes_ -= reserved_bytes_; }
  Call(const Call&) = delete;
  Call& operator=(const Call&) = delete;

  const Request& request() const { return exchange_.request(); }
  const Volume& volume() const { return volume_; }
  const ObjectName& name() const { return name_; }
  Exchange& exchange() { return exchange_; }

  Result<Payload> OpenContent(ChecksumKind kept_kind = proto::CHECKSUM_NONE);
  // Its root, which lives as long as the call; empty if there is no body.
  Result<pugi::xml_node> ReadXml(std::string_view root);

  Status Answer(XmlWriter& xml) { return AnswerXml(exchange_, 200, xml); }
  // Once the work takes long, it begins the answer and sends spaces, as S3 does. A later error is its body.
  Heartbeat KeepAlive();

 private:
  Exchange& exchange_;
  const Volume volume_;
  const ObjectName name_;
  const SignatureChain chain_;
  std::atomic<uint64_t>& xml_bytes_;
  uint64_t reserved_bytes_ = 0;
  std::unique_ptr<pugi::xml_document> document_;
};

// Stores and verifies all of the payload, and finishes `content`.
Status Receive(Payload& payload, StagedObject* content);
// A parameter or header that may be absent.
Result<uint64_t> NumberIn(const Fields& fields, const std::string& name, uint64_t absent);
Result<uint64_t> PageSizeIn(const Fields& fields, const std::string& name);

}  // namespace cairn::s3
