#include "tests/sim/service/lock_user.h"

#include <fmt/format.h>

#include <algorithm>
#include <optional>
#include <vector>

namespace cairn::sim::service {
namespace {

using client::Cancelling;
using client::LockKind;

constexpr int64_t kNoSignalMs = 1'000'000'000;

// As the kernel does at the last close.
Status CloseLockedFile(const App& app, const client::LockRequest& request) {
  if (!request.flock) (void)app.client.ReleaseRecordLocks(request.handle, request.owner);
  app.client.ReleaseHandleLocks(request.handle, request.flock ? request.owner : 0);
  return app.client.Close(request.handle);
}

}  // namespace

Status LockUser::Prepare(const App& app) {
  flock_permille_ = static_cast<int>(site_.world.Random(3)) * 400;
  for (size_t i = 0; i < files_.size(); ++i) {
    CAIRN_ASSIGN_OR_RETURN(const client::Entry file,
                           app.client.Mknod(app.caller, site_.directory, fmt::format("lock{}", i),
                                            client::FileType::kRegular, 0644, 0));
    files_[i] = file.attr.inode;
  }
  return Status::Ok();
}

void LockUser::Step(const App& app) {
  World& world = site_.world;
  const auto runs_here = [&](const Program& each) { return !each.ended && each.process == &app.process; };
  if (std::ranges::count_if(programs_, runs_here) >= 3) return;
  // The other files mostly have one client, to which the master delegates their locks.
  const size_t file = world.Chance(500) ? 0 : (world.Chance(850) ? app.process.node : world.Random(3)) % 3;
  Program& program =
      programs_.emplace_back(Program{&app.process,
                                     files_[file],
                                     {.flock = world.Chance(flock_permille_), .owner = site_.timeline.Now()},
                                     world.now()});
  cluster_.clients[app.process.node - kFirstClient]->Start([this, &program](const App& own) {
    Run(own, program);
    program.ended = true;
  });
}

void LockUser::Run(const App& app, Program& program) {
  World& world = site_.world;
  const auto handle = app.client.Open(app.caller, program.file, {});
  if (!site_.Note(app, "open for locks", handle.status())) return;
  program.request.handle = *handle;
  for (int64_t calls = world.Between(1, 8); calls > 0; --calls) {
    ChangeLock(app, program);
    if (world.Chance(300)) continue;
    site_.Pause(world.Chance(50) ? 6'000 : 200);
    if (!Confirm(app, program)) break;
  }
  world.Trace(fmt::format("{}: owner {} closes", app.name(), program.request.owner));
  site_.Note(app, "close after locks", CloseLockedFile(app, program.request));
}

void LockUser::ChangeLock(const App& app, Program& program) {
  World& world = site_.world;
  client::LockRequest& request = program.request;
  request.kind = world.Chance(200)   ? LockKind::kUnlock
                 : world.Chance(400) ? LockKind::kShared
                                     : LockKind::kExclusive;
  request.wait = request.kind != LockKind::kUnlock && world.Chance(600);
  request.start = request.flock ? 0 : world.Random(kBytes);
  const uint64_t last = request.flock ? 0 : request.start + world.Random(kBytes - request.start);
  request.end = request.flock || last == kBytes - 1 ? INT64_MAX : last;
  const std::string call =
      fmt::format("owner {} {} {} {} {}-{} of inode {}", request.owner, request.wait ? "awaits" : "tries",
                  request.flock ? "flock" : "fcntl",
                  std::array{"unlock", "shared", "exclusive"}[static_cast<size_t>(request.kind)],
                  request.start, last, program.file.value());
  world.Trace(app.name() + ": " + call);
  const Tick asked = site_.timeline.Now();
  const Cancelling how = world.Chance(300) ? Cancelling::kGiveUp : Cancelling::kAsk;
  const Status status = Lock(app, request, world.Chance(250) ? world.Between(0, 300) : kNoSignalMs, how);

  using enum StatusCode;
  const char* outcome = status.ok()                                     ? "succeeded"
                        : status.code() == kWouldBlock && !request.wait ? "met a conflict"
                        : status.code() == kDeadlock && !request.flock  ? "met a deadlock"
                        : status.code() == kInterrupted                 ? "was interrupted"
                                                                        : nullptr;
  if (outcome != nullptr)
    world.Mark(fmt::format("{} call {}", request.flock ? "a flock" : "an fcntl", outcome));

  // A failed fcntl changes nothing, but a flock conversion lets go first. A killed caller learns no outcome.
  const bool applied = status.ok() || request.kind == LockKind::kUnlock ||
                       (status.code() == kInterrupted && how == Cancelling::kGiveUp);
  std::vector<Hold> taken_back;
  for (Hold& hold : holds_) {
    if (hold.program != &program || hold.released || hold.byte < request.start || hold.byte > last) continue;
    const bool lowers = request.kind < hold.kind;
    hold.released = request.flock ? request.kind != hold.kind : lowers && applied;
    if (lowers && !status.ok()) program.failed_downgrade = std::min(program.failed_downgrade, asked);
    // The old master may have granted the downgrade, so only writers were kept out during the call.
    if (lowers && !hold.released &&
        !site_.Judge(Checked::kLockDowngrades,
                     ExcuseIf(site_.timeline.NewMasterSince(asked), Excuse::kDowngradeMetFailover))) {
      hold.released = true;
      taken_back.push_back({&program, hold.byte, LockKind::kShared, hold.asked, hold.granted});
      taken_back.push_back({&program, hold.byte, LockKind::kExclusive, asked, site_.timeline.Now()});
    }
  }
  holds_.insert(holds_.end(), taken_back.begin(), taken_back.end());
  // The readers that a failed downgrade let in take the lock, and this call may be the one that says so.
  const bool excused = status.code() == kIoError && site_.timeline.NewMasterSince(program.failed_downgrade) &&
                       !site_.Judge(Checked::kKeptLocks, Excuse::kDowngradeMetFailover);
  site_.Note(app, call + " " + (outcome != nullptr ? outcome : "failed"),
             outcome != nullptr || excused ? Status::Ok() : status);
  if (!status.ok() || request.kind == LockKind::kUnlock) return;
  for (uint64_t byte = request.start; byte <= last; ++byte)
    holds_.push_back({&program, byte, request.kind, asked, site_.timeline.Now()});
}

Status LockUser::Lock(const App& app, const client::LockRequest& request, int64_t patience_ms,
                      Cancelling how) {
  Threads& threads = site_.kernel.threads();
  std::optional<Status> outcome;
  const uint64_t ticket = app.client.BeginLock(request, [&](const Status& status) {
    outcome = status;
    threads.WakeAll(&outcome);
  });
  app.client.RunLock(ticket);
  if (!outcome) threads.Wait(&outcome, site_.world.now() + patience_ms);
  if (!outcome) app.client.CancelLock(ticket, how);
  while (!outcome) threads.Wait(&outcome);
  return *outcome;
}

bool LockUser::Confirm(const App& app, const Program& program) {
  const Tick began = site_.timeline.Now();
  std::array<std::byte, 1> byte{};
  const Status status = app.client.Read(program.request.handle, 0, byte).status();
  const std::string owner = fmt::format("owner {}", program.request.owner);
  const bool downgraded = site_.timeline.NewMasterSince(program.failed_downgrade);
  const bool must_keep = site_.Judge(
      Checked::kKeptLocks,
      FirstExcuse(ExcuseIf(downgraded, Excuse::kDowngradeMetFailover),
                  ExcuseIf(site_.timeline.ClientLostSince(program.began_ms), Excuse::kClientLost)));
  if (status.code() == StatusCode::kIoError) {
    site_.world.Mark("a program was told of a lost lock");
    if (must_keep) site_.Require("locks", owner + " lost a lock, although no session lapsed");
    if (downgraded) return false;
  }
  if (!site_.Note(app, owner + " reads", status)) return false;
  for (Hold& hold : holds_) {
    if (hold.program != &program || hold.released) continue;
    hold.confirmed = began;
    if (site_.Judge(Checked::kLockExclusion)) CheckExclusion(hold);
  }
  return true;
}

void LockUser::CheckExclusion(const Hold& hold) const {
  const Program& program = *hold.program;
  for (const Hold& other : holds_) {
    if (other.program == &program || other.program->file != program.file ||
        other.program->request.flock != program.request.flock || other.byte != hold.byte ||
        std::max(hold.kind, other.kind) != LockKind::kExclusive)
      continue;
    if (hold.asked < other.confirmed && other.confirmed < hold.granted)
      site_.world.Mark("a lock passed to a waiter");
    if (hold.granted < std::max(other.asked, other.confirmed) && other.granted < hold.confirmed)
      site_.Require(
          "locks",
          fmt::format("owner {} still uses byte {} of inode {}, which owner {} locked meanwhile",
                      program.request.owner, hold.byte, program.file.value(), other.program->request.owner));
  }
}

Status LockUser::Verify(const App& app) {
  for (const InodeId file : files_) {
    for (const bool flock : {false, true}) {
      client::LockRequest request{
          .flock = flock, .kind = LockKind::kExclusive, .owner = site_.timeline.Now()};
      CAIRN_ASSIGN_OR_RETURN(request.handle, app.client.Open(app.caller, file, {}));
      const Status status = Lock(app, request, kNoSignalMs, Cancelling::kAsk);
      CAIRN_RETURN_IF_ERROR(CloseLockedFile(app, request));
      if (!status.ok())
        return status.WithContext(fmt::format("inode {} after all programs ended", file.value()));
    }
  }
  return Status::Ok();
}

}  // namespace cairn::sim::service
