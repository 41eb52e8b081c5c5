#include "tests/sim/service/name_user.h"

#include <fmt/format.h>

#include <algorithm>

namespace cairn::sim::service {

void NameUser::Step(const App& app) {
  World& world = site_.world;
  const std::string name = kFileNames[world.Random(kFileNames.size())];
  const std::string other = kFileNames[world.Random(kFileNames.size())];
  const uint64_t dice = world.Random(100);
  if (dice < 30) return Unlink(app, name);
  if (dice < 50 && name != other) return Rename(app, name, other);
  if (dice < 75) {
    if (const auto made = Create(app, name, {.write = world.Chance(500)}); made.ok())
      site_.Note(app, "close", app.client.Close(made->handle));
  } else if (dice < 95) {
    if (world.Chance(500)) site_.kernel.threads().Start(app.process.node, [this, app] { SearchInVain(app); });
    (void)Lookup(app, name);
  } else if (const Tick began = site_.timeline.Now();
             site_.Note(app, "sync of the names", app.client.FsyncInode(site_.directory))) {
    for (Change& change : changes_) {
      if (change.succeeded < began && site_.timeline.LossOf(change.began, KeptBy::kMaster) == Excuse::kNone)
        change.synced = std::min(change.synced, site_.timeline.Now());
    }
  }
}

// Keeps replies with the directory's lease under way while other calls may evict it.
void NameUser::SearchInVain(const App& app) {
  for (int i = 0; i < 4; ++i) {
    const std::string name = fmt::format("absent{}", site_.timeline.Now());
    if (app.client.Lookup(app.caller, site_.directory, name).ok()) site_.Require(name, "it was never made");
  }
}

Status NameUser::Verify(const App& app) {
  for (const char* name : kFileNames) {
    if (const auto entry = Lookup(app, name); entry.code() != StatusCode::kNotFound)
      CAIRN_RETURN_IF_ERROR(entry.status());
  }
  return Status::Ok();
}

void NameUser::Observe(const std::string& name, InodeId inode, const Observation& read) {
  site_.Judge(Checked::kNames, RegisterOf(name).ExcuseOf(read, site_.timeline));
  site_.Judge(Checked::kReadOrder, site_.timeline.AnyLoss(KeptBy::kMaster));
  const std::string wrong = RegisterOf(name).Observe(FileNumber(inode), read, site_.timeline);
  if (!wrong.empty())
    site_.Require("name " + name, fmt::format("{} finds inode {}: {}", read.reader, inode.value(), wrong));
}

Result<client::Entry> NameUser::Lookup(const App& app, const std::string& name) {
  const Tick began = site_.timeline.Now();
  Result<client::Entry> entry = app.client.Lookup(app.caller, site_.directory, name);
  const InodeId inode = entry.ok() ? entry->attr.inode : InodeId();
  if (site_.Note(app, fmt::format("lookup of {}, inode {}", name, inode.value()), entry.status()) ||
      entry.code() == StatusCode::kNotFound)
    Observe(name, inode, {app.name(), &app.process, began, site_.timeline.Now()});
  return entry;
}

Change& NameUser::Begin(const App& app, const std::string& call, const std::string& name, uint64_t value) {
  const Tick now = site_.timeline.Now();
  Change& change =
      changes_.emplace_back(Change{.name = fmt::format("{} {} ({}) of {}", call, name, now, app.name()),
                                   .process = &app.process,
                                   .value = value,
                                   .logged = true,
                                   .began = now});
  site_.world.Trace(change.name + " begins");
  RegisterOf(name).Add(&change);
  return change;
}

void NameUser::End(Change& change, const std::string& name, const Status& status, uint64_t value) {
  using enum StatusCode;
  constexpr StatusCode kRefusals[] = {kNotFound, kAlreadyExists, kNoQuorum, kQuotaExceeded, kNoSpace};
  // The forgotten first execution may have had another outcome, which caches can still show.
  const bool repeated = site_.timeline.MasterForgotSince(change.began);
  site_.Judge(Checked::kNameOutcomes, ExcuseIf(repeated, Excuse::kMasterForgot));
  if (repeated) RegisterOf(name).Add(&changes_.emplace_back(change));
  change.refused = std::ranges::count(kRefusals, status.code()) != 0;
  const bool differs = status.ok() && value != Register::kSomething && value != change.value;
  if (!change.shown_to.empty() && (change.refused || differs))
    site_.Require("name " + name,
                  change.shown_to + " saw an outcome that the " + change.name + " did not have");
  if (!status.ok()) return;
  if (differs) change.value = value;
  change.ended = change.succeeded = change.acknowledged = site_.timeline.Now();
}

Result<client::Created> NameUser::Create(const App& app, const std::string& name, client::OpenFlags flags) {
  Change& change = Begin(app, "creation of", name, Register::kSomething);
  Result<client::Created> made =
      app.client.Create(app.caller, site_.directory, name, {.exclusive = true}, flags);
  const uint64_t inode = made.ok() ? FileNumber(made->entry.attr.inode) : 0;
  site_.Note(app, fmt::format("{}, inode {}", change.name, inode), made.status());
  End(change, name, made.status(), inode);
  if (made.ok()) Observe(name, {}, {change.name, &app.process, change.began, change.ended, /*binds=*/false});
  return made;
}

void NameUser::Unlink(const App& app, const std::string& name) {
  Change& change = Begin(app, "removal of", name, 0);
  const Status status = app.client.Unlink(app.caller, site_.directory, name);
  if (site_.Note(app, change.name, status)) site_.world.Mark("a file was removed");
  End(change, name, status, 0);
}

void NameUser::Rename(const App& app, const std::string& from, const std::string& to) {
  Change& leaves = Begin(app, "rename from", from, 0);
  Change& arrives = Begin(app, "rename to", to, Register::kSomething);
  const Status status = app.client.Rename(app.caller, site_.directory, from, site_.directory, to, 0);
  if (site_.Note(app, leaves.name, status)) site_.world.Mark("a file was renamed");
  End(leaves, from, status, 0);
  End(arrives, to, status, Register::kSomething);
  if (!status.ok()) return;
  // The call does not tell which file it moved. A lookup does, if nothing else explains its result.
  (void)Lookup(app, to);
  if (arrives.value != Register::kSomething)
    Observe(from, InodeId(arrives.value),
            {leaves.name, &app.process, leaves.began, leaves.ended, /*binds=*/false});
}

}  // namespace cairn::sim::service
