#include "common/mark_file.h"

#include <endian.h>
#include <fcntl.h>
#include <unistd.h>

#include <cerrno>
#include <filesystem>

#include "common/checksum.h"
#include "common/durable_files.h"
#include "common/shortage.h"

namespace cairn {

MarkFile::~MarkFile() {
  if (fd_ >= 0) close(fd_);
}

std::optional<std::vector<uint64_t>> MarkFile::Read(size_t count) const {
  const int fd = OutlastShortage([&] { return open(path_.c_str(), O_RDONLY | O_CLOEXEC); });
  if (fd < 0) return std::nullopt;
  std::vector<uint64_t> words(count + 1);
  const size_t bytes = words.size() * sizeof(uint64_t);
  const ssize_t got = OutlastShortage([&] { return pread(fd, words.data(), bytes, 0); });
  close(fd);
  const uint64_t checksum = le64toh(words.back());
  words.pop_back();
  if (got != static_cast<ssize_t>(bytes) || checksum != Crc32c(std::as_bytes(std::span(words))))
    return std::nullopt;
  for (uint64_t& word : words) word = le64toh(word);
  return words;
}

Status MarkFile::Write(std::span<const uint64_t> numbers) {
  if (fd_ < 0)
    fd_ = OutlastShortage([&] { return open(path_.c_str(), O_WRONLY | O_CREAT | O_CLOEXEC, 0644); });
  if (fd_ < 0) return ErrnoStatus(errno, "open " + path_);
  std::vector<uint64_t> words(numbers.begin(), numbers.end());
  for (uint64_t& word : words) word = htole64(word);
  words.push_back(htole64(Crc32c(std::as_bytes(std::span(words)))));
  const size_t bytes = words.size() * sizeof(uint64_t);
  const ssize_t wrote = OutlastShortage([&] { return pwrite(fd_, words.data(), bytes, 0); });
  if (wrote == static_cast<ssize_t>(bytes)) return Status::Ok();
  return ErrnoStatus(wrote < 0 ? errno : ENOSPC, "write " + path_);
}

Status MarkFile::Sync() {
  if (fd_ < 0) return Status::Ok();
  if (fdatasync(fd_) != 0) return ErrnoStatus(errno, "sync " + path_);
  if (!name_synced_) CAIRN_RETURN_IF_ERROR(SyncDirectory(std::filesystem::path(path_).parent_path()));
  name_synced_ = true;
  return Status::Ok();
}

}  // namespace cairn
