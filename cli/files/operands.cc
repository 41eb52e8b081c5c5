#include "cli/files/operands.h"

#include <unistd.h>

#include <CLI/CLI.hpp>
#include <iostream>

#include "cli/files/glob.h"
#include "common/escape.h"
#include "common/input_text.h"
#include "fuse/mountpoint.h"

namespace cairn::cli {
namespace {

CLI::Option* AddPathsOption(CLI::App& command, Operands& operands) {
  command.add_flag("--no-glob", operands.literal, "Treat *, ? and [ in paths as ordinary characters");
  return command.add_option("paths", operands.arguments, "Paths of the cluster, or quoted patterns");
}

Status OpenOperand(Sessions& sessions, const Operands& operands, const std::string& argument,
                   std::vector<ClusterPath>& paths) {
  std::vector matches{argument};
  if (!operands.literal) {
    CAIRN_ASSIGN_OR_RETURN(matches, ExpandGlob(sessions, argument, true));
  }
  if (!operands.brackets_alone && matches.front() != argument &&
      argument.find_first_of("*?") == std::string::npos) {
    return {StatusCode::kInvalidArgument, argument + " does not exist, but as a pattern it matches " +
                                              matches.front() + "; choose with --glob or --no-glob"};
  }
  for (const std::string& match : matches) {
    CAIRN_ASSIGN_OR_RETURN(ClusterPath path, OpenClusterPath(sessions, match));
    paths.push_back(std::move(path));
  }
  return Status::Ok();
}

// Admin commands translate a path below a local mount. Here that would change what existing scripts remove.
// Only names are compared, because the mount may hang.
void WarnOfMountPath(Context& context, const std::vector<std::string>& arguments) {
  for (const fuse::MountInfo& mount : fuse::AllMounts()) {
    const std::string top = WithoutTrailingSlashes(WithoutTrailingSlashes(mount.source) + mount.root);
    for (const std::string& argument : arguments) {
      if (!(argument + "/").starts_with(mount.mountpoint + "/")) continue;
      const std::string meant = top + argument.substr(mount.mountpoint.size());
      const auto location = ParseLocation(meant, true);
      if (!location.ok() || location->path == argument) continue;
      return WarnTo(*context.err)(
          argument + " is taken as a path inside the cluster; for what the mount shows there, write " +
          meant);
    }
  }
}

}  // namespace

CLI::Option* AddPathsToRead(CLI::App& command, Operands& operands) {
  operands = {.arguments = {"/"}, .brackets_alone = true, .reading = true};
  return AddPathsOption(command, operands)
      ->description("Paths of the cluster, or quoted patterns (default: /)");
}

CLI::Option* AddPathsToChange(CLI::App& command, Operands& operands) {
  command.add_flag("--glob", operands.brackets_alone, "Also expand a pattern that has [...] but no * or ?");
  return AddPathsOption(command, operands);
}

std::vector<ClusterPath> OpenOperands(Context& context, const char* command, Sessions& sessions,
                                      const Operands& operands) {
  const client::InterruptScope scope(Interrupted);
  WarnOfMountPath(context, operands.arguments);
  sessions.set_reading(operands.reading);
  std::vector<ClusterPath> paths;
  for (const std::string& argument : operands.arguments) {
    const Status status = Interrupted() ? Status(StatusCode::kInterrupted, "interrupted")
                                        : OpenOperand(sessions, operands, argument, paths);
    if (!status.ok()) context.Fail(status.WithContext(command));
    if (status.code() == StatusCode::kInterrupted) return {};
  }
  return paths;
}

void ForEachPath(Context& context, const char* command, const std::vector<ClusterPath>& paths,
                 const PathWork& work) {
  const client::InterruptScope scope(Interrupted);
  for (const ClusterPath& path : paths) {
    Status status = Interrupted() ? Status::Ok() : work(path);
    if (status.ok() && Interrupted()) status = {StatusCode::kInterrupted, "interrupted"};
    if (!status.ok()) context.Fail(status.WithContext(command));
    if (status.code() == StatusCode::kInterrupted) return;
  }
}

void ForEachPath(Context& context, const char* command, const Operands& operands, const PathWork& work) {
  Sessions sessions(context);
  ForEachPath(context, command, OpenOperands(context, command, sessions, operands), work);
}

void AddHumanFlag(CLI::App& command, bool& human) {
  command.set_help_flag("--help", "Print this help message and exit");
  command.add_flag("-h,-H,--human,--human-readable", human, "Sizes as 1.5G");
}

std::string_view LastFlag(const CLI::App& command, std::initializer_list<std::string_view> flags) {
  std::string_view last;
  for (const CLI::Option* option : command.parse_order()) {
    for (const std::string_view flag : flags) {
      if (!option->check_name(std::string(flag))) continue;
      // As by --force=false.
      const bool switched_off = option->get_items_expected_min() == 0 && !option->as<bool>();
      if (!switched_off) last = flag;
    }
  }
  return last;
}

bool UserAgrees(Context& context, const std::string& question) {
  *context.err << "cairn: " << EscapeLine(question) << "? " << std::flush;
  std::string answer;
  for (char c = 0; answer.size() < 4096 && std::cin.get(c) && c != '\n';) answer += c;
  return answer.starts_with('y') || answer.starts_with('Y');
}

bool UserIsPresent(const Context& context) { return context.err_is_terminal && isatty(STDIN_FILENO) != 0; }

bool IsWriteProtected(const ClusterPath& where, const client::Attributes& attr) {
  return attr.type != client::FileType::kSymlink &&
         where.client->Access(where.caller, attr.inode, W_OK).code() == StatusCode::kAccessDenied;
}

}  // namespace cairn::cli
