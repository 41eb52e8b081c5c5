#include "fuse/restart/restarter.h"

#include <fcntl.h>
#include <linux/magic.h>
#include <linux/major.h>
#include <poll.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <sys/sysmacros.h>

#include <filesystem>

#include "client/handover.h"
#include "common/backoff.h"
#include "common/escape.h"
#include "common/log.h"
#include "common/net/local_socket.h"
#include "common/net/unique_fd.h"
#include "fuse/restart/remount.h"
#include "fuse/restart/succession.h"

namespace cairn::fuse {
namespace {

constexpr std::string_view kRestartVerb = "restart ";
constexpr int64_t kRestartLimitNanos = 10 * kNanosPerSecond;
constexpr int64_t kStuckNanos = 20 * kNanosPerMilli;
constexpr Backoff<int64_t> kDrainPatience{50 * kNanosPerMilli, 800 * kNanosPerMilli};

bool AwaitInput(const net::Socket& socket, int timeout_ms) {
  pollfd watched{socket.fd(), POLLIN, 0};
  return poll(&watched, 1, timeout_ms) > 0;
}

Result<std::string> ReceiveRequest(const net::Socket& asker) {
  std::string message(PATH_MAX + kRestartVerb.size(), '\0');
  std::vector<net::Socket> none;
  (void)AwaitInput(asker, 2000);
  CAIRN_ASSIGN_OR_RETURN(const size_t length,
                         net::ReceiveLocally(asker, std::as_writable_bytes(std::span(message)), 0, &none));
  return message.substr(0, length);
}

struct statx PlaceOf(const char* path) {
  struct statx place{};
  (void)statx(AT_FDCWD, path, 0, STATX_MNT_ID, &place);
  return place;
}

// Whether its file system keeps its data in another, which could be the mount.
bool MayBeStacked(const std::string& program) {
  const struct statx place = PlaceOf(program.c_str());
  if (place.stx_mnt_id == PlaceOf("/").stx_mnt_id || place.stx_mnt_id == PlaceOf("/proc/self/exe").stx_mnt_id)
    return false;
  struct statfs system{};
  (void)statfs(program.c_str(), &system);
  return system.f_type == OVERLAYFS_SUPER_MAGIC || system.f_type == FUSE_SUPER_MAGIC ||
         place.stx_dev_major == LOOP_MAJOR;
}

// The mount serves no requests during execve, so loading the program must not need the mount.
Result<std::string> ResolveOutside(const std::string& program, const std::string& device) {
  std::error_code error;
  const std::filesystem::path real = std::filesystem::canonical(program, error);
  if (error) return ErrnoStatus(error.value(), program);
  for (std::filesystem::path path : {std::filesystem::path(program), real}) {
    for (struct stat info{}; path.has_relative_path(); path = path.parent_path()) {
      if (stat(path.c_str(), &info) == 0 &&
          fmt::format("{}:{}", major(info.st_dev), minor(info.st_dev)) == device)
        return Status(StatusCode::kInvalidArgument, program + " is on the mount itself: copy it elsewhere");
    }
  }
  if (MayBeStacked(program))
    return Status(
        StatusCode::kInvalidArgument,
        program + " is on an overlay, FUSE or loop file system, which may need the mount: copy it elsewhere");
  return program;
}

}  // namespace

std::string SessionOwner(const client::ClientStats& stats) {
  return fmt::format("{} '{}' of cluster {}", stats.identity_role, stats.identity, stats.cluster_id);
}

Restarter::Restarter(FileSystem& fs, MountSession& session, std::string program,
                     std::vector<std::string> arguments)
    : fs_(fs),
      session_(session),
      program_(std::move(program)),
      arguments_(std::move(arguments)),
      listener_(net::ListenLocally(name_, 4)) {
  if (listener_.ok()) {
    thread_ = std::jthread([this](const std::stop_token& stop) { Main(stop); });
  } else {
    CAIRN_LOG(Warning, "this mount cannot be restarted: {}", listener_.status().ToString());
  }
}

void Restarter::Main(const std::stop_token& stop) {
  const std::stop_callback wake(stop, [this] { shutdown(listener_->fd(), SHUT_RDWR); });
  for (int wait_ms = -1; !stop.stop_requested();) {
    // After a failed attempt, the master may confirm a withdrawal at any time.
    if (fs_.gate().has_withdrawn()) fs_.write_order().InterruptReaders();
    if (!AwaitInput(*listener_, wait_ms)) continue;
    const Result<net::Socket> asker = net::AcceptLocally(*listener_);
    if (!asker.ok() || !*asker) continue;
    const Result<std::string> request = ReceiveRequest(*asker);
    Status outcome = request.status();
    if (request.ok() && request->starts_with(kRestartVerb)) {
      wait_ms = 100;
      outcome = Restart(request->substr(kRestartVerb.size()), *asker, stop);
      fs_.counts().ResumeKeepingPages();
      CAIRN_LOG(Warning, "not restarted: {}", EscapeLine(outcome.message()));
    } else if (request.ok()) {
      outcome = ServeRemount(*request, *asker, stop);
    }
    const std::string answer = outcome.ok() ? std::string(kRemountAccepted) : outcome.message();
    (void)net::SendLocally(*asker, std::as_bytes(std::span(answer)), {});  // it may have left
  }
}

Status Restarter::ServeRemount(const std::string& request, const net::Socket& asker,
                               const std::stop_token& stop) {
  if (request.starts_with(kCheckOptionVerb))
    return CheckRemountOption(session_.options(), request.substr(kCheckOptionVerb.size()));
  if (request != kRemountedVerb) return {StatusCode::kNotSupported, "this mount does not know the request"};
  if (!fs_.first_contact().made()) return Status::Ok();
  const bool read_only = session_.FollowReadOnly();
  CAIRN_LOG(Info, "remounted {}", read_only ? "read-only" : "read-write");
  // The kernel syncs a file system that becomes read-only, but FUSE does not pass that on.
  const client::InterruptScope scope([&] { return stop.stop_requested() || net::EndedLocally(asker); });
  return read_only ? fs_.client().SyncEverything() : Status::Ok();
}

Status Restarter::Restart(const std::string& named, const net::Socket& asker, const std::stop_token& stop) {
  const client::ClientStats stats = fs_.Stats();
  if (stats.state != "connected")
    return {StatusCode::kUnavailable, "the mount needs its master for this: " + stats.state};
  // The successor opens these before it serves.
  for (const std::string& argument : arguments_) {
    if (argument.starts_with(session_.options().mountpoint + "/"))
      return {StatusCode::kInvalidArgument,
              argument + " is below the mount point: mount again, with another path"};
  }
  const UniqueFd own_program(open("/proc/self/exe", O_PATH | O_CLOEXEC));
  if (!own_program) return ErrnoStatus(errno, "/proc/self/exe");
  proto::MountHandover record;
  record.set_format(kHandoverFormat);
  CAIRN_ASSIGN_OR_RETURN(*record.mutable_program(),
                         ResolveOutside(named.empty() ? program_ : named, session_.device()));
  record.mutable_arguments()->Add(arguments_.begin(), arguments_.end());
  record.set_identity(SessionOwner(stats));
  record.mutable_client()->mutable_directory()->mutable_addresses()->Add(stats.known_masters.begin(),
                                                                         stats.known_masters.end());
  record.set_rehearsal(true);
  CAIRN_RETURN_IF_ERROR(Rehearse(record));
  // The successor may be of a release that trusts all pages.
  for (const InodeId inode : fs_.counts().StopKeepingPages())
    fs_.kernel_cache().DropPages(inode, 0, UINT64_MAX);

  record.clear_rehearsal();
  record.set_root(fs_.options().root.value());
  record.set_device(session_.device());
  record.set_fuse_fd(session_.fd());
  record.set_asker_fd(asker.fd());
  record.set_former_program_fd(own_program.fd());
  record.set_former_program(program_);
  const int64_t deadline_ns = fs_.NowNanos() + kRestartLimitNanos;
  const auto give_up = [&] {
    return stop.stop_requested() || fs_.NowNanos() > deadline_ns || net::EndedLocally(asker);
  };
  for (int64_t patience_ns = kDrainPatience.first;;) {
    {
      const client::InterruptScope scope(give_up);
      fs_.client().handover()->WriteBackMappedPages();
    }
    fs_.gate().SetClosed(true);
    Status failure = Attempt(record, patience_ns, give_up);
    fs_.gate().SetClosed(false);
    const StatusCode code = failure.code();
    const bool no_quorum = code == StatusCode::kNoQuorum;  // its servers may just be coming back
    if (!no_quorum && code != StatusCode::kWouldBlock && code != StatusCode::kInterrupted &&
        code != StatusCode::kBusy)
      return failure;
    if (give_up())
      return failure.WithContext("the mount did not come to rest within 10 s (see `cairn mount status`)");
    if (code == StatusCode::kBusy) patience_ns = kDrainPatience.Next(patience_ns);
    std::this_thread::sleep_for(std::chrono::milliseconds(no_quorum ? 200 : 5));
  }
}

// Such work may need a request that is still unread, and execve would wait for its thread for ever.
bool Restarter::WaitsInKernel() {
  return !fs_.kernel_cache().TryHold() || !fs_.sizes().Idle() || !fs_.shared_mappings().Idle() ||
         !fs_.stale_pages().Idle();
}

Status Restarter::Drain(const std::function<bool()>& give_up) {
  while (!fs_.gate().Quiet()) {
    if (give_up()) return {StatusCode::kBusy, "requests are still being served"};
    fs_.write_order().InterruptReaders();
    fs_.deferred().Send();
    if (fs_.gate().BeginWithdrawal()) fs_.client().handover()->WithdrawLockWaits();
    std::this_thread::sleep_for(std::chrono::microseconds(500));
  }
  return Status::Ok();
}

Status Restarter::Attempt(proto::MountHandover record, int64_t patience_ns,
                          const std::function<bool()>& give_up) {
  record.set_paused_ns(fs_.NowNanos());
  int64_t free_ns = record.paused_ns();
  const auto stuck = [&] {
    if (!WaitsInKernel()) free_ns = fs_.NowNanos();
    return give_up() || fs_.NowNanos() - free_ns > kStuckNanos;
  };
  CAIRN_RETURN_IF_ERROR(Drain([&] { return stuck() || fs_.NowNanos() - record.paused_ns() > patience_ns; }));
  client::Handover& client = *fs_.client().handover();
  const client::InterruptScope scope(stuck);
  // Each recall in between takes a lease away, and none comes back while the gate is closed.
  for (; !stuck(); std::this_thread::sleep_for(std::chrono::milliseconds(1))) {
    CAIRN_RETURN_IF_ERROR(client.Settle());
    if (WaitsInKernel()) continue;
    const auto no_notifications = fs_.kernel_cache().TryHold();
    const auto no_scans = fs_.bound_files().TryHold();
    record.clear_client();
    if (!no_notifications || !no_scans || !client.Freeze(record.mutable_client())) continue;
    fs_.Export(record.mutable_kernel());
    Status failure = ExecSuccessor(record);
    client.Thaw();
    return failure;
  }
  return {StatusCode::kBusy, "writes or the kernel's caches are still being worked on"};
}

}  // namespace cairn::fuse
