// find: applies an expression (find_expression.h) to trees of the cluster.
#include <CLI/CLI.hpp>
#include <algorithm>
#include <ctime>
#include <memory>
#include <optional>
#include <ostream>

#include "cli/core/find_expression.h"
#include "cli/core/format.h"
#include "cli/core/json_text.h"
#include "cli/files/entry_text.h"
#include "cli/files/files.h"
#include "cli/files/operands.h"
#include "cli/files/overlapped_calls.h"
#include "cli/files/walk.h"

namespace cairn::cli {
namespace {

constexpr char kFindHelp[] = R"(PATH ... (default: /), then an expression as for find(1).
Tests: -name -iname -path -ipath -type -size -empty -mtime -atime -ctime
-mmin -amin -cmin -newer -user -group -uid -gid -perm -links -inum
Operators: ! -a -o ( )    Walk: -maxdepth -mindepth -depth -prune -quit
Actions: -print -print0 -ls -delete)";

struct FindOptions {
  Operands operands;  // the expression too
  std::string name;
  std::string type;
  int max_depth = -1;
  bool print0 = false;
};

class Finder final : TreeVisitor, FindCandidate {
 public:
  Finder(Context& context, const FindExpression& expression, char terminator)
      : context_(context), expression_(expression), terminator_(terminator) {}

  Status Search(const ClusterPath& where) {
    if (quit_) return Status::Ok();
    where_ = &where;
    CAIRN_ASSIGN_OR_RETURN(const client::Entry top, where.Resolve(false));
    const WalkDetail detail =
        expression_.may_stat || context_.json ? WalkDetail::kPrefetch : WalkDetail::kNames;
    const Status walked = WalkTree(where, InodeId(), BaseName(where.path), top.attr, *this, detail);
    CAIRN_RETURN_IF_ERROR(unlinks_.Drain());
    return quit_ ? Status::Ok() : walked;
  }

  void Finish() {
    if (context_.json) *context_.out << JsonText(rows_) << "\n";
  }

 private:
  struct Current {
    const Visited* at = nullptr;
    std::optional<client::Attributes> attr = {};
    Status unread = {};   // why there are no attributes
    Status unknown = {};  // why a test could not be decided
    bool pruned = false;
  };

  Result<bool> Enter(const Visited& at) override {
    const bool descend = at.attr.type == client::FileType::kDirectory && at.depth < expression_.max_depth;
    current_ = {.at = &at};
    if (descend && expression_.contents_first) {
      // -delete changes a directory's times before the directory is tested.
      if (expression_.may_stat) Stat();
      if (EndsWalk(current_.unread)) return current_.unread.WithContext(at.path);
      entered_.resize(at.depth);
      entered_.push_back({.attr = current_.attr, .unread = current_.unread});
      return true;
    }
    CAIRN_RETURN_IF_ERROR(Evaluate());
    // An undecided test may have been meant to prune it.
    return descend && !current_.pruned && current_.unknown.ok();
  }

  Status Leave(const Visited& at, const Status& listed) override {
    CAIRN_RETURN_IF_ERROR(Tolerate(at, listed));
    if (!expression_.contents_first) return Status::Ok();
    CAIRN_RETURN_IF_ERROR(unlinks_.Drain());
    current_ = entered_[at.depth];
    current_.at = &at;
    return Evaluate();
  }

  Status Evaluate() {
    if (current_.at->depth < expression_.min_depth) return Status::Ok();
    if (expression_.evaluate(*this) && !expression_.has_action) Perform(FindAction::kPrint);
    quit_ |= context_.out->fail();  // as in `cairn find | head`
    if (quit_) return {StatusCode::kCancelled, "quit"};
    return Tolerate(*current_.at, current_.unknown);
  }

  // The search continues past files that vanish or cannot be read.
  Status Tolerate(const Visited& at, const Status& status) {
    if (status.ok() || (at.depth > 0 && IsGone(status))) return Status::Ok();
    if (EndsWalk(status)) return status.WithContext(at.path);
    context_.Fail(status.WithContext("find: " + at.path));
    return Status::Ok();
  }

  const std::string& path() const override { return current_.at->path; }
  const std::string& name() const override { return current_.at->name; }
  client::FileType type() const override { return current_.at->attr.type; }

  const client::Attributes* Stat() override {
    if (current_.at->depth == 0) return &current_.at->attr;
    if (!current_.attr && current_.unread.ok()) {
      const auto entry = where_->client->Lookup(where_->caller, current_.at->parent, name());
      current_.unread = entry.status();
      if (entry.ok()) current_.attr = entry->attr;
    }
    if (current_.unknown.ok()) current_.unknown = current_.unread;
    return current_.attr ? &*current_.attr : nullptr;
  }

  bool IsEmpty() override {
    if (type() != client::FileType::kDirectory && type() != client::FileType::kRegular) return false;
    const client::Attributes* attr = Stat();
    if (attr == nullptr) return false;
    if (type() == client::FileType::kRegular) return attr->size == 0;
    const auto empty = IsEmptyDirectory(*where_, attr->inode);
    if (!empty.ok()) current_.unknown = empty.status();
    return empty.ok() && *empty;
  }

  bool Perform(FindAction action) override {
    // `! -mtime -7 -delete` must spare a file whose time could not be read.
    if (quit_ || !current_.unknown.ok()) return false;
    if (action == FindAction::kDelete) return Delete();
    if (action == FindAction::kPrune) {
      current_.pruned = true;
    } else if (action == FindAction::kQuit) {
      quit_ = true;
    } else {
      Print(action);
    }
    return true;
  }

  bool Delete() {
    // Removing one of several names changes what -links and -ctime see under the others.
    const bool linked = expression_.may_stat && (Stat() == nullptr || Stat()->nlink > 1);
    if (!expression_.deletes_last || linked || current_.at->depth == 0 ||
        type() == client::FileType::kDirectory)
      return Report(path(), RemoveEntry(*where_, *current_.at));
    const auto unlink = [where = where_, parent = current_.at->parent, name = name()] {
      return where->client->Unlink(where->caller, parent, name);
    };
    const auto done = [this, path = path()](const Status& removed) {
      Report(path, removed);
      return Status::Ok();
    };
    return unlinks_.Start(unlink, done).ok();
  }

  bool Report(const std::string& path, const Status& removed) {
    quit_ |= removed.code() == StatusCode::kUnavailable || removed.code() == StatusCode::kTimeout;
    if (!removed.ok()) context_.Fail(AtPath(removed, path).WithContext("find"));
    return removed.ok();
  }

  std::string ReadTarget(InodeId link) {
    const auto target = where_->client->ReadLink(where_->caller, link);
    current_.unknown = target.status();
    return target.ok() ? *target : "?";
  }

  void Print(FindAction action) {
    std::ostream& out = *context_.out;
    if (!context_.json && action != FindAction::kList) {
      out << (context_.out_is_terminal ? Printable(path()) : path())
          << (action == FindAction::kPrint0 ? '\0' : terminator_);
      return;
    }
    const client::Attributes* attr = Stat();
    if (attr == nullptr) return;
    if (context_.json) return rows_.push_back(EntryJson(path(), *attr));
    const std::string target = attr->type == client::FileType::kSymlink ? ReadTarget(attr->inode) : "";
    out << EntryColumns(*attr, {.inode = true, .blocks = true, .details = true}) << Printable(path())
        << (target.empty() ? "" : " -> ") << Printable(target) << "\n";
  }

  Context& context_;
  const FindExpression& expression_;
  const char terminator_;
  const ClusterPath* where_ = nullptr;
  Current current_;
  std::vector<Current> entered_;  // by depth, when contents come first
  bool quit_ = false;
  OverlappedCalls unlinks_;
  nlohmann::json rows_ = nlohmann::json::array();
};

// Leaves only the paths in the operands. The long options become tests in front of the expression.
std::vector<std::string> TakeFindExpression(FindOptions& options, const CLI::App& command) {
  std::vector<std::string> words;
  if (!options.name.empty()) words.insert(words.end(), {"-name", options.name});
  if (command.count("--type") > 0) words.insert(words.end(), {"-type", options.type});
  if (options.max_depth >= 0) words.insert(words.end(), {"-maxdepth", std::to_string(options.max_depth)});
  std::vector<std::string>& arguments = options.operands.arguments;
  const auto start = std::ranges::find_if(
      arguments, [](const std::string& word) { return word.starts_with('-') || word == "!" || word == "("; });
  const bool both = !words.empty() && start != arguments.end();
  if (both) words.emplace_back("(");
  words.insert(words.end(), start, arguments.end());
  if (both) words.emplace_back(")");
  arguments.erase(start, arguments.end());
  return words;
}

void RunFind(Context& context, FindOptions options, const CLI::App& command) {
  Sessions sessions(context);
  timespec now{};
  clock_gettime(CLOCK_REALTIME, &now);
  const auto modification_time = [&](const std::string& argument) -> Result<client::TimeSpec> {
    CAIRN_ASSIGN_OR_RETURN(const ClusterPath where, OpenClusterPath(sessions, argument));
    CAIRN_ASSIGN_OR_RETURN(const client::Entry entry, where.Resolve(false));
    return entry.attr.mtime;
  };
  const auto expression =
      ParseFindExpression(TakeFindExpression(options, command),
                          {{now.tv_sec, static_cast<uint32_t>(now.tv_nsec)}, modification_time});
  if (!expression.ok()) return context.Report(expression.status().WithContext("find"));
  options.operands.reading = false;  // its output often goes on to a command that removes
  if (expression->deletes && command.count("--name") > 0 && options.name.empty()) {
    return context.FailWith(kExitUsage, "find: with an empty --name, -delete would remove everything");
  }
  if (options.operands.arguments.empty()) {
    if (expression->deletes) return context.FailWith(kExitUsage, "find: -delete needs a path to start from");
    options.operands.arguments = {"/"};
  }
  options.operands.brackets_alone |= !expression->deletes;
  Finder finder(context, *expression, options.print0 ? '\0' : '\n');
  ForEachPath(context, "find", OpenOperands(context, "find", sessions, options.operands),
              [&](const ClusterPath& where) { return finder.Search(where); });
  finder.Finish();
}

}  // namespace

void RegisterFindCommand(CLI::App& app, Context& context) {
  auto options = std::make_shared<FindOptions>();
  CLI::App* find = app.add_subcommand("find", "Search directory trees");
  AddPathsToChange(*find, options->operands)->description(kFindHelp);
  find->add_option("--name", options->name, "Shell pattern that the name must match");
  find->add_option("--type", options->type,
                   "f file, d directory, l symlink, p fifo, s socket, b or c device");
  find->add_option("--max-depth", options->max_depth, "Levels to go down")->check(CLI::Range(0, INT32_MAX));
  find->add_flag("--print0", options->print0, "End each name with a NUL");
  find->add_flag("--json", context.json, "Print JSON");
  find->callback([&context, options, find] { RunFind(context, *options, *find); });
}

}  // namespace cairn::cli
