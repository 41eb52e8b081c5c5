#include "cli/snapshots/tree_cloner.h"

#include <algorithm>
#include <atomic>
#include <thread>
#include <utility>

#include "cli/copy/interruption.h"
#include "cli/copy/metadata.h"
#include "proto/cairn/snapshot_ops.pb.h"

namespace cairn::cli {
namespace {

constexpr size_t kCloneBatch = 1024;
// Each file waits for a sync of the master's log, which concurrent requests share.
constexpr size_t kCloneThreads = 16;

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
  CAIRN_ASSIGN_OR_RETURN(const client::Entry top, source_.Resolve(false));
  CAIRN_RETURN_IF_ERROR(WalkTree(source_, InodeId(), BaseName(source_.path), top.attr, *this));
  progress_.ExpectedIsComplete();
  return FinishBatch();
}

Result<bool> TreeCloner::Enter(const Visited& at) {
  Item item = ItemAt(at);
  if (at.attr.type != client::FileType::kDirectory) {
    AddLeaf(std::move(item));
    CAIRN_RETURN_IF_ERROR(FinishFullBatch());
    return false;
  }
  if (at.attr.inode == top_) return Status(StatusCode::kBusy, "the destination was moved into the source");
  const DeferInterrupt defer(DeferInterrupt::kForOneRequest);  // the cleanup must not overtake the request
  CAIRN_RETURN_IF_ERROR(tree_.MakeDirectory(item.destination, 0700));
  CAIRN_ASSIGN_OR_RETURN(const InodeId made, EnsureOwnerMode(tree_, item.destination, 0700));
  if (at.depth == 0) top_ = made;
  return true;
}

Status TreeCloner::Leave(const Visited& at, const Status& listed) {
  if (!listed.ok()) return AtPath(listed, at.path);
  directories_.push_back(ItemAt(at));
  return FinishFullBatch();
}

TreeCloner::Item TreeCloner::ItemAt(const Visited& at) const {
  return {at.path, destination_ + at.path.substr(source_.path.size()), at.attr};
}

void TreeCloner::AddLeaf(Item item) {
  if (const auto seen = linked_.find(item.attr.inode); seen != linked_.end()) {
    item.source = seen->second.first_clone;
    links_.push_back(std::move(item));
    if (--seen->second.names_left == 0) linked_.erase(seen);
    return;
  }
  if (item.attr.nlink > 1) linked_[item.attr.inode] = {item.destination, item.attr.nlink - 1};
  progress_.ExpectMore(1, item.attr.size);
  leaves_.push_back(std::move(item));
}

Status TreeCloner::FinishFullBatch() {
  return leaves_.size() + links_.size() + directories_.size() < kCloneBatch ? Status::Ok() : FinishBatch();
}

Status TreeCloner::FinishBatch() {
  CAIRN_RETURN_IF_ERROR(CloneLeaves());
  leaves_.clear();
  for (const Item& link : std::exchange(links_, {}))
    CAIRN_RETURN_IF_ERROR(tree_.MakeLink(link.source, link.destination));
  for (const Item& directory : std::exchange(directories_, {}))
    CAIRN_RETURN_IF_ERROR(CopyMetadata(directory));
  return Status::Ok();
}

Status TreeCloner::CloneLeaves() const {
  std::atomic<size_t> next{0};
  const auto work = [&](Status* outcome) {
    const client::InterruptScope scope(CopyInterrupted);
    for (size_t i = next++; i < leaves_.size(); i = next++) {
      *outcome = CloneLeaf(leaves_[i]);
      if (!outcome->ok()) next = leaves_.size();
    }
  };
  std::vector<Status> outcomes(std::min(kCloneThreads, leaves_.size()));
  std::vector<std::thread> threads;
  threads.reserve(outcomes.size());
  for (Status& outcome : outcomes) threads.emplace_back(work, &outcome);
  for (std::thread& thread : threads) thread.join();
  for (const Status& outcome : outcomes) CAIRN_RETURN_IF_ERROR(outcome);
  return Status::Ok();
}

Status TreeCloner::CloneLeaf(const Item& item) const {
  CAIRN_RETURN_IF_ERROR(CheckInterrupted());
  const DeferInterrupt defer(DeferInterrupt::kForOneRequest);
  if (item.attr.type == client::FileType::kSymlink) {
    CAIRN_ASSIGN_OR_RETURN(const std::string target, tree_.ReadLink(item.source));
    CAIRN_RETURN_IF_ERROR(tree_.MakeSymlink(item.destination, target));
  } else {
    // Regular files too: Create would take a write lease and place a first chunk.
    CAIRN_RETURN_IF_ERROR(tree_.MakeNode(item.destination, item.attr.type, 0600, item.attr.rdev));
  }
  if (item.attr.type == client::FileType::kRegular) CAIRN_RETURN_IF_ERROR(ShareChunks(item));
  progress_.AddFile();
  progress_.AddBytes(item.attr.size);
  return CopyMetadata(item);
}

Status TreeCloner::ShareChunks(const Item& item) const {
  CAIRN_ASSIGN_OR_RETURN(const InodeId target, EnsureOwnerMode(tree_, item.destination, 0600));
  proto::SnapshotRequest request;
  request.mutable_clone()->set_source(item.attr.inode.value());
  request.mutable_clone()->set_target(target.value());
  for (proto::SnapshotReply reply;;) {
    const Status status = source_.client->SnapshotCall(source_.caller, request, &reply);
    if (!status.ok()) return AtPath(status, item.source);
    if (!reply.unfinished()) return Status::Ok();
    CAIRN_RETURN_IF_ERROR(CheckInterrupted());
  }
}

Status TreeCloner::CopyMetadata(const Item& item) const {
  return PreserveMetadata(tree_, item.source, item.attr, tree_, item.destination, kPreserveAll);
}

}  // namespace cairn::cli
