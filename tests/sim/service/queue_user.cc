#include "tests/sim/service/queue_user.h"

#include <fmt/format.h>

#include <algorithm>
#include <ranges>

#include "tests/sim/service/cells.h"

namespace cairn::sim::service {
namespace {

using client::FileType;

constexpr size_t kBursts = 24;
constexpr size_t kMostQueuedBytes = 12'000;

std::string DirectoryPart(const std::string& path) { return path.substr(0, path.rfind('/')); }
std::string LastPart(const std::string& path) { return path.substr(path.rfind('/') + 1); }

template <typename Tree>
typename Tree::mapped_type NodeAt(const Tree& tree, const std::string& path) {
  const auto found = tree.find(path);
  return found == tree.end() ? typename Tree::mapped_type() : found->second;
}

template <typename Tree>
Tree Without(Tree tree, const std::set<std::string>& paths) {
  for (const std::string& path : paths) tree.erase(path);
  return tree;
}

template <typename Tree>
std::string TreeText(const Tree& tree) {
  std::string text;
  for (const auto& [path, node] : tree)
    text += fmt::format(" {}={}:{:o}", path, node.inode.value(), node.mode);
  return text;
}

// Few names, so that they are used again. Those of directories begin with 'd'.
template <typename Tree>
std::string AnyPath(World& world, const Tree& tree, bool directory) {
  std::vector<std::string> parents;
  for (const auto& [path, node] : tree) {
    if (node.type == FileType::kDirectory && !(directory && path.size() > 3)) parents.push_back(path);
  }
  return fmt::format("{}/{}{}", parents[world.Random(parents.size())], directory ? 'd' : 'f',
                     world.Random(directory ? 2 : 3));
}

}  // namespace

Status QueueUser::Prepare(const App& app) {
  CAIRN_ASSIGN_OR_RETURN(const client::Entry all,
                         app.client.Mkdir(app.caller, site_.directory, "bursts", 0755));
  for (size_t i = 0; i < kBursts; ++i) {
    const std::string name = fmt::format("burst{}", i);
    CAIRN_ASSIGN_OR_RETURN(const client::Entry top, app.client.Mkdir(app.caller, all.attr.inode, name, 0755));
    bursts_.push_back({.name = name, .calls = {{{{"", {top.attr.inode, 0755, FileType::kDirectory}}}}}});
  }
  return Status::Ok();
}

void QueueUser::Step(const App& app) {
  World& world = site_.world;
  if (begun_ < kBursts && world.Chance(app.queues ? 500 : 30)) return Run(app, bursts_[begun_++]);
  if (begun_ == 0) return;
  Burst& burst = bursts_[begun_ - 1 - world.Random(std::min<size_t>(begun_, world.Chance(700) ? 2 : 8))];
  if (burst.writer == &app.process) return;
  if ((burst.ended || burst.writer->died != kNever) && world.Chance(600))
    return void(site_.Note(app, "audit of " + burst.name, Audit(app, burst)));
  LookAt(app, burst);
}

void QueueUser::Run(const App& app, Burst& burst) {
  World& world = site_.world;
  burst.writer = &app.process;
  burst.began = site_.timeline.Now();
  const uint64_t discards = app.client.Stats().changes_discarded;
  const auto discarded = [&] { return app.client.Stats().changes_discarded != discards; };
  const int pause_permille = world.Chance(500) ? 100 : 500;
  // After a discard the program would build on changes that are gone, so it stops.
  for (int64_t left = world.Between(5, 50); left > 0 && !discarded(); --left) {
    Call call{.after = burst.calls.back().after, .began = site_.timeline.Now()};
    if (!Change(app, burst, call).ok() || discarded()) break;
    call.ended = site_.timeline.Now();
    burst.calls.push_back(std::move(call));
    burst.doubtful.clear();
    if (app.client.Stats().queued_changes > 1) world.Mark("several changes were queued");
    if (world.Chance(30) && app.client.FsyncInode(burst.calls[0].after[""].inode).ok() && !discarded())
      burst.synced = burst.calls.size() - 1;
    if (world.Chance(pause_permille)) site_.Pause(world.Chance(30) ? 1'500 : 60);
  }
  if (discarded()) world.Mark("queued changes were discarded");
  if (const std::string why = app.client.Stats().discard_reason;
      discarded() && why.find("quota") == std::string::npos)
    site_.Note(app, burst.name, {StatusCode::kIoError, why});
  burst.ended = true;
}

Status QueueUser::Change(const App& app, Burst& burst, Call& call) {
  World& world = site_.world;
  Tree& tree = call.after;
  const std::string path = AnyPath(world, tree, world.Chance(250));
  const std::string name = LastPart(path);
  const InodeId parent = tree.at(DirectoryPart(path)).inode;
  const Node node = NodeAt(tree, path);
  const bool directory = name[0] == 'd';
  const auto next = tree.upper_bound(path);
  const bool empty = next == tree.end() || !next->first.starts_with(path + "/");
  const auto noted = [&](const std::string& what, const Status& status) {
    const std::string text = fmt::format("{} #{}: {} {}", burst.name, burst.calls.size(), what, path);
    if (!tight_ || status.code() != StatusCode::kIoError) site_.Note(app, text, status);
    const bool wrong = status.code() == StatusCode::kNotFound || status.code() == StatusCode::kAlreadyExists;
    if (wrong && !site_.errors_allowed && !tight_) site_.Require(text, status.ToString());
    return status;
  };
  const auto made = [&](const Result<client::Entry>& entry) {
    if (entry.ok()) tree[path] = {entry->attr.inode, entry->attr.mode, entry->attr.type};
    return entry.status();
  };
  burst.doubtful = {path};
  if (!node.inode && directory) return noted("mkdir", made(app.client.Mkdir(app.caller, parent, name, 0755)));
  if (!node.inode && world.Chance(150))
    return noted("symlink", made(app.client.Symlink(app.caller, parent, name, "target")));
  if (!node.inode) return noted("create", MakeFile(app, burst, call, path));
  if (!empty || (node.type != FileType::kSymlink && world.Chance(150))) {
    for (const Call& earlier : burst.calls) {  // after a discard, the inode has an earlier name
      for (const auto& [name_then, then] : earlier.after) {
        if (then.inode == node.inode) burst.doubtful.insert(name_then);
      }
    }
    // It takes a right away, since any mount may hold back a mode that only adds some.
    const client::SetAttributes change{.mode =
                                           directory ? 0700 | (burst.calls.size() & 077) : node.mode ^ 0005};
    return noted("chmod", made(app.client.SetAttr(app.caller, node.inode, change)));
  }
  call.follows_closes = true;
  tree.erase(path);
  if (directory) return noted("rmdir", app.client.Rmdir(app.caller, parent, name));
  const std::string to = AnyPath(world, tree, false);
  if (to == path || world.Chance(500)) return noted("unlink", app.client.Unlink(app.caller, parent, name));
  tree[to] = node;
  burst.doubtful.insert(to);
  return noted(
      "rename to " + to + " from",
      app.client.Rename(app.caller, parent, name, tree.at(DirectoryPart(to)).inode, LastPart(to), 0));
}

Status QueueUser::MakeFile(const App& app, Burst& burst, Call& call, const std::string& path) {
  World& world = site_.world;
  const size_t number = burst.calls.size();
  CAIRN_ASSIGN_OR_RETURN(
      const client::Created file,
      app.client.Create(app.caller, call.after.at(DirectoryPart(path)).inode, LastPart(path),
                        {.mode = 0644, .exclusive = true}, {.write = true}));
  const InodeId inode = file.entry.attr.inode;
  call.after[path] = {inode, 0644};
  const Cell cell{.write = kFirstQueuedWrite + static_cast<uint32_t>(number),
                  .writer = static_cast<uint16_t>(app.process.node)};
  const std::vector<std::byte> cells = BytesOfWrite(cell, kMostQueuedBytes / kCellBytes + 1);
  const std::string bytes(reinterpret_cast<const char*>(cells.data()),
                          world.Chance(100) ? 0 : world.Between(1, kMostQueuedBytes));
  burst.files[inode] = {number, bytes};
  if (world.Chance(100)) site_.Pause(100);
  Status status = app.client.Write(file.handle, 0, std::as_bytes(std::span(bytes))).status();
  if (status.ok() && world.Chance(50)) status = app.client.Fsync(file.handle, false);
  const Status closed = app.client.Close(file.handle);
  return status.ok() ? closed : status;
}

void QueueUser::LookAt(const App& app, Burst& burst) {
  Look look{app.name(), AnyPath(site_.world, burst.calls.back().after, site_.world.Chance(250))};
  // By number, as through a descriptor, so that only this directory's lease is in the way.
  const InodeId parent = burst.calls.back().after.at(DirectoryPart(look.path)).inode;
  look.began = site_.timeline.Now();
  const auto entry = app.client.Lookup(app.caller, parent, LastPart(look.path));
  look.ended = site_.timeline.Now();
  if (entry.ok()) look.node = {entry->attr.inode, entry->attr.mode, entry->attr.type};
  if (entry.ok()) look.size = entry->attr.size;
  site_.Note(app, fmt::format("look at {}{}: inode {}", burst.name, look.path, look.node.inode.value()),
             entry.status());
  if (entry.ok() || entry.code() == StatusCode::kNotFound) burst.looks.push_back(std::move(look));
}

Status QueueUser::Report(const App& app, Burst& burst) {
  ++burst.reports;
  Status status = app.client.ReportRollbacks(app.caller, burst.calls[0].after[""].inode);
  if (status.ok()) --burst.reports;
  if (status.code() != StatusCode::kIoError) return status;
  site_.world.Mark("a sync reported a revoked queue");
  if (!tight_) site_.Note(app, "sync below " + burst.name, status);
  return Status::Ok();
}

Status QueueUser::Audit(const App& app, Burst& burst) {
  const bool report_first = site_.world.Chance(500);
  if (report_first) CAIRN_RETURN_IF_ERROR(Report(app, burst));
  Tree tree = burst.calls[0].after;
  std::map<InodeId, std::string> bytes;
  CAIRN_RETURN_IF_ERROR(ReadTree(app, "", tree, bytes));
  if (!report_first) CAIRN_RETURN_IF_ERROR(Report(app, burst));
  Judge(burst, tree, bytes);
  return Status::Ok();
}

Status QueueUser::ReadTree(const App& app, const std::string& path, Tree& tree,
                           std::map<InodeId, std::string>& bytes) {
  CAIRN_ASSIGN_OR_RETURN(const auto entries,
                         app.client.ReadDirectory(app.caller, tree.at(path).inode, 0, 100, false));
  for (const client::DirectoryEntry& entry : entries) {
    CAIRN_ASSIGN_OR_RETURN(const client::Entry found, app.client.GetAttr(app.caller, entry.inode));
    const std::string below = path + "/" + entry.name;
    tree[below] = {entry.inode, found.attr.mode, entry.type};
    if (entry.type == FileType::kDirectory) CAIRN_RETURN_IF_ERROR(ReadTree(app, below, tree, bytes));
    if (entry.type != FileType::kRegular) continue;
    CAIRN_ASSIGN_OR_RETURN(const client::Handle handle,
                           app.client.Open(app.caller, entry.inode, {.read = true}));
    std::string& content = bytes[entry.inode] = std::string(kMostQueuedBytes + 1, '\0');
    const auto read = app.client.Read(handle, 0, std::as_writable_bytes(std::span(content)));
    (void)app.client.Close(handle);  // nothing was written
    CAIRN_RETURN_IF_ERROR(read.status());
    content.resize(*read);
  }
  return Status::Ok();
}

void QueueUser::Judge(Burst& burst, const Tree& tree, const std::map<InodeId, std::string>& bytes) {
  if (!site_.Judge(Checked::kQueues, site_.timeline.LossOf(burst.began, KeptBy::kMaster))) return;
  const Tree found = Without(tree, burst.doubtful);
  const size_t last = burst.calls.size() - 1;
  std::vector<size_t> fitting;
  for (size_t i = 0; i <= last; ++i) {
    if (Without(burst.calls[i].after, burst.doubtful) == found) fitting.push_back(i);
  }
  if (fitting.empty()) return site_.Require(burst.name, "no prefix of its changes leaves" + TreeText(found));
  const size_t least = fitting.front(), most = fitting.back();
  if (most < last) site_.world.Mark("a prefix of a queue survived");
  if (most < (burst.reports == 0 ? last : burst.synced))
    site_.Require(burst.name,
                  fmt::format("only {} of {} changes are there; {} were synced, and {} syncs failed", most,
                              last, burst.synced, burst.reports));
  if (burst.settled && *burst.settled != found)
    site_.Require(burst.name, "it was" + TreeText(*burst.settled) + ", and is now" + TreeText(found));
  burst.settled = found;
  for (const Look& look : std::exchange(burst.looks, {})) JudgeLook(burst, look, least, most);

  if (site_.timeline.LossOf(burst.began) != Excuse::kNone) return;
  size_t whole = burst.reports == 0 ? last : burst.synced;
  for (size_t i = 0; i <= least; ++i) whole = burst.calls[i].follows_closes ? std::max(whole, i) : whole;
  for (const auto& [path, node] : found) {
    const auto written = burst.files.find(node.inode);
    if (written == burst.files.end() || written->second.call > whole) continue;
    if (bytes.at(node.inode) != written->second.bytes)
      site_.Require(burst.name + path,
                    fmt::format("it has {} bytes that are not its {}", bytes.at(node.inode).size(),
                                written->second.bytes.size()));
  }
}

void QueueUser::JudgeLook(const Burst& burst, const Look& look, size_t least, size_t most) const {
  if (burst.doubtful.contains(look.path)) return;
  size_t from = 0, to = 0;
  for (size_t i = 0; i < burst.calls.size(); ++i) {
    if (burst.calls[i].ended < look.began && i <= least) from = i;
    if (burst.calls[i].began < look.ended && i <= most) to = i;
  }
  const std::string subject = fmt::format("{}{}, as {} saw it", burst.name, look.path, look.by);
  // As with stat(2) on ext4, the name is resolved first, and the mode may be one that the inode got later
  // within the call, under another name.
  bool named = false, explained = false;
  for (size_t i = from; i <= to; ++i) {
    const Tree& tree = burst.calls[i].after;
    const Node node = NodeAt(tree, look.path);
    named |= node.inode == look.node.inode;
    explained |= node == look.node || (named && std::ranges::contains(std::views::values(tree), look.node));
  }
  if (!explained)
    site_.Require(subject, fmt::format("inode {} with mode {:o} fits none of the changes {} to {}",
                                       look.node.inode.value(), look.node.mode, from, to));
  const auto written = burst.files.find(look.node.inode);
  if (written != burst.files.end() && written->second.call <= from && burst.reports == 0 &&
      site_.timeline.LossOf(burst.began) == Excuse::kNone && look.size != written->second.bytes.size())
    site_.Require(subject, fmt::format("it has {} of its {} bytes", look.size, written->second.bytes.size()));
}

Status QueueUser::Verify(const App& app) {
  for (size_t i = 0; i < begun_; ++i) CAIRN_RETURN_IF_ERROR(Audit(app, bursts_[i]));
  return Status::Ok();
}

}  // namespace cairn::sim::service
