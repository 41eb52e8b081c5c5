// mkdir, with the modes that GNU mkdir gives.
#include <sys/stat.h>

#include <CLI/CLI.hpp>
#include <memory>
#include <ostream>

#include "cli/core/format.h"
#include "cli/files/files.h"
#include "cli/files/operands.h"

namespace cairn::cli {
namespace {

constexpr uint32_t kDirectorySetIds = S_ISUID | S_ISGID;

struct MkdirOptions {
  Operands operands{.literal = true};
  std::string mode;
  bool parents = false;
  bool verbose = false;
};

struct DirectoryMode {
  uint32_t bits = 0777;
  uint32_t umask = 0;
  uint32_t demanded = 0;  // the bits that -m decides, whatever the parent passes on
};

Result<DirectoryMode> ParseDirectoryMode(std::string text, uint32_t umask) {
  if (text.ends_with(',')) return Status(StatusCode::kInvalidArgument, "invalid mode '" + text + "'");
  while (text.size() > 5 && text.starts_with('0')) text.erase(0, 1);
  DirectoryMode mode;
  CAIRN_ASSIGN_OR_RETURN(mode.bits, ParseMode(text, 0777, true, umask));
  mode.demanded = 07777 & ~(*ParseMode(text, 0, true, umask) ^ *ParseMode(text, 07777, true, umask));
  // 755 keeps an inherited set-group-ID bit; 00755 clears it.
  if (text.size() < 5 && text.find_first_not_of("01234567") == std::string::npos) {
    mode.demanded &= mode.bits | ~kDirectorySetIds;
  }
  return mode;
}

Status CreateDirectory(ClusterPath where, const DirectoryMode& mode) {
  where.caller.umask = mode.umask;
  CAIRN_ASSIGN_OR_RETURN(const auto place, where.Parent());
  // Nobody else may add entries before the special bits are right.
  const bool special = (mode.demanded & kDirectorySetIds) != 0 || (mode.bits & S_ISVTX) != 0;
  CAIRN_ASSIGN_OR_RETURN(const client::Entry made, where.client->Mkdir(where.caller, place.parent, place.name,
                                                                       mode.bits & (special ? 01755 : 0777)));
  if ((made.attr.mode & mode.demanded) == (mode.bits & mode.demanded)) return Status::Ok();
  client::SetAttributes change;
  change.mode = mode.bits | (made.attr.mode & ~mode.demanded);
  return where.client->SetAttr(where.caller, made.attr.inode, change).status();
}

Status EnsureDirectory(Context& context, const MkdirOptions& options, const ClusterPath& where,
                       const DirectoryMode& mode) {
  if (options.parents) {
    Status present = where.RequireDirectory();
    if (present.code() != StatusCode::kNotFound) return present;
  }
  const Status made = CreateDirectory(where, mode);
  if (made.ok() && options.verbose) *context.out << "created directory " << Printable(where.path) << "\n";
  const bool lost_race =
      options.parents && made.code() == StatusCode::kAlreadyExists && where.RequireDirectory().ok();
  return lost_race ? Status::Ok() : AtPath(made, where.path);
}

void RunMkdir(Context& context, const MkdirOptions& options, bool has_mode) {
  const uint32_t umask = ProcessUmask();
  const auto mode = has_mode ? ParseDirectoryMode(options.mode, umask) : DirectoryMode{.umask = umask};
  if (!mode.ok()) return context.Report(mode.status().WithContext("mkdir"));
  const DirectoryMode ancestor_mode{.umask = umask & ~uint32_t{S_IWUSR | S_IXUSR}};
  ForEachPath(context, "mkdir", options.operands, [&](const ClusterPath& where) {
    const std::string path = WithoutTrailingSlashes(where.path);
    for (size_t end = 1; options.parents && end < path.size(); ++end) {
      if (path[end] != '/') continue;
      CAIRN_RETURN_IF_ERROR(EnsureDirectory(context, options, where.At(path.substr(0, end)), ancestor_mode));
    }
    return EnsureDirectory(context, options, where, *mode);
  });
}

}  // namespace

void RegisterMkdirCommand(CLI::App& app, Context& context) {
  auto options = std::make_shared<MkdirOptions>();
  CLI::App* mkdir = app.add_subcommand("mkdir", "Make directories");
  mkdir->add_option("paths", options->operands.arguments, "Paths of the cluster")->required();
  mkdir->add_flag("-p,--parents", options->parents, "Also missing parents; no error if it is there");
  mkdir->add_flag("-v,--verbose", options->verbose, "Name each new directory");
  const CLI::Option* mode = mkdir->add_option("-m,--mode", options->mode,
                                              "Permissions, as for chmod (default: 777 less the umask)");
  mkdir->callback([&context, options, mode] { RunMkdir(context, *options, mode->count() > 0); });
}

}  // namespace cairn::cli
