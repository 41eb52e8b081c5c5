// The decoders of an S3 request, from the bytes of a connection on.

#include <functional>

#include "s3/rules/bucket_policy.h"
#include "s3/rules/cors.h"
#include "s3/rules/form_policy.h"
#include "s3/rules/lifecycle.h"
#include "s3/rules/readers.h"
#include "s3/wire/form.h"
#include "s3/wire/text.h"
#include "s3/wire/xml.h"
#include "tests/s3/text_channel.h"

namespace cairn::s3 {
namespace {

void FuzzRequest(std::string_view input) {
  TextChannel channel(input, input.size() % 61 + 1);
  std::string unread;
  Exchange exchange(&channel, &unread);
  if (!exchange.ReadHead().ok()) return;
  Request& request = exchange.request();
  CAIRN_CHECK(UriDecode(UriEncode(request.path)) == request.path, "a path changed in its encoding");
  const ByteRange range = ParseRange(request.Header("range"), 100).value_or(ByteRange());
  CAIRN_CHECK(range.offset <= 100 && range.length <= 100 - range.offset, "a range leaves its object");
  if (const auto claim = ReadClaim(request, 1'369'353'600); claim.ok())
    CAIRN_CHECK(!Verify(*claim, "secret", "", &request).ok(), "a forged signature passed");
  const Result<std::string> content = ContentOf(exchange, {});
  if (!content.ok()) return;
  CAIRN_CHECK(content->size() < input.size(), "content came from nowhere");
  if (const auto document = ParseXml(*content, "Delete"); document.ok())
    (void)TextOf((*document)->document_element().first_child().first_child());
}

void FuzzForm(std::string_view input) {
  TextChannel channel(input, input.size() % 61 + 1);
  Result<Form> form =
      Form::Open("multipart/form-data; boundary=b", std::bind_front(&TextChannel::Receive, &channel));
  if (!form.ok()) return;
  if (const auto claim = ReadFormClaim(form->fields()); claim.ok())
    CAIRN_CHECK(!VerifyForm(*claim, "secret", "policy").ok(), "a forged form passed");
  std::string piece(9, ' ');
  for (Result<size_t> length = size_t{1}; length.ok() && *length != 0;) length = form->ReadFile(piece);
}

void FuzzRules(std::string_view input) {
  (void)CheckFormPolicy(input, {{"bucket", "b"}, {"key", "a/f"}}, 0);
  if (const auto policy = ParseBucketPolicy(input, "b", PolicyOrigin::kStored); policy.ok())
    CAIRN_CHECK(Judge(*policy, 7, "PutObject", "b/a/f") != Verdict::kAllowed, "a policy granted writing");
  const Permissions source = DecodePermissions(input);
  CAIRN_CHECK(EverybodyReads(source) || ModeOfCopy({source}, {.uid = source.uid}) != 0666,
              "a copy opened a file");
  Fields headers;
  if (const auto cors = ParseCors(input); cors.ok())
    (void)ApplyCors(*cors, {.method = "GET", .headers = {{"origin", "https://a"}}}, &headers);
  if (const auto given = ParseLifecycle(input); given.ok()) {
    const auto stored = ParseLifecycle(given->xml);
    CAIRN_CHECK(stored.ok() && ExpirationOf(*stored, {"a/f", 9}).unix_seconds ==
                                   ExpirationOf(*given, {"a/f", 9}).unix_seconds,
                "rules changed when they were stored");
  }
}

}  // namespace

}  // namespace cairn::s3

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  for (const auto fuzz : {cairn::s3::FuzzRequest, cairn::s3::FuzzForm, cairn::s3::FuzzRules})
    fuzz({reinterpret_cast<const char*>(data), size});
  return 0;
}
