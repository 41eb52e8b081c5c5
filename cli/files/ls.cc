// ls: one name per line, in byte order unless a flag says otherwise.
#include <CLI/CLI.hpp>
#include <algorithm>
#include <memory>
#include <ostream>

#include "cli/core/format.h"
#include "cli/core/json_text.h"
#include "cli/files/entry_text.h"
#include "cli/files/files.h"
#include "cli/files/operands.h"

namespace cairn::cli {
namespace {

struct ListOptions {
  Operands operands;
  EntryFormat format;
  bool all = false;
  bool recursive = false;
  bool directory = false;
  bool by_time = false;
  bool by_size = false;
  bool unsorted = false;
  bool reverse = false;
  bool classify = false;
  bool mark_directories = false;
};

struct ListedFile {
  const ClusterPath* cluster = nullptr;
  std::string name;         // of an operand or a directory still to be listed: the whole path
  client::Attributes attr;  // only inode and type, unless the options need more
};

class Lister {
 public:
  Lister(Context& context, const ListOptions& options) : context_(context), options_(options) {}

  void Run(const std::vector<ClusterPath>& paths) {
    std::vector<ListedFile> operands;
    ForEachPath(context_, "ls", paths, [&](const ClusterPath& where) -> Status {
      CAIRN_ASSIGN_OR_RETURN(const client::Entry entry, ResolveOperand(where));
      operands.push_back({&where, where.path, entry.attr});
      return Status::Ok();
    });
    const auto is_leaf = [&](const ListedFile& file) {
      return options_.directory || file.attr.type != client::FileType::kDirectory;
    };
    // Programs get their operands back in the order given.
    if (!context_.json || options_.by_time || options_.by_size || options_.reverse) {
      Sort(operands);
      std::stable_partition(operands.begin(), operands.end(), is_leaf);
    }
    headings_ = !context_.json && (options_.recursive || paths.size() > 1);
    for (const ListedFile& operand : operands) {
      if (is_leaf(operand)) {
        Print("", operand);
      } else if (const Status status = ListTree(operand); !status.ok()) {
        context_.Fail(status.WithContext("ls"));
        if (status.code() == StatusCode::kInterrupted) break;
      }
    }
    if (context_.json) *context_.out << JsonText(rows_) << "\n";
  }

 private:
  Result<client::Entry> ResolveOperand(const ClusterPath& where) const {
    if (!options_.format.details && !options_.directory && !options_.classify) {
      auto target = where.Resolve(true);
      if (target.ok() && (context_.json || target->attr.type == client::FileType::kDirectory)) return target;
      if (!target.ok() && target.code() != StatusCode::kNotFound) return target;
    }
    return where.Resolve(false);
  }

  // Without recursion, for the reason given in walk.h.
  Status ListTree(const ListedFile& top) {
    std::vector<ListedFile> pending;  // the next one is last
    CAIRN_RETURN_IF_ERROR(ListDirectory(top, pending));
    while (!pending.empty() && context_.out->good()) {
      const ListedFile directory = std::move(pending.back());
      pending.pop_back();
      Status listed = ListDirectory(directory, pending);
      if (listed.ok() || IsGone(listed)) continue;
      if (listed.code() != StatusCode::kAccessDenied) return listed;
      context_.Fail(listed.WithContext("ls"));
    }
    return Status::Ok();
  }

  Status ListDirectory(const ListedFile& directory, std::vector<ListedFile>& pending) {
    const ClusterPath& where = *directory.cluster;
    const bool attributes = context_.json || options_.format.details || options_.format.blocks ||
                            options_.by_time || options_.by_size || options_.classify;
    std::vector<ListedFile> files;
    const auto collect = [&](const client::DirectoryEntry& entry) {
      if (options_.all || !entry.name.starts_with('.'))
        files.push_back({&where, entry.name, KnownAttributes(entry)});
      return Status::Ok();
    };
    const Status listed = ForEachEntry(*where.client, where.caller, directory.attr.inode, collect,
                                       attributes ? EntryDetail::kAttributes : EntryDetail::kNames);
    CAIRN_RETURN_IF_ERROR(listed.WithContext(directory.name));
    Sort(files);
    if (headings_) *context_.out << (printed_ ? "\n" : "") << Printable(directory.name) << ":\n";
    printed_ = true;
    for (const ListedFile& file : files) Print(directory.name, file);
    for (auto file = files.rbegin(); options_.recursive && file != files.rend(); ++file) {
      if (file->attr.type != client::FileType::kDirectory) continue;
      CAIRN_RETURN_IF_ERROR(MaySearch(where, directory.attr.inode).WithContext(directory.name));
      pending.push_back({&where, JoinPath(directory.name, file->name), file->attr});
    }
    return Status::Ok();
  }

  void Sort(std::vector<ListedFile>& files) const {
    if (options_.unsorted) return;
    const auto time = options_.format.time;
    std::ranges::sort(files, [&](const ListedFile& a, const ListedFile& b) {
      if (options_.by_size && a.attr.size != b.attr.size) return a.attr.size > b.attr.size;
      if (options_.by_time && a.attr.*time != b.attr.*time) return a.attr.*time > b.attr.*time;
      return a.name < b.name;
    });
    if (options_.reverse) std::ranges::reverse(files);
  }

  const char* Indicator(const client::Attributes& attr) const {
    using enum client::FileType;
    if (attr.type == kDirectory && (options_.classify || options_.mark_directories)) return "/";
    if (!options_.classify) return "";
    if (attr.type == kSymlink) return "@";
    if (attr.type == kFifo) return "|";
    if (attr.type == kSocket) return "=";
    return attr.type == kRegular && (attr.mode & 0111) != 0 ? "*" : "";
  }

  void Print(const std::string& directory, const ListedFile& file) {
    const std::string target =
        context_.json || options_.format.details ? LinkTarget(*file.cluster, file.attr) : "";
    if (context_.json) return rows_.push_back(EntryJson(JoinPath(directory, file.name), file.attr, target));
    *context_.out << EntryColumns(file.attr, options_.format) << Printable(file.name)
                  << (target.empty() ? Indicator(file.attr) : " -> " + Printable(target)) << "\n";
    printed_ = true;
  }

  Context& context_;
  const ListOptions& options_;
  bool headings_ = false;
  bool printed_ = false;
  nlohmann::json rows_ = nlohmann::json::array();
};

void RunList(Context& context, ListOptions options, const CLI::App& command) {
  EntryFormat& format = options.format;
  format.details |= format.numeric_ids || format.no_owner || format.no_group || format.full_time;
  const std::string_view time = LastFlag(command, {"-c", "-u"});
  if (!time.empty()) format.time = time == "-c" ? &client::Attributes::ctime : &client::Attributes::atime;
  const std::string_view order = LastFlag(command, {"-t", "-S", "-U"});
  options.by_time = order == "-t" || (order.empty() && !time.empty() && !format.details);
  options.by_size = order == "-S";
  options.unsorted = order == "-U";
  options.classify = LastFlag(command, {"-F", "-p"}) == "-F";
  Sessions sessions(context);
  Lister(context, options).Run(OpenOperands(context, "ls", sessions, options.operands));
}

}  // namespace

void RegisterLsCommand(CLI::App& app, Context& context) {
  auto options = std::make_shared<ListOptions>();
  EntryFormat& format = options->format;
  CLI::App* ls = app.add_subcommand("ls", "List directories");
  AddHumanFlag(*ls, format.human);
  AddPathsToRead(*ls, options->operands);
  ls->add_flag("-l", format.details, "Mode, links, owner, size, time");
  ls->add_flag("-n,--numeric-uid-gid", format.numeric_ids, "As -l, with numbers for owner and group");
  ls->add_flag("-g", format.no_owner, "As -l, without the owner");
  ls->add_flag("-o", format.no_group, "As -l, without the group");
  ls->add_flag("--full-time", format.full_time, "As -l, with nanoseconds and time zone");
  ls->add_flag("-i,--inode", format.inode, "Inode numbers");
  ls->add_flag("-s,--size", format.blocks, "Allocated space of one copy, in KiB");
  ls->add_flag("-a,-A,--all,--almost-all", options->all, "Also names that begin with a dot");
  ls->add_flag("-R,--recursive", options->recursive, "Recurse into directories");
  ls->add_flag("-d,--directory", options->directory, "The directory itself, not its entries");
  ls->add_flag("-t", options->by_time, "Newest first");
  ls->add_flag("-S", options->by_size, "Largest first");
  ls->add_flag("-U", options->unsorted, "Do not sort");
  ls->add_flag("-r,--reverse", options->reverse, "Reverse the order");
  ls->add_flag("-c")->description("Use the time of the last status change");
  ls->add_flag("-u")->description("Use the time of the last access");
  ls->add_flag("-F,--classify", options->classify, "Append one of / * @ | = to show the type");
  ls->add_flag("-p", options->mark_directories, "Append / to directories");
  ls->add_flag("-1")->description("One name per line (the default)");
  ls->add_flag("--json", context.json, "Print JSON");
  ls->callback([&context, options, ls] { RunList(context, *options, *ls); });
}

}  // namespace cairn::cli
