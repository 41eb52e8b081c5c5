#include "bench/skeleton/servers.h"

#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <utility>
#include <vector>

namespace cairn::skeleton {
namespace {

// Written before and used as a ring: a sync then has no blocks to allocate, which is the cheapest that a disk offers.
constexpr size_t kLogBytes = 32 << 20;
constexpr size_t kRecordBytes = 200;  // of a change of names

struct Header {
  uint32_t payload_bytes;
  Servers::Sync sync;
};

void Append(std::string* queue, std::string_view payload, Servers::Sync sync) {
  payload = payload.substr(0, Servers::kMaxPayloadBytes);
  const Header header{static_cast<uint32_t>(payload.size()), sync};
  queue->append(reinterpret_cast<const char*>(&header), sizeof header).append(payload);
}

void SendAll(int socket, std::string_view bytes) {
  if (send(socket, bytes.data(), bytes.size(), MSG_NOSIGNAL) != static_cast<ssize_t>(bytes.size())) Die("send");
}

int MakeLog(const std::string& path) {
  const int log = open(path.c_str(), O_CREAT | O_TRUNC | O_WRONLY, 0600);
  if (log < 0) Die("create " + path);
  // Page by page: a sync writes the whole of a larger folio.
  const std::array<char, 4096> zeros{};
  for (size_t at = 0; at < kLogBytes; at += zeros.size()) {
    if (write(log, zeros.data(), zeros.size()) < 0) Die("write " + path);
  }
  if (fsync(log) != 0) Die("sync " + path);
  return log;
}

// One write, at most one sync and one answer for all messages that have arrived.
[[noreturn]] void Serve(int socket, int log) {
  std::vector<char> buffer(2 * Servers::kMaxPayloadBytes);
  size_t held = 0, log_at = 0;
  for (ssize_t got = 0; (got = read(socket, buffer.data() + held, buffer.size() - held)) > 0;) {
    held += static_cast<size_t>(got);
    size_t whole = 0, messages = 0;
    bool sync = false;
    for (Header header{}; held - whole >= sizeof header; ++messages) {
      std::memcpy(&header, buffer.data() + whole, sizeof header);
      if (held - whole < sizeof header + header.payload_bytes) break;
      whole += sizeof header + header.payload_bytes;
      sync = sync || header.sync == Servers::Sync::kYes;
    }
    if (messages == 0) continue;
    if (log_at + whole > kLogBytes) log_at = 0;
    if (pwrite(log, buffer.data(), whole, static_cast<off_t>(log_at)) < 0 || (sync && fdatasync(log) != 0)) Die("write a log");
    log_at += whole;
    const std::string answers(messages, '.');
    if (send(socket, answers.data(), answers.size(), MSG_NOSIGNAL) < 0) break;
    held -= whole;
    std::memmove(buffer.data(), buffer.data() + whole, held);
  }
  _exit(0);
}

std::pair<int, int> LoopbackConnection() {
  sockaddr_in address{};
  address.sin_family = AF_INET;
  address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  auto* name = reinterpret_cast<sockaddr*>(&address);
  socklen_t length = sizeof address;
  const int listener = socket(AF_INET, SOCK_STREAM, 0), near = socket(AF_INET, SOCK_STREAM, 0);
  if (bind(listener, name, length) != 0 || listen(listener, 1) != 0 || getsockname(listener, name, &length) != 0 || connect(near, name, length) != 0)
    Die("connect over loopback");
  const int far = accept(listener, nullptr, nullptr), on = 1;
  for (const int end : {near, far}) {
    if (setsockopt(end, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on) != 0) Die("accept over loopback");
  }
  close(listener);
  return {near, far};
}

}  // namespace

void Die(const std::string& what) {
  std::fprintf(stderr, "skeleton: %s: %s\n", what.c_str(), std::strerror(errno));
  std::exit(1);
}

Servers::Servers(const std::string& directory) {
  for (size_t n = 0; n < kCount; ++n) {
    const int log = MakeLog(directory + (n == 0 ? "/master" : "/replica" + std::to_string(n)) + ".log");
    const auto [near, far] = LoopbackConnection();
    links_[n].socket = near;
    const pid_t child = fork();
    if (child < 0) Die("fork");
    if (child == 0) {
      for (size_t each = 0; each <= n; ++each) close(links_[each].socket);
      prctl(PR_SET_NAME, n == 0 ? "skeleton-master" : "skeleton-chunks");
      Serve(far, log);
    }
    close(far);
    close(log);
  }
}

uint64_t Servers::ToMaster(Sync sync) {
  static const std::string record(kRecordBytes, 'm');
  Append(&for_master_, record, sync);
  return ++queued_.master;
}

uint64_t Servers::ToReplicas(std::string_view payload, Sync sync) {
  Append(&for_replicas_, payload, sync);
  return ++queued_.quorum;
}

bool Servers::Has(Answered needed) const {
  const auto replicas = std::count_if(links_.begin() + 1, links_.end(), [&](const Link& link) { return link.answered >= needed.quorum; });
  return links_[0].answered >= needed.master && replicas >= 2;
}

void Servers::After(Answered needed, std::function<void()> then) {
  if (Has(needed)) return then();
  waiters_.push_back({needed, std::move(then)});
}

void Servers::SendQueued() {
  for (size_t n = 0; n < kCount; ++n) {
    if (const std::string& queue = n == 0 ? for_master_ : for_replicas_; !queue.empty()) SendAll(links_[n].socket, queue);
  }
  for_master_.clear();
  for_replicas_.clear();
}

void Servers::Watch(pollfd* entries) const {
  for (size_t n = 0; n < kCount; ++n) entries[n] = {.fd = links_[n].socket, .events = POLLIN, .revents = 0};
}

void Servers::Receive(const pollfd* entries) {
  for (size_t n = 0; n < kCount; ++n) {
    if (entries[n].revents == 0) continue;
    std::array<char, 4096> answers;
    const ssize_t got = read(links_[n].socket, answers.data(), answers.size());
    if (got <= 0) Die("a server has ended");
    links_[n].answered += static_cast<uint64_t>(got);
  }
  waiters_.remove_if([this](const Waiter& waiter) {
    if (!Has(waiter.needed)) return false;
    waiter.then();
    return true;
  });
}

}  // namespace cairn::skeleton
