// The files in which a chunkserver's disk keeps copies of the metadata. A master that restores one reads them
// without a chunkserver.
//
//   metadata-copies/ID.pieces   (length:4 crc32c:4 piece)*, little-endian; only appended to
//   metadata-copies/ID.label    a mark file: bytes of the pieces:8, length of the label:8, label:488
//   metadata-copies/PLACES      the machines that have copies, one on each line
//
// ID is 16 hexadecimal digits. The label is written after the pieces are on disk, so what follows the bytes
// that it counts may be torn.
//
// Thread-safety: one thread at a time changes a copy.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "common/status.h"

namespace cairn {

inline constexpr std::string_view kCopiesFolder = "metadata-copies";
inline constexpr size_t kMaxCopyLabelBytes = 488;
inline constexpr size_t kMaxCopyPieceBytes = 32U << 20;
inline constexpr size_t kCopyFrameBytes = 8;  // before each piece

class CopyFiles {
 public:
  struct Label {
    uint64_t bytes = 0;
    std::string text;
  };

  // The copies on a disk. One without the folder has none.
  static Result<std::vector<CopyFiles>> On(const std::string& disk);
  // Null unless `path` is named as a file of pieces.
  static std::optional<CopyFiles> At(const std::string& path);

  CopyFiles(const std::string& disk, uint64_t copy);

  uint64_t id() const { return id_; }
  std::string path() const { return stem_ + ".pieces"; }

  // Null if it is missing or damaged.
  std::optional<Label> ReadLabel() const;
  // The piece whose frame begins at `offset`. kNotFound at the end of the file; kCorrupt.
  Result<std::string> ReadPiece(uint64_t offset) const;
  // Replaces everything from `offset` on. Durable on return.
  Status Append(uint64_t offset, std::string_view piece, std::string_view label) const;
  Status Remove() const;

 private:
  CopyFiles(uint64_t copy, std::string stem) : id_(copy), stem_(std::move(stem)) {}
  std::string label_path() const { return stem_ + ".label"; }

  uint64_t id_;
  std::string stem_;
};

// Empty if the disk was never told.
std::vector<std::string> ReadCopyPlaces(const std::string& disk);
Status WriteCopyPlaces(const std::string& disk, const std::vector<std::string>& places);

}  // namespace cairn
