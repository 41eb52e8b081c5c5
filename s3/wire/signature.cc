#include "s3/wire/signature.h"

#include <fmt/format.h>
#include <openssl/crypto.h>
#include <openssl/hmac.h>

#include <algorithm>

#include "common/input_text.h"
#include "s3/wire/digests.h"
#include "s3/wire/errors.h"
#include "s3/wire/text.h"

namespace cairn::s3 {
namespace {

constexpr std::string_view kVersion4 = "AWS4-HMAC-SHA256";
constexpr int64_t kMaxSkewSeconds = 900;
constexpr uint64_t kMaxUrlSeconds = 604'800;

std::string Sha256Hex(std::string_view text) { return Hex(DigestOf(proto::CHECKSUM_SHA256, text)); }

std::string Mac(std::string_view key, std::string_view text, const EVP_MD* hash = EVP_sha256()) {
  std::string mac(EVP_MD_get_size(hash), '\0');
  const bool made = HMAC(hash, key.data(), static_cast<int>(key.size()),
                         reinterpret_cast<const unsigned char*>(text.data()), text.size(),
                         reinterpret_cast<unsigned char*>(mac.data()), nullptr) != nullptr;
  CAIRN_CHECK(made, "OpenSSL cannot compute an HMAC");
  return mac;
}

bool SameSignature(std::string_view one, std::string_view other) {
  return one.size() == other.size() && CRYPTO_memcmp(one.data(), other.data(), one.size()) == 0;
}

Status WrongSignature() {
  return Refuse(kSignatureDoesNotMatch,
                "the signature is wrong: check the secret key, and that no proxy changes the request");
}

// Returns the time of signing.
Result<int64_t> ReadCredential(std::string_view credential, Error error, Claim* claim) {
  const auto parts = Split(credential, '/');
  const auto time = ParseDate(claim->time);
  if (!time) return Refuse(kAccessDenied, "the request needs an X-Amz-Date such as 20130524T000000Z");
  claim->time = IsoDate(*time).substr(0, 19) + "Z";
  std::erase_if(claim->time, [](char c) { return c == '-' || c == ':'; });
  if (parts.size() != 5 || parts[1] != claim->time.substr(0, 8) || parts[3] != "s3" ||
      parts[4] != "aws4_request")
    return Refuse(error, "the credential must be KEY/DATE/REGION/s3/aws4_request, with the request's date");
  claim->key_id = parts[0];
  claim->scope = credential.substr(parts[0].size() + 1);
  return *time;
}

Result<Claim> ClaimOfHeader(const Request& request, int64_t now) {
  const std::string_view header = request.Header("authorization");
  if (!header.starts_with(std::string(kVersion4) + " "))
    return Refuse(kInvalidRequest, "this kind of Authorization is not supported: use AWS4-HMAC-SHA256");
  Fields fields;
  for (const std::string_view field : Split(header.substr(kVersion4.size()), ',')) {
    if (const auto sides = Split(Trim(field), '='); sides.size() == 2) fields.emplace(sides[0], sides[1]);
  }
  Claim claim{
      .time = std::string(request.Header(request.headers.contains("x-amz-date") ? "x-amz-date" : "date")),
      .signed_headers = fields["SignedHeaders"],
      .signature = fields["Signature"]};
  CAIRN_ASSIGN_OR_RETURN(const int64_t time,
                         ReadCredential(fields["Credential"], kAuthorizationHeaderMalformed, &claim));
  if (std::abs(time - now) > kMaxSkewSeconds)
    return Refuse(kRequestTimeTooSkewed,
                  fmt::format("the request was signed at {}, but here it is {}: check both clocks",
                              IsoDate(time), IsoDate(now)));
  return claim;
}

Result<Claim> ClaimOfUrl(const Request& request, int64_t now) {
  if (request.Parameter("X-Amz-Algorithm") != kVersion4)
    return Refuse(kAuthorizationQueryParametersError, "X-Amz-Algorithm must be AWS4-HMAC-SHA256");
  Claim claim{.form = Claim::Form::kUrl,
              .time = std::string(request.Parameter("X-Amz-Date")),
              .signed_headers = std::string(request.Parameter("X-Amz-SignedHeaders")),
              .signature = std::string(request.Parameter("X-Amz-Signature"))};
  CAIRN_ASSIGN_OR_RETURN(const int64_t time, ReadCredential(request.Parameter("X-Amz-Credential"),
                                                            kAuthorizationQueryParametersError, &claim));
  const auto seconds = ParseNumber(request.Parameter("X-Amz-Expires"));
  if (!seconds || *seconds > kMaxUrlSeconds)
    return Refuse({kAuthorizationQueryParametersError.code, 403},
                  "X-Amz-Expires must be at most 604800 seconds");
  if (time > now + kMaxSkewSeconds) return Refuse(kAccessDenied, "the URL is not valid yet");
  if (now >= time + static_cast<int64_t>(*seconds)) return Refuse(kAccessDenied, "the URL has expired");
  return claim;
}

// From the query on.
Result<std::string> CanonicalRest(const Claim& claim, const Request& request) {
  Fields query;
  for (const auto& [name, value] : request.query) {
    if (name != "X-Amz-Signature") query[UriEncode(name)] = UriEncode(value);
  }
  std::string text;
  for (const auto& [name, value] : query)
    text += fmt::format("{}{}={}", text.empty() ? "" : "&", name, value);
  text += '\n';
  const auto covered = Split(claim.signed_headers, ';');
  if (std::ranges::adjacent_find(covered, std::greater_equal<>()) != covered.end())
    return Refuse(kAuthorizationHeaderMalformed, "SignedHeaders must be sorted, without repeats");
  // Or the holder of a URL for one upload could add x-amz-copy-source, and read any object.
  for (const auto& [name, value] : request.headers) {
    if ((name == "host" || name.starts_with("x-amz-")) && name != "x-amz-content-sha256" &&
        !std::ranges::binary_search(covered, std::string_view(name)))
      return Refuse(kAccessDenied, "the header " + QuoteInput(name) + " is not signed");
  }
  for (const std::string_view name : covered) {
    std::string value(request.Header(name));
    std::ranges::replace(value, '\t', ' ');
    value.erase(std::unique(value.begin(), value.end(), [](char a, char b) { return a == ' ' && b == ' '; }),
                value.end());
    text += fmt::format("{}:{}\n", name, value);
  }
  std::string payload(request.Header("x-amz-content-sha256"));
  if (claim.form == Claim::Form::kUrl &&
      !std::ranges::binary_search(covered, std::string_view("x-amz-content-sha256"))) {
    payload = request.query.contains("X-Amz-Content-Sha256") ? request.Parameter("X-Amz-Content-Sha256")
                                                             : "UNSIGNED-PAYLOAD";
  } else if (payload.empty()) {
    if (request.body_bytes != 0)
      return Refuse(kInvalidRequest, "a request with a body needs the header x-amz-content-sha256");
    payload = Sha256Hex("");
  }
  return fmt::format("{}\n{}\n{}", text, claim.signed_headers, payload);
}

void AddHeadersOfQuery(Request* request) {
  static constexpr char kOfSignature[] =
      "x-amz-algorithm x-amz-credential x-amz-date x-amz-expires x-amz-signedheaders x-amz-signature";
  std::erase_if(request->query, [&](const Fields::value_type& field) {
    const std::string name = AsciiLower(field.first);
    const bool header = name.starts_with("x-amz-") || name == "content-type" || name == "content-md5";
    if (header && !Among(kOfSignature, name)) request->headers[name] = field.second;
    return header || name == "awsaccesskeyid" || name == "expires" || name == "signature";
  });
}

// The JavaScript SDK signs a URL before there is any content, and puts the checksum of that into it.
void DropChecksumOfNothing(Request* request) {
  const Result<ChecksumKind> named = ParseChecksumName(request->Parameter("x-amz-sdk-checksum-algorithm"));
  const ChecksumKind kind = named.ok() && *named != proto::CHECKSUM_NONE ? *named : proto::CHECKSUM_CRC32;
  const auto stated = request->query.find(ChecksumHeader(kind));
  if (request->body_bytes != 0 && stated != request->query.end() &&
      stated->second == Base64(DigestOf(kind, "")))
    request->query.erase(stated);
}

std::string SigningKey(const Claim& claim, std::string_view secret) {
  std::string key = "AWS4" + std::string(secret);
  for (const std::string_view part : Split(claim.scope, '/')) key = Mac(key, part);
  return key;
}

bool MatchesVersion2(const Claim& claim, std::string_view secret, std::string_view host_bucket,
                     const Request& request) {
  constexpr std::string_view kSigned =
      "acl cors delete lifecycle location partNumber policy tagging "
      "uploadId uploads versionId versioning versions";
  std::string text = fmt::format("{}\n{}\n{}\n{}\n", request.method, request.Header("content-md5"),
                                 request.Header("content-type"), claim.time);
  for (const auto& [name, value] : request.headers) {
    if (name.starts_with("x-amz-")) text += fmt::format("{}:{}\n", name, value);
  }
  const std::string path =
      fmt::format("{}{}{}", host_bucket.empty() ? "" : "/", host_bucket, request.raw_path);
  std::string query;
  for (const auto& [name, value] : request.query) {
    if (name.starts_with("response-") || Among(kSigned, name))
      query += fmt::format("{}{}{}{}", query.empty() ? "?" : "&", name, value.empty() ? "" : "=", value);
  }
  const auto matches = [&](const std::string& resource) {
    return SameSignature(Base64(Mac(secret, text + resource + query, EVP_sha1())), claim.signature);
  };
  return matches(path) || (path.rfind('/') == 0 && matches(path + "/"));
}

}  // namespace

Status SignatureChain::CheckChunk(std::string_view sha256, std::string_view signature) {
  return Check(
      fmt::format("{}-PAYLOAD\n{}{}\n{}\n{}", kVersion4, context_, last_, Sha256Hex(""), Hex(sha256)),
      signature);
}

Status SignatureChain::CheckTrailer(std::string_view sha256, std::string_view signature) {
  return Check(fmt::format("{}-TRAILER\n{}{}\n{}", kVersion4, context_, last_, Hex(sha256)), signature);
}

Status SignatureChain::Check(const std::string& text, std::string_view signature) {
  if (key_.empty()) return WrongSignature();
  last_ = Hex(Mac(key_, text));
  return SameSignature(last_, signature) ? Status::Ok() : WrongSignature();
}

bool IsSigned(const Request& request) {
  return request.headers.contains("authorization") || request.query.contains("X-Amz-Algorithm") ||
         request.query.contains("AWSAccessKeyId");
}

std::string KeyIdInUrl(const Request& request) {
  const std::string_view credential = request.Parameter("X-Amz-Credential");
  return std::string(credential.empty() ? request.Parameter("AWSAccessKeyId")
                                        : credential.substr(0, credential.find('/')));
}

Result<Claim> ReadFormClaim(const Fields& fields) {
  if (!fields.contains("policy"))
    return Refuse(kAccessDenied, "a form needs a signed policy, before its file");
  if (fields.contains("awsaccesskeyid") && fields.contains("signature"))
    return Claim{.form = Claim::Form::kVersion2Url,
                 .key_id = fields.at("awsaccesskeyid"),
                 .signature = fields.at("signature")};
  if (ValueOf(fields, "x-amz-algorithm") != kVersion4 || !fields.contains("x-amz-signature"))
    return Refuse(kInvalidArgument,
                  "a form needs x-amz-algorithm and x-amz-signature, or AWSAccessKeyId and signature");
  Claim claim{.time = std::string(ValueOf(fields, "x-amz-date")), .signature = fields.at("x-amz-signature")};
  CAIRN_RETURN_IF_ERROR(
      ReadCredential(ValueOf(fields, "x-amz-credential"), kInvalidArgument, &claim).status());
  return claim;
}

Status VerifyForm(const Claim& claim, std::string_view secret, std::string_view policy) {
  const std::string expected = claim.form == Claim::Form::kVersion2Url
                                   ? Base64(Mac(secret, policy, EVP_sha1()))
                                   : Hex(Mac(SigningKey(claim, secret), policy));
  return SameSignature(expected, claim.signature) ? Status::Ok() : WrongSignature();
}

Result<Claim> ReadClaim(const Request& request, int64_t now_unix_seconds) {
  const bool in_url = request.query.contains("X-Amz-Algorithm");
  const bool version2 = request.query.contains("AWSAccessKeyId");
  if (request.headers.contains("authorization")) {
    if (in_url || version2) return Refuse(kInvalidArgument, "sign either the URL or the headers, not both");
    return ClaimOfHeader(request, now_unix_seconds);
  }
  if (in_url) return ClaimOfUrl(request, now_unix_seconds);
  if (!version2)
    return Refuse(kAccessDenied, "the request is not signed: get a key with `cairn s3 key create`");
  const std::string_view expires = request.Parameter("Expires");
  if (std::cmp_less_equal(ParseNumber(expires).value_or(0), now_unix_seconds))
    return Refuse(kAccessDenied, "the URL has expired");
  return Claim{.form = Claim::Form::kVersion2Url,
               .key_id = std::string(request.Parameter("AWSAccessKeyId")),
               .time = std::string(expires),
               .signature = std::string(request.Parameter("Signature"))};
}

Result<SignatureChain> Verify(const Claim& claim, std::string_view secret, std::string_view host_bucket,
                              Request* request) {
  if (claim.form == Claim::Form::kVersion2Url) {
    AddHeadersOfQuery(request);
    // A line end would let one header pass for two.
    const bool plain = std::ranges::none_of(request->headers, [](const auto& field) {
      return field.first.find_first_of(":\n") != std::string::npos ||
             field.second.find('\n') != std::string::npos;
    });
    if (!plain || !MatchesVersion2(claim, secret, host_bucket, *request)) return WrongSignature();
    return SignatureChain();
  }
  CAIRN_ASSIGN_OR_RETURN(const std::string rest, CanonicalRest(claim, *request));
  const std::string key = SigningKey(claim, secret);
  const auto matches = [&](const std::string& path) {
    const std::string canonical = fmt::format("{}\n{}\n{}", request->method, path, rest);
    return SameSignature(Hex(Mac(key, fmt::format("{}\n{}\n{}\n{}", kVersion4, claim.time, claim.scope,
                                                  Sha256Hex(canonical)))),
                         claim.signature);
  };
  if (!matches(request->raw_path) && !matches(UriEncode(request->path, "/"))) return WrongSignature();
  DropChecksumOfNothing(request);
  AddHeadersOfQuery(request);
  return SignatureChain(key, claim);
}

}  // namespace cairn::s3
