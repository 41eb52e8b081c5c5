// snapshot schedule.
#include <fmt/format.h>

#include <CLI/CLI.hpp>
#include <memory>
#include <optional>
#include <ostream>

#include "cli/core/format.h"
#include "cli/core/json_text.h"
#include "cli/snapshots/snapshot_commands.h"
#include "cli/snapshots/snapshot_volume.h"
#include "common/quantity.h"

namespace cairn::cli {
namespace {

// A volume has room for one more, which is taken before the oldest goes.
constexpr uint64_t kMostKeptBySchedule = 1023;

struct ScheduleOptions {
  std::string path;
  std::optional<std::string> every;
  std::string keep;
  std::optional<std::string> name;
  std::optional<std::string> remove;
};

// Without an operation if the options ask for no change.
Result<proto::SnapshotRequest> ScheduleChange(const Context& context, const ScheduleOptions& options) {
  proto::SnapshotRequest request;
  if (options.remove) {
    request.mutable_schedule()->set_remove(true);
    request.mutable_schedule()->mutable_schedule()->set_name(*options.remove);
  } else if (options.every) {
    const auto warn = [&](const auto& text) { *context.err << "cairn: " << text << '\n'; };
    CAIRN_ASSIGN_OR_RETURN(
        const uint64_t seconds,
        ParseSeconds(*options.every, {.name = "--every", .minimum = kMillisPerSecond, .warn = warn}));
    CAIRN_ASSIGN_OR_RETURN(
        const uint64_t keep,
        ParseCount(options.keep, {.name = "--keep", .minimum = 1, .maximum = kMostKeptBySchedule}));
    proto::SnapshotSchedule* schedule = request.mutable_schedule()->mutable_schedule();
    schedule->set_name(options.name.value_or("every-" + ExactDuration(seconds * kMillisPerSecond)));
    schedule->set_every_seconds(seconds);
    schedule->set_keep(static_cast<uint32_t>(keep));
  }
  return request;
}

nlohmann::json ScheduleListJson(const proto::SnapshotList& list) {
  nlohmann::json rows = nlohmann::json::array();
  for (const proto::SnapshotSchedule& schedule : list.schedules()) {
    rows.push_back({{"name", schedule.name()},
                    {"every_seconds", schedule.every_seconds()},
                    {"keep", schedule.keep()},
                    {"last_taken", schedule.last_taken()},
                    {"failure", schedule.failure()},
                    {"held", schedule.held()}});
  }
  return {{"schedules", rows}};
}

std::string ScheduleListText(const proto::SnapshotList& list) {
  if (list.schedules().empty()) return "no schedules; add one with --every 1h --keep 24\n";
  constexpr std::string_view kRow = "{:>6} {:>5}  {:<19}  {}\n";
  std::string text = fmt::format(kRow, "EVERY", "KEEP", "LAST TAKEN", "SCHEDULE");
  for (const proto::SnapshotSchedule& schedule : list.schedules()) {
    text += fmt::format(kRow, ExactDuration(schedule.every_seconds() * kMillisPerSecond), schedule.keep(),
                        schedule.last_taken() == 0 ? "not yet" : IsoTime({schedule.last_taken(), 0}),
                        Printable(schedule.name()) + (schedule.held() ? "  (on hold)" : ""));
    if (!schedule.failure().empty())
      text += "  the last attempt failed: " + Printable(schedule.failure()) + "\n";
  }
  return text;
}

Status RunSnapshotSchedule(Context& context, const ScheduleOptions& options) {
  CAIRN_ASSIGN_OR_RETURN(const proto::SnapshotRequest change, ScheduleChange(context, options));
  Sessions sessions(context, Sessions::Acting::kWithToken);
  CAIRN_ASSIGN_OR_RETURN(const SnapshotVolume volume, OpenSnapshotVolume(context, sessions, options.path));
  CAIRN_ASSIGN_OR_RETURN(proto::SnapshotList list, volume.List());
  // The master cannot tell a mistyped name from a repeated request.
  const auto is_removed = [&](const proto::SnapshotSchedule& each) { return each.name() == options.remove; };
  if (options.remove && std::none_of(list.schedules().begin(), list.schedules().end(), is_removed)) {
    return {StatusCode::kNotFound, volume.location.path + " has no schedule '" + Printable(*options.remove) +
                                       "'; see `cairn snapshot schedule PATH`"};
  }
  if (change.has_schedule()) {
    CAIRN_RETURN_IF_ERROR(volume.Complete(context, change).status());
    CAIRN_ASSIGN_OR_RETURN(list, volume.List());
  }
  *context.out << (context.json ? JsonText(ScheduleListJson(list)) + "\n" : ScheduleListText(list));
  return Status::Ok();
}

}  // namespace

void RegisterSnapshotScheduleCommand(CLI::App& group, Context& context) {
  CLI::App* command =
      group.add_subcommand("schedule", "Show or change when snapshots are taken, and how many stay");
  auto options = std::make_shared<ScheduleOptions>();
  command->add_option("path", options->path, kSnapshotVolumeHelp)->required();
  CLI::Option* every = command->add_option("--every", options->every, "The interval, such as 15m, 1h or 1d");
  CLI::Option* keep =
      command->add_option("--keep", options->keep, "How many of this schedule's snapshots stay");
  every->needs(keep);
  keep->needs(every);
  command->add_option("--name", options->name, "Name of the schedule; default: every-INTERVAL")->needs(every);
  command->add_option("--remove", options->remove, "End this schedule; its snapshots stay")->excludes(every);
  command->add_flag("--json", context.json, "Print JSON");
  command->callback([&context, options] { context.Report(RunSnapshotSchedule(context, *options)); });
}

}  // namespace cairn::cli
