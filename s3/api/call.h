// One authenticated request, as an operation sees it.
//
// Thread-safety: the connection's thread.
#pragma once

#include "s3/api/requester.h"
#include "s3/http/exchange.h"
#include "s3/load/memory_budget.h"
#include "s3/rules/form_policy.h"
#include "s3/store/objects.h"
#include "s3/wire/form.h"
#include "s3/wire/payload.h"
#include "s3/wire/xml.h"

namespace cairn::s3 {

inline constexpr uint64_t kMaxPutBytes = uint64_t{5} << 30;
inline constexpr uint64_t kMaxPageEntries = 1000;

// Also after a Heartbeat has begun the answer.
Status AnswerXml(Exchange& exchange, int status, XmlWriter& xml);

// What authentication found out about a request.
struct Admission {
  proto::AccessKey key;  // without a secret if it is anonymous
  ObjectName name;
  SignatureChain chain;
  std::optional<Form> form;  // read up to its file; its fields have become the request's headers
  SizeRange form_sizes;
  std::string url;  // of the object
};

class Call {
 public:
  Call(Exchange& exchange, Admission& admission, const Requester& requester, const Volume& volume,
       Share& share, DocumentBudgets* budgets)
      : exchange_(exchange),
        admission_(admission),
        requester_(requester),
        volume_(volume),
        share_(share),
        buffer_(&share),
        received_(&budgets->received, volume.root().value()),
        parsed_(&budgets->parsed, volume.root().value()) {}
  ~Call() { share_.document_bytes -= reserved_bytes_; }
  Call(const Call&) = delete;
  Call& operator=(const Call&) = delete;

  const Request& request() const { return exchange_.request(); }
  const Volume& volume() const { return volume_; }
  const ObjectName& name() const { return admission_.name; }
  Admission& admission() { return admission_; }
  const Requester& requester() const { return requester_; }
  TransferBuffer& buffer() { return buffer_; }
  Exchange& exchange() { return exchange_; }

  Result<Payload> OpenContent(ChecksumKind kept_kind = proto::CHECKSUM_NONE);
  // Stores and verifies all of the payload, and finishes `content`.
  Status Receive(Payload& payload, StagedObject* content);
  // Without `checked`, x-amz-checksum- headers are not about the body.
  Result<std::string> ReadText(size_t max_bytes, bool checked = true);
  // Its root, which lives as long as the call; empty if there is no body.
  Result<pugi::xml_node> ReadXml(std::string_view root);
  // Before a document is parsed, once in a call. The memory stays reserved until the call ends.
  Status AwaitMemory(uint64_t bytes);
  // Reserves more memory for parsing, without waiting.
  Status ReserveMemory(uint64_t bytes) { return parsed_.Add(bytes); }

  Status Answer(XmlWriter& xml) { return AnswerXml(exchange_, 200, xml); }
  // Once the work takes long, it begins the answer and sends spaces, as S3 does. A later error is its body.
  Heartbeat KeepAlive();

 private:
  Exchange& exchange_;
  Admission& admission_;
  const Requester& requester_;
  const Volume& volume_;
  Share& share_;
  TransferBuffer buffer_;
  uint64_t reserved_bytes_ = 0;
  Reservation received_;
  Reservation parsed_;
  std::unique_ptr<pugi::xml_document> document_;
};

// A parameter or header that may be absent.
Result<uint64_t> NumberIn(const Fields& fields, const std::string& name, uint64_t absent);
Result<uint64_t> PageSizeIn(const Fields& fields, const std::string& name);

}  // namespace cairn::s3
