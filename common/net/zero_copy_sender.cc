#include "common/net/zero_copy_sender.h"

#include <fcntl.h>
#include <sys/socket.h>
#include <sys/uio.h>
#include <unistd.h>

#include <cerrno>
#include <csignal>
#include <ctime>

#include "common/net/buffer_pool.h"

namespace cairn::net {
namespace {

constexpr int kPipeBytes = 1 << 20;  // what anybody may ask for by default (fs.pipe-max-size)

// splice(2) has no MSG_NOSIGNAL, and what the process does about SIGPIPE is not a library's to decide.
ssize_t SpliceWithoutSignal(int pipe, int socket, size_t bytes) {
  sigset_t broken_pipe, before;
  sigemptyset(&broken_pipe);
  sigaddset(&broken_pipe, SIGPIPE);
  pthread_sigmask(SIG_BLOCK, &broken_pipe, &before);
  const ssize_t sent = splice(pipe, nullptr, socket, nullptr, bytes, SPLICE_F_NONBLOCK);
  const int error = errno;
  // Also after a part: the connection may have broken behind it. A signal that the thread blocks anyway may be somebody else's.
  const timespec at_once{};
  if (sent != static_cast<ssize_t>(bytes) && sigismember(&before, SIGPIPE) == 0) sigtimedwait(&broken_pipe, nullptr, &at_once);
  pthread_sigmask(SIG_SETMASK, &before, nullptr);
  errno = error;
  return sent;
}

}  // namespace

ZeroCopySender::~ZeroCopySender() {
  for (const auto& [request_id, payload] : held_) BufferPool::Retire(payload);
}

bool ZeroCopySender::Hold(uint64_t request_id, const SharedBytes& payload) {
  if (payload.size() < kMinBytes || held_.size() >= kMaxHeld || !BufferPool::CanRetire(payload)) return false;
  return held_.emplace(request_id, payload).second;
}

void ZeroCopySender::Release(uint64_t request_id) {
  if (held_.erase(request_id) == 0 || !held_.empty() || in_pipe_bytes_ != 0) return;
  pipe_out_.Close();
  pipe_in_.Close();
}

bool ZeroCopySender::OpenPipe() {
  int ends[2];
  if (pipe2(ends, O_CLOEXEC | O_NONBLOCK) != 0) return false;
  Socket out(ends[0]), in(ends[1]);
  if (fcntl(in.fd(), F_SETPIPE_SZ, kPipeBytes) < 0) return false;  // through a small one it is slower than the copy
  pipe_out_ = std::move(out);
  pipe_in_ = std::move(in);
  return true;
}

ssize_t ZeroCopySender::Send(const Socket& socket, std::span<const std::byte> rest) {
  if (in_pipe_bytes_ == 0) {
    const iovec pages{const_cast<std::byte*>(rest.data()), rest.size()};
    const ssize_t taken = pipe_in_ || OpenPipe() ? vmsplice(pipe_in_.fd(), &pages, 1, SPLICE_F_NONBLOCK) : -1;
    if (taken <= 0) return send(socket.fd(), rest.data(), rest.size(), MSG_NOSIGNAL);
    in_pipe_bytes_ = static_cast<size_t>(taken);
  }
  const ssize_t sent = SpliceWithoutSignal(pipe_out_.fd(), socket.fd(), in_pipe_bytes_);
  if (sent > 0) in_pipe_bytes_ -= static_cast<size_t>(sent);
  return sent;
}

}  // namespace cairn::net
