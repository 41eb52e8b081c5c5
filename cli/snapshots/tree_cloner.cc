#include "cli/snapshots/tree_cloner.h"

#include <utility>

#include "cli/copy/interruption.h"
#include "cli/copy/metadata.h"

namespace cairn::cli {
namespace {

constexpr int kQueuedClones = 1024;
// Each file waits for a sync of the master's log, which concurrent requests share.
constexpr int kCloneThreads = 16;

// The umask or a default ACL may have taken away what the owner needs in order to fill it.
Result<InodeId> EnsureOwnerMode(Tree& tree, const std::string& path, uint32_t mode) {
  CAIRN_ASSIGN_OR_RETURN(const Info made, tree.Stat(path, false));
  if ((made.attr.mode & mode) != mode) CAIRN_RETURN_IF_ERROR(SetMode(tree, path, made.attr.mode | mode));
  return made.attr.inode;
}

}  // namespace

TreeCloner::TreeCloner(Tree& tree, ClusterPath source, std::string destination, Progress& progress)
    : tree_(tree), source_(std::move(source)), destination_(std::move(destination)), progress_(progress) {}

Status TreeCloner::Run() {
  CAIRN_ASSIGN_OR_RETURN(const Info top, tree_.Stat(source_.path, false));
  TreeWalk({.threads = kCloneThreads,
            .queued = kQueuedClones,
            .failed = [this](const Status& status) { Fail(status); },
            .stopped = [this] { return !Outcome().ok(); },
            .listed = [this] { progress_.ExpectedIsComplete(); }})
      .Run([&](TreeWalk::Directory& all) { return Add(all, {source_.path, destination_, top}); });
  return Outcome();
}

void TreeCloner::Fail(const Status& status) {
  const MutexLock lock(mu_);
  if (failure_.ok()) failure_ = status;
}

Status TreeCloner::Outcome() {
  const MutexLock lock(mu_);
  return failure_.ok() ? CheckInterrupted() : failure_;
}

Status TreeCloner::Add(TreeWalk::Directory& parent, const CopyTask& task) {
  const client::Attributes& attr = task.info.attr;
  if (IsDirectoryInfo(task.info)) {
    parent.Descend([this, task](TreeWalk::Directory& directory) { return Fill(directory, task); });
    return Status::Ok();
  }
  if (const auto seen = linked_.find(attr.inode); seen != linked_.end()) {
    const DeferInterrupt defer(DeferInterrupt::kForOneRequest);
    CAIRN_RETURN_IF_ERROR(tree_.MakeLink(seen->second.first_clone, task.destination));
    if (--seen->second.names_left == 0) linked_.erase(seen);
    return Status::Ok();
  }
  if (attr.nlink > 1) {  // made here, so that it exists for its other names
    CAIRN_RETURN_IF_ERROR(MakeLeaf(task));
    linked_[attr.inode] = {task.destination, attr.nlink - 1};
  }
  progress_.ExpectMore(1, attr.size);
  parent.Do([this, task] {
    if (task.info.attr.nlink <= 1) CAIRN_RETURN_IF_ERROR(MakeLeaf(task));
    return FinishLeaf(task);
  });
  return Status::Ok();
}

Status TreeCloner::Fill(TreeWalk::Directory& directory, const CopyTask& task) {
  if (task.info.attr.inode == top_) return {StatusCode::kBusy, "the destination was moved into the source"};
  {
    const DeferInterrupt defer(DeferInterrupt::kForOneRequest);  // the cleanup must not overtake the request
    CAIRN_RETURN_IF_ERROR(tree_.MakeDirectory(task.destination, 0700));
    CAIRN_ASSIGN_OR_RETURN(const InodeId made, EnsureOwnerMode(tree_, task.destination, 0700));
    if (!top_) top_ = made;
  }
  directory.Finally([this, task] { return CopyMetadata(task); });
  return directory.List(tree_, task.source, nullptr, [&](const std::string& name, const Info& info) {
    Fail(Add(directory, {JoinPath(task.source, name), JoinPath(task.destination, name), info}));
  });
}

Status TreeCloner::MakeLeaf(const CopyTask& task) const {
  const client::Attributes& attr = task.info.attr;
  const DeferInterrupt defer(DeferInterrupt::kForOneRequest);
  // Regular files too: Create would take a write lease and place a first chunk.
  if (attr.type != client::FileType::kSymlink)
    return tree_.MakeNode(task.destination, attr.type, 0600, attr.rdev);
  CAIRN_ASSIGN_OR_RETURN(const std::string target, tree_.ReadLink(task.source));
  return tree_.MakeSymlink(task.destination, target);
}

Status TreeCloner::FinishLeaf(const CopyTask& task) const {
  const DeferInterrupt defer(DeferInterrupt::kForOneRequest);
  if (task.info.attr.type == client::FileType::kRegular) CAIRN_RETURN_IF_ERROR(ShareChunks(task));
  progress_.AddFile();
  progress_.AddBytes(task.info.attr.size);
  return CopyMetadata(task);
}

Status TreeCloner::ShareChunks(const CopyTask& task) const {
  CAIRN_ASSIGN_OR_RETURN(const InodeId target, EnsureOwnerMode(tree_, task.destination, 0600));
  const Status status = cli::ShareChunks(*source_.client, source_.caller, task.info.attr.inode, target);
  return status.ok() ? status : AtPath(status, task.source);
}

Status TreeCloner::CopyMetadata(const CopyTask& task) const {
  return PreserveMetadata(tree_, task.source, task.info.attr, tree_, task.destination, kPreserveAll);
}

}  // namespace cairn::cli
