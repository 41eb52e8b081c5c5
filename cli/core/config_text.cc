// The part of config.h that reads no file and asks no machine.
#include <algorithm>
#include <cctype>
#include <sstream>

#include "cli/core/config.h"
#include "common/net/address.h"

namespace cairn::cli {
namespace {

std::string Trim(const std::string& text) {
  const size_t first = text.find_first_not_of(" \t\r\n");
  if (first == std::string::npos) return {};
  return text.substr(first, text.find_last_not_of(" \t\r\n") - first + 1);
}

bool ValidPort(const std::string& text) {
  if (text.empty() || text.size() > 5) return false;
  for (const char c : text) {
    if (std::isdigit(static_cast<unsigned char>(c)) == 0) return false;
  }
  const int port = std::stoi(text);
  return port > 0 && port < 65536;
}

}  // namespace

Result<std::string> NormalizeAddress(const std::string& raw) {
  const std::string text = Trim(raw);
  const Status bad(StatusCode::kInvalidArgument,
                   "'" + raw + "' is not an address (expected host, host:port, or [IPv6]:port)");
  if (text.empty() || text.find_first_of(" \t/") != std::string::npos) return bad;
  const std::string port_default = ":" + std::to_string(kDefaultMasterPort);
  if (text.front() == '[') {
    const size_t close = text.find(']');
    if (close == std::string::npos || close == 1) return bad;
    if (close + 1 == text.size()) return text + port_default;
    if (text[close + 1] != ':' || !ValidPort(text.substr(close + 2))) return bad;
    return text;
  }
  const size_t colon = text.find(':');
  if (colon == std::string::npos) return text + port_default;
  if (text.find(':', colon + 1) != std::string::npos) return "[" + text + "]" + port_default;  // bare IPv6
  if (colon == 0 || !ValidPort(text.substr(colon + 1))) return bad;
  return text;
}

Result<std::vector<std::string>> ParseMasters(const std::string& text) {
  std::vector<std::string> masters;
  std::stringstream parts(text);
  std::string part;
  while (std::getline(parts, part, ',')) {
    CAIRN_ASSIGN_OR_RETURN(std::string address, NormalizeAddress(part));
    masters.push_back(std::move(address));
  }
  if (masters.empty()) return Status(StatusCode::kInvalidArgument, "no master address given");
  return masters;
}

std::string ConfigValue(const std::string& text, const std::string& key) {
  std::stringstream lines(text);
  std::string line;
  while (std::getline(lines, line)) {
    const size_t comment = line.find('#');
    if (comment != std::string::npos) line.resize(comment);
    const size_t equals = line.find('=');
    if (equals == std::string::npos || Trim(line.substr(0, equals)) != key) continue;
    std::string value = Trim(line.substr(equals + 1));
    if (value.size() >= 2 && value.front() == '"' && value.back() == '"')
      value = value.substr(1, value.size() - 2);
    return value;
  }
  return {};
}

}  // namespace cairn::cli
