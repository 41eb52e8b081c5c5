#include "chunkserver/control/kept_on_disks.h"

#include <utility>

#include "chunkserver/disks/loading.h"
#include "common/log.h"
#include "common/mark_file.h"
#include "common/threads.h"

namespace cairn::chunkserver {
namespace {

// A mark of 4 KiB: the version, the length of the value, and its bytes.
constexpr size_t kKeptNumbers = 2 + KeptOnDisks::kMaxBytes / sizeof(uint64_t);

}  // namespace

KeptOnDisks::KeptOnDisks(std::vector<std::string> disks, const std::string& name)
    : paths_(std::move(disks)), writers_(paths_.size()) {
  // Not at the top of the data directory, where release 0.1.0 refuses files that it does not know.
  for (std::string& path : paths_) path += "/index/" + name;
  std::vector<std::optional<std::vector<uint64_t>>> marks(paths_.size());
  OnEachDisk(marks.size(), [&](uint32_t disk) { marks[disk] = MarkFile(paths_[disk]).Read(kKeptNumbers); });
  for (const auto& numbers : marks) {
    if (!numbers || numbers->at(0) <= version_ || numbers->at(1) > kMaxBytes) continue;
    version_ = numbers->at(0);
    value_.assign(reinterpret_cast<const char*>(&numbers->at(2)), numbers->at(1));
  }
}

KeptOnDisks::~KeptOnDisks() {
  {
    MutexLock lock(mu_);
    stopping_ = true;
  }
  changed_.NotifyAll();
  for (std::thread& writer : writers_) {
    if (writer.joinable()) writer.join();
  }
}

std::string KeptOnDisks::Get() const {
  MutexLock lock(mu_);
  return value_;
}

void KeptOnDisks::Set(std::string value) {
  if (value.size() > kMaxBytes) return;
  MutexLock lock(mu_);
  if (value != value_) ++version_;
  if (version_ == 0) return;
  value_ = std::move(value);
  changed_.NotifyAll();
  for (size_t i = 0; i < paths_.size(); ++i) {
    if (!writers_[i].joinable()) writers_[i] = StartThread([this, i] { KeepOnDisk(paths_[i]); });
  }
}

void KeptOnDisks::KeepOnDisk(const std::string& path) {
  MarkFile file(path);
  for (uint64_t written = 0;;) {
    std::vector<uint64_t> numbers(kKeptNumbers);
    {
      MutexLock lock(mu_);
      while (!stopping_ && version_ == written) changed_.Wait(mu_);
      if (version_ == written) return;
      numbers[0] = written = version_;
      numbers[1] = value_.size();
      value_.copy(reinterpret_cast<char*>(&numbers[2]), kMaxBytes);
    }
    Status status = file.Write(numbers);
    if (status.ok()) status = file.Sync();
    if (!status.ok()) CAIRN_LOG(Warning, "{} cannot be written: {}", path, status.message());
  }
}

}  // namespace cairn::chunkserver
