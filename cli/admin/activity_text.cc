#include "cli/admin/activity_text.h"

#include <fmt/format.h>

#include <cstdint>

#include "cli/core/format.h"
#include "cli/core/json_text.h"
#include "common/escape.h"

namespace cairn::cli {
namespace {

using ActivityRows = google::protobuf::RepeatedPtrField<proto::Activity>;

std::string ActivityTable(const char* title, const ActivityRows& rows) {
  std::string text =
      fmt::format("\n{:>12} {:>12} {:>9} {:>11}  {}\n", "READ", "WRITTEN", "IO/s", "REQUESTS/s", title);
  for (const proto::Activity& row : rows) {
    text += fmt::format("{:>10}/s {:>10}/s {:>9.0f} {:>11.1f}  {}\n",
                        HumanBytes(static_cast<uint64_t>(row.read_bytes_per_second())),
                        HumanBytes(static_cast<uint64_t>(row.written_bytes_per_second())),
                        row.data_calls_per_second(), row.requests_per_second(), row.name());
  }
  return rows.empty() ? text + "        none\n" : text;
}

nlohmann::json ActivityList(const char* name_key, const char* id_key, const ActivityRows& rows) {
  nlohmann::json list = nlohmann::json::array();
  for (const proto::Activity& row : rows) {
    list.push_back({{id_key, row.id()},
                    {"read_bytes_per_second", row.read_bytes_per_second()},
                    {"written_bytes_per_second", row.written_bytes_per_second()},
                    {"data_calls_per_second", row.data_calls_per_second()},
                    {"requests_per_second", row.requests_per_second()}});
    SetShownName(list.back(), name_key, Printable(row.name()), DecodeName(row.name()));
  }
  return list;
}

}  // namespace

std::string ActivityText(const proto::ActivityResponse& activity) {
  std::string text = ActivityTable("CLIENT", activity.clients());
  if (!activity.users().empty()) text += ActivityTable("USER", activity.users());
  if (!activity.files().empty()) text += ActivityTable("FILE", activity.files());
  if (!activity.disks().empty())
    text += fmt::format("\n{:>12} {:>12} {:>9}  {}\n", "SYNC ms", "PEERS ms", "QUEUED", "SLOWEST DISKS");
  for (const proto::DiskLatency& disk : activity.disks())
    text += fmt::format("{:>12.1f} {:>12.1f} {:>9}  cs{}:{}{}\n", disk.sync_ms(), disk.peers_ms(),
                        disk.queued(), disk.server(), disk.path(), disk.slow() ? "  SLOW" : "");
  return text;
}

nlohmann::json ActivityJson(const proto::ActivityResponse& activity) {
  nlohmann::json disks = nlohmann::json::array();
  for (const proto::DiskLatency& disk : activity.disks())
    disks.push_back({{"server", disk.server()},
                     {"path", disk.path()},
                     {"sync_ms", disk.sync_ms()},
                     {"peers_ms", disk.peers_ms()},
                     {"queued", disk.queued()},
                     {"slow", disk.slow()}});
  AddDecodedNames(disks);
  return {{"clients", ActivityList("client", "session", activity.clients())},
          {"users", ActivityList("user", "uid", activity.users())},
          {"files", ActivityList("path", "inode", activity.files())},
          {"disks", disks}};
}

}  // namespace cairn::cli
