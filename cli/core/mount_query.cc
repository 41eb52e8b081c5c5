#include "cli/core/mount_query.h"

#include <filesystem>
#include <nlohmann/json.hpp>

namespace cairn::cli {

Result<fuse::MountInfo> CairnMountAbove(const std::string& path) {
  std::error_code error;
  std::string absolute = std::filesystem::absolute(path, error).lexically_normal().string();
  while (absolute.size() > 1 && absolute.ends_with('/')) absolute.pop_back();
  if (const auto mount = fuse::FindMountAbove(absolute); mount && mount->type == fuse::kMountType)
    return *mount;
  return Status(StatusCode::kInvalidArgument, path + " is not on a mount of Cairn");
}

std::vector<std::string> MountWarnings(const nlohmann::json& status) {
  std::vector<std::string> warnings;
  if (!status.contains("warnings")) return warnings;
  for (const auto& warning : status["warnings"]) {
    if (warning.is_string()) warnings.push_back(warning.get<std::string>());
  }
  return warnings;
}

std::string MastersKnownToMount(const std::string& device) {
  const auto answer = AskMount(device);
  const auto status = answer.ok() ? nlohmann::json::parse(*answer, nullptr, false) : nlohmann::json();
  std::string masters;
  if (!status.contains("known_masters")) return masters;
  for (const auto& address : status["known_masters"]) {
    if (address.is_string()) masters += (masters.empty() ? "" : ",") + address.get<std::string>();
  }
  return masters;
}

}  // namespace cairn::cli
