#include "cli/copy/streams.h"

#include <poll.h>
#include <unistd.h>

#include <cerrno>

#include "cli/copy/interruption.h"

namespace cairn::cli {
namespace {

Status AwaitDescriptor(int fd, short event) {
  constexpr int kSignalCheckMs = 50;
  pollfd watched{fd, event, 0};
  while (!CopyInterrupted() && poll(&watched, 1, kSignalCheckMs) <= 0) {
  }
  return CheckInterrupted();
}

}  // namespace

Result<size_t> ReadAvailable(int fd, std::span<std::byte> buffer, const std::string& name) {
  while (true) {
    CAIRN_RETURN_IF_ERROR(AwaitDescriptor(fd, POLLIN));
    const ssize_t n = read(fd, buffer.data(), buffer.size());
    if (n >= 0) return static_cast<size_t>(n);
    if (errno != EINTR && errno != EAGAIN) return ErrnoStatus(errno, "read " + name);
  }
}

Result<size_t> ReadStream(int fd, std::span<std::byte> buffer, const std::string& name) {
  size_t filled = 0;
  while (filled < buffer.size()) {
    CAIRN_ASSIGN_OR_RETURN(const size_t n, ReadAvailable(fd, buffer.subspan(filled), name));
    if (n == 0) break;
    filled += n;
  }
  return filled;
}

Status WriteStream(int fd, std::span<const std::byte> data, const std::string& name) {
  while (!data.empty()) {
    CAIRN_RETURN_IF_ERROR(AwaitDescriptor(fd, POLLOUT));
    const ssize_t n = write(fd, data.data(), data.size());
    if (n < 0 && (errno == EINTR || errno == EAGAIN)) continue;
    if (n < 0) return ErrnoStatus(errno, "write " + name);
    data = data.subspan(static_cast<size_t>(n));
  }
  return Status::Ok();
}

bool StandardOutputIsClosed() {
  pollfd output{.fd = STDOUT_FILENO, .events = 0, .revents = 0};
  return poll(&output, 1, 0) == 1 && (output.revents & POLLERR) != 0;
}

Result<size_t> StandardInput::Read(uint64_t, std::span<std::byte> buffer) {
  return ReadStream(STDIN_FILENO, buffer, "standard input");
}

Result<client::Attributes> StandardInput::Stat() {
  client::Attributes attr;
  attr.type = client::FileType::kFifo;
  attr.mode = 0666;
  return attr;
}

Status StandardOutput::Write(uint64_t, std::span<const std::byte> data) {
  return WriteStream(STDOUT_FILENO, data, "standard output");
}

}  // namespace cairn::cli
