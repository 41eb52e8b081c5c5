// Cold data in the output of commands.
//
// Thread-safety: pure functions.
#pragma once

#include <nlohmann/json.hpp>
#include <string>

#include "client/types.h"
#include "proto/cairn/admin.pb.h"

namespace cairn::cli {

nlohmann::json ColdPolicyJson(const client::ColdPolicy& cold);
// One line, without its end.
std::string ColdStatusText(const proto::ColdStatus& cold);
std::string ColdPreviewText(const proto::ColdPreview& cold);

}  // namespace cairn::cli
