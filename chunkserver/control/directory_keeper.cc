#include "chunkserver/control/directory_keeper.h"

#include <utility>

#include "chunkserver/disks/loading.h"
#include "common/log.h"
#include "common/mark_file.h"
#include "common/threads.h"

namespace cairn::chunkserver {
namespace {

// A mark of 4 KiB: the version, the length of the serialized directory, and its bytes.
constexpr size_t kDirectoryNumbers = 511;
constexpr size_t kMaxDirectoryBytes = (kDirectoryNumbers - 2) * sizeof(uint64_t);

// Not at the top of the data directory, where release 0.1.0 refuses files that it does not know.
std::string MastersPath(const std::string& disk) { return disk + "/index/MASTERS"; }

}  // namespace

DirectoryKeeper::DirectoryKeeper(std::vector<std::string> disks)
    : disks_(std::move(disks)), writers_(disks_.size()) {
  std::vector<std::optional<std::vector<uint64_t>>> marks(disks_.size());
  OnEachDisk(marks.size(), [&](uint32_t disk) {
    marks[disk] = MarkFile(MastersPath(disks_[disk])).Read(kDirectoryNumbers);
  });
  for (const auto& numbers : marks) {
    if (!numbers || numbers->at(0) <= version_ || numbers->at(1) > kMaxDirectoryBytes) continue;
    proto::MasterDirectory stored;
    if (!stored.ParseFromArray(&numbers->at(2), static_cast<int>(numbers->at(1)))) continue;
    version_ = numbers->at(0);
    directory_ = std::move(stored);
  }
}

DirectoryKeeper::~DirectoryKeeper() {
  {
    MutexLock lock(mu_);
    stopping_ = true;
  }
  changed_.NotifyAll();
  for (std::thread& writer : writers_) {
    if (writer.joinable()) writer.join();
  }
}

proto::MasterDirectory DirectoryKeeper::Get() const {
  MutexLock lock(mu_);
  return directory_;
}

void DirectoryKeeper::Set(proto::MasterDirectory directory) {
  directory.DiscardUnknownFields();
  while (directory.ByteSizeLong() > kMaxDirectoryBytes) directory.mutable_addresses()->RemoveLast();
  MutexLock lock(mu_);
  if (directory.SerializeAsString() != directory_.SerializeAsString()) ++version_;
  if (version_ == 0) return;
  directory_ = std::move(directory);
  changed_.NotifyAll();
  for (size_t i = 0; i < disks_.size(); ++i) {
    if (!writers_[i].joinable()) writers_[i] = StartThread([this, i] { KeepOnDisk(MastersPath(disks_[i])); });
  }
}

void DirectoryKeeper::KeepOnDisk(const std::string& path) {
  MarkFile file(path);
  for (uint64_t written = 0;;) {
    std::vector<uint64_t> numbers(kDirectoryNumbers);
    {
      MutexLock lock(mu_);
      while (!stopping_ && version_ == written) changed_.Wait(mu_);
      if (version_ == written) return;
      numbers[0] = written = version_;
      numbers[1] = directory_.ByteSizeLong();
      directory_.SerializeToArray(&numbers[2], static_cast<int>(kMaxDirectoryBytes));
    }
    Status status = file.Write(numbers);
    if (status.ok()) status = file.Sync();
    if (!status.ok())
      CAIRN_LOG(Warning, "the masters' addresses are not kept on this disk: {}", status.message());
  }
}

}  // namespace cairn::chunkserver
