// cairn-call-load: single calls on mounts, each in a thread of its own, so that a test can look at the cluster while one is under way;
// driven by lines on standard input, one line of answer each.
//
//   begin ID create PATH             an empty file                                        -> begun
//   begin ID write PATH BYTES SEED   made, written, fsynced, closed                       -> begun
//   begin ID hold PATH BYTES SEED    the same, but it stays open                          -> begun
//   begin ID stream PATH BYTES SEED PACE ROUNDS   the same in pieces of 128 KiB, at most PACE of them a second (0: as fast as it goes),
//                                    so many times over itself; the result is "ok LONGEST RATE": the longest write() in ms, and MB/s  -> begun
//   begin ID read PATH BYTES SEED    whether it holds just that                           -> begun
//   begin ID timed PATH BYTES SEED   the same, with the result of `stream`                -> begun
//   begin ID rename FROM TO | unlink PATH | stat PATH                                     -> begun
//   result ID                        -> pending | ok | errno N | wrong content
//   drop                             closes what is held                                  -> dropped
//
// A process of its own, so that the test, which forks, holds no open file of a mount.
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <cstdio>
#include <iostream>
#include <map>
#include <mutex>
#include <random>
#include <sstream>
#include <string>
#include <thread>
#include <vector>

namespace cairn::cluster_test {
namespace {

using std::chrono::steady_clock;

constexpr size_t kPieceBytes = 128 << 10;

std::mutex mu;
std::map<std::string, std::string> results;  // guarded by mu
std::vector<int> held;                       // guarded by mu

std::string Errno() { return "errno " + std::to_string(errno); }

std::string Content(size_t bytes, uint64_t seed) {
  std::mt19937_64 random(seed);
  std::string content(bytes, '\0');
  for (char& byte : content) byte = static_cast<char>(random());
  return content;
}

std::string Write(const std::string& path, const std::string& content, bool hold) {
  const int fd = open(path.c_str(), O_CREAT | O_WRONLY | O_CLOEXEC, 0644);
  if (fd < 0) return Errno();
  for (size_t at = 0; at < content.size();) {
    const ssize_t n = write(fd, content.data() + at, content.size() - at);
    if (n < 0) return Errno();
    at += static_cast<size_t>(n);
  }
  if (fsync(fd) != 0) return Errno();
  if (hold) {
    std::lock_guard lock(mu);
    held.push_back(fd);
    return "ok";
  }
  return close(fd) == 0 ? "ok" : Errno();
}

std::string Timing(steady_clock::duration longest, size_t bytes, steady_clock::time_point began) {
  const double seconds = std::chrono::duration<double>(steady_clock::now() - began).count();
  return "ok " + std::to_string(std::chrono::duration_cast<std::chrono::milliseconds>(longest).count()) + " " +
         std::to_string(static_cast<int64_t>(static_cast<double>(bytes) / 1e6 / seconds));
}

std::string Stream(const std::string& path, const std::string& content, int pace, int rounds) {
  const int fd = open(path.c_str(), O_CREAT | O_WRONLY | O_CLOEXEC, 0644);
  if (fd < 0) return Errno();
  const auto began = steady_clock::now();
  steady_clock::duration longest{};
  const size_t total = content.size() * static_cast<size_t>(rounds);
  for (size_t written = 0, pieces = 1; written < total; ++pieces) {
    const size_t at = written % content.size();
    const auto before = steady_clock::now();
    const ssize_t n = pwrite(fd, content.data() + at, std::min(kPieceBytes, content.size() - at), static_cast<off_t>(at));
    if (n < 0) return Errno();
    longest = std::max(longest, steady_clock::now() - before);
    written += static_cast<size_t>(n);
    if (pace > 0) std::this_thread::sleep_until(began + std::chrono::microseconds(pieces * 1'000'000 / static_cast<size_t>(pace)));
  }
  const std::string timing = Timing(longest, total, began);
  return fsync(fd) != 0 || close(fd) != 0 ? Errno() : timing;
}

std::string Read(const std::string& path, const std::string& content, bool timed) {
  const int fd = open(path.c_str(), O_RDONLY | O_CLOEXEC);
  if (fd < 0) return Errno();
  std::string data(content.size() + 1, '\0');
  size_t at = 0;
  const auto began = steady_clock::now();
  steady_clock::duration longest{};
  for (;;) {
    const auto before = steady_clock::now();
    const ssize_t n = read(fd, data.data() + at, std::min(kPieceBytes, data.size() - at));
    if (n < 0) return Errno();
    longest = std::max(longest, steady_clock::now() - before);
    if (n == 0 || (at += static_cast<size_t>(n)) == data.size()) break;
  }
  const std::string ok = timed ? Timing(longest, at, began) : "ok";
  close(fd);
  data.resize(at);
  return data == content ? ok : "wrong content";
}

std::string Call(std::istringstream& words) {
  std::string kind, path, other;
  size_t bytes = 0;
  uint64_t seed = 0;
  words >> kind >> path;
  if (kind == "create") {
    const int fd = open(path.c_str(), O_CREAT | O_EXCL | O_RDONLY | O_CLOEXEC, 0644);
    return fd >= 0 && close(fd) == 0 ? "ok" : Errno();
  }
  if (kind == "rename") {
    words >> other;
    return rename(path.c_str(), other.c_str()) == 0 ? "ok" : Errno();
  }
  if (kind == "unlink") return unlink(path.c_str()) == 0 ? "ok" : Errno();
  struct stat attributes {};
  if (kind == "stat") return stat(path.c_str(), &attributes) == 0 ? "ok" : Errno();
  words >> bytes >> seed;
  if (kind == "read" || kind == "timed") return Read(path, Content(bytes, seed), kind == "timed");
  if (kind == "stream") {
    int pace = 0, rounds = 1;
    words >> pace >> rounds;
    return Stream(path, Content(bytes, seed), pace, rounds);
  }
  return Write(path, Content(bytes, seed), kind == "hold");
}

std::string Obey(const std::string& line) {
  std::istringstream words(line);
  std::string what, id;
  words >> what >> id;
  if (what == "begin") {
    std::string rest;
    std::getline(words, rest);
    {
      std::lock_guard lock(mu);
      results[id] = "pending";
    }
    std::thread([id, rest] {
      std::istringstream call(rest);
      const std::string result = Call(call);
      std::lock_guard lock(mu);
      results[id] = result;
    }).detach();
    return "begun";
  }
  std::lock_guard lock(mu);
  if (what == "result") return results[id];
  for (const int fd : held) close(fd);
  held.clear();
  return "dropped";
}

}  // namespace
}  // namespace cairn::cluster_test

int main() {
  std::string line;
  while (std::getline(std::cin, line)) std::cout << cairn::cluster_test::Obey(line) << std::endl;
  _exit(0);  // calls that never end are nobody's
}
