#include "cli/copy/staged_file.h"

#include <fmt/format.h>
#include <unistd.h>

#include <climits>
#include <filesystem>
#include <fstream>
#include <random>
#include <set>
#include <utility>

#include "cli/copy/interruption.h"
#include "cli/copy/metadata.h"
#include "cli/files/location.h"

namespace cairn::cli {
namespace {

constexpr std::string_view kPartSuffix = ".cairn-part";
constexpr std::string_view kTemporaryMark = ".cairn-cp.";
constexpr size_t kRandomDigits =
    16;  // then 8 of the origin, and 6 of the process id; older releases have neither

// Equal for processes that see the same process ids.
const std::string& OriginOfProcess() {
  static const std::string origin = [] {
    std::string boot;
    std::ifstream("/proc/sys/kernel/random/boot_id") >> boot;
    std::error_code error;
    const std::string space = std::filesystem::read_symlink("/proc/self/ns/pid", error);
    return fmt::format("{:08x}", error || boot.empty()
                                     ? std::random_device()()
                                     : static_cast<uint32_t>(std::hash<std::string>()(boot + space)));
  }();
  return origin;
}

std::string HiddenSibling(const std::string& path, std::string_view suffix) {
  const size_t name_at = path.rfind('/') + 1;  // 0 without a slash
  std::string name = path.substr(name_at);
  if (1 + name.size() + suffix.size() > NAME_MAX)
    name = name.substr(0, 200 - suffix.size()) + std::to_string(std::hash<std::string>()(name));
  return fmt::format("{}.{}{}", path.substr(0, name_at), name, suffix);
}

}  // namespace

std::string TemporaryName(const std::string& path) {
  std::random_device random;
  return HiddenSibling(path, fmt::format("{}{:08x}{:08x}{}{:06x}", kTemporaryMark, random(), random(),
                                         OriginOfProcess(), getpid()));
}

bool IsAbandoned(const std::string& name, const client::Attributes& attr) {
  const size_t mark = name.rfind(kTemporaryMark);
  if (mark == std::string::npos || !name.starts_with('.') || attr.type == client::FileType::kDirectory)
    return false;
  const std::string digits = name.substr(mark + kTemporaryMark.size());
  if ((digits.size() != kRandomDigits && digits.size() != kRandomDigits + 14) ||
      digits.find_first_not_of("0123456789abcdef") != std::string::npos)
    return false;
  if (digits.substr(kRandomDigits, 8) != OriginOfProcess())
    return attr.ctime.seconds < std::time(nullptr) - 86400;
  return getpgid(std::stoi(digits.substr(kRandomDigits + 8), nullptr, 16)) < 0 && errno == ESRCH;
}

// Best effort: the copy does not depend on it.
void RemoveAbandoned(Tree& tree, const std::string& directory, size_t limit,
                     const std::function<bool(const std::string&)>& copied) {
  (void)tree.ForEachName(directory, limit, [&](const std::string& name) {
    const size_t mark = name.rfind(kTemporaryMark);
    if (mark == std::string::npos || mark < 2 || !copied(name.substr(1, mark - 1))) return;
    const auto found = tree.Stat(JoinPath(directory, name), false);
    if (found.ok() && IsAbandoned(name, found->attr)) (void)tree.Remove(JoinPath(directory, name));
  });
}

Status ReplaceName(Tree& tree, const std::string& path,
                   const std::function<Status(const std::string&)>& make) {
  const DeferInterrupt defer(DeferInterrupt::kForOneRequest);
  const std::string temporary = TemporaryName(path);
  Status status = make(temporary);
  if (status.ok()) status = tree.Rename(temporary, path, IfExists::kReplace);
  if (!status.ok()) (void)tree.Remove(temporary);  // it may not exist
  return status.WithContext(tree.Name(path));
}

std::string PartName(const std::string& path) { return HiddenSibling(path, kPartSuffix); }

bool IsPartName(const std::string& name) {
  return name.size() > kPartSuffix.size() + 1 && name.starts_with('.') && name.ends_with(kPartSuffix);
}

StagedFile::~StagedFile() {
  if (!keep_) Discard();
}

Status StagedFile::Create(const std::string& beside, uint32_t mode) {
  const DeferInterrupt defer(DeferInterrupt::kForOneRequest);  // an abandoned request would leave the file
  make_ = [=, this] { return Create(beside, mode); };
  path_ = TemporaryName(beside);
  keep_ = false;
  CAIRN_ASSIGN_OR_RETURN(writer_, tree_.Create(path_, mode));
  return Status::Ok();
}

Status StagedFile::Resume(const std::string& beside, uint32_t mode, uint32_t final_owner) {
  make_ = [=, this] { return Resume(beside, mode, final_owner); };
  path_ = PartName(beside);
  keep_ = true;
  std::set<uint32_t> owners{geteuid()};
  if (geteuid() == 0) owners.insert(final_owner);  // an earlier run may have ended just before the rename
  auto writer = tree_.OpenPart(path_, mode, owners);
  if (writer.code() == StatusCode::kNotPermitted) {
    // This user's files may get another owner, as root's do with --root-squash.
    StagedFile probe(tree_, reporter_);
    CAIRN_RETURN_IF_ERROR(probe.Create(path_, 0600));
    CAIRN_ASSIGN_OR_RETURN(const Info made, tree_.Stat(probe.path(), false));
    if (owners.insert(made.attr.uid).second) writer = tree_.OpenPart(path_, mode, owners);
  }
  CAIRN_ASSIGN_OR_RETURN(writer_, std::move(writer));
  return Status::Ok();
}

Status StagedFile::Renew() {
  Discard();
  CAIRN_RETURN_IF_ERROR(std::exchange(make_, nullptr)());
  return private_ ? MakePrivate() : Status::Ok();
}

Status StagedFile::MakePrivate() {
  private_ = true;
  CAIRN_ASSIGN_OR_RETURN(const Info info, tree_.Stat(path_, false));
  if (info.attr.mode == 0600) return Status::Ok();
  const Status status = SetMode(tree_, path_, 0600);
  return IsRefusal(status) ? Status::Ok() : status;  // some file systems have no modes
}

Status StagedFile::Publish(const std::string& name, IfExists if_exists) {
  // Ctrl-C also ends the producer of a pipe, which looks like the end of the content.
  CAIRN_RETURN_IF_ERROR(CheckInterrupted());
  const DeferInterrupt defer(DeferInterrupt::kForOneRequest);
  Status status = tree_.Rename(path_, name, if_exists);
  maybe_published_ = !IsRefusal(status);
  if (status.ok()) writer_.reset();
  return status;
}

void StagedFile::Discard() {
  if (writer_ == nullptr) return;
  if (!maybe_published_) {
    // Best effort: it drops buffered writes, and keeps the content out of the trash.
    const DeferInterrupt defer(DeferInterrupt::kForOneRequest);
    (void)writer_->SetSize(0);
  }
  if (!keep_) writer_.reset();  // a part stays locked until it is gone
  const DeferInterrupt defer(DeferInterrupt::kForOneRequest);
  const Status removed = tree_.Remove(path_);
  writer_.reset();
  // If it is not found, its directory may have been moved.
  if (!removed.ok()) reporter_.Warn("a temporary file may be left: " + Describe(removed));
}

}  // namespace cairn::cli
