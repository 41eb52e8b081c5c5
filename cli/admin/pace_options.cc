#include "cli/admin/pace_options.h"

#include <CLI/CLI.hpp>

#include "cli/core/format.h"
#include "common/escape.h"
#include "common/quantity.h"

namespace cairn::cli {

void AddPaceOptions(CLI::App* command, PaceOptions* options) {
  command->add_option("--rate", options->rate,
                      "Bytes per second of this drain, for example 64MiB; 0: no limit. Repeat the command to "
                      "change it");
  command->add_option("--window", options->window,
                      "Move only during these hours, in the master's local time: 22:00-06:00, or always");
}

std::string WindowForMaster(std::string window) {
  for (size_t at = 0; (at = window.find("24:00")) != std::string::npos;) window.replace(at, 2, "00");
  return window == "always" ? "" : window;
}

Result<proto::DrainPace> ParsePace(Context& context, const PaceOptions& options) {
  proto::DrainPace pace;
  if (options.window) pace.set_window(EncodeName(WindowForMaster(*options.window)));
  if (!options.rate) return pace;
  CAIRN_ASSIGN_OR_RETURN(const uint64_t rate,
                         ParseRate(*options.rate, {.name = "--rate", .warn = WarnTo(*context.err)}));
  pace.set_bytes_per_second(rate);
  return pace;
}

std::string PaceText(const proto::DrainPace& pace) {
  return (pace.bytes_per_second() == 0 ? "" : ", at most " + HumanBytes(pace.bytes_per_second()) + "/s") +
         (pace.window().empty() ? "" : ", only " + Printable(pace.window()));
}

}  // namespace cairn::cli
