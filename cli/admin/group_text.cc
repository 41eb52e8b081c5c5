#include "cli/admin/group_text.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <vector>

#include "cli/core/format.h"

namespace cairn::cli {
namespace {

using GroupRows = std::vector<std::vector<std::string>>;

// All rows have the same number of cells.
std::string AlignedRows(const GroupRows& rows) {
  std::vector<size_t> widths(rows.front().size());
  for (const auto& row : rows) {
    for (size_t i = 0; i < row.size(); ++i) widths[i] = std::max(widths[i], row[i].size());
  }
  std::string text;
  for (const auto& row : rows) {
    for (size_t i = 0; i < row.size(); ++i) text += fmt::format("{:<{}}  ", row[i], widths[i]);
    text.erase(text.find_last_not_of(' ') + 1);
    text += '\n';
  }
  return text;
}

std::string StandbyLagText(const proto::MasterStatus& master) {
  if (master.role() != "standby") return "-";
  if (master.lag_ms() < 1000) return std::to_string(master.lag_entries());
  return fmt::format("{} ({} s)", master.lag_entries(), master.lag_ms() / 1000);
}

std::string CommitPathLine(const proto::MasterGroupStatus& group) {
  if (group.commit_path().empty()) return {};
  if (group.commit_path() == "tails") return "Commits:  to every master's synced tail\n";
  return "Commits:  to etcd" +
         (group.commit_path_reason().empty() ? "" : " (" + group.commit_path_reason() + ")") + "\n";
}

std::string EtcdTable(const proto::EtcdStatus& etcd) {
  GroupRows rows{{"ETCD MEMBER", "ROLE", "DATABASE", "IN USE", "VERSION"}};
  for (const proto::EtcdMemberStatus& member : etcd.members()) {
    const bool down = member.role() == "down";
    rows.push_back({member.address(), member.role(), down ? "-" : HumanBytes(member.database_bytes()),
                    down ? "-" : HumanBytes(member.database_used_bytes()), member.version()});
  }
  return AlignedRows(rows);
}

}  // namespace

std::string MasterGroupText(const proto::MasterGroupStatus& group) {
  GroupRows rows{{"NAME", "ROLE", "LAG", "ADDRESS", "VERSION", "CONSOLE"}};
  for (const proto::MasterStatus& master : group.masters()) {
    rows.push_back({master.name(), master.role(), StandbyLagText(master), master.address(), master.version(),
                    master.console_url()});
  }
  std::string text = AlignedRows(rows);
  if (!group.has_etcd()) return text;
  text += "\n" + EtcdTable(group.etcd());
  text += fmt::format("\nEpoch {}, as {} sees it\n", group.epoch(), group.answered_by());
  text += CommitPathLine(group);
  for (const std::string& reason : group.reasons()) text += "- " + reason + "\n";
  for (const std::string& warning : group.warnings()) text += "! " + warning + "\n";
  return text;
}

std::string MasterGroupSummary(const proto::MasterGroupStatus& group) {
  if (!group.has_etcd()) return {};
  std::vector<std::string> masters;
  masters.reserve(static_cast<size_t>(group.masters_size()));
  for (const proto::MasterStatus& master : group.masters())
    masters.push_back(master.name() + " " + master.role());
  int up = 0;
  uint64_t bytes = 0;
  for (const proto::EtcdMemberStatus& member : group.etcd().members()) {
    if (member.role() != "down") ++up;
    bytes = std::max(bytes, member.database_bytes());
  }
  std::string text = fmt::format("Masters:  {}\netcd:     {} of {} members up", fmt::join(masters, ", "), up,
                                 group.etcd().members_size());
  if (up > 0)
    text += fmt::format("; database {} of {}", HumanBytes(bytes), HumanBytes(group.etcd().quota_bytes()));
  return text + "\n" + CommitPathLine(group);
}

}  // namespace cairn::cli
