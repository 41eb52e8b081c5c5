// cairn-name-load: programs on several mounts that make, link, rename, remove, write and read the same few files; whether all that they saw
// fits one order, as on one local file system, is judged by name_history.h. Driven by lines on standard input, one line of answer each.
//
//   start SEED MOUNT...   one program on each                                 -> started
//   stop                  ends them and judges                                -> ok CALLS ERRORS | bad 1, then why
//
// A process of its own, so that the test, which forks, holds no open file of a mount.
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <chrono>
#include <cstring>
#include <iostream>
#include <map>
#include <mutex>
#include <random>
#include <set>
#include <sstream>
#include <thread>
#include <vector>

#include "tests/cluster/load/name_history.h"

namespace cairn::cluster_test {
namespace {

const std::vector<std::string> kNames = {"left/a", "left/b", "right/a"};

constexpr int kPatience = 600;  // tenths of a second
constexpr int64_t kTold = 100'000'000;  // ns

int64_t Now() { return std::chrono::steady_clock::now().time_since_epoch().count(); }

class NameLoad {
 public:
  std::string Start(uint64_t seed, const std::vector<std::string>& mounts) {
    stop_ = false;
    const std::string folder = "/names" + std::to_string(++runs_);
    for (const char* directory : {"", "/left", "/right"}) {
      if (mkdir((mounts.at(0) + folder + directory).c_str(), 0755) != 0) return std::string("mkdir: ") + std::strerror(errno);
    }
    for (const std::string& mount : mounts) {
      threads_.emplace_back([=, this, seed = ++seed] { Program(mount + folder + "/", mount.substr(mount.rfind('/') + 1), seed); });
    }
    return "started";
  }

  std::string Stop() {
    stop_ = true;
    for (int waited = 0; running_ > 0; ++waited) {
      if (waited == kPatience) return "bad 1\na call does not end: " + UnderWay();
      std::this_thread::sleep_for(std::chrono::milliseconds(100));
    }
    for (std::thread& thread : threads_) thread.join();
    threads_.clear();
    std::sort(calls_.begin(), calls_.end(), [](const NameCall& a, const NameCall& b) { return a.end < b.end; });
    TellErrors();
    NameHistory history(static_cast<int>(kNames.size()));
    for (NameCall& call : calls_) history.Add(std::move(call));
    calls_.clear();
    const std::string why = history.Check();
    const std::string answer = "ok " + std::to_string(history.size()) + " " + std::to_string(errors_);
    errors_ = 0;
    if (why.empty()) return answer;
    return "bad " + std::to_string(1 + std::count(why.begin(), why.end(), '\n')) + "\n" + why;
  }

 private:
  struct Open {
    int fd = -1;
    uint64_t file = 0;
  };

  std::string UnderWay() {
    std::lock_guard lock(mu_);
    std::string text;
    for (const auto& [by, call] : under_way_) text += call.Text() + "; ";
    return text;
  }

  // What happened to a file before the first error on it.
  void TellErrors() const {
    std::set<uint64_t> told;
    for (const NameCall& failed : calls_) {
      if (failed.error == 0 || failed.error == ENOENT || failed.error == EEXIST || !told.insert(failed.file).second) continue;
      std::cerr << "error: " << failed.Text() << "; before it, of the same file or name:" << std::endl;
      for (const NameCall& call : calls_) {
        if (call.begin < failed.end && call.end > failed.begin - kTold && (call.file == failed.file || call.error == 0) && call.kind != NameCall::kRead)
          std::cerr << "  " << call.Text() << std::endl;
      }
    }
  }

  void Program(const std::string& folder, const std::string& by, uint64_t seed) {
    ++running_;
    std::mt19937_64 random(seed);
    Open open;
    while (!stop_) {
      std::this_thread::sleep_for(std::chrono::microseconds(random() % 1500));
      NameCall call{.from = static_cast<int>(random() % kNames.size()), .by = by};
      call.to = static_cast<int>((static_cast<uint64_t>(call.from) + 1 + random() % (kNames.size() - 1)) % kNames.size());
      static constexpr NameCall::Kind kOften[] = {NameCall::kCreate, NameCall::kCreate, NameCall::kOpen,   NameCall::kOpen, NameCall::kStat,
                                                  NameCall::kStat,   NameCall::kRename, NameCall::kUnlink, NameCall::kLink, NameCall::kWrite,
                                                  NameCall::kWrite,  NameCall::kWrite,  NameCall::kRead,   NameCall::kRead, NameCall::kRead,
                                                  NameCall::kFstat};
      call.kind = kOften[random() % std::size(kOften)];
      const bool needs_open = call.kind == NameCall::kWrite || call.kind == NameCall::kRead || call.kind == NameCall::kFstat ||
                              call.kind == NameCall::kLink;
      if (needs_open) {
        if (open.fd < 0) continue;
        call.file = open.file;
      }
      if (call.kind == NameCall::kWrite && random() % 4 != 0) call.value = ++last_value_;
      {
        std::lock_guard lock(mu_);
        under_way_[by] = call;
      }
      Carry(folder, &call, &open);
      // It changes nothing that anybody sees, so the history has no call for it; but it meets the recalls, and has to succeed.
      const bool unsynced = call.kind == NameCall::kWrite && random() % 4 == 0 && fsync(open.fd) != 0;
      if (unsynced) std::cerr << "error: fsync: " << std::strerror(errno) << ", after " << call.Text() << std::endl;
      std::lock_guard lock(mu_);
      if (unsynced) ++errors_;
      under_way_.erase(by);
      if (call.error != 0 && call.error != ENOENT && call.error != EEXIST) ++errors_;
      calls_.push_back(std::move(call));
    }
    if (open.fd >= 0) close(open.fd);
    --running_;
  }

  static void Carry(const std::string& folder, NameCall* call, Open* open) {
    const std::string from = folder + kNames[static_cast<size_t>(call->from)];
    const std::string to = folder + kNames[static_cast<size_t>(call->to)];
    struct stat attributes {};
    const auto end = [&](bool good) {
      call->end = Now();
      call->error = good ? 0 : errno;
      return good;
    };
    const auto take = [&](int fd) {
      if (!end(fd >= 0)) return;
      if (open->fd >= 0) close(open->fd);
      call->file = fstat(fd, &attributes) == 0 ? attributes.st_ino : 0;
      *open = {fd, call->file};
    };
    const auto seen = [&] {
      call->file = attributes.st_ino;
      call->links = attributes.st_nlink;
      call->value = attributes.st_size == 0 ? 0 : 1;
    };
    call->begin = Now();
    switch (call->kind) {
      case NameCall::kCreate: return take(::open(to.c_str(), O_CREAT | O_EXCL | O_RDWR | O_CLOEXEC, 0644));
      case NameCall::kOpen: return take(::open(from.c_str(), O_RDWR | O_CLOEXEC));
      case NameCall::kStat:
        if (end(stat(from.c_str(), &attributes) == 0)) seen();
        return;
      case NameCall::kFstat:
        if (end(fstat(open->fd, &attributes) == 0)) seen();
        return;
      case NameCall::kRename: end(rename(from.c_str(), to.c_str()) == 0); return;
      case NameCall::kLink:
        // The kernel counts names of other mounts only when it is asked for the attributes (docs/reference/posix.md).
        (void)fstat(open->fd, &attributes);
        end(linkat(open->fd, "", AT_FDCWD, to.c_str(), AT_EMPTY_PATH) == 0);
        return;
      case NameCall::kUnlink: end(unlink(from.c_str()) == 0); return;
      case NameCall::kWrite:
        end(call->value == 0 ? ftruncate(open->fd, 0) == 0 : pwrite(open->fd, &call->value, sizeof call->value, 0) == sizeof call->value);
        return;
      case NameCall::kRead: {
        // Opened for this read: who has had the file open since before others began to change it may see its previous end (docs/reference/posix.md).
        uint64_t value = 0;
        const int fd = ::open(("/proc/self/fd/" + std::to_string(open->fd)).c_str(), O_RDONLY | O_CLOEXEC);
        const ssize_t bytes = fd < 0 ? -1 : pread(fd, &value, sizeof value, 0);
        end(bytes >= 0);
        if (fd >= 0) close(fd);
        call->value = bytes == 0 ? 0 : bytes == sizeof value && value != 0 ? value : NameCall::kZeros;
        return;
      }
    }
  }

  std::atomic<bool> stop_ = false;
  std::atomic<uint64_t> last_value_ = 0;
  std::atomic<int> running_ = 0;
  int runs_ = 0;
  std::vector<std::thread> threads_;
  std::mutex mu_;
  std::map<std::string, NameCall> under_way_;  // guarded by mu_, by program
  std::vector<NameCall> calls_;  // guarded by mu_
  uint64_t errors_ = 0;          // guarded by mu_
};

}  // namespace
}  // namespace cairn::cluster_test

int main() {
  cairn::cluster_test::NameLoad load;
  std::string line;
  while (std::getline(std::cin, line)) {
    std::istringstream words(line);
    std::string what, mount;
    uint64_t seed = 0;
    words >> what >> seed;
    std::vector<std::string> mounts;
    while (words >> mount) mounts.push_back(mount);
    std::cout << (what == "start" ? load.Start(seed, mounts) : load.Stop()) << std::endl;
  }
  _exit(0);  // calls that never end are nobody's
}
