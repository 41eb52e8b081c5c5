#include "master/replication/tail_format.h"

#include <algorithm>
#include <map>
#include <optional>
#include <span>
#include <utility>
#include <vector>

#include "common/checksum.h"
#include "master/replication/tail_ports.h"
#include "master/state/keys.h"

namespace cairn::master {
namespace {

constexpr size_t kTailHeaderBytes = 32;

struct TailFrame {
  uint64_t serial = 0;
  uint64_t first = 0;
  uint64_t length = 0;
  std::string_view payload;
};
using TailFrames = std::vector<std::optional<TailFrame>>;  // in the file's order; none: unreadable

size_t FramesPerBlock(TailLayout layout) { return layout == TailLayout::kSectors ? 8 : 1; }
size_t TailFrameBytes(TailLayout layout) { return TailDisk::kBlockBytes / FramesPerBlock(layout); }

uint64_t BlocksOfRecord(uint64_t length, TailLayout layout) {
  const size_t payload_bytes = TailDisk::kBlockBytes - FramesPerBlock(layout) * kTailHeaderBytes;
  return length == 0 ? 1 : (length - 1) / payload_bytes + 1;
}

// The fields `sector` and `crc32c` of the frame at `index` in a file or a record.
uint64_t TailChecksum(std::string_view covered, size_t index, TailLayout layout) {
  const uint64_t sector = layout == TailLayout::kSectors ? index % FramesPerBlock(layout) + 1 : 0;
  return sector << 32 | Crc32c(std::as_bytes(std::span(covered)));
}

std::optional<TailFrame> ReadTailFrame(std::string_view file, size_t blocks, size_t index,
                                       TailLayout layout) {
  if ((index + 1) * TailFrameBytes(layout) > file.size()) return std::nullopt;
  const std::string_view bytes = file.substr(index * TailFrameBytes(layout), TailFrameBytes(layout));
  const TailFrame frame{keys::NumberAt(bytes, 8), keys::NumberAt(bytes, 16), keys::NumberAt(bytes, 24),
                        bytes.substr(kTailHeaderBytes)};
  if (keys::NumberAt(bytes, 0) != TailChecksum(bytes.substr(8), index, layout) ||
      frame.serial % blocks != index / FramesPerBlock(layout))
    return std::nullopt;
  return frame;
}

// Only the start of a block tells: elsewhere, a user's data could imitate a frame.
TailLayout LayoutOfTail(std::string_view file, size_t blocks) {
  using enum TailLayout;
  for (size_t block = 0; block < blocks; ++block) {
    if (ReadTailFrame(file, blocks, block * FramesPerBlock(kSectors), kSectors)) return kSectors;
  }
  return kBlocks;
}

// Adds the complete records, and returns the serial that follows the newest.
uint64_t CollectTailRecords(const TailFrames& frames, TailContents* contents) {
  std::multimap<uint64_t, TailFrame> by_serial;
  for (const auto& frame : frames) {
    if (frame) by_serial.emplace(frame->serial, *frame);
  }
  uint64_t end = 0;
  std::map<uint64_t, std::string> payloads;  // by the first serial
  for (const auto& [serial, frame] : by_serial) {
    contents->next_serial = serial + 1;
    const std::string& payload = payloads[frame.first] += frame.payload;
    if (payload.size() / frame.payload.size() !=
        BlocksOfRecord(frame.length, contents->layout) * FramesPerBlock(contents->layout))
      continue;
    end = serial + 1;
    TailRecord record{.serial = frame.first};
    if (frame.length != 0 && record.piece.ParseFromString(payload.substr(0, frame.length)))
      contents->records.push_back(std::move(record));
  }
  return end;
}

// A write began at `end`, if anywhere. A sector in its range that still holds the ring's previous lap proves
// that it was never synced, so it was not confirmed and no other followed. Rot cannot produce that proof.
void JudgeSectors(const TailFrames& frames, uint64_t end, LogRules rules, TailContents* contents) {
  const size_t per_block = FramesPerBlock(TailLayout::kSectors);
  const size_t blocks = frames.size() / per_block;
  uint64_t write_blocks = 1;
  for (const auto& frame : frames) {
    if (frame && frame->first == end) write_blocks = BlocksOfRecord(frame->length, TailLayout::kSectors);
  }
  bool begun = false;
  bool unfinished = !rules.Hold(LogRule::kTearShowsOldSector);
  for (size_t i = 0; i < frames.size(); ++i) {
    const auto& frame = frames[(end % blocks * per_block + i) % frames.size()];
    const bool in_write = i / per_block < write_blocks;
    if (frame && frame->serial + blocks == end + i / per_block) {
      unfinished |= in_write;
    } else {
      begun = true;
      contents->damaged |= !in_write || (frame && frame->first != end);
    }
  }
  contents->damaged |= begun && !(unfinished && rules.Hold(LogRule::kTearIsAnEnd));
  contents->torn = begun && !contents->damaged;
}

}  // namespace

std::string EmptyTail(size_t blocks, TailLayout layout) {
  std::string file;
  for (uint64_t serial = 0; serial < blocks; ++serial) file += EncodeTailRecord({.serial = serial}, layout);
  return file;
}

std::string EncodeTailRecord(const TailRecord& record, TailLayout layout) {
  std::string bytes = record.piece.SerializeAsString();
  const uint64_t length = bytes.size();
  const size_t frames = BlocksOfRecord(length, layout) * FramesPerBlock(layout);
  const size_t payload_bytes = TailFrameBytes(layout) - kTailHeaderBytes;
  bytes.resize(frames * payload_bytes);
  std::string blocks;
  for (size_t i = 0; i < frames; ++i) {
    std::string covered = keys::Key(record.serial + i / FramesPerBlock(layout), record.serial, length);
    covered.append(bytes, i * payload_bytes, payload_bytes);
    blocks.append(keys::Key(TailChecksum(covered, i, layout))).append(covered);
  }
  return blocks;
}

TailContents DecodeTail(std::string_view file, size_t blocks, LogRules rules) {
  TailContents contents{.layout = LayoutOfTail(file, blocks)};
  TailFrames frames(blocks * FramesPerBlock(contents.layout));
  for (size_t i = 0; i < frames.size(); ++i) frames[i] = ReadTailFrame(file, blocks, i, contents.layout);
  const uint64_t end = CollectTailRecords(frames, &contents);
  if (contents.layout == TailLayout::kSectors) {
    JudgeSectors(frames, end, rules, &contents);
  } else {
    contents.damaged = std::ranges::any_of(frames, [](const auto& frame) { return !frame; });
  }
  return contents;
}

}  // namespace cairn::master
