// rm, with the results of GNU rm.
#include <CLI/CLI.hpp>
#include <memory>
#include <ostream>

#include "cli/core/format.h"
#include "cli/files/files.h"
#include "cli/files/operands.h"
#include "cli/files/overlapped_calls.h"
#include "cli/files/walk.h"
#include "common/input_text.h"

namespace cairn::cli {
namespace {

struct RemoveOptions {
  Operands operands;
  bool recursive = false;
  bool empty_directories = false;
  bool force = false;
  bool interactive = false;
  bool never_ask = false;
  bool verbose = false;
};

// Removes one operand. An error is reported, and the rest is still removed.
class Remover final : public TreeVisitor {
 public:
  Remover(Context& context, const RemoveOptions& options, const ClusterPath& where)
      : context_(context),
        options_(options),
        where_(where),
        protect_(!options.force && !options.never_ask && UserIsPresent(context)) {}

  Status Run() {
    const auto entry = where_.Resolve(false);
    if (!entry.ok()) return options_.force && NamesNothing(entry.code()) ? Status::Ok() : entry.status();
    if (entry->attr.inode == kRootInode) {
      return {StatusCode::kInvalidArgument, "the root directory cannot be removed"};
    }
    // GNU rm empties the target of "link/". Scripts written for the first release mean the link.
    if (options_.recursive && where_.path.ends_with('/')) {
      const ClusterPath link = where_.At(WithoutTrailingSlashes(where_.path));
      if (const auto own = link.Resolve(false); own.ok() && own->attr.type == client::FileType::kSymlink)
        return Remover(context_, options_, link).Run();
    }
    CAIRN_ASSIGN_OR_RETURN(const auto place, where_.Parent());
    if (entry->attr.type == client::FileType::kDirectory && !options_.recursive) {
      if (!options_.empty_directories) {
        return {StatusCode::kIsDirectory, where_.path + ": is a directory (use -r)"};
      }
      const auto empty = IsEmptyDirectory(where_, entry->attr.inode);
      if (!empty.ok()) return AtPath(empty.status(), where_.path);
      if (!*empty) return {StatusCode::kNotEmpty, where_.path + ": directory not empty (use -r)"};
    }
    const Status walked = WalkTree(where_, place.parent, place.name, entry->attr, *this,
                                   protect_ ? WalkDetail::kPrefetch : WalkDetail::kNames);
    const Status drained = calls_.Drain();
    return walked.ok() ? drained : walked;
  }

 private:
  bool NamesNothing(StatusCode code) const {
    if (code == StatusCode::kNotFound || code == StatusCode::kNotDirectory) return true;
    // "link/" for a symbolic link that cannot be followed.
    return LeadsNowhere(code) && where_.At(WithoutTrailingSlashes(where_.path)).Resolve(false).ok();
  }

  Result<bool> Enter(const Visited& at) override {
    if (at.attr.type != client::FileType::kDirectory || !options_.recursive) {
      CAIRN_RETURN_IF_ERROR(Remove(at, Status::Ok()));
      return false;
    }
    if (!options_.interactive && !protect_) return true;
    const auto empty = IsEmptyDirectory(where_, at.attr.inode);
    return (empty.ok() && *empty) || Permitted("descend into", at);
  }

  Status Leave(const Visited& at, const Status& listed) override {
    CAIRN_RETURN_IF_ERROR(calls_.Drain());
    if (at.depth >= kept_levels_) return Remove(at, listed);
    kept_levels_ = at.depth;
    if (!listed.ok()) context_.Fail(listed.WithContext("rm: " + at.path));
    return Status::Ok();
  }

  // A directory that could not be listed may be empty, so it is tried too.
  Status Remove(const Visited& at, const Status& listed) {
    if (!Permitted("remove", at)) return Status::Ok();
    const auto remove = [this, path = at.path, name = at.name, attr = at.attr, parent = at.parent,
                         depth = at.depth] { return RemoveEntry(where_, {path, name, attr, parent, depth}); };
    CAIRN_RETURN_IF_ERROR(
        calls_.Start(remove, std::bind_front(&Remover::Removed, this, at.path, at.depth, listed)));
    return options_.interactive ? calls_.Drain() : Status::Ok();
  }

  Status Removed(const std::string& path, size_t depth, const Status& listed, const Status& status) {
    // Without a master or a quorum, every further entry would wait for its own timeout.
    if (status.code() == StatusCode::kInterrupted || status.code() == StatusCode::kUnavailable ||
        status.code() == StatusCode::kTimeout || status.code() == StatusCode::kNoQuorum) {
      return status.WithContext(path);
    }
    if (status.ok()) {
      if (options_.verbose) *context_.out << "removed " << Printable(path) << "\n";
    } else if (!options_.force || !(IsGone(status) || status.code() == StatusCode::kNotDirectory)) {
      context_.Fail(AtPath(listed.ok() ? status : listed, path).WithContext("rm"));
      kept_levels_ = std::max(kept_levels_, depth);
    }
    return Status::Ok();
  }

  bool Permitted(const std::string& action, const Visited& at) {
    const bool is_protected = protect_ && IsWriteProtected(where_, at.attr);
    if (!is_protected && !options_.interactive) return true;
    const std::string kind = std::string(is_protected ? "write-protected " : "") + TypeName(at.attr.type);
    if (UserAgrees(context_, "rm: " + action + " " + kind + " " + at.path)) return true;
    kept_levels_ = at.depth;
    return false;
  }

  Context& context_;
  const RemoveOptions& options_;
  const ClusterPath& where_;
  const bool protect_;      // ask before removing what is write-protected
  size_t kept_levels_ = 0;  // so many directories of the current path hold something that stays
  OverlappedCalls calls_;
};

std::string InteractiveSwitch(const std::string& when) {
  if (when == "true" || when == "always" || when == "yes") return "true";
  if (when == "false" || when == "never" || when == "no" || when == "none") return "false";
  throw CLI::ValidationError(QuoteInput(when) + " is not supported; write always or never");
}

}  // namespace

void RegisterRemoveCommand(CLI::App& app, Context& context) {
  auto options = std::make_shared<RemoveOptions>();
  CLI::App* rm =
      app.add_subcommand("rm", "Remove files; each is gone once a quorum of its replicas confirmed");
  AddPathsToChange(*rm, options->operands);
  rm->add_flag("-r,-R,--recursive", options->recursive, "Directories and what is in them");
  rm->add_flag("-d", options->empty_directories, "Empty directories too");
  rm->add_flag("-f,--force", options->force, "No error for what is not there, and no questions");
  rm->add_flag("-i,--interactive", options->interactive, "Ask before each removal")
      ->transform(InteractiveSwitch);
  rm->add_flag("-v,--verbose", options->verbose, "Say what was removed");
  rm->callback([&context, options, rm] {
    const std::string_view last = LastFlag(*rm, {"-f", "-i"});
    options->force = last == "-f";
    options->interactive = last == "-i";
    options->never_ask = rm->count("-i") != 0 && !options->interactive;
    if (options->force) std::erase(options->operands.arguments, "");
    if (options->operands.arguments.empty() && !options->force) {
      return context.FailWith(kExitUsage, "rm: a path is needed");
    }
    bool gave_up = false;
    ForEachPath(context, "rm", options->operands, [&](const ClusterPath& where) {
      if (gave_up) return Status::Ok();
      Status status = Remover(context, *options, where).Run();
      gave_up = options->recursive && status.code() == StatusCode::kNoQuorum;
      return gave_up ? Status(status.code(), status.message() + "; nothing more is tried") : status;
    });
  });
}

}  // namespace cairn::cli
