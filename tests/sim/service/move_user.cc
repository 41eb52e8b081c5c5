#include "tests/sim/service/move_user.h"

#include <fmt/ranges.h>

#include <algorithm>
#include <vector>

#include "tests/sim/service/snapshot_user.h"

namespace cairn::sim::service {
namespace {

using tree_model::kAbsent;
using tree_model::kNames;
using tree_model::kParents;

constexpr size_t kMostOpenMoves = 7;

std::string NameOfSlot(size_t slot) { return {static_cast<char>('x' + slot % kNames)}; }
std::string OutcomeOfMove(StatusCode code) { return std::string(StatusCodeName(code)); }
std::string WholeTree(const std::string& tree) { return tree; }

}  // namespace

Status MoveUser::Prepare(const App& app) {
  for (size_t i = 0; i < kParents; ++i) {
    CAIRN_ASSIGN_OR_RETURN(const client::Entry made,
                           app.client.Mkdir(app.caller, i == 0 ? site_.directory : parents_[0],
                                            i == 0 ? "tree" : NameOfSlot(i - 1), '0' + i));
    parents_[i] = made.attr.inode;
    CAIRN_RETURN_IF_ERROR(
        app.client.Mknod(app.caller, parents_[i], "fixed", client::FileType::kRegular, 0644, 0).status());
  }
  if (!cluster_.Has(kQuotas)) return Status::Ok();
  inode_limit_ = site_.world.Between(3, 7);
  cluster_.SetQuota(parents_[1], 0, inode_limit_);
  site_.kernel.threads().Sleep(200);  // until it is on disk
  return Status::Ok();
}

void MoveUser::Step(const App& app) {
  World& world = site_.world;
  for (int64_t calls = world.Between(1, 5); calls > 0; --calls) {
    if (history_.open_calls() >= kMostOpenMoves)
      return void(site_.Judge(Checked::kMoves, Excuse::kTooManyOpenCalls));
    const std::string tree = history_.some_state();
    size_t from = world.Random(tree.size());
    const size_t to = world.Random(tree.size());
    const uint64_t dice = world.Random(100);
    if (dice < 40) {
      while (tree[from] == kAbsent && world.Chance(900)) from = world.Random(tree.size());
      Move(app, from, to, world.Chance(600) ? 0 : world.Chance(600) ? RENAME_EXCHANGE : RENAME_NOREPLACE);
    } else if (dice < 55 && std::ranges::count(tree, kAbsent) > 4) {
      Make(app, to);
    } else if (dice < 60) {
      Race(app);
    } else if (dice < 63 && cluster_.Has(kSnapshots) && snapshots_ < 2) {
      Snapshot(app);
    } else {
      Look(app);
    }
  }
}

void MoveUser::Make(const App& app, size_t slot) {
  const char node = static_cast<char>((site_.world.Chance(700) ? 'a' : 'A') + made_++ % 26);
  const auto model = [=](std::string& tree) {
    if (tree[slot] != kAbsent) return StatusCode::kAlreadyExists;
    tree[slot] = node;
    return StatusCode::kOk;
  };
  client::Handle handle = client::Handle::kNone;
  (void)Change(app, fmt::format("creation of {} at {}", node, slot), model, [&]() -> Status {
    const uint32_t mode = static_cast<unsigned char>(node);
    if (!tree_model::IsFile(node))
      return app.client.Mkdir(app.caller, DirectoryOf(slot), NameOfSlot(slot), mode).status();
    CAIRN_ASSIGN_OR_RETURN(const client::Created file,
                           app.client.Create(app.caller, DirectoryOf(slot), NameOfSlot(slot),
                                             {.mode = mode, .exclusive = true}, {.write = true}));
    handle = file.handle;
    return Status::Ok();
  });
  if (handle == client::Handle::kNone) return;
  // So that moves meet buffered writes, quota credit and quorum deletes.
  site_.Note(app, "write in the tree",
             app.client.Write(handle, 0, std::vector(4096, std::byte{'m'})).status());
  site_.Pause(200);
  site_.Note(app, "close in the tree", app.client.Close(handle));
}

void MoveUser::Move(const App& app, size_t from, size_t to, uint32_t flags) {
  const bool replaces = from != to && history_.some_state()[to] != kAbsent;
  const Status status = Change(
      app, fmt::format("move from {} to {} with flags {}", from, to, flags),
      [=](std::string& tree) { return tree_model::Rename(tree, from, to, flags); },
      [&] {
        return app.client.Rename(app.caller, DirectoryOf(from), NameOfSlot(from), DirectoryOf(to),
                                 NameOfSlot(to), flags);
      });
  if (status.ok())
    site_.world.Mark(flags == RENAME_EXCHANGE ? "a move exchanged two names"
                     : replaces               ? "a move replaced its target"
                                              : "a move made a name");
  if (status.code() == StatusCode::kInvalidArgument) site_.world.Mark("a move would have made a cycle");
  if (status.code() == StatusCode::kQuotaExceeded) site_.world.Mark("a move did not fit a quota");
}

void MoveUser::Race(const App& app) {
  World& world = site_.world;
  const auto move = [this](const App& by, size_t parent, size_t into) {
    Move(by, history_.some_state().find(static_cast<char>('0' + parent)),
         into * kNames + site_.world.Random(kNames), 0);
  };
  const size_t one = 1 + world.Random(kParents - 1);
  const size_t other = 1 + one % (kParents - 1);
  // Every other client belongs to the second volume, if there are two.
  ClientNode& rival = *cluster_.clients[world.Random(cluster_.clients.size())];
  if (!rival.idle() || rival.queues() ||
      (cluster_.options.focus == Focus::kVolumes && (rival.node() + app.process.node) % 2 != 0))
    return;
  world.Mark("two directories raced into each other");
  rival.Start([=](const App& by) { move(by, other, one); });
  move(app, one, other);
}

void MoveUser::Look(const App& app) {
  const size_t slot = site_.world.Random(kParents * kNames);
  const char parent = tree_model::ParentOf(slot);
  if (parent == '0' || site_.world.Chance(600)) {
    (void)Read(
        app, fmt::format("lookup at {}", slot), [=](const std::string& tree) { return tree.substr(slot, 1); },
        [&](int) -> Result<std::string> {
          const auto entry = app.client.Lookup(app.caller, DirectoryOf(slot), NameOfSlot(slot));
          if (entry.code() != StatusCode::kNotFound) CAIRN_RETURN_IF_ERROR(entry.status());
          return std::string{entry.ok() ? static_cast<char>(entry->attr.mode) : kAbsent};
        });
  } else if (site_.world.Chance(500)) {
    (void)Read(
        app, fmt::format("parent of {}", parent),
        [=, this](const std::string& tree) { return ToString(DirectoryOf(tree.find(parent))); },
        [&](int) -> Result<std::string> {
          CAIRN_ASSIGN_OR_RETURN(const InodeId above, app.client.ParentOf(app.caller, DirectoryOf(slot)));
          return ToString(above);
        });
  } else {
    const auto text = [](const auto& sum) {
      return fmt::format("{} files, {} directories", sum.files, sum.directories);
    };
    (void)Read(
        app, fmt::format("totals of {}", parent),
        [=](const std::string& tree) { return text(tree_model::TotalsOf(tree, parent)); },
        [&](int) -> Result<std::string> {
          CAIRN_ASSIGN_OR_RETURN(const client::TreeUsage usage,
                                 app.client.GetUsage(app.caller, DirectoryOf(slot), {}));
          if (!usage.exact) return Status(StatusCode::kConflict, "the totals are not exact");
          site_.world.Mark("totals were read among moves");
          return text(usage);
        });
  }
}

void MoveUser::Snapshot(const App& app) {
  const std::string name = fmt::format("{}-tree-{}", site_.name, ++snapshots_);
  (void)Read(app, "snapshot " + name, WholeTree, [&](int call) -> Result<std::string> {
    CAIRN_RETURN_IF_ERROR(TakeSnapshot(app, name, fmt::format("{:016}", site_.timeline.Now())));
    history_.Returned(call);
    site_.Pause(1'000);
    CAIRN_ASSIGN_OR_RETURN(const client::Entry top,
                           client::ResolvePath(app.client, app.caller,
                                               "/.snapshots/" + name + "/" + site_.name + "/tree", true));
    site_.world.Mark("a snapshot was read among moves");
    return Walk(app, top.attr.inode);
  });
}

Status MoveUser::RemoveOwnSnapshots(const App& app) const {
  return snapshots_ == 0 ? Status::Ok() : RemoveSnapshots(app, site_.name + "-tree-");
}

Status MoveUser::Change(const App& app, const std::string& what,
                        const std::function<StatusCode(std::string&)>& model,
                        const std::function<Status()>& call) {
  using enum StatusCode;
  constexpr StatusCode kOfPosix[] = {kOk,       kNotFound,     kAlreadyExists, kInvalidArgument,
                                     kNotEmpty, kNotDirectory, kIsDirectory};
  constexpr StatusCode kRefusals[] = {kNoQuorum, kQuotaExceeded, kNoSpace};
  site_.world.Trace(app.name() + " begins " + what);
  const int id = history_.Begin([this, model](std::string& tree) {
    std::string changed = tree;
    const StatusCode code = model(changed);
    if (tree_model::TotalsOf(changed, '1').inodes() > inode_limit_) return OutcomeOfMove(kQuotaExceeded);
    tree = changed;
    return OutcomeOfMove(code);
  });
  Status status = call();
  if (std::ranges::count(kOfPosix, status.code()) != 0) {
    history_.Returned(id);
    Judge(app, what, id, OutcomeOfMove(status.code()));
  } else if (!site_.Note(app, what, status) && std::ranges::count(kRefusals, status.code()) != 0) {
    Judge(app, what, id, "");
  }
  return status;
}

Status MoveUser::Read(const App& app, const std::string& what, Linearizer::Model model,
                      const std::function<Result<std::string>(int call)>& read) {
  site_.world.Trace(app.name() + " begins " + what);
  const int id = history_.Begin(std::move(model));
  const Result<std::string> outcome = read(id);
  if (outcome.ok()) {
    history_.Returned(id);
    Judge(app, what, id, *outcome);
  } else {
    site_.Note(app, what, outcome.status());
    history_.End(id, nullptr);
  }
  return outcome.status();
}

void MoveUser::Judge(const App& app, const std::string& what, int call, const std::string& outcome) {
  const auto possible = history_.End(call, &outcome);
  const std::string text =
      fmt::format("{}: {} gives '{}' in a tree like {}", app.name(), what, outcome, history_.some_state());
  site_.world.Trace(text);
  if (site_.Judge(Checked::kMoves, ExcuseIf(site_.timeline.MasterForgotSince(0), Excuse::kMasterForgot)) &&
      !possible.empty())
    site_.Require("moves", fmt::format("{}, instead of {}", text, possible));
}

Result<std::string> MoveUser::Walk(const App& app, InodeId top) const {
  std::string tree(kParents * kNames, kAbsent);
  std::set<InodeId> seen;
  std::vector<std::pair<InodeId, size_t>> parents = {{top, 0}};
  for (size_t i = 0; i < std::min(parents.size(), kParents); ++i) {
    CAIRN_ASSIGN_OR_RETURN(const auto entries, app.client.ReadDirectory(app.caller, parents[i].first, 0, 100,
                                                                        /*with_attributes=*/false));
    for (const client::DirectoryEntry& entry : entries) {
      if (!seen.insert(entry.inode).second) site_.Require("moves", ToString(entry.inode) + " has two names");
      if (entry.name == "fixed") continue;
      CAIRN_ASSIGN_OR_RETURN(const client::Entry found, app.client.GetAttr(app.caller, entry.inode));
      const char node = tree.at(parents[i].second * kNames + entry.name[0] - 'x') =
          static_cast<char>(found.attr.mode);
      if (tree_model::IsParent(node)) parents.emplace_back(entry.inode, node - '0');
    }
  }
  if (parents.size() != kParents) site_.Require("moves", "a directory is detached from the tree " + tree);
  return tree;
}

Status MoveUser::Verify(const App& app) {
  return Read(app, "the last walk", WholeTree, [&](int) { return Walk(app, parents_[0]); });
}

}  // namespace cairn::sim::service
