#include "common/config/default_cluster.h"

#include <unistd.h>

#include <cstdlib>

namespace cairn::config {
namespace {

std::string UserConfigFile() {
  const std::string base = Environment("XDG_CONFIG_HOME");
  if (!base.empty()) return base + "/cairn/config";
  const std::string home = Environment("HOME");
  return home.empty() ? std::string() : home + "/.config/cairn/config";
}

}  // namespace

std::string Environment(const char* name) {
  const char* value = std::getenv(name);
  return value == nullptr ? std::string() : std::string(value);
}

std::vector<std::string> ConfigFiles() { return {UserConfigFile(), "/etc/cairn/cairn.conf"}; }

ClientConfig ReadClientConfig(const std::string& path, const WarningSink& warn) {
  const auto text = ReadTextFile(path);
  if (!text.ok()) {
    // The machine's file may be meant for root alone.
    if (text.code() != StatusCode::kNotFound && text.code() != StatusCode::kAccessDenied)
      warn(text.status().message());
    return {};
  }
  ClientConfig config = ParseClientConfig(*text, path);
  for (const std::string& problem : config.problems) warn(problem);
  return config;
}

Result<std::vector<std::string>> ConfiguredMasters(const std::string& identity_directory,
                                                   identity::Purpose purpose, const WarningSink& warn) {
  if (const std::string value = Environment("CAIRN_MASTER"); !value.empty()) return ParseMasters(value);
  if (const std::string named = identity::NamedDirectory(identity_directory); !named.empty()) {
    auto masters = identity::JoinedMasters(named, purpose);
    if (!masters.ok() || !masters->empty()) return masters;
  }
  for (const std::string& file : ConfigFiles()) {
    auto masters = ReadClientConfig(file, warn).masters;
    if (!masters.ok() || !masters->empty()) return masters;
  }
  return std::vector<std::string>();
}

std::string DefaultLocalDirectory() {
  if (geteuid() == 0) return "/var/lib/cairn/local";
  if (const std::string base = Environment("XDG_DATA_HOME"); !base.empty()) return base + "/cairn";
  if (const std::string home = Environment("HOME"); !home.empty()) return home + "/.local/share/cairn";
  return "/tmp/cairn-" + std::to_string(geteuid());
}

}  // namespace cairn::config
