#include "cli/admin/status_check.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <nlohmann/json.hpp>
#include <ostream>
#include <vector>

#include "cli/admin/admin_client.h"
#include "cli/admin/status_text.h"
#include "cli/core/config.h"
#include "cli/core/format.h"
#include "cli/core/json_text.h"
#include "common/escape.h"

namespace cairn::cli {
namespace {

constexpr size_t kMostFindings = 3;

const char* CheckStateName(CheckState state) {
  constexpr std::array kNames{"OK", "WARNING", "CRITICAL", "UNKNOWN"};
  return kNames.at(static_cast<size_t>(state));
}

std::string CheckSummary(const proto::StatusResponse& status) {
  std::vector<std::string> findings(status.reasons().begin(), status.reasons().end());
  findings.insert(findings.end(), status.warnings().begin(), status.warnings().end());
  std::string text = status.health();
  for (size_t i = 0; i < std::min(findings.size(), kMostFindings); ++i) {
    text += (i == 0 ? ": " : "; ") + findings[i];
  }
  if (findings.size() > kMostFindings) text += fmt::format("; and {} more", findings.size() - kMostFindings);
  return text;
}

}  // namespace

Result<proto::StatusResponse> AskForStatus(const Context& context) {
  CAIRN_ASSIGN_OR_RETURN(const auto masters, FindMasters(context));
  return AdminClient(context, masters).ClusterHealth();
}

CheckState CheckStateOf(const Result<proto::StatusResponse>& status) {
  if (!status.ok()) return CheckState::kUnknown;
  const bool writable = std::all_of(status->policies().begin(), status->policies().end(),
                                    [](const proto::PolicyStatus& policy) { return policy.writable(); });
  const bool serving = status->health() == "healthy" || status->health() == "degraded";
  if (!serving || !writable || status->chunks_damaged() > 0 || status->chunks_below_quorum() > 0) {
    return CheckState::kCritical;
  }
  return status->health() == "healthy" && status->warnings().empty() ? CheckState::kOk : CheckState::kWarning;
}

std::string CheckLine(const Result<proto::StatusResponse>& status) {
  std::string summary = EscapeLine(status.ok() ? CheckSummary(*status) : status.status().message());
  std::ranges::replace(summary, '|', '/');  // it would start the performance data
  std::string line = fmt::format("CAIRN {} - {}", CheckStateName(CheckStateOf(status)), summary);
  if (!status.ok() || IsLeaderless(*status)) return line;
  const auto up = std::count_if(status->servers().begin(), status->servers().end(),
                                [](const proto::ServerStatus& server) { return server.state() == "up"; });
  return line +
         fmt::format(
             " | servers_up={};;;0;{} usable_free={}B;;;0;{} below_policy={} below_quorum={} damaged={}", up,
             status->servers_size(), status->usable_free_bytes(), status->usable_bytes(),
             status->chunks_below_policy(), status->chunks_below_quorum(), status->chunks_damaged());
}

void RunStatusCheck(Context& context) {
  const Result<proto::StatusResponse> status = AskForStatus(context);
  const CheckState state = CheckStateOf(status);
  context.exit_code = static_cast<int>(state);
  if (!context.json) {
    *context.out << CheckLine(status) << '\n';
    return;
  }
  nlohmann::json json;
  if (status.ok()) {
    json = HealthJson(*status);
  } else {
    json["health"] = "unreachable";
    json["reasons"] = nlohmann::json::array({status.status().message()});
  }
  json["check"] = CheckStateName(state);
  *context.out << JsonText(json) << '\n';
}

}  // namespace cairn::cli
