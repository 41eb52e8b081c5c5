#include "client/thread_credentials.h"

#include <algorithm>
#include <fstream>
#include <sstream>
#include <string_view>

#include "common/capabilities.h"

namespace cairn::client {
namespace {

std::string ProcText(const std::string& path) {
  std::ostringstream text;
  text << std::ifstream("/proc/" + path).rdbuf();
  return text.str();
}

// The rest of the line that follows `label`.
std::istringstream StatusField(const std::string& status, std::string_view label) {
  const size_t found = status.find(label);
  if (found == std::string::npos) return {};
  const size_t begin = found + label.size();
  return std::istringstream(status.substr(begin, status.find('\n', begin) - begin));
}

bool RangesContain(const std::vector<ThreadCredentials::Range>& ranges, uint32_t id) {
  return std::ranges::any_of(
      ranges, [id](const auto& range) { return id >= range.first && id - range.first < range.count; });
}

}  // namespace

uint32_t ThreadCredentials::Over(uint32_t uid, uint32_t gid) const {
  if (!confined) return effective;
  if (!RangesContain(uids, uid)) return 0;
  // Acting as the owner needs no mapped group (inode_owner_or_capable in the kernel).
  return effective & (RangesContain(gids, gid) ? kNamespacedCaps : kCapFowner);
}

std::optional<ThreadCredentials> ParseThreadCredentials(const std::string& status) {
  // The thread's name cannot forge a line: the kernel escapes line feeds in it.
  ThreadCredentials credentials;
  uint32_t skipped = 0;
  uint64_t effective = 0;
  if (!(StatusField(status, "\nUid:") >> skipped >> skipped >> skipped >> credentials.fsuid))
    return std::nullopt;
  if (!(StatusField(status, "\nCapEff:") >> std::hex >> effective)) return std::nullopt;
  credentials.effective = static_cast<uint32_t>(effective & kAllFileCaps);
  return credentials;
}

std::vector<ThreadCredentials::Range> ParseMappedIds(const std::string& map) {
  std::vector<ThreadCredentials::Range> ranges;
  std::istringstream numbers(map);
  uint32_t inside = 0;
  for (ThreadCredentials::Range range; numbers >> inside >> range.first >> range.count;)
    ranges.push_back(range);
  return ranges;
}

std::optional<ThreadCredentials> ReadThreadCredentials(pid_t thread) {
  if (thread <= 0) return std::nullopt;
  const std::string id = std::to_string(thread);
  auto credentials = ParseThreadCredentials(ProcText(id + "/status"));
  if (!credentials || credentials->effective == 0) return credentials;
  // The maps identify the namespace; reading the link ns/user would need the right to trace the thread.
  static const std::string own_uids = ProcText("self/uid_map");
  static const std::string own_gids = ProcText("self/gid_map");
  const std::string uids = ProcText(id + "/uid_map");
  const std::string gids = ProcText(id + "/gid_map");
  if (uids == own_uids && gids == own_gids) return credentials;
  credentials->confined = true;
  credentials->uids = ParseMappedIds(uids);
  credentials->gids = ParseMappedIds(gids);
  return credentials;
}

std::optional<uint32_t> OwnCapabilities() {
  const auto own = ParseThreadCredentials(ProcText("thread-self/status"));
  if (!own || own->effective == DefaultCapabilities(own->fsuid)) return std::nullopt;
  if (own->fsuid == 0) return own->effective;
  const auto mapped = ParseMappedIds(ProcText("self/uid_map"));
  if (mapped.size() != 1 || mapped.front().count != UINT32_MAX) return std::nullopt;
  return own->effective;
}

}  // namespace cairn::client
