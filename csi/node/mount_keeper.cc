#include "csi/node/mount_keeper.h"

#include <spawn.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <csignal>
#include <cstdint>
#include <iostream>
#include <thread>
#include <utility>

#include "cli/core/context.h"
#include "cli/core/process.h"
#include "cli/local/up.h"
#include "common/escape.h"
#include "common/log.h"
#include "fuse/mountpoint.h"

namespace cairn::csi {
namespace {

constexpr int kTicksBetweenRestarts = 60;  // a failed one may pause the pods for ten seconds

// Unlike cli::Spawn, it keeps this process's output.
Result<pid_t> StartMount(std::vector<std::string> line) {
  std::vector<char*> argv(line.size() + 1);
  std::ranges::transform(line, argv.begin(), [](std::string& word) { return word.data(); });
  pid_t pid = 0;
  const int error = posix_spawn(&pid, argv[0], nullptr, nullptr, argv.data(), environ);
  if (error != 0) return ErrnoStatus(error, line[0]);
  return pid;
}

Status AwaitMountpoint(const std::string& mountpoint, const Daemon& daemon) {
  for (bool told = false;; std::this_thread::sleep_for(std::chrono::seconds(1))) {
    Status vacant = fuse::CleanUpDeadMount(mountpoint);
    if (vacant.code() != StatusCode::kBusy || daemon.ShutdownRequested()) return vacant;
    if (!std::exchange(told, true))
      CAIRN_LOG(Info, "waiting for the previous mount pod to end: {}", vacant.message());
  }
}

ptrdiff_t BindsOf(const std::string& mountpoint) {
  const std::string device = fuse::FindMount(mountpoint).value_or(fuse::MountInfo()).device;
  return std::ranges::count_if(fuse::AllMounts(), [&](const fuse::MountInfo& each) {
    return each.device == device && each.root != "/";
  });
}

}  // namespace

Status KeepMount(const Programs& programs, const std::string& mountpoint, std::vector<std::string> arguments,
                 const Daemon& daemon) {
  CAIRN_RETURN_IF_ERROR(AwaitMountpoint(mountpoint, daemon));
  CAIRN_RETURN_IF_ERROR(programs.AllowExecution());
  CAIRN_ASSIGN_OR_RETURN(std::string running, programs.InstallOwn(/*wanted=*/false));
  arguments.insert(arguments.begin(), running);
  CAIRN_ASSIGN_OR_RETURN(const pid_t pid, StartMount(std::move(arguments)));
  cli::Context context{.out = &std::cerr, .err = &std::cerr};
  std::string failed;  // the release that was tried last, in vain
  ptrdiff_t awaited = 0;
  bool told = false;
  for (int64_t tick = 1;; ++tick, std::this_thread::sleep_for(std::chrono::seconds(1))) {
    int code = 1;
    if (const std::string end = cli::ChildEnded(pid, &code); !end.empty())
      return code == 0 && daemon.ShutdownRequested() ? Status::Ok()
                                                     : Status(StatusCode::kIoError, "cairn-mount " + end);
    if (daemon.ShutdownRequested()) {
      const ptrdiff_t binds = BindsOf(mountpoint);
      if (std::exchange(awaited, binds) != binds)
        CAIRN_LOG(Info, "stopping when pods have released their {} volumes", binds);
      if (binds == 0 && !std::exchange(told, true)) kill(pid, SIGTERM);  // a second would end it at once
    }
    const std::string wanted = programs.Wanted();
    if (told || wanted.empty() || wanted == running ||
        (wanted == failed && tick % kTicksBetweenRestarts != 0) || !fuse::FindMount(mountpoint))
      continue;
    if (const Status restarted = cli::RunMountRestart(context, mountpoint, wanted); restarted.ok()) {
      running = wanted;
      programs.RemoveAllBut(running);
    } else {
      failed = wanted;
      CAIRN_LOG(Warning, "the mount is not upgraded yet: {}", EscapeLine(restarted.message()));
    }
  }
}

}  // namespace cairn::csi
