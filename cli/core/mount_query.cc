#include "cli/core/mount_query.h"

#include <nlohmann/json.hpp>

namespace cairn::cli {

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
