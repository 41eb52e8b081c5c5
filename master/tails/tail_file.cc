#include "master/tails/tail_file.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <cstring>
#include <vector>

#include "common/durable_files.h"
#include "common/shortage.h"
#include "master/replication/witness.h"

namespace cairn::master {
namespace {

struct alignas(TailDisk::kBlockBytes) AlignedTailBlock {
  std::array<char, TailDisk::kBlockBytes> bytes;
};

// Direct I/O refuses a block that is smaller than the disk's sectors. The page cache then fills in the rest.
template <typename Call>
ssize_t TransferTailBlocks(int fd, const Call& call) {
  const ssize_t result = OutlastShortage(call);
  if (result >= 0 || errno != EINVAL || fcntl(fd, F_SETFL, 0) != 0) return result;
  errno = ENOSPC;  // for a short write
  return OutlastShortage(call);
}

}  // namespace

Status TailFile::Failure(const char* action) const {
  const int error = errno;
  return ErrnoStatus(error, action + (" " + path_.string()));
}

Status TailFile::Open(int flags) {
  file_.Close();
  file_ = UniqueFd(
      OutlastShortage([&] { return open(path_.c_str(), flags | O_RDWR | O_CLOEXEC | O_NOFOLLOW, 0600); }));
  if (!file_) return Failure("open");
  (void)fcntl(file_.fd(), F_SETFL, O_DIRECT);  // where the file system has it
  return Status::Ok();
}

Result<std::string> TailFile::ReadAll() {
  if (Id() == 0) return std::string();
  CAIRN_RETURN_IF_ERROR(Open(0));
  std::vector<AlignedTailBlock> blocks(Witness::kBlocks);
  const ssize_t got = TransferTailBlocks(
      file_.fd(), [&] { return pread(file_.fd(), blocks.data(), blocks.size() * kBlockBytes, 0); });
  if (got < 0) return Failure("read");
  return std::string(reinterpret_cast<const char*>(blocks.data()), static_cast<size_t>(got));
}

Status TailFile::Format(std::string_view bytes) {
  CAIRN_RETURN_IF_ERROR(Open(O_CREAT | O_TRUNC));
  if (Status written = Write(0, bytes); !written.ok()) {
    (void)!ftruncate(file_.fd(), 0);  // the store needs the space more
    return written;
  }
  return fsync(file_.fd()) == 0 ? SyncDirectory(path_.parent_path()) : Failure("sync");
}

Status TailFile::Write(uint64_t offset, std::string_view bytes) {
  std::vector<AlignedTailBlock> blocks(bytes.size() / kBlockBytes);
  std::memcpy(blocks.data(), bytes.data(), bytes.size());
  errno = ENOSPC;  // for a short write
  const ssize_t written = TransferTailBlocks(file_.fd(), [&] {
    return pwrite(file_.fd(), blocks.data(), bytes.size(), static_cast<off_t>(offset));
  });
  return written == std::ssize(bytes) ? Status::Ok() : Failure("write");
}

Status TailFile::Sync() { return fdatasync(file_.fd()) == 0 ? Status::Ok() : Failure("sync"); }

uint64_t TailFile::Id() {
  struct statx facts{};
  if (OutlastShortage([&] {
        return statx(AT_FDCWD, path_.c_str(), AT_SYMLINK_NOFOLLOW, STATX_INO | STATX_SIZE | STATX_BTIME,
                     &facts);
      }) != 0)
    return 0;
  constexpr uint64_t kSpread = 0x9e3779b97f4a7c15;
  const uint64_t born =
      static_cast<uint64_t>(facts.stx_btime.tv_sec) * kNanosPerSecond + facts.stx_btime.tv_nsec;
  return (facts.stx_ino * kSpread + facts.stx_size + ((facts.stx_mask & STATX_BTIME) != 0 ? born : 0)) | 1;
}

}  // namespace cairn::master
