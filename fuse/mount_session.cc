#include "fuse/mount_session.h"

#include <fcntl.h>
#include <poll.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <chrono>
#include <csignal>
#include <fstream>

#include "common/log.h"
#include "common/memory_limit.h"
#include "fuse/kernel_protocol.h"
#include "fuse/mountpoint.h"
#include "proto/cairn/handover.pb.h"

namespace cairn::fuse {
namespace {

constexpr int kProbeTimeoutMs = 30'000;
constexpr unsigned kIdleThreads = 48;
// A hard mount has a thread for every waiting request. A killed process cannot exit before its files are
// flushed, so that request must never queue behind others.
constexpr unsigned kHardThreads = 100'000;
constexpr int64_t kLastRequestsMs = 1'000;

void IgnoreSignal(int) {}

}  // namespace

MountSession::MountSession(FileSystem& fs, KernelCache& cache, const MountOptions& options,
                           std::function<void()> ended)
    : fs_(fs), cache_(cache), options_(options), ended_(std::move(ended)) {}

Result<std::unique_ptr<MountSession>> MountSession::Mount(FileSystem& fs, KernelCache& cache,
                                                          const MountOptions& options,
                                                          std::function<void()> ended) {
  std::unique_ptr<MountSession> mount(new MountSession(fs, cache, options, std::move(ended)));
  CAIRN_RETURN_IF_ERROR(mount->Begin());
  return mount;
}

Status MountSession::Begin() {
  CAIRN_RETURN_IF_ERROR(CleanUpDeadMount(options_.mountpoint));
  struct stat info {};
  if (stat(options_.mountpoint.c_str(), &info) != 0)
    return ErrnoStatus(errno, "mount point " + options_.mountpoint);
  if (!S_ISDIR(info.st_mode)) {
    return {StatusCode::kNotDirectory, "mount point " + options_.mountpoint + " is not a directory"};
  }
  if (access("/dev/fuse", R_OK | W_OK) != 0) {
    const int error = errno;
    return ErrnoStatus(error, error == ENOENT
                                  ? "/dev/fuse (is the fuse module loaded?)"
                                  : "/dev/fuse (an ordinary user needs mode 0666, as Debian sets it)");
  }
  CAIRN_RETURN_IF_ERROR(NewSession(fs_.first_contact().made() ? FileSystem::Operations() : OperationsAwaitingContact()));
  if (fuse_session_mount(session_, options_.mountpoint.c_str()) != 0) {
    fuse_session_destroy(session_);
    session_ = nullptr;
    return {StatusCode::kIoError,
            "mounting at " + options_.mountpoint + " failed (the reason was printed above or logged)"};
  }
  if (const Status extended = ExtendProtocol(session_, fs_); !extended.ok())
    CAIRN_LOG(Warning, "small requests will be slower: {}", extended.ToString());
  if (const auto mounted = FindMount(options_.mountpoint); mounted) device_ = mounted->device;
  cache_.Attach(session_, fs_.options().root, device_);
  StartLoop();

  const auto state = ProbeMount(options_.mountpoint, kProbeTimeoutMs);
  if (!state.ok() || *state != MountState::kAlive) {
    Stop();
    return {StatusCode::kIoError, "mounted at " + options_.mountpoint + ", but it does not answer"};
  }
  RaiseReadAhead();
  return Status::Ok();
}

Result<std::unique_ptr<MountSession>> MountSession::Resume(FileSystem& fs, KernelCache& cache, const MountOptions& options,
                                                           std::function<void()> ended, const proto::MountHandover& record,
                                                           const std::function<Status()>& connect) {
  std::unique_ptr<MountSession> mount(new MountSession(fs, cache, options, std::move(ended)));
  mount->stopped_ = true;  // until it serves, its end must not unmount
  mount->device_ = record.device();
  CAIRN_RETURN_IF_ERROR(mount->NewSession(FileSystem::Operations()));
  if (fuse_session_mount(mount->session_, ("/dev/fd/" + std::to_string(record.fuse_fd())).c_str()) != 0)
    return Status(StatusCode::kIoError, "libfuse does not take the mount's descriptor");
  CAIRN_RETURN_IF_ERROR(ExtendProtocol(mount->session_, fs));
  CAIRN_RETURN_IF_ERROR(ReplayInit(mount->session_, fs, record.kernel()));
  cache.Attach(mount->session_, InodeId(record.root()), record.device());
  fs.Import(record.kernel());
  CAIRN_RETURN_IF_ERROR(connect());
  mount->FollowReadOnly();
  mount->stopped_ = false;
  mount->StartLoop();
  return mount;
}

Status MountSession::NewSession(const fuse_lowlevel_ops& operations) {
  std::string library_options = LibraryOptions(options_);
  char program[] = "cairn-mount";
  char flag[] = "-o";
  char* arguments[] = {program, flag, library_options.data(), nullptr};
  fuse_args args = FUSE_ARGS_INIT(3, arguments);
  session_ = fuse_session_new(&args, &operations, sizeof(fuse_lowlevel_ops), &fs_);
  fuse_opt_free_args(&args);
  if (session_ == nullptr)
    return {StatusCode::kInvalidArgument, "mount options were refused: " + library_options};
  return Status::Ok();
}

void MountSession::StartLoop() {
  if (const size_t colon = device_.find(':'); colon != std::string::npos)
    abort_fd_ = open(("/sys/fs/fuse/connections/" + device_.substr(colon + 1) + "/abort").c_str(), O_WRONLY | O_CLOEXEC);
  fs_.append_calls().hidden().CheckMachine();
  fs_.bound_files().Start(device_);
  fs_.shared_mappings().SetDevice(device_);
  fs_.sizes().probe().SetMount(options_.mountpoint, device_);

  // Interrupts the loop's wait when the session is to end without the kernel's help; see Stop and WriteOrder.
  // Not one that the daemon blocks to receive it.
  struct sigaction action {};
  action.sa_handler = IgnoreSignal;
  sigaction(SIGRTMIN, &action, nullptr);
  loop_ = std::thread([this] {
    fuse_loop_config* config = fuse_loop_cfg_create();
    constexpr uint64_t kThreadBytes = 1200 << 10;  // its stack, and a write that waits
    const auto threads = static_cast<unsigned>(WithinMemory((options_.hard ? kHardThreads : options_.threads) * kThreadBytes, 3) / kThreadBytes);
    fuse_loop_cfg_set_max_threads(config, threads);
    fuse_loop_cfg_set_idle_threads(config, std::min(options_.threads, kIdleThreads));
    fuse_loop_cfg_set_clone_fd(config, 0);
    const int error = fuse_session_loop_mt(session_, config);
    fuse_loop_cfg_destroy(config);
    if (error < 0) CAIRN_LOG(Error, "the session with the kernel ended with errno {}", -error);
    {
      const std::lock_guard lock(mu_);
      loop_ended_ = true;
    }
    loop_ended_cv_.notify_all();
    if (ended_) ended_();
  });
}

void MountSession::SetClient(client::Client& client, InodeId root) {
  cache_.Attach(session_, root, device_);
  fs_.SetClient(client, root);
  FollowReadOnly();
}

bool MountSession::FollowReadOnly() {
  bool read_only = ReadOnly(options_);
  for (const MountInfo& mount : AllMounts()) {
    if (mount.device == device_) read_only = mount.HasSuperOption("ro");
  }
  fs_.client().SetAccessTimes(read_only ? client::AccessTimes::kNever : options_.access_times);
  return read_only;
}

void MountSession::RaiseReadAhead() const {
  if (options_.read_ahead_kib == 0 || device_.empty()) return;
  std::ofstream file("/sys/class/bdi/" + device_ + "/read_ahead_kb");
  file << options_.read_ahead_kib << std::flush;
  if (!file) CAIRN_LOG(Info, "the kernel's read-ahead stays as it is: only root may change it, where /sys is writable");
}

bool MountSession::StillMounted() const {
  const auto mounted = FindMount(options_.mountpoint);
  return mounted && mounted->device == device_;
}

bool MountSession::Attached() {
  const std::lock_guard lock(mu_);
  if (loop_ended_) return false;  // Stop may be destroying the session
  pollfd device{.fd = fuse_session_fd(session_), .events = 0, .revents = 0};
  return poll(&device, 1, 0) <= 0;  // POLLERR from the moment that the last umount(2) returns
}

void MountSession::Stop() {
  if (stopped_ || session_ == nullptr) return;
  stopped_ = true;
  fs_.SetStarting(false);
  const bool connected = fs_.first_contact().made();
  // Unmounting and syncing may wait for requests that are waiting for the cluster.
  fs_.EndWaitsAfter(options_.write_timeout_ms != 0 ? options_.write_timeout_ms : client::ClientOptions().write_timeout_ms);
  if (StillMounted()) {
    // The threads still serve: an orderly unmount writes back what programs changed through mmap.
    const Status unmounted = Unmount(options_.mountpoint, {});
    if (!unmounted.ok()) {
      CAIRN_LOG(Warning, "{}; detaching it", unmounted.ToString());
      if (const Status synced = connected ? fs_.client().SyncAll() : Status::Ok(); !synced.ok()) {
        CAIRN_LOG(Error, "sync before detaching: {}", synced.ToString());
      }
      const Status detached = Unmount(options_.mountpoint, {.lazy = true});
      if (!detached.ok()) CAIRN_LOG(Error, "{}", detached.ToString());
    }
  }
  fs_.EndWaitsAfter(kLastRequestsMs);
  fuse_session_exit(session_);
  {
    // The loop may sit in a wait that only a signal ends; one that comes just before the wait would be lost.
    std::unique_lock lock(mu_);
    while (!loop_ended_cv_.wait_for(lock, std::chrono::milliseconds(50), [this] { return loop_ended_; })) {
      pthread_kill(loop_.native_handle(), SIGRTMIN);
    }
  }
  loop_.join();
  fs_.bound_files().Stop();
  if (connected) fs_.deferred().Finish();  // as the threads have finished theirs
  // Those who still wait for a lock are answered while there is a session to answer on.
  if (connected) fs_.client().AbandonLocks();
  // Nobody else is answered. Who waits for a page of a detached mount would keep it locked, and an invalidation of it waiting.
  if (abort_fd_ >= 0) {
    (void)!write(abort_fd_, "1", 1);  // an orderly unmount has ended it already
    close(abort_fd_);
  }
  fs_.shared_mappings().Finish();  // it answers requests, which go with the session
  fs_.lock_repliers().Finish();
  cache_.Detach();
  // Closes the device; a detached mount's users get ENOTCONN from here on. Not fuse_session_unmount: by now
  // another file system may be mounted at this place.
  fuse_session_destroy(session_);
  session_ = nullptr;
}

MountSession::~MountSession() { Stop(); }

}  // namespace cairn::fuse
