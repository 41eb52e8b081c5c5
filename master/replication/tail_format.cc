#include "master/replication/tail_format.h"

#include <algorithm>
#include <map>
#include <span>
#include <utility>

#include "common/checksum.h"
#include "master/replication/tail_ports.h"
#include "master/state/keys.h"

namespace cairn::master {
namespace {

constexpr size_t kTailHeaderBytes = 32;
constexpr size_t kTailPayloadBytes = TailDisk::kBlockBytes - kTailHeaderBytes;

uint64_t TailChecksum(std::string_view covered) { return Crc32c(std::as_bytes(std::span(covered))); }

std::string TailBlock(uint64_t serial, uint64_t first, std::string_view record) {
  std::string covered = keys::Key(serial, first, uint64_t{record.size()});
  covered += record.substr((serial - first) * kTailPayloadBytes, kTailPayloadBytes);
  covered.resize(TailDisk::kBlockBytes - sizeof(uint64_t));
  return keys::Key(TailChecksum(covered)) + covered;
}

}  // namespace

std::string EmptyTail(size_t blocks) {
  std::string file;
  for (uint64_t serial = 0; serial < blocks; ++serial) file += TailBlock(serial, serial, "");
  return file;
}

std::string EncodeTailRecord(const TailRecord& record) {
  const std::string bytes = record.piece.SerializeAsString();
  std::string blocks;
  for (uint64_t i = 0; i * kTailPayloadBytes < bytes.size(); ++i)
    blocks += TailBlock(record.serial + i, record.serial, bytes);
  return blocks;
}

TailContents DecodeTail(std::string_view file, size_t blocks) {
  std::map<uint64_t, std::string_view> intact;  // by serial
  for (size_t index = 0; index < std::min(blocks, file.size() / TailDisk::kBlockBytes); ++index) {
    const std::string_view block = file.substr(index * TailDisk::kBlockBytes, TailDisk::kBlockBytes);
    const uint64_t serial = keys::NumberAt(block, 8);
    if (keys::NumberAt(block, 0) == TailChecksum(block.substr(8)) && serial % blocks == index)
      intact[serial] = block;
  }
  TailContents contents{.damaged = intact.size() != blocks};
  std::map<uint64_t, std::string> payloads;  // by the first serial
  for (const auto& [serial, block] : intact) {
    contents.next_serial = serial + 1;
    TailRecord record{.serial = keys::NumberAt(block, 16)};
    const uint64_t length = keys::NumberAt(block, 24);
    std::string& payload = payloads[record.serial] += block.substr(kTailHeaderBytes);
    if (length != 0 && payload.size() >= length && record.piece.ParseFromString(payload.substr(0, length)))
      contents.records.push_back(std::move(record));
  }
  return contents;
}

}  // namespace cairn::master
