// du and df.
#include <fmt/format.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <array>
#include <memory>
#include <ostream>
#include <set>

#include "cli/core/format.h"
#include "cli/core/json_text.h"
#include "cli/core/pattern.h"
#include "cli/files/files.h"
#include "cli/files/operands.h"
#include "cli/files/walk.h"
#include "common/quantity.h"

namespace cairn::cli {
namespace {

// The unit in which sizes are printed.
struct SizeScale {
  void AddFlags(CLI::App& command) {
    AddHumanFlag(command, human);
    command.add_flag("-k")->description("Sizes in KiB (the default)");
    command.add_flag("-m")->description("Sizes in MiB");
    command.add_option("-B,--block-size", block_size, "Sizes in this unit, such as 1, 4K or G");
  }

  Status ReadFlags(const CLI::App& command) {
    const std::string_view last = LastFlag(command, {"-h", "-k", "-m", "-b", "-B"});
    human = last == "-h";
    if (last == "-m") unit_bytes = 1 << 20;
    if (last == "-b") unit_bytes = 1;
    if (last != "-B") return Status::Ok();
    if (block_size.find_first_of("0123456789") == std::string::npos) suffix = block_size;
    CAIRN_ASSIGN_OR_RETURN(
        unit_bytes, ParseSize(suffix.empty() ? block_size : "1" + suffix, {.name = "-B", .minimum = 1}));
    return Status::Ok();
  }

  std::string Text(uint64_t bytes) const {
    if (human) return HumanSize(bytes);
    return std::to_string(bytes / unit_bytes + (bytes % unit_bytes == 0 ? 0 : 1)) + suffix;
  }
  std::string CountText(uint64_t count) const { return human ? HumanSize(count) : std::to_string(count); }

  bool human = false;
  std::string block_size;
  uint64_t unit_bytes = 1024;
  std::string suffix;  // -BG prints 3G, -B1G prints 3
};

struct UsageOptions {
  Operands operands;
  SizeScale scale;
  std::vector<std::string> excluded;
  int max_depth = INT32_MAX;
  bool summary = false;
  bool all = false;
  bool total = false;
  bool apparent = false;
  bool bytes = false;
  bool inodes = false;
};

class UsageCounter final : TreeVisitor {
 public:
  UsageCounter(Context& context, const UsageOptions& options)
      : context_(context), options_(options), totals_(1) {}

  void Run(const std::vector<ClusterPath>& paths) {
    may_overlap_ = options_.total && paths.size() > 1;
    one_path_ = paths.size() == 1;
    ForEachPath(context_, "du", paths, [&](const ClusterPath& where) -> Status {
      CAIRN_ASSIGN_OR_RETURN(const client::Entry top, where.Resolve(false));
      where_ = &where;
      ask_master_ = !may_overlap_ && options_.excluded.empty();
      totals_.resize(1);
      return WalkTree(where, InodeId(), BaseName(where.path), top.attr, *this);
    });
    if (options_.total && !Interrupted()) Print("total", totals_.front());
    if (context_.json) *context_.out << JsonText(rows_) << "\n";
  }

 private:
  struct Total {
    uint64_t bytes = 0;      // of content, as ls shows
    uint64_t allocated = 0;  // of one copy
    uint64_t files = 0;
    uint64_t directories = 0;
  };

  // A pattern may match the whole path, or its end from any component on.
  bool IsExcluded(const std::string& path) const {
    return std::ranges::any_of(options_.excluded, [&](const std::string& pattern) {
      return MatchesPattern(pattern, path) || MatchesPattern("*/" + pattern, path);
    });
  }

  // Uses the master's totals for a directory of which no entry is printed, if they equal a walk's.
  Result<bool> AddWithoutWalk(const Visited& at) {
    const bool deepest = options_.summary || at.depth >= static_cast<size_t>(options_.max_depth);
    const bool only_files = at.attr.nlink == 2;
    if (!ask_master_ || !(deepest || (only_files && !options_.all))) return false;
    const auto usage =
        where_->client->GetUsage(where_->caller, at.attr.inode, {.alone = one_path_ && at.depth == 0});
    if (usage.code() == StatusCode::kInterrupted) return usage.status();
    ask_master_ = usage.ok() ? !usage->counting : usage.code() != StatusCode::kNotSupported;
    if (!usage.ok() || !usage->exact) return false;  // the walk reports errors
    Add(at, {usage->bytes, usage->allocated_bytes, usage->files, usage->directories});
    return true;
  }

  Result<bool> Enter(const Visited& at) override {
    if (IsExcluded(at.path)) return false;
    const bool directory = at.attr.type == client::FileType::kDirectory;
    const bool may_recur = may_overlap_ || (!directory && at.attr.nlink > 1);
    if (may_recur && !seen_.emplace(where_->client, at.attr.inode).second) return false;
    if (directory) {
      CAIRN_ASSIGN_OR_RETURN(const bool added, AddWithoutWalk(at));
      if (added) return false;
      totals_.push_back({.directories = 1});
    } else {
      Add(at, {.bytes = at.attr.size, .allocated = at.attr.blocks_512 * 512, .files = 1});
    }
    return directory;
  }

  Status Unexamined(const Visited& at, const Status& failure) override {
    if (!IsExcluded(at.path)) context_.Fail(failure.WithContext("du: " + at.path));
    return Status::Ok();
  }

  Status Leave(const Visited& at, const Status& listed) override {
    if (EndsWalk(listed) || (at.depth == 0 && IsGone(listed))) return listed.WithContext(at.path);
    if (!listed.ok() && !IsGone(listed)) context_.Fail(listed.WithContext("du: " + at.path));
    const Total total = totals_.back();
    totals_.pop_back();
    Add(at, total);
    return Status::Ok();
  }

  void Add(const Visited& at, const Total& total) {
    Total& sum = totals_.back();
    sum.bytes += total.bytes;
    sum.allocated += total.allocated;
    sum.files += total.files;
    sum.directories += total.directories;
    const bool in_reach = !options_.summary && at.depth <= static_cast<size_t>(options_.max_depth);
    if (at.depth == 0 || (in_reach && (options_.all || total.directories > 0))) Print(at.path, total);
  }

  void Print(const std::string& path, const Total& total) {
    if (context_.json) {
      return rows_.push_back({{"path", path},
                              {"bytes", total.bytes},
                              {"allocated_bytes", total.allocated},
                              {"files", total.files},
                              {"directories", total.directories}});
    }
    const SizeScale& scale = options_.scale;
    const uint64_t bytes = options_.apparent || options_.bytes ? total.bytes : total.allocated;
    *context_.out << (options_.inodes ? scale.CountText(total.files + total.directories) : scale.Text(bytes))
                  << "\t" << Printable(path) << "\n";
  }

  Context& context_;
  const UsageOptions& options_;
  const ClusterPath* where_ = nullptr;
  bool ask_master_ = false;
  bool one_path_ = false;
  bool may_overlap_ = false;
  std::set<std::pair<const client::Client*, InodeId>> seen_;
  std::vector<Total> totals_;  // of all operands, then of each directory that the walk is in
  nlohmann::json rows_ = nlohmann::json::array();
};

struct FreeSpaceOptions {
  Operands operands;
  SizeScale scale;
  bool inodes = false;
  bool type = false;
  bool portable = false;
};

std::string FreeSpaceRow(const FreeSpaceOptions& options, const std::array<std::string, 6>& cells) {
  return fmt::format("{:<24}{} {:>10}  {:>11}  {:>11} {:>5}\n", cells[0],
                     options.type ? fmt::format(" {:<5}", cells[1]) : "", cells[2], cells[3], cells[4],
                     cells[5]);
}

uint64_t UsedOf(uint64_t total, uint64_t free) { return total - std::min(total, free); }

std::string FreeSpaceText(const FreeSpaceOptions& options, const std::string& path,
                          const client::SpaceUsage& space) {
  const auto text = [&](uint64_t n) {
    return options.inodes ? options.scale.CountText(n) : options.scale.Text(n);
  };
  const uint64_t total = options.inodes ? space.files : space.total_bytes;
  const uint64_t used = UsedOf(total, options.inodes ? space.files_free : space.free_bytes);
  const uint64_t available = options.inodes ? space.files_free : space.available_bytes;
  const uint64_t usable = used + available;
  const uint64_t percent = usable == 0 ? 0 : (used * 100 + usable - 1) / usable;
  std::string lines = FreeSpaceRow(options, {Printable(path), "cairn", text(total), text(used),
                                             text(available), fmt::format("{}%", percent)});
  if (space.trash_bytes > 0 && !options.inodes && !options.portable) {
    lines += "  of which in the trash: " + text(space.trash_bytes) + " (given back when needed)\n";
  }
  return lines;
}

void RunFreeSpace(Context& context, const FreeSpaceOptions& options) {
  nlohmann::json rows = nlohmann::json::array();
  if (!context.json) {
    *context.out << (options.inodes
                         ? FreeSpaceRow(options, {"Path", "Type", "Inodes", "IUsed", "IFree", "IUse%"})
                         : FreeSpaceRow(options, {"Path", "Type", "Size", "Used", "Available", "Use%"}));
  }
  ForEachPath(context, "df", options.operands, [&](const ClusterPath& where) -> Status {
    CAIRN_ASSIGN_OR_RETURN(const client::Entry entry, where.Resolve(true));
    CAIRN_ASSIGN_OR_RETURN(const client::SpaceUsage space, where.client->StatFs(entry.attr.inode));
    if (context.json) {
      rows.push_back({{"path", where.path},
                      {"total_bytes", space.total_bytes},
                      {"used_bytes", UsedOf(space.total_bytes, space.free_bytes)},
                      {"available_bytes", space.available_bytes},
                      {"trash_bytes", space.trash_bytes},
                      {"files", space.files},
                      {"files_free", space.files_free}});
    } else {
      *context.out << FreeSpaceText(options, where.path, space);
    }
    return Status::Ok();
  });
  if (context.json) *context.out << JsonText(rows) << "\n";
}

}  // namespace

void RegisterDuCommand(CLI::App& app, Context& context) {
  auto options = std::make_shared<UsageOptions>();
  CLI::App* du = app.add_subcommand("du", "Space that files take (one copy, KiB)");
  options->scale.AddFlags(*du);
  AddPathsToRead(*du, options->operands);
  du->add_flag("-s,--summarize", options->summary, "Only a total for each path");
  du->add_option("-d,--max-depth", options->max_depth, "Print so many levels below each path")
      ->check(CLI::Range(0, INT32_MAX));
  du->add_flag("-a,--all", options->all, "Files too");
  du->add_flag("-c,--total", options->total, "End with the total of all paths");
  du->add_flag("--apparent-size", options->apparent, "File sizes instead of allocated space");
  du->add_flag("-b,--bytes", options->bytes, "File sizes, in bytes");
  du->add_flag("--inodes", options->inodes, "Count files and directories instead");
  du->add_option("--exclude", options->excluded, "Skip what matches this pattern (repeatable)")
      ->allow_extra_args(false);
  du->add_flag("-x,--one-file-system")->description("No effect: a cluster is one file system");
  du->add_flag("--json", context.json, "Print JSON");
  du->callback([&context, options, du] {
    const Status valid = options->scale.ReadFlags(*du);
    if (!valid.ok()) return context.Report(valid.WithContext("du"));
    Sessions sessions(context);
    UsageCounter(context, *options).Run(OpenOperands(context, "du", sessions, options->operands));
  });
}

void RegisterDfCommand(CLI::App& app, Context& context) {
  auto options = std::make_shared<FreeSpaceOptions>();
  CLI::App* df = app.add_subcommand("df", "Usable space (raw space divided by the number of replicas, KiB)");
  options->scale.AddFlags(*df);
  AddPathsToRead(*df, options->operands);
  df->add_flag("-i,--inodes", options->inodes, "Inodes instead of space");
  df->add_flag("-T,--print-type", options->type, "Add a column for the file system type");
  df->add_flag("-P,--portability", options->portable, "Exactly one line per path");
  df->add_flag("--json", context.json, "Print JSON");
  df->callback([&context, options, df] {
    const Status valid = options->scale.ReadFlags(*df);
    if (!valid.ok()) return context.Report(valid.WithContext("df"));
    RunFreeSpace(context, *options);
  });
}

}  // namespace cairn::cli
