// Properties of the backup stream format.
#include <gtest/gtest.h>

#include <string>

#include "tests/fuzz/mutator.h"
#include "tests/fuzz/stream_target.h"

namespace cairn::fuzz {
namespace {

// Keeps the records as text, and checks what StreamSink promises of ranges.
struct RecordingSink final : client::StreamSink {
  Status Inode(const proto::InodeImage& image, bool with_content) override {
    records.push_back((with_content ? "file " : "inode ") + image.SerializeAsString());
    next = 0;
    size = with_content ? image.size() : 0;
    return Status::Ok();
  }
  Status Data(uint64_t offset, std::string_view bytes) override {
    records.emplace_back(bytes);
    return Hole(offset, bytes.size());
  }
  Status Hole(uint64_t offset, uint64_t length) override {
    EXPECT_TRUE(next <= offset && offset < offset + length && offset + length <= size)
        << length << " bytes at " << offset;
    next = offset + length;
    records.push_back(std::to_string(offset) + "+" + std::to_string(length));
    return Status::Ok();
  }

  std::vector<std::string> records;
  uint64_t next = 0;
  uint64_t size = 0;
};

Status MakeRecords(uint64_t seed, uint64_t longest_range, client::StreamSink& sink) {
  Mutator random(seed);
  for (char name = 'a'; name < 'g'; ++name) {
    const bool with_content = name % 3 != 0;
    proto::InodeImage image;
    image.set_key(std::string(16, name));
    image.set_type(proto::REGULAR);
    image.set_size(name == 'a' ? INT64_MAX : 8 * longest_range);
    CAIRN_RETURN_IF_ERROR(sink.Inode(image, with_content));
    for (uint64_t at = image.size() - 8 * longest_range; with_content && at < image.size();) {
      const uint64_t length = std::min(1 + random.Below(longest_range), image.size() - at);
      CAIRN_RETURN_IF_ERROR(random.Below(3) == 0 ? sink.Hole(at, length)
                                                 : sink.Data(at, std::string(length, name)));
      at += length + random.Below(2) * random.Below(8 * longest_range);
    }
  }
  return Status::Ok();
}

Bytes MakeStream(uint64_t seed, uint64_t longest_range) {
  proto::StreamHeader header;
  header.set_guid(std::string(16, 'g'));
  Bytes stream;
  client::StreamWriter writer(OutputTo(&stream));
  EXPECT_TRUE(writer.Begin(header).ok() && MakeRecords(seed, longest_range, writer).ok() &&
              writer.End().ok());
  return stream;
}

Status ReadStreamInto(const Bytes& stream, RecordingSink& sink) {
  client::StreamReader reader(InputFrom(stream));
  CAIRN_RETURN_IF_ERROR(reader.ReadHeader().status());
  return reader.ReadRecords(sink);
}

TEST(StreamFormat, RecordsComeBackAsWritten) {
  for (uint64_t bits = 0; bits <= 21; ++bits) {
    RecordingSink written, read;
    ASSERT_TRUE(MakeRecords(Seed() + bits, uint64_t{1} << bits, written).ok());
    ASSERT_EQ(ReadStreamInto(MakeStream(Seed() + bits, uint64_t{1} << bits), read).ToString(), "ok");
    ASSERT_TRUE(read.records == written.records) << bits;
  }
}

TEST(StreamFormat, EveryCutIsRefusedAsOne) {
  const Bytes stream = MakeStream(Seed(), 20);
  for (size_t size = 1; size < stream.size(); ++size) {
    const std::string error = RewriteStream(std::span(stream).first(size)).status().message();
    ASSERT_TRUE(error.starts_with("the stream is cut off after " + std::to_string(size) + " bytes")) << error;
  }
}

TEST(StreamFormat, EveryFlippedBitIsRefusedAsDamage) {
  const Bytes stream = MakeStream(Seed(), 20);
  for (size_t bit = 0; bit < 8 * stream.size(); ++bit) {
    Bytes flipped = stream;
    flipped[bit / 8] ^= std::byte{1} << (bit % 8);
    const std::string error = RewriteStream(flipped).status().message();
    ASSERT_NE(error.find(bit < 64 ? "not a stream" : "is damaged"), std::string::npos)
        << bit << ": " << error;
  }
}

TEST(StreamFormat, AMissingBlockIsRefused) {
  Bytes stream = MakeStream(Seed(), 20);
  client::BlockReader reader(InputFrom(stream));
  ASSERT_TRUE(reader.Begin().ok() && reader.Next().ok());
  const auto second = stream.begin() + static_cast<ptrdiff_t>(reader.bytes());
  ASSERT_TRUE(reader.Next().ok());
  stream.erase(second, stream.begin() + static_cast<ptrdiff_t>(reader.bytes()));
  EXPECT_EQ(RewriteStream(stream).code(), StatusCode::kCorrupt);
}

TEST(StreamFormat, MutatedRecordsAreRefusedOrWellFormed) {
  const Bytes valid = RecordsOfStream(MakeStream(Seed(), 20));
  ASSERT_EQ(RewriteStreamRecords(valid), valid);
  Mutator mutator(Seed());
  uint64_t accepted = 0;
  const uint64_t rounds = Rounds(5000);
  for (uint64_t round = 0; round < rounds && !HasFailure(); ++round) {
    RecordingSink sink;
    if (ReadStreamInto(StreamOfRecords(mutator.Mutate(valid, valid)), sink).ok()) ++accepted;
  }
  EXPECT_GT(accepted, 0u);
  EXPECT_LT(accepted, rounds);
}

}  // namespace
}  // namespace cairn::fuzz
