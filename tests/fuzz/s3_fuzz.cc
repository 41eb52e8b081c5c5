// The decoders of an S3 request, from the bytes of a connection on.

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

}  // namespace

}  // namespace cairn::s3

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  cairn::s3::FuzzRequest({reinterpret_cast<const char*>(data), size});
  return 0;
}
