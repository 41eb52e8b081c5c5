// What a recovery found and decided, for people and for programs.
//
// Thread-safety: pure functions, but for the local time zone.
#pragma once

#include <nlohmann/json_fwd.hpp>
#include <string>

#include "cli/recovery/recovery_plan.h"
#include "common/status.h"

namespace cairn::cli {

// Whole lines. A refusal gets only the list of what was found.
std::string RecoveryText(const RecoveryFacts& facts, const RecoveryPlan& plan);
// The keys `method`, `source`, `sources`, `masters`, `copy_places` and `losses` (docs/reference/cli.md).
nlohmann::json RecoveryJson(const RecoveryFacts& facts, const RecoveryPlan& plan);
// Ok unless the plan is a refusal. The message has a line for each reason.
Status RecoveryVerdict(const RecoveryPlan& plan);
// "the backup /var/backups/cairn/x"
std::string SourceTitle(const RecoverySource& source);

}  // namespace cairn::cli
