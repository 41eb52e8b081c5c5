#include "common/config/config_text.h"

#include <algorithm>
#include <cctype>
#include <map>
#include <sstream>

#include "common/config_file.h"
#include "common/input_text.h"
#include "common/net/address.h"

namespace cairn::config {
namespace {

constexpr size_t kMaxProblems = 20;

bool ValidPort(const std::string& text) {
  if (text.empty() || text.size() > 5) return false;
  for (const char c : text) {
    if (std::isdigit(static_cast<unsigned char>(c)) == 0) return false;
  }
  const int port = std::stoi(text);
  return port > 0 && port < 65536;
}

Status AddMasters(const ConfigEntry& entry, std::vector<std::string>& masters) {
  if (!entry.error.empty()) return {StatusCode::kInvalidArgument, entry.error};
  for (const std::string& item : entry.items) {
    if (item.empty()) continue;
    CAIRN_ASSIGN_OR_RETURN(const auto addresses, ParseMasters(item));
    for (const std::string& address : addresses) {
      if (std::find(masters.begin(), masters.end(), address) == masters.end()) masters.push_back(address);
    }
  }
  return Status::Ok();
}

}  // namespace

Result<std::string> NormalizeAddress(const std::string& raw) {
  const std::string text(TrimPadding(raw));
  const Status bad(
      StatusCode::kInvalidArgument,
      "'" + ShortenMessage(raw) + "' is not an address (expected host, host:port, or [IPv6]:port)");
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
  if (text.ends_with(':') && !text.ends_with("::")) return bad;  // HOST:PORT:/PATH, as for scp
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

ClientConfig ParseClientConfig(const std::string& text, const std::string& path) {
  const std::vector<std::string> keys = {"master", "admin_token_file"};
  ClientConfig config;
  std::map<std::string, ConfigEntry> first_of_key;
  for (const ConfigEntry& entry : ParseConfig(text)) {
    const std::string where = path + ":" + std::to_string(entry.line), key = CanonicalKey(entry.name);
    const auto ignore = [&](const std::string& why) {
      if (config.problems.size() < kMaxProblems || entry.over_limit)
        config.problems.push_back(where + ": " + why);
    };
    if (!entry.error.empty() && key != "master") {
      ignore(entry.error);
    } else if (std::find(keys.begin(), keys.end(), key) == keys.end()) {
      ignore("unknown key " + QuoteInput(entry.name) + DidYouMean(key, keys));
    } else if (!entry.has_value) {
      ignore(key + " needs a value");
    } else if (const auto [first, is_first] = first_of_key.emplace(key, entry);
               !is_first && (key != "master" || entry.section != first->second.section)) {
      // The masters of another section are probably another cluster's, which must not stand in for this one.
      ignore(key + " is already set; only line " + std::to_string(first->second.line) + " counts");
    } else if (key == "admin_token_file") {
      config.admin_token_file = entry.value;
    } else if (config.masters.ok()) {
      const Status added = AddMasters(entry, *config.masters);
      if (!added.ok() && is_first) config.masters = added.WithContext(where);
      if (!added.ok() && !is_first) ignore(added.message());
    }
  }
  return config;
}

}  // namespace cairn::config
