// Addresses of masters, and the configuration file of the command line and the library.
//
// Thread-safety: pure functions.
#pragma once

#include <string>
#include <vector>

#include "common/status.h"

namespace cairn::config {

inline constexpr int kDefaultMasterPort = 9400;

// "host", "host:port", "[v6]:port", "v6" -> "host:port" with the default port where none is given.
Result<std::string> NormalizeAddress(const std::string& text);
// The same for a list separated by commas; at least one.
Result<std::vector<std::string>> ParseMasters(const std::string& text);

struct ClientConfig {
  Result<std::vector<std::string>> masters =
      std::vector<std::string>();  // an error if the first `master` is wrong
  std::string admin_token_file;
  std::vector<std::string> problems;  // "FILE:LINE: ..." for the first lines that are ignored
};
// `text` comes from DecodeText; `path` is for messages.
ClientConfig ParseClientConfig(const std::string& text, const std::string& path);

}  // namespace cairn::config
