// cairn-ledger-load: work on several mounts in which a lost or repeated call, or a lock with two holders,
// shows. One line of answer for each line of input:
//
//   start MOUNT...   -> started
//   lap              waits until every thread has made a fresh step   -> the longest step since the last lap,
//   in ms stop             ends the threads and checks the files            -> ok STEPS | bad N, then N lines
#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <chrono>
#include <cstdint>
#include <deque>
#include <functional>
#include <iostream>
#include <sstream>
#include <string>
#include <system_error>
#include <thread>
#include <utility>
#include <vector>

#include "common/mutex.h"

namespace cairn::cluster_test {
namespace {

using std::chrono::milliseconds;
using std::chrono::steady_clock;

class LedgerLoad {
 public:
  std::string Start(const std::vector<std::string>& mounts) {
    held_ = Open(mounts.at(0) + "/held");
    Require(flock(held_, LOCK_EX) == 0, "flock");
    const int ledger = Open(mounts[0] + "/ledger");
    checks_.emplace_back([this, ledger] { CheckNumbers(ledger, turns_, "ledger"); });
    for (size_t i = 0; i < mounts.size(); ++i) {
      const std::string own = "/own" + std::to_string(i);
      Require(mkdir((mounts[i] + own).c_str(), 0755) == 0, "mkdir");
      TakeTurns(mounts[i]);
      MakeNames(mounts[i] + own, mounts[(i + 1) % mounts.size()] + own);
      WriteUnlinked(mounts[i] + own + "/unlinked");
      if (i > 0) ContestHeldLock(mounts[i]);
    }
    return "started";
  }

  std::string Lap() {
    for (const auto& steps : steps_) {
      for (const uint64_t seen = steps; steps < seen + 2;) std::this_thread::sleep_for(milliseconds(5));
    }
    const MutexLock lock(mu_);
    return std::to_string(std::exchange(longest_, {}) / milliseconds(1));
  }

  std::string Stop() {
    stop_ = true;
    for (std::thread& thread : threads_) thread.join();
    for (const auto& check : checks_) check();
    Require(flock(held_, LOCK_UN) == 0 && close(held_) == 0, "releasing the held lock");
    uint64_t total = 0;
    for (const auto& steps : steps_) total += steps;
    const MutexLock lock(mu_);
    if (problems_.empty()) return "ok " + std::to_string(total);
    std::string text = "bad " + std::to_string(problems_.size());
    for (const std::string& problem : problems_) text += "\n" + problem;
    return text;
  }

 private:
  void Require(bool holds, const std::string& what) {
    if (holds) return;
    const std::string problem = what + " (errno: " + std::generic_category().message(errno) + ")";
    const MutexLock lock(mu_);
    if (problems_.size() < 20) std::cerr << problems_.emplace_back(problem) << '\n';
  }

  int Open(const std::string& path) {
    const int fd = open(path.c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0644);
    Require(fd >= 0, "open " + path);
    return fd;
  }

  const std::atomic<uint64_t>& Repeat(std::function<void(uint64_t)> step) {
    std::atomic<uint64_t>& steps = steps_.emplace_back(0);
    threads_.emplace_back([this, &steps, step = std::move(step)] {
      for (; !stop_; std::this_thread::sleep_for(milliseconds(20))) {
        const auto began = steady_clock::now();
        step(steps);
        const MutexLock lock(mu_);
        longest_ = std::max(longest_, steady_clock::now() - began);
        ++steps;
      }
    });
    return steps;
  }

  void TakeTurns(const std::string& mount) {
    Repeat([this, fd = Open(mount + "/ledger")](uint64_t) {
      Require(flock(fd, LOCK_EX) == 0, "flock");
      Require(++holders_ == 1, "the ledger's lock has two holders");
      const uint64_t turn = turns_++;
      Require(std::cmp_equal(lseek(fd, 0, SEEK_END), turn * sizeof turn), "the ledger has a stale size");
      Require(write(fd, &turn, sizeof turn) == sizeof turn, "write to the ledger");
      --holders_;
      Require(flock(fd, LOCK_UN) == 0, "unlock");
    });
  }

  // A call that is carried out twice fails with EEXIST or ENOENT.
  void MakeNames(const std::string& folder, const std::string& seen_elsewhere) {
    const auto& made = Repeat([this, folder](uint64_t number) {
      Require(mkdir((folder + "/new").c_str(), 0755) == 0, "mkdir");
      Require(rename((folder + "/new").c_str(), (folder + "/" + std::to_string(number)).c_str()) == 0,
              "rename");
    });
    checks_.emplace_back([this, &made, seen_elsewhere] {
      for (uint64_t number = 0; number < made; ++number) {
        const std::string path = seen_elsewhere + "/" + std::to_string(number);
        Require(access(path.c_str(), F_OK) == 0, path + " is lost");
      }
    });
  }

  void WriteUnlinked(const std::string& path) {
    const int fd = Open(path);
    Require(unlink(path.c_str()) == 0, "unlink");
    const auto& written = Repeat([this, fd](uint64_t number) {
      Require(write(fd, &number, sizeof number) == sizeof number, "buffered write");
    });
    checks_.emplace_back([this, &written, fd, path] { CheckNumbers(fd, written, path); });
  }

  void ContestHeldLock(const std::string& mount) {
    Repeat([this, fd = Open(mount + "/held")](uint64_t) {
      Require(flock(fd, LOCK_EX | LOCK_NB) != 0 && errno == EWOULDBLOCK, "the held lock was not refused");
    });
  }

  void CheckNumbers(int fd, uint64_t count, const std::string& name) {
    Require(fsync(fd) == 0 && posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED) == 0, "fsync of " + name);
    std::vector<uint64_t> numbers(count + 1);
    const ssize_t bytes = pread(fd, numbers.data(), numbers.size() * sizeof count, 0);
    Require(std::cmp_equal(bytes, count * sizeof count), name + " has the wrong length");
    for (uint64_t i = 0; i < count; ++i)
      Require(numbers[i] == i, name + " lacks record " + std::to_string(i));
  }

  int held_ = -1;
  std::atomic<bool> stop_{false};
  std::atomic<int> holders_{0};
  std::atomic<uint64_t> turns_{0};
  std::deque<std::atomic<uint64_t>> steps_;
  std::vector<std::thread> threads_;
  std::vector<std::function<void()>> checks_;
  Mutex mu_;
  steady_clock::duration longest_ CAIRN_GUARDED_BY(mu_){};
  std::vector<std::string> problems_ CAIRN_GUARDED_BY(mu_);
};

}  // namespace
}  // namespace cairn::cluster_test

int main() {
  cairn::cluster_test::LedgerLoad load;
  for (std::string line; std::getline(std::cin, line);) {
    std::istringstream words(line);
    std::string command;
    words >> command;
    std::vector<std::string> mounts;
    for (std::string mount; words >> mount;) mounts.push_back(mount);
    if (command == "start") std::cout << load.Start(mounts);
    if (command == "lap") std::cout << load.Lap();
    if (command == "stop") std::cout << load.Stop();
    std::cout << '\n' << std::flush;
  }
  _exit(0);  // threads may be stuck in a dead mount
}
