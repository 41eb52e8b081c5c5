#include "common/wire/local_reads.h"

#include <utility>

#include "common/wire/codec.h"

namespace cairn::wire {
namespace {

constexpr uint32_t kGreetingMagic = 0x4c4e5243;  // "CRNL"
constexpr uint8_t kVersion = 1;
constexpr size_t kExtentBytes = 16;

template <typename Message>
Result<Message> FinishLocal(Reader& from, Message message) {
  CAIRN_RETURN_IF_ERROR(from.Finish());
  return message;
}

}  // namespace

Bytes Encode(const LocalReply& m) {
  Writer to;
  to.PutStatus(m.status);
  to.PutUuid(m.name);
  to.PutUuid(m.token);
  return to.Take();
}

Result<LocalReply> DecodeLocalReply(std::span<const std::byte> meta) {
  Reader from(meta, "answer about local reads");
  LocalReply m;
  m.status = from.GetStatus();
  m.name = from.GetUuid();
  m.token = from.GetUuid();
  return FinishLocal(from, std::move(m));
}

Bytes Encode(const LocalGreeting& m) {
  Writer to;
  to.Put(kGreetingMagic);
  to.Put(kVersion);
  to.PutUuid(m.token);
  return to.Take();
}

Result<LocalGreeting> DecodeLocalGreeting(std::span<const std::byte> message) {
  Reader from(message, "greeting of local reads");
  if (from.Get<uint32_t>() != kGreetingMagic || from.Get<uint8_t>() != kVersion) from.Fail("another protocol or version");
  return FinishLocal(from, LocalGreeting{from.GetUuid()});
}

Bytes Encode(const LocalMapRequest& m) {
  Writer to;
  to.Put(m.chunk.value());
  to.PutStamp(m.want);
  to.Put(m.offset);
  return to.Take();
}

Result<LocalMapRequest> DecodeLocalMapRequest(std::span<const std::byte> message) {
  Reader from(message, "request of a map");
  LocalMapRequest m;
  m.chunk = ChunkId{from.Get<uint64_t>()};
  m.want = from.GetStamp();
  m.offset = from.Get<uint64_t>();
  if (m.offset % kMapPartBytes != 0) from.Fail("not the offset of a part");
  return FinishLocal(from, m);
}

Bytes Encode(const LocalMapReply& m) {
  Writer to(64 + m.extents.size() * kExtentBytes + m.checksums.size() * 4);
  to.PutStatus(m.status);
  to.Put(m.chunk_length);
  to.Put(m.files);
  to.Put(static_cast<uint32_t>(m.extents.size()));
  for (const MappedExtent& extent : m.extents) {
    to.Put(extent.block);
    to.Put(extent.bytes);
    to.Put(extent.file);
    to.Put(extent.offset);
  }
  to.Put(static_cast<uint32_t>(m.checksums.size()));
  to.PutBytes(m.checksums.data(), m.checksums.size() * sizeof(uint32_t));
  return to.Take();
}

Result<LocalMapReply> DecodeLocalMapReply(std::span<const std::byte> message) {
  Reader from(message, "map");
  LocalMapReply m;
  m.status = from.GetStatus();
  m.chunk_length = from.Get<uint64_t>();
  m.files = from.Get<uint32_t>();
  if (m.files > kMaxMapFiles) from.Fail("more files than allowed");
  m.extents.resize(from.GetCount(kMapPartBlocks, kExtentBytes));
  uint32_t end = 0;
  uint64_t blocks = 0;
  for (MappedExtent& extent : m.extents) {
    extent.block = from.Get<uint32_t>();
    extent.bytes = from.Get<uint32_t>();
    extent.file = from.Get<uint32_t>();
    extent.offset = from.Get<uint32_t>();
    if (extent.block < end || extent.block >= kMapPartBlocks || extent.bytes == 0 ||
        extent.bytes > (kMapPartBlocks - extent.block) * kBlockBytes || extent.file >= m.files) {
      from.Fail("extents out of order, outside of the part, or of a file that did not come");
      break;
    }
    end = extent.end_block();
    blocks += end - extent.block;
  }
  m.checksums.resize(from.GetCount(kMapPartBlocks, sizeof(uint32_t)));
  if (m.checksums.size() != blocks) from.Fail("not one checksum for each block");
  if (!from.failed()) from.GetBytes(m.checksums.data(), m.checksums.size() * sizeof(uint32_t));
  return FinishLocal(from, std::move(m));
}

}  // namespace cairn::wire
