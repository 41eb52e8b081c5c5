// The options --rate and --window of drains.
#pragma once

#include <optional>
#include <string>

#include "cli/core/context.h"
#include "proto/cairn/rebalance.pb.h"

namespace CLI {
class App;
}

namespace cairn::cli {

struct PaceOptions {
  std::optional<std::string> rate;
  std::optional<std::string> window;
};

void AddPaceOptions(CLI::App* command, PaceOptions* options);
// As masters take it: empty for "always", and midnight as 00:00.
std::string WindowForMaster(std::string window);
Result<proto::DrainPace> ParsePace(Context& context, const PaceOptions& options);
// ", at most 64 MiB/s, only 22:00-06:00"; empty without limits.
std::string PaceText(const proto::DrainPace& pace);

// An older master would ignore the limits and drain at full speed, so `ask` gets a preview first.
template <typename Request, typename Ask>
Status AddPace(Context& context, const PaceOptions& options, Request* request, const Ask& ask) {
  if (!options.rate && !options.window) return Status::Ok();
  CAIRN_ASSIGN_OR_RETURN(*request->mutable_pace(), ParsePace(context, options));
  if (request->preview()) return Status::Ok();
  Request preview = *request;
  preview.set_preview(true);
  CAIRN_ASSIGN_OR_RETURN(const auto answer, ask(preview));
  if (answer.has_pace() || answer.status().code() != 0) return Status::Ok();
  return {StatusCode::kVersionMismatch,
          "this master is too old to limit a drain; upgrade it, or leave out --rate and --window"};
}

}  // namespace cairn::cli
