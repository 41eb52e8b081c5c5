// trash ls, restore, purge; undelete.
#include <fmt/format.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <ctime>
#include <map>
#include <memory>
#include <nlohmann/json.hpp>
#include <ostream>

#include "cli/admin/admin.h"
#include "cli/admin/last_removal.h"
#include "cli/admin/target.h"
#include "cli/core/format.h"
#include "cli/core/json_text.h"
#include "common/escape.h"
#include "common/quantity.h"

namespace cairn::cli {
namespace {

constexpr size_t kPurgePage = 500;

struct TrashOptions {
  std::string path = "/";
  std::vector<std::string> numbers;
  std::string to, older;
  bool all = false;  // purge: everything; undelete: what was deleted earlier, too
  bool yes = false;
};

using Entries = std::vector<client::TrashEntry>;

// The master records an entry's directory in the form of EncodeName, and its own name as it is.
std::string ConvertDirectory(const std::string& path, std::string (*convert)(std::string_view)) {
  const size_t name = path.rfind('/') + 1;
  return convert(path.substr(0, name)) + path.substr(name);
}
std::string ListedPath(const client::TrashEntry& entry) { return Printable(ConvertDirectory(entry.path, EscapeInvalidUtf8)); }

// With exact paths.
Result<Entries> ListAll(client::Client& session) {
  Entries all;
  for (InodeId after;;) {
    CAIRN_ASSIGN_OR_RETURN(Entries page, session.ListTrash(CurrentCaller(), after));
    if (page.empty()) break;
    after = page.back().inode;
    for (client::TrashEntry& entry : page) entry.path = ConvertDirectory(entry.path, DecodeName);
    all.insert(all.end(), page.begin(), page.end());
    if (Interrupted()) return Status(StatusCode::kInterrupted, "interrupted");
  }
  return all;
}

// The trash knows paths without a slash at the end.
Result<Location> ParsePlace(const std::string& text) {
  CAIRN_ASSIGN_OR_RETURN(Location location, ParseTarget(text));
  while (location.path.size() > 1 && location.path.ends_with('/')) location.path.pop_back();
  return location;
}

bool Below(const std::string& path, const std::string& directory) {
  return directory == "/" || path == directory || path.starts_with(directory + "/");
}

// `typed` itself if it names something, otherwise the path that `trash ls` prints that way.
std::string MeantPath(const Entries& entries, const std::string& typed) {
  if (typed.find('\\') == std::string::npos) return typed;
  if (std::ranges::any_of(entries, [&](const auto& entry) { return Below(entry.path, typed); })) return typed;
  const std::string wanted = EscapeLine(DecodeName(typed));
  for (const client::TrashEntry& entry : entries) {
    for (std::string path = entry.path; path.find('/') != std::string::npos; path.resize(path.rfind('/'))) {
      if (EscapeLine(path) == wanted || EscapeLine(path) == EscapeLine(typed)) return path;
    }
  }
  return typed;
}

Status List(Context& context, const TrashOptions& options) {
  CAIRN_ASSIGN_OR_RETURN(const Location location, ParsePlace(options.path));
  Sessions sessions(context, Sessions::Acting::kWithToken);
  CAIRN_ASSIGN_OR_RETURN(client::Client * session, sessions.Get(location));
  CAIRN_ASSIGN_OR_RETURN(Entries entries, ListAll(*session));
  const std::string directory = MeantPath(entries, location.path);
  std::erase_if(entries, [&](const client::TrashEntry& entry) { return !Below(entry.path, directory); });
  std::sort(entries.begin(), entries.end(), [](const auto& a, const auto& b) {
    return std::make_pair(a.deleted, a.path) < std::make_pair(b.deleted, b.path);
  });
  if (context.json) {
    nlohmann::json list = nlohmann::json::array();
    for (const auto& entry : entries) {
      list.push_back({{"number", entry.inode.value()},
                      {"type", TypeWord(entry.type)},
                      {"size", entry.size},
                      {"owner", entry.owner},
                      {"deleted_by", entry.deleted_by},
                      {"deleted", entry.deleted.seconds},
                      {"expires", entry.expires.seconds}});
      SetShownName(list.back(), "path", ListedPath(entry), entry.path);
    }
    *context.out << JsonText(list) << std::endl;
    return Status::Ok();
  }
  *context.out << fmt::format("{:>10}  {:<19}  {:<19}  {:>10}  {:<10}  {}\n", "NUMBER", "DELETED",
                              "KEPT UNTIL", "SIZE", "BY", "PATH");
  for (const auto& entry : entries) {
    *context.out << fmt::format("{:>10}  {:<19}  {:<19}  {:>10}  {:<10}  {}{}\n", entry.inode.value(),
                                IsoTime(entry.deleted), IsoTime(entry.expires), HumanBytes(entry.size),
                                UserName(entry.deleted_by), ListedPath(entry),
                                entry.type == client::FileType::kDirectory ? "/" : "");
  }
  *context.out << std::flush;
  return Status::Ok();
}

std::string ParentPath(const std::string& path) {
  const size_t slash = path.rfind('/');
  return slash == 0 || slash == std::string::npos ? "/" : path.substr(0, slash);
}
std::string NameInTrash(const std::string& path) { return path.substr(path.rfind('/') + 1); }

struct Restored {
  size_t entries = 0;
  size_t in_use = 0;   // names that something else has by now
  size_t earlier = 0;  // left, because an earlier removal took them
};

// Gives names back, directories before what was in them.
class Restorer {
 public:
  Restorer(client::Client& session, Entries entries) : session_(session), entries_(std::move(entries)) {
    for (size_t i = 0; i < entries_.size(); ++i) {
      by_inode_[entries_[i].inode] = i;
      by_parent_[entries_[i].parent].push_back(i);
    }
  }

  // What was deleted last at `path`, with what was in it if that was a directory. `all`: with all that was ever in it.
  Result<Restored> RestorePath(const std::string& path, const std::string& to, bool all) {
    const client::TrashEntry* newest = nullptr;
    for (const auto& entry : entries_) {
      if (entry.path == path && (newest == nullptr || newest->deleted <= entry.deleted)) newest = &entry;
    }
    // The directory itself may still be there, or again (or was purged), while files of it were deleted.
    const auto there = client::ResolvePath(session_, CurrentCaller(), path, false);
    const bool is_there = there.ok() && there->attr.type == client::FileType::kDirectory;
    if (to.empty() && (is_there || newest == nullptr)) {
      const Status below = RestoreBelow(path, all);
      if (below.ok()) return restored_;
      if (newest == nullptr || below.code() != StatusCode::kNotFound) return below;
    }
    if (newest == nullptr) return NotInTrash(path);
    CAIRN_RETURN_IF_ERROR(Restore(*newest, to));
    CAIRN_RETURN_IF_ERROR(RestoreAll(InTree(newest->inode), all));
    return restored_;
  }

  Result<Restored> RestoreNumber(InodeId inode, const std::string& to) {
    auto it = by_inode_.find(inode);
    if (it == by_inode_.end())
      return Status(StatusCode::kNotFound, "nothing with number " + ToString(inode) + " is in the trash");
    CAIRN_RETURN_IF_ERROR(Restore(entries_[it->second], to));
    return restored_;
  }

 private:
  static Status NotInTrash(const std::string& path) {
    return {StatusCode::kNotFound, path + " is not in the trash (cairn trash ls shows what is). The trash is off unless a policy sets it;"
                                          " a snapshot may have the file (cairn snapshot list)"};
  }

  Status RestoreBelow(const std::string& path, bool all) {
    std::map<std::string, const client::TrashEntry*> newest;
    for (const auto& entry : entries_) {
      if (!entry.path.starts_with(path == "/" ? path : path + "/")) continue;
      const client::TrashEntry*& one = newest[entry.path];
      if (one == nullptr || one->deleted <= entry.deleted) one = &entry;
    }
    Entries free;
    for (const auto& [where, entry] : newest) {
      const auto there = client::ResolvePath(session_, CurrentCaller(), where, false);
      if (there.code() == StatusCode::kNotFound) {
        free.push_back(*entry);
      } else if (!there.ok() && there.code() != StatusCode::kNotDirectory) {
        return there.status().WithContext(where);
      } else if (!there.ok() || there->attr.type != client::FileType::kDirectory || entry->type != client::FileType::kDirectory) {
        ++restored_.in_use;  // a directory that is there again takes what was in the old one
      }
    }
    if (free.empty() && restored_.in_use == 0) return NotInTrash(path);
    if (free.empty()) {
      return {StatusCode::kAlreadyExists, path + ": what was deleted there has names that are in use again (cairn trash ls shows it, "
                                                 "cairn trash restore NUMBER --to PATH brings it back)"};
    }
    return RestoreAll(std::move(free), all);
  }

  // What was below a directory of the trash: the newest of each name.
  Entries InTree(InodeId top) {
    Entries found;
    std::vector<InodeId> directories{top};
    while (!directories.empty()) {
      const auto inside = by_parent_.find(directories.back());
      directories.pop_back();
      if (inside == by_parent_.end()) continue;
      std::map<std::string, const client::TrashEntry*> newest;
      for (const size_t i : inside->second) {
        const client::TrashEntry*& one = newest[NameInTrash(entries_[i].path)];
        if (one == nullptr || one->deleted <= entries_[i].deleted) one = &entries_[i];
      }
      for (const auto& [name, entry] : newest) {
        found.push_back(*entry);
        if (entry->type == client::FileType::kDirectory) directories.push_back(entry->inode);
      }
    }
    return found;
  }

  Status RestoreAll(Entries deleted, bool all) {
    Removal removal = LastRemoval(std::move(deleted));
    if (all) {
      removal.entries.insert(removal.entries.end(), removal.earlier.begin(), removal.earlier.end());
    } else {
      restored_.earlier = removal.earlier.size();
    }
    for (const client::TrashEntry& entry : removal.entries) {
      if (Interrupted()) return {StatusCode::kInterrupted, "interrupted"};
      if (done_.contains(entry.inode)) continue;
      const Status status = Restore(entry, "");
      if (status.code() == StatusCode::kAlreadyExists) {
        ++restored_.in_use;
      } else if (!status.ok()) {
        return status;
      }
    }
    return Status::Ok();
  }

  Status Restore(const client::TrashEntry& entry, const std::string& to) {
    if (!to.empty()) {
      CAIRN_ASSIGN_OR_RETURN(const client::ParentAndName place,
                             client::ResolveParent(session_, CurrentCaller(), to));
      return Done(entry, session_.Undelete(CurrentCaller(), entry.inode, place.parent, place.name).status());
    }
    const std::string name = NameInTrash(entry.path);
    Status status = session_.Undelete(CurrentCaller(), entry.inode, InodeId{}, name).status();
    if (status.code() == StatusCode::kNotFound) {
      // Its directory is gone: in the trash, too, or made again where it was.
      const auto above = by_inode_.find(entry.parent);
      const bool in_trash = above != by_inode_.end() && !done_.contains(entry.parent);
      const Status back = in_trash ? Restore(entries_[above->second], "") : Status(StatusCode::kAlreadyExists, "");
      if (!back.ok() && back.code() != StatusCode::kAlreadyExists) return back;
      InodeId parent;
      if (!back.ok()) {
        CAIRN_ASSIGN_OR_RETURN(parent, MakeDirectory(ParentPath(entry.path)));
      }
      status = session_.Undelete(CurrentCaller(), entry.inode, parent, name).status();
    }
    return Done(entry, status);
  }

  Result<InodeId> MakeDirectory(const std::string& path) {
    auto there = client::ResolvePath(session_, CurrentCaller(), path, true);
    if (there.ok()) return there->attr.inode;
    if (there.status().code() != StatusCode::kNotFound) return there.status();
    CAIRN_ASSIGN_OR_RETURN(const InodeId above, MakeDirectory(ParentPath(path)));
    CAIRN_ASSIGN_OR_RETURN(const client::Entry made,
                           session_.Mkdir(CurrentCaller(), above, NameInTrash(path), 0755));
    return made.attr.inode;
  }

  Status Done(const client::TrashEntry& entry, const Status& status) {
    if (!status.ok()) return status.WithContext(entry.path);
    done_[entry.inode] = true;
    ++restored_.entries;
    return Status::Ok();
  }

  client::Client& session_;
  const Entries entries_;
  std::map<InodeId, size_t> by_inode_;
  std::map<InodeId, std::vector<size_t>> by_parent_;
  std::map<InodeId, bool> done_;
  Restored restored_;
};

void TellRestored(Context& context, const Restored& restored) {
  const auto count = [](size_t n) { return fmt::format("{} {}", n, n == 1 ? "entry" : "entries"); };
  if (context.json) {
    const nlohmann::json json{{"restored", restored.entries}, {"in_use", restored.in_use}, {"earlier", restored.earlier}};
    *context.out << JsonText(json, -1) << std::endl;
    return;
  }
  *context.out << "restored " << count(restored.entries) << "\n";
  if (restored.in_use > 0) {
    *context.out << count(restored.in_use) << " left in the trash: the name is in use again (cairn trash restore NUMBER --to PATH)\n";
  }
  if (restored.earlier > 0) *context.out << count(restored.earlier) << " left in the trash: deleted earlier than the rest (--all: these, too)\n";
  *context.out << std::flush;
}

Result<std::string> PathOfTarget(const std::string& to) {
  if (to.empty()) return std::string();
  CAIRN_ASSIGN_OR_RETURN(const Location location, ParsePlace(to));
  return location.path;
}

Status Undelete(Context& context, const TrashOptions& options) {
  CAIRN_ASSIGN_OR_RETURN(const Location location, ParsePlace(options.path));
  CAIRN_ASSIGN_OR_RETURN(const std::string to, PathOfTarget(options.to));
  Sessions sessions(context, Sessions::Acting::kWithToken);
  CAIRN_ASSIGN_OR_RETURN(client::Client * session, sessions.Get(location));
  CAIRN_ASSIGN_OR_RETURN(Entries entries, ListAll(*session));
  const std::string path = MeantPath(entries, location.path);
  CAIRN_ASSIGN_OR_RETURN(const Restored restored,
                         Restorer(*session, std::move(entries)).RestorePath(path, to, options.all));
  TellRestored(context, restored);
  return Status::Ok();
}

Status RestoreNumbers(Context& context, const TrashOptions& options) {
  if (!options.to.empty() && options.numbers.size() != 1)
    return {StatusCode::kInvalidArgument, "--to goes with one number"};
  CAIRN_ASSIGN_OR_RETURN(const Location location, ParseTarget("/"));
  CAIRN_ASSIGN_OR_RETURN(const std::string to, PathOfTarget(options.to));
  Sessions sessions(context, Sessions::Acting::kWithToken);
  CAIRN_ASSIGN_OR_RETURN(client::Client * session, sessions.Get(location));
  CAIRN_ASSIGN_OR_RETURN(Entries entries, ListAll(*session));
  Restorer restorer(*session, std::move(entries));
  Restored restored;
  for (const std::string& number : options.numbers) {
    CAIRN_ASSIGN_OR_RETURN(const uint64_t inode, ParseChunkId(number));
    CAIRN_ASSIGN_OR_RETURN(restored, restorer.RestoreNumber(InodeId(inode), to));
  }
  TellRestored(context, restored);
  return Status::Ok();
}

Status Purge(Context& context, const TrashOptions& options) {
  const int ways =
      (options.all ? 1 : 0) + (options.numbers.empty() ? 0 : 1) + (options.older.empty() ? 0 : 1);
  if (ways != 1)
    return {StatusCode::kInvalidArgument, "say what to purge: numbers, --older-than TIME, or --all"};
  if (options.path.empty()) return {StatusCode::kInvalidArgument, "--below needs a path"};
  CAIRN_ASSIGN_OR_RETURN(const Location location, ParsePlace(options.path));
  Sessions sessions(context, Sessions::Acting::kWithToken);
  CAIRN_ASSIGN_OR_RETURN(client::Client * session, sessions.Get(location));
  std::vector<InodeId> chosen;
  uint64_t bytes = 0;
  for (const std::string& number : options.numbers) {
    CAIRN_ASSIGN_OR_RETURN(const uint64_t inode, ParseChunkId(number));
    chosen.push_back(InodeId(inode));
  }
  if (options.numbers.empty()) {
    int64_t before = std::time(nullptr) + 1;
    if (!options.older.empty()) {
      CAIRN_ASSIGN_OR_RETURN(const uint64_t age, ParseSeconds(options.older, {.name = "--older-than", .warn = WarnTo(*context.err)}));
      before -= static_cast<int64_t>(age) + 1;
    }
    CAIRN_ASSIGN_OR_RETURN(const Entries entries, ListAll(*session));
    for (const auto& entry : entries) {
      if (!Below(entry.path, location.path)) continue;
      if (!options.all && entry.deleted.seconds >= before) continue;
      chosen.push_back(entry.inode);
      bytes += entry.size;
    }
  }
  if (options.all && !chosen.empty() && !options.yes) {
    CAIRN_RETURN_IF_ERROR(Confirm(context, fmt::format("This deletes {} {} of the trash ({}) for good, whoever they belong to.", chosen.size(),
                                                       chosen.size() == 1 ? "entry" : "entries", HumanBytes(bytes))));
  }
  for (size_t i = 0; i < chosen.size(); i += kPurgePage) {
    const std::vector<InodeId> page(
        chosen.begin() + static_cast<ptrdiff_t>(i),
        chosen.begin() + static_cast<ptrdiff_t>(std::min(chosen.size(), i + kPurgePage)));
    CAIRN_RETURN_IF_ERROR(session->PurgeTrash(CurrentCaller(), page));
  }
  if (context.json) {
    *context.out << JsonText(nlohmann::json{{"purged", chosen.size()}}, -1) << std::endl;
  } else {
    *context.out << fmt::format("purged {} {}", chosen.size(), chosen.size() == 1 ? "entry" : "entries")
                 << std::endl;
  }
  return Status::Ok();
}

}  // namespace

void RegisterTrashCommands(CLI::App& app, Context& context) {
  auto options = std::make_shared<TrashOptions>();
  CLI::App* trash = app.add_subcommand(
      "trash", "Deleted files that are kept for a while (switched on by `cairn policy set DIR trash=24h`)");
  trash->require_subcommand(1);
  CLI::App* ls = trash->add_subcommand("ls", "List the trash; users see what they own or deleted");
  ls->add_option("path", options->path, "Only what was below this directory");
  ls->add_flag("--json", context.json, "Print JSON");
  ls->callback([&context, options] { context.Report(List(context, *options)); });

  CLI::App* restore = trash->add_subcommand("restore", "Restore entries by number");
  restore->add_option("number", options->numbers, "Numbers as `trash ls` shows them")->required();
  restore->add_option("--to", options->to, "Restore to this path instead");
  restore->add_flag("--json", context.json, "Print JSON");
  restore->callback([&context, options] { context.Report(RestoreNumbers(context, *options)); });

  CLI::App* purge = trash->add_subcommand("purge", "Delete entries for good, before their time");
  purge->add_option("number", options->numbers, "Numbers as `trash ls` shows them");
  purge->add_option("--older-than", options->older, "What was deleted longer ago: 90s, 30m, 2h, 7d");
  purge->add_flag("--all", options->all, "Everything");
  purge->add_option("--below", options->path, "Only what was at or below this path")->excludes("number");
  purge->add_flag("-y,--yes", options->yes, "Do not ask before --all");
  purge->add_flag("--json", context.json, "Print JSON");
  purge->callback([&context, options] { context.Report(Purge(context, *options)); });

  CLI::App* undelete = app.add_subcommand("undelete",
                                          "Bring back what was deleted last at a path; directories with "
                                          "what was in them");
  undelete->add_option("path", options->path, "Where it was, in the cluster or on a mount")->required();
  undelete->add_option("--to", options->to, "Restore to this path instead");
  undelete->add_flag("--all", options->all, "Also what was deleted from the directory before the rest");
  undelete->add_flag("--json", context.json, "Print JSON");
  undelete->callback([&context, options] { context.Report(Undelete(context, *options)); });
}

}  // namespace cairn::cli
