// The workloads of bench/library. Each prints operations per second, and checks what it wrote.
//
//   library_bench files library|posix DIRECTORY COUNT write|read
//   library_bench records PATH SECONDS BATCH        four processes, through the library
//   library_bench locked SECONDS PATH...            a process for each path of one file
#include <cairn/cairn.h>
#include <fcntl.h>
#include <sys/file.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include <atomic>
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <functional>
#include <string>
#include <vector>

namespace {

constexpr size_t kFileBytes = 4096;
constexpr size_t kRecordBytes = 100;

void Require(bool condition, const char* complaint) {
  if (condition) return;
  std::fprintf(stderr, "library_bench: %s\n", complaint);
  std::exit(1);
}

int64_t Cairn(int64_t result) {
  Require(result >= 0, cairn_last_error());
  return result;
}

template <typename Number>
Number Posix(Number result) {
  if (result < 0) Require(false, std::strerror(errno));
  return result;
}

double Now() {
  return std::chrono::duration<double>(std::chrono::steady_clock::now().time_since_epoch()).count();
}

// Without a `cluster`, these two use the kernel.
void WriteFile(cairn_handle cluster, const char* path, const std::string& content) {
  if (cluster != 0) {
    Cairn(cairn_write_file(cluster, path, content.data(), content.size(), 0, 0666));
    return;
  }
  const int fd = Posix(open(path, O_WRONLY | O_CREAT | O_TRUNC, 0666));
  Posix(write(fd, content.data(), content.size()));
  Posix(close(fd));
}

std::string ReadFile(cairn_handle cluster, const char* path) {
  std::string content(kFileBytes, 0);
  if (cluster != 0) {
    void* data = nullptr;
    const int64_t size = Cairn(cairn_read_file(cluster, path, 0, &data));
    content.assign(static_cast<char*>(data), size);
    cairn_free(data);
  } else {
    const int fd = Posix(open(path, O_RDONLY));
    content.resize(Posix(read(fd, content.data(), content.size())));
    Posix(close(fd));
  }
  return content;
}

double Files(const std::string& way, const std::string& directory, int count, const std::string& action) {
  const cairn_handle cluster = way == "library" ? Cairn(cairn_connect(nullptr, nullptr)) : 0;
  const double start = Now();
  for (int index = 0; index < count; ++index) {
    std::string content = std::to_string(index);
    const std::string path = directory + "/" + content;
    content.resize(kFileBytes, 'x');
    if (action == "write") {
      WriteFile(cluster, path.c_str(), content);
    } else {
      Require(ReadFile(cluster, path.c_str()) == content, "a file has the wrong content");
    }
  }
  return count / (Now() - start);
}

struct Tally {
  std::atomic<size_t> ready{0}, calls{0};
  std::atomic<double> start{0}, end{0};
  double rate() const { return static_cast<double>(calls) / (end - start); }
};

// Each process calls `prepare` with its index, waits for the others, and repeats what `prepare` returned.
Tally* Race(size_t processes, double seconds, const std::function<std::function<void()>(size_t)>& prepare) {
  void* const shared =
      mmap(nullptr, sizeof(Tally), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
  Require(shared != MAP_FAILED, "out of memory");
  Tally& tally = *new (shared) Tally;
  for (size_t index = 0; index < processes; ++index) {
    if (Posix(fork()) != 0) continue;
    alarm(static_cast<unsigned>(seconds) + 60);  // another one may fail before it is ready
    const auto append = prepare(index);
    if (++tally.ready == processes) tally.start = Now();
    while (tally.start == 0) usleep(100);
    for (; Now() < tally.start + seconds; ++tally.calls) append();
    tally.end = Now();
    std::exit(0);
  }
  for (int status = 0; wait(&status) > 0;) Require(status == 0, "a process failed");
  return &tally;
}

double Records(const std::string& path, double seconds, size_t batch_size) {
  const std::string record(kRecordBytes, 'x');
  const std::vector<cairn_bytes> batch(batch_size, {record.data(), record.size()});
  const Tally& tally = *Race(4, seconds, [&](size_t) {
    const cairn_handle cluster = Cairn(cairn_connect(nullptr, nullptr));
    const cairn_handle producer = Cairn(cairn_producer_open(cluster, path.c_str(), CAIRN_CREATE, 0666));
    return
        [&, producer] { Cairn(cairn_append_batch(producer, batch.data(), batch.size(), nullptr, nullptr)); };
  });
  const cairn_handle reader =
      Cairn(cairn_reader_open(Cairn(cairn_connect(nullptr, nullptr)), path.c_str(), 0));
  size_t found = 0;
  for (cairn_record* next = nullptr; Cairn(cairn_reader_next(reader, 0, &next)) == 1; cairn_free(next))
    ++found;
  Require(found == tally.calls * batch_size, "records were lost or repeated");
  return tally.rate() * static_cast<double>(batch_size);
}

double LockedAppends(double seconds, const std::vector<std::string>& paths) {
  const std::string record(kRecordBytes, 'x');
  Posix(close(Posix(creat(paths[0].c_str(), 0666))));
  const Tally& tally = *Race(paths.size(), seconds, [&](size_t index) {
    return [&, fd = Posix(open(paths[index].c_str(), O_WRONLY | O_APPEND))] {
      Posix(flock(fd, LOCK_EX));
      Posix(write(fd, record.data(), record.size()));
      Posix(flock(fd, LOCK_UN));
    };
  });
  // A mount may cache the size for a second.
  for (const double start = Now(); std::filesystem::file_size(paths[0]) != tally.calls * kRecordBytes;
       usleep(100'000)) {
    Require(Now() < start + 10, "appends were lost");
  }
  return tally.rate();
}

double Run(const std::vector<std::string>& words) {
  if (words.size() == 5 && words[0] == "files")
    return Files(words[1], words[2], std::stoi(words[3]), words[4]);
  if (words.size() == 4 && words[0] == "records")
    return Records(words[1], std::stod(words[2]), std::stoul(words[3]));
  Require(words.size() > 2 && words[0] == "locked", "run it through bench/library");
  return LockedAppends(std::stod(words[1]), {words.begin() + 2, words.end()});
}

}  // namespace

int main(int argc, char** argv) { std::printf("%f\n", Run({argv + 1, argv + argc})); }
