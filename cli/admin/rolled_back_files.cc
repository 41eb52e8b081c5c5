#include "cli/admin/rolled_back_files.h"

#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <set>

#include "cli/admin/admin_client.h"
#include "cli/admin/progress_lines.h"
#include "cli/admin/status_text.h"
#include "cli/admin/target.h"
#include "cli/core/config.h"
#include "cli/core/format.h"

namespace cairn::cli {
namespace {

std::string WhatWasLost(const proto::RolledBackFile& file) {
  if (file.directory()) return "a mount with write_behind may have lost its last changes in this directory";
  if (!file.certain())
    return fmt::format("was being written and may be incomplete; it has {} bytes", file.size());
  if (file.size() < file.size_before())
    return fmt::format("has {} of {} bytes", file.size(), file.size_before());
  return fmt::format("lost writes between offsets {} and {}", file.offset(), file.offset() + file.length());
}

}  // namespace

Result<RolledBackFiles> RolledBackFiles::Fetch(Context& context, std::vector<std::string> paths,
                                               Action action, uint64_t inode) {
  if (paths.empty()) paths.emplace_back("cairn:/");
  if (std::ranges::any_of(paths, &std::string::empty))
    return Status(StatusCode::kInvalidArgument, "a path is empty");
  RolledBackFiles found;
  std::set<std::string> seen;
  ProgressLines progress(context);
  for (const std::string& path : paths) {
    CAIRN_ASSIGN_OR_RETURN(const Location location, ParseTarget(path));
    CAIRN_ASSIGN_OR_RETURN(const auto masters, MastersOf(context, location));
    AdminClient admin(context, masters);
    proto::RollbacksRequest request;
    request.set_path(location.path);
    request.set_inode(inode);
    request.set_dismiss(action == Action::kDismiss);
    request.set_operator_(UserName(getuid()));
    do {
      const auto page = admin.Rollbacks(request);
      if (page.code() == StatusCode::kNotSupported && action == Action::kListIfKept) break;
      CAIRN_RETURN_IF_ERROR(page.status());
      for (const proto::RolledBackFile& file : page->rolled_back()) {
        if (seen.insert(file.path()).second) found.files.push_back(file);
      }
      found.searching |= page->searching();
      request.set_after(page->next());
      CAIRN_RETURN_IF_ERROR(progress.Tell(fmt::format("{} rolled-back files so far", found.files.size())));
    } while (request.after() != 0);
  }
  std::ranges::sort(found.files, {}, &proto::RolledBackFile::path);
  return found;
}

nlohmann::json RolledBackFiles::Json() const {
  nlohmann::json list = nlohmann::json::array();
  for (const proto::RolledBackFile& file : files) list.push_back(ToJson(file));
  return list;
}

std::string RolledBackFiles::Text() const {
  std::string text;
  for (const proto::RolledBackFile& file : files) {
    text += fmt::format("{}: {} (noticed {})\n", Printable(file.path()), WhatWasLost(file),
                        IsoTime({.seconds = file.unix_seconds()}));
  }
  if (!files.empty()) {
    text += fmt::format(
        "warning: {} file{} lost, or may have lost, unsynced writes in a power cut or with a mount's queue. "
        "What is left can be "
        "read.\n"
        "Rewrite, restore or remove each, or check it and run `cairn loss dismiss PATH`\n",
        files.size(), files.size() == 1 ? "" : "s");
  }
  if (searching)
    text +=
        "The master is still looking for files that a power cut has rolled back. Start any chunkserver that "
        "is down, and ask again\n";
  return text;
}

}  // namespace cairn::cli
