#include "chunkserver/control/history_keeper.h"

#include <array>
#include <chrono>

#include "chunkserver/disks/loading.h"
#include "common/log.h"
#include "common/mark_file.h"

namespace cairn::chunkserver {
namespace {

constexpr size_t kHistoryNumbers = 6;
constexpr auto kHistorySyncPeriod = std::chrono::seconds(5);

// Not at the top of the directory, where release 0.1.0 refuses files that it does not know.
std::string HistoryPath(const std::string& directory) { return directory + "/index/HISTORY"; }

}  // namespace

HistoryKeeper::HistoryKeeper(const std::vector<std::string>& directories) {
  std::vector<std::optional<std::vector<uint64_t>>> marks(directories.size());
  OnEachDisk(marks.size(), [&](uint32_t disk) {
    marks[disk] = MarkFile(HistoryPath(directories[disk])).Read(kHistoryNumbers);
  });
  for (const auto& numbers : marks) {
    if (!numbers || numbers->at(0) <= version_) continue;
    version_ = numbers->at(0);
    mark_.set_run(numbers->at(1));
    mark_.set_log_index(numbers->at(2));
    mark_.set_epochs_below(numbers->at(3));
    mark_.set_chunks_below(numbers->at(4));
    mark_.set_unix_seconds(static_cast<int64_t>(numbers->at(5)));
  }
  for (const std::string& directory : directories) {
    writers_.emplace_back([this, path = HistoryPath(directory)] { KeepOnDisk(path); });
  }
}

HistoryKeeper::~HistoryKeeper() {
  {
    MutexLock lock(mu_);
    stopping_ = true;
  }
  changed_.notify_all();
  for (std::thread& writer : writers_) writer.join();
}

std::optional<proto::HistoryMark> HistoryKeeper::Get() const {
  MutexLock lock(mu_);
  return version_ == 0 ? std::nullopt : std::optional(mark_);
}

void HistoryKeeper::Set(const proto::HistoryMark& mark) {
  MutexLock lock(mu_);
  mark_ = mark;
  ++version_;
  changed_.notify_all();
}

void HistoryKeeper::KeepOnDisk(const std::string& path) {
  using std::chrono::steady_clock;
  MarkFile file(path);
  uint64_t written = 0;
  uint64_t synced = 0;
  auto next_sync = steady_clock::now();
  bool warned = false;
  for (bool last = false; !last;) {
    std::array<uint64_t, kHistoryNumbers> numbers{};
    {
      MutexLock lock(mu_);
      if (!stopping_ && version_ == written) changed_.wait_for(mu_, kHistorySyncPeriod);
      last = stopping_;
      numbers = {version_,
                 mark_.run(),
                 mark_.log_index(),
                 mark_.epochs_below(),
                 mark_.chunks_below(),
                 static_cast<uint64_t>(mark_.unix_seconds())};
    }
    Status status = std::exchange(written, numbers[0]) == numbers[0] ? Status::Ok() : file.Write(numbers);
    if (status.ok() && synced != written && (last || steady_clock::now() >= next_sync)) {
      status = file.Sync();
      synced = written;
      next_sync = steady_clock::now() + kHistorySyncPeriod;
    }
    if (!status.ok() && !std::exchange(warned, true)) {
      CAIRN_LOG(Warning, "cannot save the master's log position on this disk: {}", status.message());
    }
  }
}

}  // namespace cairn::chunkserver
