// The lists of `cairn top`.
//
// Thread-safety: pure functions.
#pragma once

#include <nlohmann/json.hpp>
#include <string>

#include "proto/cairn/activity.pb.h"

namespace cairn::cli {

std::string ActivityText(const proto::ActivityResponse& activity);
// With the keys "clients", "users", "files" and "disks".
nlohmann::json ActivityJson(const proto::ActivityResponse& activity);

}  // namespace cairn::cli
