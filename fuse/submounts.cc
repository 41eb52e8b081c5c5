#include "fuse/submounts.h"

#include <algorithm>
#include <cctype>
#include <filesystem>
#include <fstream>
#include <set>
#include <sstream>
#include <utility>
#include <vector>

#include "fuse/mount_namespaces.h"

namespace cairn::fuse {
namespace {

constexpr int kReuseFactor = 10;
constexpr std::chrono::milliseconds kLongestReuse{20};  // what is mounted meanwhile may be lost

std::optional<std::string> SubmountAnywhere(const std::string& device) {
  if (auto listed = SubmountInAnyNamespace(device); listed.ok()) return *std::move(listed);
  // A process sees the mounts of its namespace that are below its root.
  std::set<std::pair<std::filesystem::path, std::filesystem::path>> views;
  std::error_code error;
  for (std::filesystem::directory_iterator it("/proc", error), end; !error && it != end; it.increment(error)) {
    if (!std::isdigit(static_cast<unsigned char>(it->path().filename().native().front()))) continue;
    std::error_code hidden;  // or gone
    auto view = std::pair(std::filesystem::read_symlink(it->path() / "ns/mnt", hidden), std::filesystem::read_symlink(it->path() / "root", hidden));
    if (view.first.empty() || views.contains(view)) continue;
    std::stringstream text;
    if (!(text << std::ifstream(it->path() / "mountinfo").rdbuf())) continue;
    views.insert(std::move(view));
    if (auto found = SubmountIn(text.str(), device)) return found;
  }
  return std::nullopt;
}

}  // namespace

std::optional<std::string> SubmountIn(const std::string& mountinfo, const std::string& device) {
  std::set<std::string> own;
  std::vector<std::pair<std::string, std::string>> places;  // behind the id of the mount that each stands on
  std::stringstream lines(mountinfo);
  for (std::string line; std::getline(lines, line);) {
    std::string id, parent, its_device, root, place;
    std::stringstream fields(line);
    for (std::string* field : {&id, &parent, &its_device, &root, &place}) std::getline(fields, *field, ' ');
    if (its_device == device) own.insert(id);
    if (parent != id) places.emplace_back(parent, place);
  }
  for (const auto& [parent, place] : places) {
    if (own.contains(parent)) return place;
  }
  return std::nullopt;
}

std::optional<std::string> Submounts::Any(const std::string& device) {
  const std::lock_guard lock(mu_);
  const auto began = std::chrono::steady_clock::now();
  if (began < good_until_) return found_;
  found_ = SubmountAnywhere(device);
  const auto ended = std::chrono::steady_clock::now();
  good_until_ = ended + std::min<std::chrono::nanoseconds>(kReuseFactor * (ended - began), kLongestReuse);
  return found_;
}

}  // namespace cairn::fuse
