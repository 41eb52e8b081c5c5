// A fragment's header and frames. The input is a header's message, which gets a valid hash, and the payload.

#include "common/check.h"
#include "common/stripes/stripe_format.h"

namespace cairn::chunkserver {
namespace {

void FuzzFragment(ByteSpan input) {
  (void)StripeIndex::Parse(input);
  proto::StripeIndex message;
  if (!message.ParseFromArray(input.data(), static_cast<int>(input.size())) ||
      !CheckShape(message.stripe()).ok())
    return;
  const Result<StripeIndex> index = StripeIndex::Parse(StripeIndex::Serialize(message));
  if (!index.ok()) return;
  for (const auto& extent : index->ExtentsFrom(0).ranges)
    CAIRN_CHECK(extent.offset + extent.length <= message.stripe().length(), "an extent leaves its chunk");
  wire::Bytes decoded(kFrameBytes);
  FrameCodec codec;
  for (uint64_t frame = 0; frame < index->frames(); ++frame) {
    const uint64_t size = index->OffsetOf(frame + 1) - index->OffsetOf(frame);
    if (size <= input.size()) (void)codec.Unpack(*index, frame, input.last(size), decoded.data());
  }
}

}  // namespace
}  // namespace cairn::chunkserver

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  cairn::chunkserver::FuzzFragment(std::as_bytes(std::span(data, size)));
  return 0;
}
