#include "cli/machine/changes.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <fmt/ranges.h>
#include <google/protobuf/util/json_util.h>
#include <google/protobuf/util/message_differencer.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <csignal>
#include <filesystem>
#include <ostream>

#include "cli/core/context.h"
#include "cli/core/system.h"
#include "cli/machine/config_edits.h"
#include "cli/machine/layout.h"
#include "common/clock.h"
#include "common/config/default_cluster.h"
#include "common/durable_files.h"
#include "common/escape.h"
#include "common/input_text.h"
#include "common/proto_text.h"
#include "common/replace_file.h"
#include "fuse/mountpoint.h"

namespace cairn::cli {
namespace {

constexpr char kMachineStateFile[] = "machine.json";
constexpr uint32_t kMachineStateFormat = 1;

int64_t MachineNowMs() { return SystemClock::Get()->NowNanos() / kNanosPerMilli; }

Result<proto::MachineState> ReadMachineState(const std::string& path) {
  CAIRN_ASSIGN_OR_RETURN(const auto text, ReadExactFile(path));
  proto::MachineState state;
  if (!text) return state;
  google::protobuf::util::JsonParseOptions options;
  options.ignore_unknown_fields = true;
  const bool parsed = google::protobuf::util::JsonStringToMessage(DecodeText(*text), &state, options).ok();
  if (state.format() > kMachineStateFormat)
    return Status(StatusCode::kVersionMismatch, path + " is of a newer release; upgrade this machine");
  if (parsed && !state.secret().empty() && !state.name().empty()) return state;
  return Status(
      StatusCode::kMalformed,
      path + " is damaged; put back a copy, or replace this machine (`cairn machine invite --replace`)");
}

ConfigSyntax SyntaxOfConfig(const std::string& file) {
  return file == "etcd.conf" ? ConfigSyntax::kEnvironment : ConfigSyntax::kCairn;
}

// Whether the value, or its absence, is an administrator's decision.
bool IsAdministratorsValue(const proto::MachineState& state, const std::string& file, const std::string& key,
                           const std::optional<ConfigValue>& value) {
  const std::string entry = file + " " + key;
  if (!value) return state.written().contains(entry);
  const std::string plain = PlainConfigValue(value->text);
  return !WasWrittenBySetUp(state, entry, plain) && !IsPackagedValue(file, key, plain);
}

Status EditConfigText(const std::string& file, const std::string& key,
                      const std::optional<std::string>& value, std::string& text) {
  auto edited = SetConfigValue(text, key, value, SyntaxOfConfig(file));
  if (!edited.ok()) return edited.status().WithContext(kConfigDirectory + file);
  text = *std::move(edited);
  return Status::Ok();
}

}  // namespace

Status CheckDaemonConfig(const std::string& file, const std::string& text) {
  constexpr int64_t kCheckMs = 60'000;
  if (file != kMasterConf && file != kChunkserverConf && file != kGatewayConf) return Status::Ok();
  const std::string input = "/proc/self/fd/0";
  std::vector<std::string> command{"cairn-" + file.substr(0, file.find('.')), "--check-config", "--config",
                                   input};
  if (file == kMasterConf) command.insert(command.end(), {"--data", kMasterDirectory});
  CAIRN_ASSIGN_OR_RETURN(ProgramResult result, RunProgram(command, kCheckMs, text));
  if (result.exit_code == 0) return Status::Ok();
  result.errors.resize(std::min(result.errors.find("\nRun with --help"), result.errors.size()));
  std::ranges::replace(result.errors, '\n', ' ');
  for (size_t at = result.errors.find(input); at != std::string::npos; at = result.errors.find(input, at))
    result.errors.replace(at, input.size(), file);
  return {StatusCode::kFailedPrecondition,
          fmt::format("correct {}{}: {}", kConfigDirectory, file, result.errors)};
}

MachineChanges::MachineChanges(Options options)
    : options_(std::move(options)), began_ms_(MachineNowMs()), told_ms_(began_ms_) {}

Status MachineChanges::Lock() {
  const std::string& path = options_.lock_file;
  lock_ = UniqueFd(open(path.c_str(), O_RDWR | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600));
  if (!lock_) return ErrnoStatus(errno, "open " + path);
  // The first waiter holds a record lock, so a process that unlocks and locks again cannot overtake it.
  struct flock next{};
  next.l_type = F_WRLCK;
  while (fcntl(lock_.fd(), F_OFD_SETLK, &next) != 0 || flock(lock_.fd(), LOCK_EX | LOCK_NB) != 0) {
    if (errno != EAGAIN) return ErrnoStatus(errno, "lock " + path);
    CAIRN_RETURN_IF_ERROR(Pause("this machine's periodic sync, or another `cairn machine` command"));
  }
  next.l_type = F_UNLCK;
  return fcntl(lock_.fd(), F_OFD_SETLK, &next) == 0 ? Status::Ok() : ErrnoStatus(errno, "lock " + path);
}

Status MachineChanges::Open() {
  if (!dry_run()) CAIRN_RETURN_IF_ERROR(Lock());
  CAIRN_ASSIGN_OR_RETURN(state_, ReadMachineState(PathOf(kMachineStateFile)));
  saved_ = state_;
  return Status::Ok();
}

Status MachineChanges::Pause(const std::string& awaited) {
  constexpr int64_t kQuietMs = 2000;
  const int64_t now_ms = MachineNowMs();
  if (now_ms - began_ms_ >= options_.timeout_ms) {
    return {StatusCode::kTimeout, fmt::format("still waiting for {} after {} s; repeat the command to go on",
                                              awaited, (now_ms - began_ms_) / 1000)};
  }
  if (now_ms - told_ms_ >= kQuietMs) Progress("waiting for " + awaited);
  usleep(static_cast<useconds_t>(std::clamp<int64_t>((now_ms - told_ms_) / 4, 200, 2000) * 1000));
  if (Interrupted())
    return {StatusCode::kInterrupted,
            "interrupted while waiting for " + awaited + "; repeat the command to go on"};
  return Status::Ok();
}

Status MachineChanges::Yield(const std::string& awaited) {
  CAIRN_RETURN_IF_ERROR(SaveState());
  lock_.Close();
  CAIRN_RETURN_IF_ERROR(Pause(awaited));
  const Status opened = Open();
  return opened.code() == StatusCode::kTimeout ? Pause(awaited) : opened;
}

Status MachineChanges::SaveState() {
  if (dry_run() || google::protobuf::util::MessageDifferencer::Equals(state_, saved_)) return Status::Ok();
  state_.set_format(kMachineStateFormat);
  CAIRN_RETURN_IF_ERROR(MakeDirectoriesDurably(options_.directory));
  CAIRN_RETURN_IF_ERROR(ReplaceFile(PathOf(kMachineStateFile), MessageJson(state_) + "\n",
                                    {.temporary = ReplaceFileOptions::Temporary{".tmp", 0600}}));
  saved_ = state_;
  return Status::Ok();
}

Status MachineChanges::RemoveState() {
  CAIRN_RETURN_IF_ERROR(RemoveFile(PathOf(kMachineStateFile)).status());
  state_.Clear();
  saved_.Clear();
  return Status::Ok();
}

bool MachineChanges::Pending(const std::string& mark) const {
  return std::find(state_.pending().begin(), state_.pending().end(), mark) != state_.pending().end();
}

Status MachineChanges::Begin(const std::string& mark) {
  if (!mark.empty() && !Pending(mark)) state_.add_pending(mark);
  return SaveState();
}

Status MachineChanges::Finish(const std::string& mark) {
  auto& pending = *state_.mutable_pending();
  pending.erase(std::remove(pending.begin(), pending.end(), mark), pending.end());
  return SaveState();
}

Status MachineChanges::Step(const std::string& what, const std::function<Status()>& act) {
  if (Interrupted()) return {StatusCode::kInterrupted, "interrupted; repeat the command to go on"};
  // An attempt that is refused and tried again is no step.
  if (!dry_run()) CAIRN_RETURN_IF_ERROR(act());
  if (dry_run() && std::ranges::count(steps_, what) != 0) return Status::Ok();
  steps_.push_back(what);
  told_ms_ = MachineNowMs();
  if (options_.steps != nullptr)
    *options_.steps << (dry_run() ? "would " : "") << EscapeLine(what) << std::endl;
  if (!dry_run() && config::Environment("CAIRN_KILL_AFTER_STEPS") == std::to_string(steps_.size()))
    (void)raise(SIGKILL);
  return Status::Ok();
}

void MachineChanges::Warn(const std::string& text) {
  if (!told_.insert(text).second) return;
  warnings_.push_back(text);
  if (options_.remarks != nullptr) WarnTo (*options_.remarks)(text);
}

void MachineChanges::Progress(const std::string& text) {
  if (!told_.insert(text).second) return;
  told_ms_ = MachineNowMs();
  if (options_.remarks != nullptr) *options_.remarks << EscapeLine(text) << std::endl;
}

Status MachineChanges::MoveAside(const std::string& path, const std::string& stem) {
  CAIRN_ASSIGN_OR_RETURN(bool exists, PathExists(path));
  if (!exists) return Status::Ok();
  const std::filesystem::path from = path;
  std::filesystem::path to;
  for (int64_t seconds = SystemClock::Get()->WallNanos() / kNanosPerSecond; exists; ++seconds) {
    to = fmt::format("{}.old-{}", stem.empty() ? path : stem, seconds);
    CAIRN_ASSIGN_OR_RETURN(exists, PathExists(to));
  }
  const std::string what = "move " + path + " to " + to.string();
  return Step(what, [&]() -> Status {
    CAIRN_ASSIGN_OR_RETURN(const auto source, HeldDirectory::Open(from.parent_path()));
    CAIRN_ASSIGN_OR_RETURN(const auto target, HeldDirectory::Open(to.parent_path()));
    if (renameat(source.fd(), from.filename().c_str(), target.fd(), to.filename().c_str()) != 0 ||
        fsync(target.fd()) != 0 || fsync(source.fd()) != 0)
      return ErrnoStatus(errno, what);
    return Status::Ok();
  });
}

Result<bool> MachineChanges::WriteFile(const std::string& path, const std::string& content,
                                       FileAccess access) {
  CAIRN_ASSIGN_OR_RETURN(const auto present, ReadExactFile(path));
  if (present == content) return false;
  identity::FileOwner owner;
  mode_t mode = access == FileAccess::kPublic ? 0644 : 0600;
  if (access == FileAccess::kService) {
    CAIRN_ASSIGN_OR_RETURN(owner, ServiceUser());
    mode = 0640;
  }
  const auto prepare = [&](int fd) { return fchown(fd, 0, owner.gid) != 0 ? -1 : fchmod(fd, mode); };
  const auto replace = [&] {
    CAIRN_RETURN_IF_ERROR(MakeDirectoriesDurably(std::filesystem::path(path).parent_path()));
    return ReplaceFile(path, content, {.prepare = prepare});
  };
  CAIRN_RETURN_IF_ERROR(Step("write " + path, replace));
  return true;
}

Result<bool> MachineChanges::RemoveFile(const std::string& path) {
  CAIRN_ASSIGN_OR_RETURN(const bool exists, PathExists(path));
  if (!exists) return false;
  CAIRN_RETURN_IF_ERROR(Step("remove " + path, [&]() -> Status {
    const std::filesystem::path file = path;
    CAIRN_ASSIGN_OR_RETURN(const auto directory, HeldDirectory::Open(file.parent_path()));
    if (unlinkat(directory.fd(), file.filename().c_str(), 0) != 0 || fsync(directory.fd()) != 0)
      return ErrnoStatus(errno, "remove " + path);
    return Status::Ok();
  }));
  return true;
}

Result<bool> MachineChanges::Configure(const std::string& file, const ConfigValues& values,
                                       const std::string& mark) {
  const std::string path = PathOf(file);
  CAIRN_ASSIGN_OR_RETURN(const auto before, ReadExactFile(path));
  std::string text = before.value_or("");
  std::vector<std::string> keys;
  for (const auto& [key, value] : values) {
    const std::string entry = file + " " + key;
    const std::string wanted = PlainConfigValue(value);
    const auto present = FindConfigValue(text, key);
    const bool known = state_.written().contains(entry) || state_.writing().contains(entry);
    if (present && !known) (*state_.mutable_displaced())[entry] = present->text;
    if (present && PlainConfigValue(present->text) == wanted) continue;
    // A command puts back a line that is missing.
    if (IsAdministratorsValue(state_, file, key, present) && (present || !by_command())) {
      if (by_command() || !WasWrittenBySetUp(state_, entry, wanted))
        Warn(fmt::format("{} was edited in {} and stays; Cairn would set it to {}", key, path, value));
      continue;
    }
    CAIRN_RETURN_IF_ERROR(EditConfigText(file, key, value, text));
    // After a kill the file has either value, and both must be known as ours.
    if (present) (*state_.mutable_written())[entry] = PlainConfigValue(present->text);
    (*state_.mutable_writing())[entry] = wanted;
    keys.push_back(key);
  }
  if (!keys.empty()) {
    const auto rewrite = [&] {
      CAIRN_RETURN_IF_ERROR(CheckDaemonConfig(file, text));
      CAIRN_RETURN_IF_ERROR(Begin(mark));
      return RewriteFile(path, text);
    };
    CAIRN_RETURN_IF_ERROR(Step(fmt::format("set {} in {}", fmt::join(keys, ", "), path), rewrite));
  }
  for (const auto& [key, value] : values)
    NoteWrittenBySetUp(state_, file + " " + key, PlainConfigValue(value));
  CAIRN_RETURN_IF_ERROR(Begin(keys.empty() ? "" : mark));
  return !keys.empty();
}

Status MachineChanges::Claim(const std::string& file, const std::string& key) {
  CAIRN_ASSIGN_OR_RETURN(const auto text, ReadExactFile(PathOf(file)));
  const auto present = FindConfigValue(text.value_or(""), key);
  if (!present || !IsAdministratorsValue(state_, file, key, present)) return Status::Ok();
  (*state_.mutable_displaced())[file + " " + key] = present->text;
  NoteWrittenBySetUp(state_, file + " " + key, PlainConfigValue(present->text));
  return Status::Ok();
}

Result<bool> MachineChanges::Unconfigure(const std::string& file, const std::string& prefix) {
  const std::string path = PathOf(file);
  const std::set<std::string> keys = KeysWrittenBySetUp(state_, file, prefix);
  if (keys.empty()) return false;
  CAIRN_ASSIGN_OR_RETURN(const auto before, ReadExactFile(path));
  std::string text = before.value_or("");
  for (const std::string& key : keys) {
    const std::string entry = file + " " + key;
    const auto present = FindConfigValue(text, key);
    std::optional<std::string> former;
    if (state_.displaced().contains(entry)) former = state_.displaced().at(entry);
    if (!present || present->text == former) continue;
    if (IsAdministratorsValue(state_, file, key, present)) {
      Warn(fmt::format("{} was edited in {} and stays", key, path));
      continue;
    }
    CAIRN_RETURN_IF_ERROR(EditConfigText(file, key, former, text));
    // After a kill, the missing line must not pass for one that an administrator deleted.
    (*state_.mutable_writing())[entry] = PlainConfigValue(present->text);
    state_.mutable_written()->erase(entry);
  }
  const bool changed = text != before.value_or("");
  if (changed) {
    CAIRN_RETURN_IF_ERROR(SaveState());
    CAIRN_RETURN_IF_ERROR(Step("take back settings in " + path, [&] { return RewriteFile(path, text); }));
  }
  for (const std::string& key : keys) {
    for (auto* record : {state_.mutable_written(), state_.mutable_writing(), state_.mutable_displaced()})
      record->erase(file + " " + key);
  }
  CAIRN_RETURN_IF_ERROR(SaveState());
  return changed;
}

Result<std::optional<std::string>> MachineChanges::Configured(const std::string& file,
                                                              const std::string& key) const {
  CAIRN_ASSIGN_OR_RETURN(const auto text, ReadExactFile(PathOf(file)));
  const auto value = FindConfigValue(text.value_or(""), key);
  return value ? std::optional(PlainConfigValue(value->text)) : std::nullopt;
}

Result<UnitState> MachineChanges::StateOf(const std::string& unit) const {
  CAIRN_ASSIGN_OR_RETURN(const std::string active, UnitProperty(unit, "ActiveState"));
  if (active == "active" || active == "reloading") return UnitState::kRunning;
  return active == "inactive" ? UnitState::kStopped : UnitState::kFailing;
}

Status MachineChanges::ChangeUnit(const std::string& what, std::vector<std::string> words,
                                  const std::string& unit) {
  // systemd's reload would look into every mount of fstab, and one of Cairn may be waiting for this very
  // unit.
  if (words.front().ends_with("able") && !fuse::AllMounts().empty()) words.emplace_back("--no-reload");
  words.push_back(unit);
  return Step(what + " " + unit, [&]() -> Status {
    CAIRN_RETURN_IF_ERROR(Systemctl(words).status());
    if (words.front() == "disable" || words.front() == "stop") (void)Systemctl({"reset-failed", unit});
    if (!words.front().ends_with("able")) return Status::Ok();
    // systemctl does not sync its links, and the state may soon say that this was done.
    const UniqueFd links(open(kLocalUnitDirectory, O_RDONLY | O_CLOEXEC));
    return links && syncfs(links.fd()) != 0 ? ErrnoStatus(errno, "sync systemd's links") : Status::Ok();
  });
}

Status MachineChanges::Enable(const std::string& unit) {
  CAIRN_ASSIGN_OR_RETURN(const bool enabled, UnitIsEnabled(unit));
  return enabled ? Start(unit) : ChangeUnit("enable and start", {"enable", "--now"}, unit);
}

Status MachineChanges::Disable(const std::string& unit) {
  CAIRN_ASSIGN_OR_RETURN(const bool enabled, UnitIsEnabled(unit));
  return enabled ? ChangeUnit("stop and disable", {"disable", "--now"}, unit) : Stop(unit);
}

Status MachineChanges::Restart(const std::string& unit) { return ChangeUnit("restart", {"restart"}, unit); }

Status MachineChanges::Start(const std::string& unit) {
  CAIRN_ASSIGN_OR_RETURN(const UnitState now, StateOf(unit));
  return now == UnitState::kRunning ? Status::Ok() : ChangeUnit("start", {"start"}, unit);
}

Status MachineChanges::Stop(const std::string& unit) {
  CAIRN_ASSIGN_OR_RETURN(const UnitState now, StateOf(unit));
  return now == UnitState::kStopped ? Status::Ok() : ChangeUnit("stop", {"stop"}, unit);
}

}  // namespace cairn::cli
