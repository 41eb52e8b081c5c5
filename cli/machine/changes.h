// Every change that set-up makes to this machine goes through here. Each call does nothing if the machine is
// already as wanted. Otherwise it reports a step, and takes it durably unless this is a dry run.
//
// Thread-safety: one thread. Other processes are kept out from Open on.
#pragma once

#include <functional>
#include <iosfwd>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "common/net/unique_fd.h"
#include "common/status.h"
#include "proto/cairn/machines.pb.h"

namespace cairn::cli {

enum class FileAccess : uint8_t { kPublic, kService, kRoot };  // root:root 644, root:cairn 640, root:root 600
enum class UnitState : uint8_t { kStopped, kFailing, kRunning };  // kFailing: starting, restarting or failed

// Keys and their values as the file's syntax wants them, quotes included.
using ConfigValues = std::vector<std::pair<std::string, std::string>>;

class MachineChanges {
 public:
  struct Options {
    bool dry_run = false;
    bool by_command = false;  // init or join, which also start what is stopped
    int64_t timeout_ms = 0;   // for all waiting together
    std::ostream* steps = nullptr;
    std::ostream* remarks = nullptr;
    std::string directory = "/etc/cairn";
    std::string lock_file = "/run/cairn-machine.lock";
  };
  explicit MachineChanges(Options options);

  // Takes the machine's lock, in turn with the timer's runs, and reads the state.
  Status Open();
  // Sleeps before the caller looks again. At the timeout, fails with what was awaited.
  Status Pause(const std::string& awaited);
  // The same, but releases the lock meanwhile, so the state may have changed afterwards.
  Status Yield(const std::string& awaited);

  bool dry_run() const { return options_.dry_run; }
  bool by_command() const { return options_.by_command; }
  const std::vector<std::string>& steps() const { return steps_; }
  const std::vector<std::string>& warnings() const { return warnings_; }

  // Without a secret if the machine is not set up.
  proto::MachineState& state() { return state_; }
  Status SaveState();
  Status RemoveState();
  // Durable marks for work that must be finished after a kill.
  bool Pending(const std::string& mark) const;
  Status Begin(const std::string& mark);
  Status Finish(const std::string& mark);

  // Reports `what` ("add m3 to etcd as a learner") and runs `act`.
  Status Step(const std::string& what, const std::function<Status()>& act);
  // Each text is shown once.
  void Warn(const std::string& text);
  void Progress(const std::string& text);

  // Renames it, if it exists, to `stem`.old-TIME. Default: its own path.
  Status MoveAside(const std::string& path, const std::string& stem = "");

  // These return whether they changed anything.
  Result<bool> WriteFile(const std::string& path, const std::string& content, FileAccess access);
  Result<bool> RemoveFile(const std::string& path);
  // `file` is a name in /etc/cairn. A value that an administrator has changed stays, with a warning.
  // `mark` is begun before the file changes.
  Result<bool> Configure(const std::string& file, const ConfigValues& values, const std::string& mark = "");
  // Lets Configure replace the present value, which the administrator has asked for with a flag.
  Status Claim(const std::string& file, const std::string& key);
  // Takes back what Configure wrote for the keys that begin with `prefix`.
  Result<bool> Unconfigure(const std::string& file, const std::string& prefix);
  // Without quotes; a list's items are joined by commas.
  Result<std::optional<std::string>> Configured(const std::string& file, const std::string& key) const;

  Result<UnitState> StateOf(const std::string& unit) const;
  Status Enable(const std::string& unit);   // and start
  Status Disable(const std::string& unit);  // and stop
  Status Restart(const std::string& unit);
  Status Start(const std::string& unit);
  Status Stop(const std::string& unit);

 private:
  std::string PathOf(const std::string& file) const { return options_.directory + "/" + file; }
  Status Lock();
  Status ChangeUnit(const std::string& what, std::vector<std::string> words, const std::string& unit);

  const Options options_;
  const int64_t began_ms_;
  int64_t told_ms_;  // of the last step or progress
  UniqueFd lock_;
  proto::MachineState state_;
  proto::MachineState saved_;
  std::vector<std::string> steps_;
  std::vector<std::string> warnings_;
  std::set<std::string> told_;
};

// Has the daemon that reads `file` check this text. Files of other programs pass.
Status CheckDaemonConfig(const std::string& file, const std::string& text);

}  // namespace cairn::cli
