// S3's encodings, over seeded inputs.

#include <fmt/format.h>
#include <gtest/gtest.h>

#include <random>

#include "s3/wire/text.h"
#include "s3/wire/xml.h"
#include "tests/s3/text_channel.h"

namespace cairn::s3 {
namespace {

std::string RandomText(std::mt19937& random, size_t most) {
  std::string text(random() % (most + 1), 0);
  for (char& c : text) c = static_cast<char>(random());
  return text;
}

std::string InChunks(std::mt19937& random, std::string_view text, const std::string& trailer) {
  std::string body;
  while (!text.empty()) {
    const std::string_view chunk = text.substr(0, random() % 700 + 1);
    body += fmt::format("{:x}\r\n{}\r\n", chunk.size(), chunk);
    text.remove_prefix(chunk.size());
  }
  return body + "0\r\n" + trailer + "\r\n";
}

Result<std::string> Decode(std::string_view request, size_t piece_bytes) {
  TextChannel channel(request, piece_bytes);
  std::string unread;
  Exchange exchange(&channel, &unread);
  CAIRN_RETURN_IF_ERROR(exchange.ReadHead());
  return ContentOf(exchange, {});
}

TEST(S3Wire, LongBodiesHashAlikeWithAndWithoutAThread) {
  std::string body;
  while (body.size() < 4'000'000) body += std::to_string(body.size());
  std::vector<Digest> digests;
  while (digests.size() < 18) digests.emplace_back(proto::CHECKSUM_MD5);  // more than there are threads
  for (size_t at = 0, length = 1; at < body.size(); at += length, length += length / 4 + 1) {
    // The first is abandoned, and another takes its thread.
    if (at > 1'500'000 && digests.size() == 18) digests.erase(digests.begin());
    for (Digest& digest : digests) digest.Add(std::string_view(body).substr(at, length));
  }
  const std::string expected = Hex(DigestOf(proto::CHECKSUM_MD5, body));
  for (Digest& digest : digests) EXPECT_EQ(Hex(digest.Finish()), expected);
}

TEST(S3Wire, CrcsHaveTheirCataloguedCheckValues) {
  EXPECT_EQ(Hex(DigestOf(proto::CHECKSUM_CRC32, "123456789")), "cbf43926");
  EXPECT_EQ(Hex(DigestOf(proto::CHECKSUM_CRC32C, "123456789")), "e3069283");
  EXPECT_EQ(Hex(DigestOf(proto::CHECKSUM_CRC64NVME, "123456789")), "ae8b14860a799888");
}

TEST(S3Wire, CrcsOfPartsCombineToThatOfTheWhole) {
  for (unsigned seed = 0; seed < 300; ++seed) {
    std::mt19937 random(seed);
    const auto kind = static_cast<ChecksumKind>(1 + seed % 3);
    const std::string first = RandomText(random, seed);
    const std::string second = RandomText(random, size_t{seed} * seed);
    ASSERT_EQ(CombineCrcs(kind, DigestOf(kind, first), DigestOf(kind, second), second.size()),
              DigestOf(kind, first + second))
        << seed;
  }
}

TEST(S3Wire, NestedChunksDecodeHoweverTheyAreDividedAndNeverWhenCutOrChanged) {
  for (unsigned seed = 0; seed < 1000; ++seed) {
    SCOPED_TRACE(seed);
    std::mt19937 random(seed);
    const auto kind = static_cast<ChecksumKind>(1 + seed % 6);
    const std::string content = RandomText(random, 3000);
    const std::string trailer = ChecksumHeader(kind) + ":" + Base64(DigestOf(kind, content)) + "\r\n";
    const std::string head =
        "PUT /b/k HTTP/1.1\r\nTransfer-Encoding: chunked\r\nx-amz-content-sha256: "
        "STREAMING-UNSIGNED-PAYLOAD-TRAILER\r\nx-amz-trailer: " +
        ChecksumHeader(kind) + "\r\n\r\n";
    std::string body = InChunks(random, InChunks(random, content, trailer), "");
    const size_t piece_bytes = random() % 200 + 1;
    const Result<std::string> whole = Decode(head + body, piece_bytes);
    ASSERT_TRUE(whole.ok()) << whole.status().message();
    ASSERT_EQ(*whole, content);
    ASSERT_FALSE(Decode(head + body.substr(0, random() % body.size()), piece_bytes).ok());
    ++body[random() % body.size()];
    const Result<std::string> changed = Decode(head + body, piece_bytes);
    ASSERT_TRUE(!changed.ok() || *changed == content);
  }
}

TEST(S3Wire, EncodingsAreReversible) {
  for (unsigned seed = 0; seed < 1000; ++seed) {
    std::mt19937 random(seed);
    std::string text = RandomText(random, 20);
    ASSERT_EQ(FromBase64(Base64(text)), text);
    ASSERT_EQ(UriDecode(UriEncode(text)), text);
    const auto time = static_cast<int64_t>(random());
    ASSERT_EQ(ParseDate(HttpDate(time)), time);
    ASSERT_EQ(ParseDate(IsoDate(time)), time);
    for (char& c : text) c = static_cast<char>((c & 63) + 1);
    ASSERT_EQ(TextOf((*ParseXml(XmlWriter("A").Add("B", text).Finish(), "A"))->child("A").child("B")), text);
  }
}

}  // namespace

}  // namespace cairn::s3
