// A mounted file system: the session with the kernel and the threads that serve it.
//
//   CAIRN_ASSIGN_OR_RETURN(auto mount, MountSession::Mount(fs, cache, options));   // visible, threads run, it answers
//   ... mount->WaitEnded() returns when somebody unmounts it ...
//   mount->Stop();                                                        // unmounts, even with files open
// Thread-safety: WaitEnded from any thread; Mount and Stop from one.
#pragma once

#include <condition_variable>
#include <functional>
#include <memory>
#include <mutex>
#include <string>
#include <thread>

#include "common/status.h"
#include "fuse/file_system.h"
#include "fuse/options.h"

namespace cairn::proto {
class MountHandover;
}

namespace cairn::fuse {

class MountSession {
 public:
  // `ended` is called once, by a thread of the session, when the loop ends for whatever reason.
  static Result<std::unique_ptr<MountSession>> Mount(FileSystem& fs, KernelCache& cache,
                                                     const MountOptions& options,
                                                     std::function<void()> ended);
  // Continues the mount of the process that this one replaced. `connect` gives `fs` its client, once `cache` reaches the kernel.
  // After a failure the mount is untouched.
  static Result<std::unique_ptr<MountSession>> Resume(FileSystem& fs, KernelCache& cache, const MountOptions& options,
                                                      std::function<void()> ended, const proto::MountHandover& record,
                                                      const std::function<Status()>& connect);
  ~MountSession();
  MountSession(const MountSession&) = delete;
  MountSession& operator=(const MountSession&) = delete;

  // For a file system that was mounted without a client. From any thread, before Stop.
  void SetClient(client::Client& client, InodeId root);
  // Ends the mount: unmounts if it still is mounted (with files open: data is synced, then the mount is
  // detached), ends the threads after the requests in progress.
  void Stop();
  // Whether the kernel still has the file system, at any mount point. From any thread.
  bool Attached();
  int fd() const { return fuse_session_fd(session_); }  // before Stop
  const std::string& device() const { return device_; }  // "0:53"
  const MountOptions& options() const { return options_; }
  // Stops access times if the kernel has the mount read-only now, and resumes them if not. Returns which. Needs the client.
  bool FollowReadOnly();

 private:
  MountSession(FileSystem& fs, KernelCache& cache, const MountOptions& options, std::function<void()> ended);
  Status Begin();
  Status NewSession(const fuse_lowlevel_ops& operations);
  void StartLoop();
  bool StillMounted() const;
  void RaiseReadAhead() const;

  // Constant after Begin.
  FileSystem& fs_;
  KernelCache& cache_;
  const MountOptions options_;
  const std::function<void()> ended_;
  fuse_session* session_ = nullptr;
  std::string device_;  // "0:53", to recognise our own mount
  int abort_fd_ = -1;   // ends this very connection with the kernel, whoever gets its number afterwards; -1: not to be had
  std::thread loop_;

  std::mutex mu_;
  std::condition_variable loop_ended_cv_;
  bool loop_ended_ = false;  // guarded by mu_
  bool stopped_ = false;     // used by the owner's thread only
};

}  // namespace cairn::fuse
