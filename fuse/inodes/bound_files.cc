#include "fuse/inodes/bound_files.h"

#include <fcntl.h>
#include <poll.h>

#include <cerrno>
#include <condition_variable>
#include <filesystem>
#include <fstream>
#include <optional>
#include <set>
#include <sstream>
#include <utility>

#include "client/interrupt.h"
#include "fuse/caches/scan_budget.h"
#include "fuse/file_system.h"
#include "fuse/mountpoint.h"
#include "proto/cairn/handover.pb.h"

namespace cairn::fuse {
namespace {

constexpr int kPausePerScan = 50;  // so that scans take at most 2 % of a core
constexpr std::chrono::seconds kBackgroundScans{1};
constexpr std::chrono::seconds kLongestScan{2};

bool LeadsNowhere(StatusCode code) {
  return code == StatusCode::kNotFound || code == StatusCode::kStaleHandle ||
         code == StatusCode::kNotDirectory || code == StatusCode::kAccessDenied;
}

// As MountRootsIn, for all namespaces. Nothing if a table could not be read.
std::optional<std::map<uint64_t, std::string>> MountRootsAnywhere(const std::string& device) {
  std::map<uint64_t, std::string> roots;
  // A process sees the mounts of its namespace that are below its root.
  std::set<std::pair<std::filesystem::path, std::filesystem::path>> views;
  std::error_code error;
  for (std::filesystem::directory_iterator process("/proc", error), end; !error && process != end;
       process.increment(error)) {
    if (std::isdigit(process->path().filename().native()[0]) == 0) continue;
    std::error_code hidden;  // or gone
    auto view = std::pair(std::filesystem::read_symlink(process->path() / "ns/mnt", hidden),
                          std::filesystem::read_symlink(process->path() / "root", hidden));
    if (view.first.empty() || views.contains(view)) continue;
    const std::ifstream table(process->path() / "mountinfo");
    if (!table && (errno == EMFILE || errno == ENFILE || errno == ENOMEM)) return std::nullopt;
    std::stringstream text;
    if (!(text << table.rdbuf())) continue;
    views.insert(std::move(view));
    roots.merge(MountRootsIn(text.str(), device));
  }
  if (error) return std::nullopt;
  return roots;
}

}  // namespace

void BoundFiles::Start(const std::string& device) {
  const MutexLock lock(mu_);
  device_ = device;
  own_table_ = UniqueFd(open("/proc/self/mountinfo", O_RDONLY | O_CLOEXEC));
  thread_ = std::jthread([this](const std::stop_token& stop) { Main(stop); });
}

void BoundFiles::Stop() { thread_ = {}; }

void BoundFiles::Main(const std::stop_token& stop) {
  std::condition_variable_any stopped;
  const MutexLock lock(mu_);
  while (!stopped.wait_for(mu_, stop, kBackgroundScans, [&] { return stop.stop_requested(); })) {
    if (std::chrono::steady_clock::now() < next_scan_ || !fs_.first_contact().made()) continue;
    if (scans_due_ == 0 && kept_.empty()) continue;
    if (scans_due_ > 0) --scans_due_;
    Scan();
  }
}

void BoundFiles::BeforeRemoval() {
  const MutexLock lock(mu_);
  pollfd changed{.fd = own_table_.fd(), .events = POLLPRI, .revents = 0};
  if (poll(&changed, 1, 0) > 0 || std::chrono::steady_clock::now() >= next_scan_) Scan();
}

void BoundFiles::Scan() {
  const auto used_before = ThreadCpuTime();
  const auto roots = MountRootsAnywhere(device_);
  const auto listed = std::chrono::steady_clock::now();
  next_scan_ = listed + kPausePerScan * (ThreadCpuTime() - used_before);
  if (!roots) return NoteLookup();
  const client::InterruptScope limit(
      [&] { return std::chrono::steady_clock::now() > listed + kLongestScan; });
  std::map<uint64_t, Source> before = std::exchange(sources_, {});
  for (const auto& [mount, path] : *roots) {
    const Source& known = before[mount];
    if (path.ends_with("//deleted")) {
      if (known.file) kept_.at(known.file).unlinked = true;
    } else if (path == known.path && (!known.file || fs_.counts().Knows(known.file))) {  // ids are reused
      sources_[mount] = known;
    } else if (const Result<InodeId> file = KeepFileAt(path); file.ok() || LeadsNowhere(file.code())) {
      sources_[mount] = {path, file.ok() ? *file : InodeId()};
    } else {
      sources_[mount] = known;
      next_scan_ = std::chrono::steady_clock::now() + kLongestScan;  // or each removal would wait in turn
      NoteLookup();
    }
  }
  CloseUnbound();
}

// Resolves the path without the kernel, because the waiting unlink holds the directory's lock there.
Result<InodeId> BoundFiles::KeepFileAt(const std::string& path) {
  client::Client& client = fs_.client();
  CAIRN_ASSIGN_OR_RETURN(client::Entry entry, client.GetAttr({}, fs_.options().root));
  for (const std::filesystem::path& name : std::filesystem::path(path).relative_path()) {
    // Root may be squashed.
    const client::Caller owner{.uid = entry.attr.uid, .gid = entry.attr.gid};
    CAIRN_ASSIGN_OR_RETURN(entry, client.Lookup(owner, entry.attr.inode, name));
  }
  const InodeId file = entry.attr.inode;
  if (entry.attr.type != client::FileType::kRegular || !fs_.counts().Knows(file)) return InodeId();
  if (kept_.contains(file)) return file;
  CAIRN_ASSIGN_OR_RETURN(const client::Handle handle, client.Open({}, file, {.read = false}));
  kept_[file] = {handle};
  return file;
}

void BoundFiles::CloseUnbound() {
  std::set<InodeId> bound;
  for (const auto& [mount, source] : sources_) bound.insert(source.file);
  std::erase_if(kept_, [&](const auto& entry) {
    const auto& [file, kept] = entry;
    if (bound.contains(file) || (kept.unlinked && fs_.counts().Knows(file))) return false;
    (void)fs_.client().Close(kept.handle);  // nothing was written
    return true;
  });
}

void BoundFiles::Export(proto::KernelHandover* record) const {
  const auto add = [&](uint64_t mount, const Source& source, client::Handle handle) {
    proto::KernelHandover::BoundFile* bound = record->add_bound_files();
    bound->set_mount(mount);
    bound->set_path(source.path);
    bound->set_inode(source.file.value());
    bound->set_handle(static_cast<uint64_t>(handle));
  };
  for (const auto& [mount, source] : sources_) {
    if (source.file) add(mount, source, kept_.at(source.file).handle);
  }
  for (const auto& [file, kept] : kept_) {
    if (kept.unlinked) add(0, {"", file}, kept.handle);
  }
}

void BoundFiles::Import(const proto::KernelHandover& record) {
  const MutexLock lock(mu_);
  for (const auto& bound : record.bound_files()) {
    const InodeId file(bound.inode());
    kept_[file] = {static_cast<client::Handle>(bound.handle()), bound.path().empty()};
    if (!bound.path().empty()) sources_[bound.mount()] = {bound.path(), file};
  }
}

}  // namespace cairn::fuse
