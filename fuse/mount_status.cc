#include "fuse/mount_status.h"

#include <poll.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <algorithm>
#include <cstring>
#include <nlohmann/json.hpp>

#include "common/json_names.h"
#include "common/log.h"
#include "fuse/mountpoint.h"

namespace cairn::fuse {
namespace {

constexpr size_t kShownRequests = 20;
constexpr int64_t kLongNanos = 5 * kNanosPerSecond;
constexpr int64_t kLogAgainNanos = 60 * kNanosPerSecond;

}  // namespace

std::vector<RequestsInProgress::Request> RequestsInProgress::All() const {
  std::vector<Request> all;
  for (const Shard& shard : shards_) {
    const std::lock_guard lock(shard.mu);
    all.insert(all.end(), shard.requests.begin(), shard.requests.end());
  }
  std::sort(all.begin(), all.end(),
            [](const Request& a, const Request& b) { return a.since_ns < b.since_ns; });
  return all;
}

MountStatus::MountStatus(FileSystem& fs, const MountOptions& options, MountSession& session,
                         const Clock* clock,
                         Uuid restart_socket, std::string version)
    : fs_(fs), session_(session), options_(options), clock_(clock), started_ns_(clock->NowNanos()),
      restart_socket_(restart_socket), version_(std::move(version)) {
  wake_ = eventfd(0, EFD_CLOEXEC);
  if (const Status listening = Listen(); !listening.ok())
    CAIRN_LOG(Warning, "`cairn mount status` does not know of this mount yet: {}", listening.message());
  thread_ = std::thread([this] { Main(); });
}

Status MountStatus::Listen() {
  listener_ = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
  sockaddr_un address{};
  address.sun_family = AF_UNIX;
  const std::string name = StatusSocketName(session_.device());
  std::memcpy(address.sun_path, name.data(), std::min(name.size(), sizeof address.sun_path));
  const auto length = static_cast<socklen_t>(offsetof(sockaddr_un, sun_path) + name.size());
  if (listener_ < 0 || bind(listener_, reinterpret_cast<sockaddr*>(&address), length) != 0 ||
      listen(listener_, 8) != 0) {
    const int error = errno;
    if (listener_ >= 0) close(listener_);
    listener_ = -1;
    return ErrnoStatus(error, "listen");
  }
  return Status::Ok();
}

MountStatus::~MountStatus() {
  stopping_ = true;
  const uint64_t one = 1;
  (void)!write(wake_, &one, sizeof one);
  thread_.join();
  if (listener_ >= 0) close(listener_);
  close(wake_);
}

std::string MountStatus::Json() const {
  const client::ClientStats stats = fs_.Stats();
  const auto requests = fs_.requests().All();
  const int64_t now = clock_->NowNanos();
  nlohmann::json status;
  status["mountpoint"] = options_.mountpoint;
  status["cluster"] = stats.cluster_id;
  status["masters"] = options_.masters;
  status["leader"] = stats.leader;
  status["leader_epoch"] = stats.leader_epoch;
  status["known_masters"] = stats.known_masters;
  status["security"] = stats.security;
  status["identity"] = stats.identity;
  status["identity_role"] = stats.identity_role;
  status["certificate_expires_unix_seconds"] = stats.certificate_expires_unix_seconds;
  status["directory"] = options_.subdirectory.empty() ? "/" : options_.subdirectory;
  status["pid"] = getpid();
  status["uptime_ms"] = (now - started_ns_) / kNanosPerMilli;
  status["state"] = stats.state;
  status["attached"] = session_.Attached();
  status["exit_socket"] = exit_watchers_.name().ToString();
  status["restart_socket"] = restart_socket_.ToString();
  status["profile_socket"] = profile_.name().ToString();
  status["remounts"] = true;  // the restart socket takes the requests of remount.h
  status["version"] = version_;
  status["hard"] = options_.hard;
  status["compress"] = options_.compress;
  status["append_guard"] = options_.append_guard;
  const std::string hidden = fs_.append_calls().hidden().Warning();
  status["callers_hidden"] = !hidden.empty();
  status["warnings"] = hidden.empty() ? nlohmann::json::array() : nlohmann::json::array({hidden});
  status["leases"] = stats.leases;
  status["dirty_bytes"] = stats.dirty_bytes;
  status["locks_held"] = stats.locks_held;
  status["locks_waited_for"] = stats.locks_waiting;
  status["master_requests"] = stats.master_requests;
  status["data_requests"] = stats.data_requests;
  status["bytes_compressed"] = stats.bytes_compressed;
  status["compression_saved_bytes"] = stats.compression_saved_bytes;
  status["bytes_relayed"] = stats.bytes_relayed;
  status["relay_fallbacks"] = stats.relay_fallbacks;
  status["rename_sync"] = options_.rename_sync;
  status["unsynced_renames"] = stats.unsynced_renames;
  status["write_behind"] = options_.write_behind;
  if (options_.write_behind) {
    status["queue"] = {{"changes", stats.queued_changes},
                       {"bytes", stats.queued_bytes},
                       {"directories", stats.leased_directories},
                       {"sent", stats.changes_written_behind},
                       {"discarded", stats.changes_discarded},
                       {"discard_reason", stats.discard_reason},
                       {"last_discarded", stats.last_discarded}};
  }
  status["servers_down"] = stats.servers_down;
  status["requests_in_progress"] = requests.size();
  status["waiting"] = nlohmann::json::array();
  for (size_t i = 0; i < std::min(requests.size(), kShownRequests); ++i) {
    status["waiting"].push_back({{"operation", requests[i].operation},
                                 {"thread", requests[i].thread},
                                 {"for", requests[i].awaited},
                                 {"ms", (now - requests[i].since_ns) / kNanosPerMilli}});
  }
  return JsonText(std::move(status), -1);
}

void MountStatus::Answer() {
  const int peer = accept4(listener_, nullptr, nullptr, SOCK_CLOEXEC | SOCK_NONBLOCK);
  if (peer < 0) return;
  // Whoever asks sees the mount, so programs beside it can use it.
  ucred asker{};
  socklen_t size = sizeof asker;
  if (getsockopt(peer, SOL_SOCKET, SO_PEERCRED, &asker, &size) == 0 && asker.pid == 0) fs_.append_calls().hidden().Check(0);
  // One message of a few KiB fits the socket's buffer; a peer that does not read gets what fits.
  const std::string text = Json() + "\n";
  (void)!send(peer, text.data(), text.size(), MSG_NOSIGNAL);
  close(peer);
}

void MountStatus::LogWaits() {
  const auto requests = fs_.requests().All();
  const int64_t now = clock_->NowNanos();
  const auto is_long = [&](const auto& request) { return now - request.since_ns >= kLongNanos; };
  const auto count = std::count_if(requests.begin(), requests.end(), is_long);
  if (count == 0) {
    if (waiting_) CAIRN_LOG(Info, "no request waits for long any more");
    waiting_ = false;
    return;
  }
  if (waiting_ && now - logged_ns_ < kLogAgainNanos) return;
  waiting_ = true;
  logged_ns_ = now;
  const client::ClientStats stats = fs_.Stats();
  const std::string awaited = requests.front().awaited;
  std::string down;
  for (const std::string& server : stats.servers_down) down += ", " + server + " is down";
  CAIRN_LOG(Warning,
            "{} requests wait for more than {} s, the longest is {} of process {} for {} s{}; master: {}{}",
            count, kLongNanos / kNanosPerSecond, requests.front().operation, requests.front().thread,
            (now - requests.front().since_ns) / kNanosPerSecond, awaited.empty() ? "" : ", waiting for " + awaited, stats.state, down);
}

void MountStatus::Main() {
  while (!stopping_) {
    // The previous mount with this device number keeps the socket's name until it has written back.
    if (listener_ < 0) (void)Listen();
    pollfd files[3] = {{.fd = wake_, .events = POLLIN, .revents = 0},
                       {.fd = listener_, .events = POLLIN, .revents = 0},
                       {.fd = profile_.listener(), .events = POLLIN, .revents = 0}};
    const int ready = poll(files, 3, listener_ < 0 || profile_.active() ? 20 : 1'000);
    if (stopping_) return;
    if (ready > 0 && (files[1].revents & POLLIN) != 0) Answer();
    exit_watchers_.Accept();
    profile_.Serve();
    LogWaits();
  }
}

}  // namespace cairn::fuse
