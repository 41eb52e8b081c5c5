#include "common/copies/copy_files.h"

#include <endian.h>
#include <fcntl.h>
#include <fmt/format.h>
#include <unistd.h>

#include <array>
#include <charconv>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <span>

#include "common/checksum.h"
#include "common/daemon.h"
#include "common/durable_files.h"
#include "common/mark_file.h"
#include "common/net/unique_fd.h"

namespace cairn {
namespace {

constexpr size_t kLabelNumbers = 2 + kMaxCopyLabelBytes / sizeof(uint64_t);  // one sector with the checksum
constexpr size_t kCopyIdDigits = 16;
using CopyFrame = std::array<uint32_t, 2>;

std::string CopiesFolderOf(const std::string& disk) { return disk + "/" + std::string(kCopiesFolder); }

Status WriteAllAt(int fd, std::span<const std::byte> bytes, uint64_t offset, const std::string& path) {
  while (!bytes.empty()) {
    const ssize_t wrote = pwrite(fd, bytes.data(), bytes.size(), static_cast<off_t>(offset));
    if (wrote <= 0) return ErrnoStatus(wrote < 0 ? errno : ENOSPC, "write " + path);
    bytes = bytes.subspan(static_cast<size_t>(wrote));
    offset += static_cast<uint64_t>(wrote);
  }
  return Status::Ok();
}

// Fewer only at the end of the file.
Result<size_t> ReadAllAt(int fd, std::span<std::byte> bytes, uint64_t offset, const std::string& path) {
  size_t done = 0;
  while (done < bytes.size()) {
    const ssize_t got = pread(fd, &bytes[done], bytes.size() - done, static_cast<off_t>(offset + done));
    if (got < 0) return ErrnoStatus(errno, "read " + path);
    if (got == 0) break;
    done += static_cast<size_t>(got);
  }
  return done;
}

}  // namespace

CopyFiles::CopyFiles(const std::string& disk, uint64_t copy)
    : CopyFiles(copy, fmt::format("{}/{:016x}", CopiesFolderOf(disk), copy)) {}

std::optional<CopyFiles> CopyFiles::At(const std::string& path) {
  std::filesystem::path file(path);
  const std::string digits = file.stem();
  uint64_t copy = 0;
  const char* const last = digits.data() + digits.size();
  if (file.extension() != ".pieces" || digits.size() != kCopyIdDigits ||
      std::from_chars(digits.data(), last, copy, 16).ptr != last)
    return std::nullopt;
  return CopyFiles(copy, file.replace_extension());
}

Result<std::vector<CopyFiles>> CopyFiles::On(const std::string& disk) {
  std::vector<CopyFiles> copies;
  std::error_code error;
  std::filesystem::directory_iterator entry(CopiesFolderOf(disk), error);
  if (error == std::errc::no_such_file_or_directory) return copies;
  for (; !error && entry != std::filesystem::directory_iterator(); entry.increment(error)) {
    if (std::optional<CopyFiles> copy = At(entry->path())) copies.push_back(*std::move(copy));
  }
  if (error) return ErrnoStatus(error.value(), "list " + CopiesFolderOf(disk));
  return copies;
}

std::optional<CopyFiles::Label> CopyFiles::ReadLabel() const {
  const auto numbers = MarkFile(label_path()).Read(kLabelNumbers);
  if (!numbers || numbers->at(1) > kMaxCopyLabelBytes) return std::nullopt;
  return Label{numbers->at(0), std::string(reinterpret_cast<const char*>(&numbers->at(2)), numbers->at(1))};
}

Result<std::string> CopyFiles::ReadPiece(uint64_t offset) const {
  const UniqueFd file(open(path().c_str(), O_RDONLY | O_CLOEXEC));
  if (file.fd() < 0) return ErrnoStatus(errno, "open " + path());
  CopyFrame frame{};
  CAIRN_ASSIGN_OR_RETURN(const size_t framed,
                         ReadAllAt(file.fd(), std::as_writable_bytes(std::span(frame)), offset, path()));
  if (framed == 0) return Status(StatusCode::kNotFound, fmt::format("it ends after {} bytes", offset));
  const Status damaged(StatusCode::kCorrupt, fmt::format("it is damaged after {} bytes", offset));
  const size_t length = le32toh(frame[0]);
  if (framed < kCopyFrameBytes || length == 0 || length > kMaxCopyPieceBytes) return damaged;
  std::string piece(length, '\0');
  const auto bytes = std::as_writable_bytes(std::span(piece));
  CAIRN_ASSIGN_OR_RETURN(const size_t got, ReadAllAt(file.fd(), bytes, offset + kCopyFrameBytes, path()));
  if (got < length || Crc32c(bytes) != le32toh(frame[1])) return damaged;
  return piece;
}

Status CopyFiles::Append(uint64_t offset, std::string_view piece, std::string_view label) const {
  if (piece.empty() || piece.size() > kMaxCopyPieceBytes || label.size() > kMaxCopyLabelBytes) {
    return {StatusCode::kInvalidArgument,
            fmt::format("a piece of {} bytes with a label of {}", piece.size(), label.size())};
  }
  if (offset == 0) CAIRN_RETURN_IF_ERROR(MakeDirectoriesDurably(std::filesystem::path(stem_).parent_path()));
  const UniqueFd file(open(path().c_str(), O_WRONLY | O_CLOEXEC | (offset == 0 ? O_CREAT : 0), 0600));
  if (file.fd() < 0) return ErrnoStatus(errno, "open " + path());
  const auto bytes = std::as_bytes(std::span(piece));
  const CopyFrame frame{htole32(static_cast<uint32_t>(piece.size())), htole32(Crc32c(bytes))};
  const uint64_t end = offset + kCopyFrameBytes + piece.size();
  Status written = WriteAllAt(file.fd(), std::as_bytes(std::span(frame)), offset, path());
  if (written.ok()) written = WriteAllAt(file.fd(), bytes, offset + kCopyFrameBytes, path());
  const bool cut = ftruncate(file.fd(), static_cast<off_t>(written.ok() ? end : offset)) == 0;
  CAIRN_RETURN_IF_ERROR(written);
  if (!cut || fdatasync(file.fd()) != 0) return ErrnoStatus(errno, "sync " + path());
  (void)posix_fadvise(file.fd(), 0, 0, POSIX_FADV_DONTNEED);  // so that checks read the disk

  std::array<uint64_t, kLabelNumbers> numbers{end, label.size()};
  label.copy(reinterpret_cast<char*>(&numbers[2]), kMaxCopyLabelBytes);
  MarkFile mark(label_path());
  CAIRN_RETURN_IF_ERROR(mark.Write(numbers));
  return mark.Sync();  // and the names of both files
}

Status CopyFiles::Remove() const {
  for (const std::string& file : {label_path(), path()}) {
    if (unlink(file.c_str()) != 0 && errno != ENOENT) return ErrnoStatus(errno, "remove " + file);
  }
  return SyncDirectory(std::filesystem::path(stem_).parent_path());
}

std::vector<std::string> ReadCopyPlaces(const std::string& disk) {
  constexpr size_t kMaxPlaces = 64;
  std::ifstream file(CopiesFolderOf(disk) + "/PLACES");
  std::vector<std::string> places;
  for (std::array<char, 256> line{}; places.size() < kMaxPlaces && file.getline(line.data(), line.size());)
    places.emplace_back(line.data());
  return places;
}

Status WriteCopyPlaces(const std::string& disk, const std::vector<std::string>& places) {
  std::string text;
  for (const std::string& place : places) text += place + "\n";
  CAIRN_RETURN_IF_ERROR(MakeDirectoriesDurably(CopiesFolderOf(disk)));
  return WriteFileAtomically(CopiesFolderOf(disk) + "/PLACES", text);
}

}  // namespace cairn
