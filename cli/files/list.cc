// stat, and the registration of ls, find, du and df.
#include <CLI/CLI.hpp>
#include <memory>
#include <nlohmann/json.hpp>
#include <ostream>

#include "cli/core/format.h"
#include "cli/core/json_text.h"
#include "cli/files/entry_text.h"
#include "cli/files/files.h"
#include "cli/files/location.h"
#include "cli/files/operands.h"

namespace cairn::cli {
namespace {

using client::Attributes;
using client::Entry;
using nlohmann::json;

void RunStat(Context& context, const Operands& operands) {
  json rows = json::array();
  ForEachPath(context, "stat", operands, [&](const ClusterPath& where) -> Status {
    CAIRN_ASSIGN_OR_RETURN(const Entry entry, where.Resolve(false));
    const Attributes& attr = entry.attr;
    const std::string target = LinkTarget(where, attr);
    if (context.json) {
      rows.push_back(EntryJson(where.path, attr, target));
      return Status::Ok();
    }
    char mode[8];
    std::snprintf(mode, sizeof mode, "%04o", attr.mode);
    *context.out << "  File: " << Printable(where.path) << (target.empty() ? "" : " -> " + Printable(target))
                 << "\n  Type: " << TypeName(attr.type) << "   Inode: " << attr.inode.value()
                 << "   Links: " << attr.nlink << "\n  Size: " << attr.size
                 << "   Blocks: " << attr.blocks_512
                 << " of 512 bytes   Chunk: " << HumanBytes(attr.chunk_bytes) << "\nAccess: " << mode << "/"
                 << ModeString(attr.type, attr.mode) << "   Uid: " << attr.uid << "/" << UserName(attr.uid)
                 << "   Gid: " << attr.gid << "/" << GroupName(attr.gid)
                 << "\nAccess: " << FullTime(attr.atime) << "\nModify: " << FullTime(attr.mtime)
                 << "\nChange: " << FullTime(attr.ctime) << "\n Birth: " << FullTime(attr.btime) << "\n";
    return Status::Ok();
  });
  if (context.json) *context.out << JsonText(rows) << "\n";
}

}  // namespace

void RegisterListCommands(CLI::App& app, Context& context) {
  RegisterLsCommand(app, context);

  auto stat_paths = std::make_shared<Operands>();
  CLI::App* stat = app.add_subcommand("stat", "Attributes of files");
  AddPathsToRead(*stat, *stat_paths)->description("Paths of the cluster, or quoted patterns")->required();
  stat->add_flag("--json", context.json, "Print JSON");
  stat->callback([&context, stat_paths] { RunStat(context, *stat_paths); });

  RegisterFindCommand(app, context);
  RegisterDuCommand(app, context);
  RegisterDfCommand(app, context);
}

}  // namespace cairn::cli
