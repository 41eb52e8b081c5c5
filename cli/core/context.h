// What every command gets: where output goes, how to reach a cluster, and where it leaves its exit code.
// Thread-safety: used by the main thread; commands that start threads lock around `out` and `err` themselves.
#pragma once

#include <cstdint>
#include <functional>
#include <iosfwd>
#include <memory>
#include <string>

#include "cli/core/exit_codes.h"
#include "client/client.h"

namespace CLI {
class App;
}

namespace cairn::cli {

using ConnectFunction =
    std::function<Result<std::unique_ptr<client::Client>>(const client::ClientOptions& options)>;

struct Context {
  ConnectFunction connect;  // production: client::Client::Connect; tests: a double
  std::ostream* out = nullptr;
  std::ostream* err = nullptr;
  bool out_is_terminal = false;
  bool err_is_terminal = false;
  int64_t progress_line_ms = 5'000;  // between two lines of progress, where there is no terminal for a bar

  // Options that all commands share.
  std::string master;     // --master host:port; empty: see FindMaster
  std::string directory;  // --dir of the local cluster; empty: DefaultLocalDirectory()
  std::string admin_token_file;  // --admin-token-file; empty: see FindAdminToken
  std::string identity;          // --identity; empty: see identity::KeyringOptions
  bool json = false;
  bool brief_leases = false;  // of commands that run until somebody ends them
  bool compress = false;  // --compress, of the commands that move file data

  int exit_code = kExitOk;

  // Prints "cairn: MESSAGE" and remembers the exit code that fits.
  void Fail(const Status& status);
  void FailWith(int code, const std::string& message);
  // How a command ended: nothing to say of success; what is invalid in a request was so on the command line.
  void Report(const Status& status);
};

inline constexpr const char* kCompressHelp = "Compress file data on the network, for slow links";

// "host: message (code)" as people read it.
std::string Describe(const Status& status);

// One function per command family, each in the file of that name.
void RegisterLocalCommands(CLI::App& app, Context& context);   // up, down, status, umount
void RegisterFileCommands(CLI::App& app, Context& context);    // ls, cat, cp, ...
void RegisterSnapshotCommands(CLI::App& app, Context& context);
void RegisterRsyncCommand(CLI::App& app, Context& context);
void RegisterCloneCommand(CLI::App& app, Context& context);
void RegisterDoctorCommand(CLI::App& app, Context& context);
void RegisterAlarmCommand(CLI::App& app, Context& context);
void RegisterBenchCommand(CLI::App& app, Context& context);
void RegisterMountProfile(CLI::App& mount, Context& context);
void RegisterRecordCommands(CLI::App& app, Context& context);
void RegisterTransactionCommands(CLI::App& app, Context& context);
void RegisterFeedCommands(CLI::App& app, Context& context);
void RegisterWatchCommand(CLI::App& app, Context& context);
void RegisterAdminCommands(CLI::App& app, Context& context);   // fsck, chunk, session, master
void RegisterPolicyCommands(CLI::App& app, Context& context);  // policy
void RegisterMirrorCommands(CLI::App& app, Context& context);  // mirror
void RegisterMachineCommands(CLI::App& app, Context& context);  // machine
void RegisterJoinCommands(CLI::App& app, Context& context);    // join, identity show; after the admin commands

// Says what will happen and asks for a "yes" at the terminal. kCancelled without it, kInvalidArgument without a terminal.
Status Confirm(Context& context, const std::string& what);

// True after a signal that would end the process; commands end at the next opportunity and clean up.
bool Interrupted();
void InstallInterruptHandler();

}  // namespace cairn::cli
