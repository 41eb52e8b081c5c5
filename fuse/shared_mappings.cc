#include "fuse/shared_mappings.h"

#include <fcntl.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <ctime>
#include <fstream>
#include <future>
#include <memory>
#include <sstream>
#include <utility>

#include "client/interrupt.h"
#include "fuse/callers/thread_calls.h"
#include "proto/cairn/handover.pb.h"

namespace cairn::fuse {
namespace {

// PROCMAP_QUERY of linux/fs.h, Linux 6.11; the headers of Debian 12 do not have it yet.
struct MapQuery {
  uint64_t size, flags, address;
  uint64_t start, end, vma_flags, page_size, offset, inode;
  uint32_t major, minor, name_size, build_id_size;
  uint64_t name_address, build_id_address;
};
constexpr unsigned long kQuery = _IOWR('f', 17, MapQuery);
constexpr uint64_t kWritable = 0x02, kShared = 0x08, kThisOrNext = 0x10, kOfAFile = 0x20;

constexpr size_t kMostSlowScans = 4096;
// A slow scan is measured again after this many times its cost.
constexpr int kRescanFactor = 200;

class MapsFile {
 public:
  explicit MapsFile(pid_t thread)
      : fd_(open(("/proc/" + std::to_string(thread) + "/maps").c_str(), O_RDONLY | O_CLOEXEC)) {}
  ~MapsFile() {
    if (fd_ >= 0) close(fd_);
  }
  MapsFile(const MapsFile&) = delete;
  MapsFile& operator=(const MapsFile&) = delete;
  int fd() const { return fd_; }

 private:
  const int fd_;
};

Mapped ByText(int fd, const std::string& device, uint64_t inode) {
  std::string maps;
  char buffer[16384];
  for (ssize_t got = 0; (got = read(fd, buffer, sizeof buffer)) > 0;)
    maps.append(buffer, static_cast<size_t>(got));
  if (maps.empty()) return Mapped::kUnknown;
  return HasSharedWritableMapping(maps, device, inode) ? Mapped::kYes : Mapped::kNo;
}

}  // namespace

Mapped LookInMapsText(pid_t thread, const std::string& device, uint64_t inode) {
  const MapsFile file(thread);
  return file.fd() < 0 ? Mapped::kUnknown : ByText(file.fd(), device, inode);
}

Mapped LookForSharedMapping(pid_t thread, const std::string& device, uint64_t inode) {
  unsigned major = 0, minor = 0;
  if (!ProcIsOurs() || std::sscanf(device.c_str(), "%u:%u", &major, &minor) != 2) return Mapped::kUnknown;
  const MapsFile file(thread);
  if (file.fd() < 0) return Mapped::kUnknown;
  MapQuery query{};
  query.size = sizeof query;
  query.flags = kWritable | kShared | kThisOrNext | kOfAFile;
  while (ioctl(file.fd(), kQuery, &query) == 0) {
    if (query.major == major && query.minor == minor && query.inode == inode) return Mapped::kYes;
    query.address = query.end;
  }
  return errno == ENOENT ? Mapped::kNo : ByText(file.fd(), device, inode);
}

bool HasSharedWritableMapping(const std::string& maps, const std::string& device, uint64_t inode) {
  unsigned major = 0, minor = 0;
  if (std::sscanf(device.c_str(), "%u:%u", &major, &minor) != 2) return true;
  std::istringstream lines(maps);
  for (std::string line; std::getline(lines, line);) {
    char permissions[5] = "";
    unsigned line_major = 0, line_minor = 0;
    unsigned long long line_inode = 0;
    // "from-to rw-s offset major:minor inode path"
    if (std::sscanf(line.c_str(), "%*s %4s %*s %x:%x %llu", permissions, &line_major, &line_minor,
                    &line_inode) != 4)
      continue;
    if (permissions[1] == 'w' && permissions[3] == 's' && line_major == major && line_minor == minor &&
        line_inode == inode)
      return true;
  }
  return false;
}

void SharedMappings::SetDevice(const std::string& device) {
  const std::lock_guard lock(mu_);
  device_ = device;
}

void SharedMappings::Opened(InodeId inode, uint64_t handle) {
  const std::lock_guard lock(mu_);
  if (handles_.emplace(handle, inode).second) open_[inode].handles.push_back(handle);
}

void SharedMappings::Released(uint64_t handle) {
  const std::lock_guard lock(mu_);
  const auto it = handles_.find(handle);
  if (it == handles_.end()) return;
  const auto open = open_.find(it->second);
  std::erase(open->second.handles, handle);
  if (open->second.handles.empty()) open_.erase(open);
  handles_.erase(it);
}

std::vector<uint64_t> SharedMappings::HandlesOf(InodeId inode) {
  const std::lock_guard lock(mu_);
  const auto open = open_.find(inode);
  return open == open_.end() ? std::vector<uint64_t>() : open->second.handles;
}

bool SharedMappings::Filled(InodeId inode) {
  const std::lock_guard lock(mu_);
  const auto open = open_.find(inode);
  if (open == open_.end()) return false;
  open->second.budget.Filled();
  return open->second.shared_under_lock;
}

void SharedMappings::SharedUnderLock(InodeId inode) {
  const std::lock_guard lock(mu_);
  if (const auto open = open_.find(inode); open != open_.end()) open->second.shared_under_lock = true;
}

bool SharedMappings::MustDropPages(InodeId inode, uint64_t number_in_kernel, pid_t thread) {
  std::unique_lock lock(mu_);
  const auto open = open_.find(inode);
  if (open == open_.end()) return false;
  const auto now = std::chrono::steady_clock::now();
  if (const auto slow = slow_scans_.find(thread); slow != slow_scans_.end()) {
    if (now < slow->second.valid_until && !open->second.budget.Spend(slow->second.cost)) return true;
    slow_scans_.erase(slow);
  }
  const std::string device = device_;
  lock.unlock();
  const auto began = ThreadCpuTime();
  const Mapped mapped = LookForSharedMapping(thread, device, number_in_kernel);
  if (const auto cost = ThreadCpuTime() - began; cost > ScanBudget::kQuickScan) {
    lock.lock();
    if (slow_scans_.size() >= kMostSlowScans) slow_scans_.clear();
    slow_scans_[thread] = {cost, now + kRescanFactor * cost};
  }
  return mapped != Mapped::kNo;
}

Status SharedMappings::WriteBack(InodeId inode, uint64_t number_in_kernel, pid_t thread) {
  if (!MustDropPages(inode, number_in_kernel, thread)) return Status::Ok();
  const auto done = std::make_shared<std::promise<void>>();
  const std::future<void> written = done->get_future();
  threads_.Run([this, inode, done] {
    cache_.InvalidateInode(inode, true);
    cache_.AwaitWriteBack(inode);
    done->set_value();
  });
  while (written.wait_for(std::chrono::milliseconds(50)) != std::future_status::ready) {
    if (client::ThreadInterrupted()) return {StatusCode::kInterrupted, "interrupted while mapped pages are written back"};
  }
  return Status::Ok();
}

void SharedMappings::Before(InodeId inode, uint64_t number_in_kernel, pid_t thread,
                            std::function<void()> then) {
  const std::vector<uint64_t> handles = HandlesOf(inode);
  if (handles.empty() || defer_(handles.front(), client::Mapping::kNotSought) || !MustDropPages(inode, number_in_kernel, thread) ||
      defer_(handles.front(), client::Mapping::kPossible))
    return then();
  threads_.Run([this, inode, then = std::move(then)] {
    cache_.InvalidateInode(inode, true);
    cache_.AwaitWriteBack(inode);
    then();
  });
}

void SharedMappings::Export(proto::KernelHandover* record) {
  const std::lock_guard lock(mu_);
  for (const auto& [handle, inode] : handles_) (*record->mutable_mappable_handles())[handle] = inode.value();
  for (const auto& [inode, open] : open_) {
    if (open.shared_under_lock) record->add_shared_under_lock(inode.value());
  }
}

void SharedMappings::Import(const proto::KernelHandover& record) {
  for (const auto& mappable : record.mappable_handles()) Opened(InodeId(mappable.second), mappable.first);
  for (const uint64_t inode : record.shared_under_lock()) SharedUnderLock(InodeId(inode));
}

}  // namespace cairn::fuse
