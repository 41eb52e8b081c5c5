// `cairn transaction`, `swap` and `version-of`.
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <CLI/CLI.hpp>
#include <cerrno>
#include <fstream>
#include <memory>
#include <ostream>
#include <utility>

#include "cli/copy/interruption.h"
#include "cli/copy/streams.h"
#include "cli/core/context.h"
#include "cli/core/json_text.h"
#include "cli/files/location.h"
#include "cli/transactions/script.h"
#include "common/net/unique_fd.h"

namespace cairn::cli {
namespace {

constexpr char kTransactionHelp[] =
    R"(One operation per line, at most 128, all in one volume. Each sees the earlier ones.
  require-absent PATH
  require-inode PATH INODE
  require-version PATH VERSION
  put PATH TEXT [mode=OCTAL]
  put-file PATH LOCAL-FILE [mode=OCTAL]
  mkdir PATH [mode=OCTAL]
  symlink TARGET PATH
  link PATH NEW-PATH
  rename PATH NEW-PATH
  unlink PATH
  rmdir PATH
  advance PATH CONSUMER FROM TO
Quote words that contain spaces or quotes. A # begins a comment.
Exit code 7: a precondition does not hold. 8: the outcome is unknown.)";

struct TransactionArguments {
  std::string path;
  std::string version;
  std::string input = "-";
  std::string output;
  bool no_dereference = false;
};

Result<std::string> ReadAllUpTo(int fd, const std::string& name, size_t limit_bytes) {
  std::string content;
  std::string block(size_t{64} << 10, '\0');
  while (content.size() <= limit_bytes) {
    CAIRN_ASSIGN_OR_RETURN(const size_t length,
                           ReadStream(fd, std::as_writable_bytes(std::span(block)), name));
    content.append(block, 0, length);
    if (length < block.size() && content.size() <= limit_bytes) return content;
  }
  return Status(StatusCode::kFileTooLarge,
                name + " is larger than " + std::to_string(limit_bytes) +
                    " bytes; copy large files in first, and rename them in a transaction");
}

Result<std::string> ReadTransactionInput(const std::string& file, size_t limit_bytes) {
  if (file == "-") return ReadAllUpTo(STDIN_FILENO, "standard input", limit_bytes);
  if (file.find('\0') != std::string::npos)
    return Status(StatusCode::kInvalidArgument, "a path contains a NUL");
  const UniqueFd input(open(file.c_str(), O_RDONLY | O_CLOEXEC));
  if (!input) return ErrnoStatus(errno, file);
  return ReadAllUpTo(input.fd(), file, limit_bytes);
}

// Recognizes names such as /dev/fd/0, because standard input can be read only once.
bool NamesInputStream(const std::string& file) {
  struct stat named = {};
  struct stat input = {};
  return stat(file.c_str(), &named) == 0 && fstat(STDIN_FILENO, &input) == 0 && S_ISFIFO(input.st_mode) &&
         named.st_dev == input.st_dev && named.st_ino == input.st_ino;
}

// Turns the line's URLs into paths, and reads its local file.
Status CompleteScriptLine(ScriptLine& line, std::optional<Location>& cluster) {
  using Kind = client::TransactionStep::Kind;
  std::vector<std::string*> paths{&line.step.path};
  if (line.step.kind == Kind::kLink || line.step.kind == Kind::kRename) paths.push_back(&line.step.argument);
  for (std::string* path : paths) {
    if (path->empty()) return {StatusCode::kInvalidArgument, "a path is empty"};
    CAIRN_ASSIGN_OR_RETURN(const Location location, ParseLocation(*path, /*plain_is_cluster=*/true));
    if (!cluster) cluster = location;
    if (location.masters != cluster->masters)
      return {StatusCode::kInvalidArgument, "all paths must name the same cluster in the same way"};
    *path = location.path;
  }
  if (!line.from_file) return Status::Ok();
  if (line.step.argument == "-" || line.step.argument == "/dev/stdin" || NamesInputStream(line.step.argument))
    return {StatusCode::kInvalidArgument, "put-file takes a file, not standard input"};
  CAIRN_ASSIGN_OR_RETURN(line.step.argument, ReadTransactionInput(line.step.argument, kMaxPutBytes));
  return Status::Ok();
}

nlohmann::json FileVersionJson(const std::string& path, const client::FileVersion& version) {
  return {{"path", path}, {"version", client::FormatFileVersion(version)}};
}

void PrintFileVersion(Context& context, const std::string& path, const client::FileVersion& version) {
  *context.out << (context.json ? JsonText(FileVersionJson(path, version))
                                : client::FormatFileVersion(version))
               << '\n';
}

client::Caller CallerWithUmask() {
  client::Caller caller = CurrentCaller();
  caller.umask = ProcessUmask();
  return caller;
}

Status RunTransaction(Context& context, Sessions& sessions, const TransactionArguments& arguments) {
  CAIRN_ASSIGN_OR_RETURN(const std::string script, ReadTransactionInput(arguments.input, kMaxScriptBytes));
  CAIRN_ASSIGN_OR_RETURN(std::vector<ScriptLine> lines, ParseTransactionScript(script));
  std::optional<Location> cluster;
  std::vector<client::TransactionStep> steps;
  for (ScriptLine& line : lines) {
    CAIRN_RETURN_IF_ERROR(
        CompleteScriptLine(line, cluster).WithContext("line " + std::to_string(line.number)));
    steps.push_back(std::move(line.step));
  }
  const client::Caller caller = CallerWithUmask();
  CAIRN_ASSIGN_OR_RETURN(client::Client* const client, sessions.Get(*cluster));
  CAIRN_RETURN_IF_ERROR(CheckInterrupted());  // the signal may have cut the input short
  const DeferInterrupt defer(DeferInterrupt::kForOneRequest);
  std::optional<size_t> failed;
  const auto versions = client->transactions()->Commit(caller, steps, &failed);
  if (failed) return versions.status().WithContext("line " + std::to_string(lines[*failed].number));
  if (!versions.ok() || !context.json) return versions.status();
  nlohmann::json results = nlohmann::json::array();
  for (size_t index = 0; index < steps.size(); ++index) {
    results.push_back(FileVersionJson(steps[index].path, (*versions)[index]));
    results.back()["line"] = lines[index].number;
  }
  *context.out << JsonText({{"operations", std::move(results)}}) << '\n';
  return Status::Ok();
}

Status RunSwap(Context& context, Sessions& sessions, const TransactionArguments& arguments) {
  CAIRN_ASSIGN_OR_RETURN(const client::FileVersion expected, client::ParseFileVersion(arguments.version));
  CAIRN_ASSIGN_OR_RETURN(std::string content, ReadTransactionInput(arguments.input, kMaxPutBytes));
  const client::Caller caller = CallerWithUmask();
  CAIRN_ASSIGN_OR_RETURN(const ClusterPath file, OpenClusterPath(sessions, arguments.path));
  CAIRN_RETURN_IF_ERROR(CheckInterrupted());
  const DeferInterrupt defer(DeferInterrupt::kForOneRequest);
  CAIRN_ASSIGN_OR_RETURN(
      const client::FileVersion version,
      file.client->transactions()->CompareAndSwap(caller, file.path, expected, std::move(content)));
  PrintFileVersion(context, file.path, version);
  return Status::Ok();
}

Status RunVersionOf(Context& context, Sessions& sessions, const TransactionArguments& arguments) {
  if (arguments.output == "-")
    return {StatusCode::kInvalidArgument, "--output takes a file: the version goes to standard output"};
  CAIRN_ASSIGN_OR_RETURN(const ClusterPath file, OpenClusterPath(sessions, arguments.path));
  client::Transactions& transactions = *file.client->transactions();
  client::VersionedContent found;
  if (arguments.output.empty()) {
    CAIRN_ASSIGN_OR_RETURN(found.version,
                           transactions.VersionOf(file.caller, file.path, !arguments.no_dereference));
  } else {
    CAIRN_ASSIGN_OR_RETURN(found, transactions.Get(file.caller, file.path));
    std::ofstream output(arguments.output, std::ios::binary);
    output << found.content;
    output.close();
    if (!output) return ErrnoStatus(errno, arguments.output);
  }
  PrintFileVersion(context, file.path, found.version);
  return Status::Ok();
}

}  // namespace

void RegisterTransactionCommands(CLI::App& app, Context& context) {
  const auto arguments = std::make_shared<TransactionArguments>();
  const auto add = [&](const char* name, const char* description, auto run) {
    CLI::App* command = app.add_subcommand(name, description);
    command->add_flag("--json", context.json, "Print versions as JSON");
    command->callback([&context, arguments, name, run] {
      Sessions sessions(context);
      const client::InterruptScope scope(CopyInterrupted);
      const Status status = run(context, sessions, *arguments).WithContext(name);
      context.Report(status);
      if (status.code() == StatusCode::kMayHaveCommitted) context.exit_code = kExitUnknownOutcome;
    });
    return command;
  };

  CLI::App* transaction = add("transaction", "Make several changes together or not at all", RunTransaction);
  transaction->add_option("file", arguments->input,
                          "Local file with the operations (default: standard input)");
  transaction->footer(kTransactionHelp);

  CLI::App* swap =
      add("swap", "Replace a small file if it still has a given version, and print the new one", RunSwap);
  swap->add_option("path", arguments->path, "File in the cluster")->required();
  swap->add_option("expected", arguments->version, "What version-of printed, or 'absent' to create the file")
      ->required();
  swap->add_option("file", arguments->input,
                   "Local file with the new content, at most 1 MiB (default: standard input)");

  CLI::App* version =
      add("version-of", "Print the version of a file or directory, for swap and transaction", RunVersionOf);
  version->add_option("path", arguments->path, "Path in the cluster")->required();
  CLI::Option* output = version
                            ->add_option("-o,--output", arguments->output,
                                         "Save the content of that version in this local file")
                            ->type_name("FILE");
  version->add_flag("-P,--no-dereference", arguments->no_dereference, "Do not follow a symbolic link")
      ->excludes(output);
}

}  // namespace cairn::cli
