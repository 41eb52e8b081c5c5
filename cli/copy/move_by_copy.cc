#include "cli/copy/move_by_copy.h"

#include <functional>
#include <utility>

#include "cli/copy/copier.h"
#include "cli/copy/interruption.h"
#include "cli/copy/staged_file.h"
#include "cli/files/walk.h"

namespace cairn::cli {
namespace {

// Removes a tree, and stops at the first entry that fails its check.
class CheckedRemover final : public TreeVisitor {
 public:
  CheckedRemover(ClusterPath top, std::function<Status(const Visited&)> check)
      : top_(std::move(top)), check_(std::move(check)) {}

  Status Run() {
    CAIRN_ASSIGN_OR_RETURN(const auto place, top_.Parent());
    CAIRN_ASSIGN_OR_RETURN(const auto entry, top_.Resolve(false));
    return WalkTree(top_, place.parent, place.name, entry.attr, *this);
  }

 private:
  Result<bool> Enter(const Visited& at) override {
    CAIRN_RETURN_IF_ERROR(check_(at));
    if (at.attr.type == client::FileType::kDirectory) return true;
    CAIRN_RETURN_IF_ERROR(RemoveEntry(top_, at).WithContext(at.path));
    return false;
  }
  Status Leave(const Visited& at, const Status& listed) override {
    return (listed.ok() ? RemoveEntry(top_, at) : listed).WithContext(at.path);
  }

  const ClusterPath top_;
  const std::function<Status(const Visited&)> check_;
};

Status CopyEverything(Context& context, Tree& tree, const std::string& from, const std::string& to) {
  const int earlier = std::exchange(context.exit_code, kExitOk);
  Progress progress(context, /*quiet=*/true, "copied");
  const bool copied =
      Copier(context, {.recursive = true, .preserve = kPreserveAll}, tree, tree, progress).Run(from, to);
  const bool failed = std::exchange(context.exit_code, earlier) != kExitOk;
  CAIRN_RETURN_IF_ERROR(CheckInterrupted());
  if (!copied || failed)
    return {StatusCode::kIoError, from + " was not moved: copying it to the other volume failed"};
  return Status::Ok();
}

Status CheckWasCopied(const Visited& original, const ClusterPath& copy) {
  const auto found = copy.Resolve(false);
  if (!found.ok() && !LeadsNowhere(found.code())) return found.status();
  if (found.ok() && found->attr.type == original.attr.type &&
      (found->attr.mode & 0777) == (original.attr.mode & 0777) &&
      (original.attr.type != client::FileType::kRegular ||
       (found->attr.size == original.attr.size && found->attr.mtime == original.attr.mtime))) {
    if (original.attr.type != client::FileType::kRegular) return Status::Ok();
    // The master also knows of losses that this client has no record of.
    return copy.client->ReportRollbacks(copy.caller, found->attr.inode)
        .WithContext("the rest of the source stays");
  }
  return {StatusCode::kBusy,
          original.path + " differs from " + copy.path + ", so the rest of the source stays; compare them"};
}

}  // namespace

Status MoveByCopy(Context& context, const ClusterPath& source, const ClusterPath& target,
                  IfExists if_exists) {
  const client::InterruptScope scope(CopyInterrupted);
  const auto tree = MakeClusterTree(source.client);
  const std::string from = WithoutTrailingSlashes(source.path);
  const std::string to = WithoutTrailingSlashes(target.path);
  const std::string temporary = TemporaryName(to);
  Status status = CopyEverything(context, *tree, from, temporary);
  // The source must not go before its copy would survive a power cut.
  if (status.ok()) status = tree->Sync(temporary).WithContext(from + " was not moved");
  if (status.ok()) status = tree->Rename(temporary, to, if_exists);
  if (!status.ok()) {
    const Status removed =
        CheckedRemover(target.At(temporary), [](const Visited&) { return Status::Ok(); }).Run();
    return removed.ok() || IsGone(removed) ? status : status.WithContext("leaving " + temporary + " behind");
  }
  const auto check = [&](const Visited& at) {
    return CheckWasCopied(at, target.At(to + at.path.substr(from.size())));
  };
  return CheckedRemover(source.At(from), check).Run().WithContext("after copying to " + to);
}

}  // namespace cairn::cli
