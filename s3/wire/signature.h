// AWS Signature Version 4 in headers and URLs, and Version 2 in URLs.
//
//   ReadClaim -> look up the secret of its key -> Verify
//
// Thread-safety: pure functions.
#pragma once

#include <string>

#include "s3/wire/request.h"

namespace cairn::s3 {

// What a request says of its signature.
struct Claim {
  enum class Form : uint8_t { kHeader, kUrl, kVersion2Url };

  Form form = Form::kHeader;
  std::string key_id;
  std::string scope;  // "20130524/us-east-1/s3/aws4_request"; any region is accepted
  std::string time;   // as it was signed
  std::string signed_headers;
  std::string signature;
};

// Checks the chunks of a body, each of which is signed together with the signature before it.
class SignatureChain {
 public:
  SignatureChain() = default;  // accepts nothing
  SignatureChain(std::string key, const Claim& claim)
      : key_(std::move(key)), context_(claim.time + "\n" + claim.scope + "\n"), last_(claim.signature) {}

  Status CheckChunk(std::string_view sha256, std::string_view signature);
  Status CheckTrailer(std::string_view sha256, std::string_view signature);

 private:
  Status Check(const std::string& text, std::string_view signature);

  std::string key_;
  std::string context_;
  std::string last_;
};

bool IsSigned(const Request& request);
// Unchecked; empty if there is none.
std::string KeyIdInUrl(const Request& request);
// A form signs its policy alone. The names of `fields` are in lower case.
Result<Claim> ReadFormClaim(const Fields& fields);
Status VerifyForm(const Claim& claim, std::string_view secret, std::string_view policy);

// Refuses anonymous, expired and future requests.
Result<Claim> ReadClaim(const Request& request, int64_t now_unix_seconds);

// `host_bucket`: the bucket if the host name gives it. Adds the headers that a URL carries in its query.
Result<SignatureChain> Verify(const Claim& claim, std::string_view secret, std::string_view host_bucket,
                              Request* request);

}  // namespace cairn::s3
