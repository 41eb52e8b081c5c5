#include "cli/feed/feed_commands.h"

#include <fmt/format.h>

#include <CLI/CLI.hpp>
#include <memory>
#include <optional>
#include <ostream>
#include <vector>

#include "cli/admin/target.h"
#include "cli/core/format.h"
#include "cli/core/json_text.h"
#include "cli/snapshots/snapshot_volume.h"
#include "common/quantity.h"

namespace cairn::cli {
namespace {

struct FeedOperands {
  std::string path;
  std::optional<std::string> max_size;
  std::optional<std::string> max_age;
  std::optional<bool> audit;
};

nlohmann::json FeedStatusJson(const client::FeedStatus& feed) {
  return {{"volume", feed.volume},
          {"enabled", feed.enabled},
          {"changes", feed.changes},
          {"bytes", feed.bytes},
          {"max_bytes", feed.limits.max_bytes},
          {"max_age_seconds", feed.limits.max_age_seconds},
          {"audit", feed.limits.audit == true},
          {"oldest_cursor", feed.oldest_cursor},
          {"newest_cursor", feed.newest_cursor}};
}

std::string FeedStatusLine(const client::FeedStatus& feed) {
  if (!feed.enabled) return Printable(feed.volume) + ": no change feed\n";
  return fmt::format("{}: {} {} in {}; keeps up to {} for {}{}\n", Printable(feed.volume), feed.changes,
                     feed.changes == 1 ? "change" : "changes", HumanBytes(feed.bytes),
                     HumanBytes(feed.limits.max_bytes),
                     ExactDuration(feed.limits.max_age_seconds * kMillisPerSecond),
                     feed.limits.audit == true ? "; says who made them" : "");
}

Status RunFeedEnable(Context& context, Sessions& sessions, const FeedOperands& operands) {
  client::FeedLimits limits{.audit = operands.audit};
  if (operands.max_size) {
    CAIRN_ASSIGN_OR_RETURN(limits.max_bytes,
                           ParseSize(*operands.max_size, {.name = "--max-size", .minimum = 1}));
  }
  if (operands.max_age) {
    CAIRN_ASSIGN_OR_RETURN(
        limits.max_age_seconds,
        ParseSeconds(*operands.max_age, {.name = "--max-age", .minimum = kMillisPerSecond}));
  }
  CAIRN_ASSIGN_OR_RETURN(const FeedTarget target, OpenFeedTarget(context, sessions, operands.path));
  CAIRN_ASSIGN_OR_RETURN(const client::FeedStatus feed,
                         target.feed->Enable(CurrentCaller(), target.path, limits));
  *context.out << (context.json ? JsonText(FeedStatusJson(feed)) + '\n' : FeedStatusLine(feed));
  return Status::Ok();
}

Status RunFeedDisable(Context& context, Sessions& sessions, const FeedOperands& operands) {
  CAIRN_ASSIGN_OR_RETURN(const FeedTarget target, OpenFeedTarget(context, sessions, operands.path));
  CAIRN_RETURN_IF_ERROR(target.feed->Disable(CurrentCaller(), target.path));
  *context.out << "disabled the change feed of " << Printable(target.path) << '\n';
  return Status::Ok();
}

Status RunFeedStatus(Context& context, Sessions& sessions, const FeedOperands& operands) {
  const bool all = operands.path.empty();
  CAIRN_ASSIGN_OR_RETURN(const FeedTarget target,
                         OpenFeedTarget(context, sessions, all ? "cairn:/" : operands.path));
  std::vector<client::FeedStatus> feeds;
  if (all) {
    CAIRN_ASSIGN_OR_RETURN(feeds, target.feed->List(CurrentCaller()));
  } else {
    CAIRN_ASSIGN_OR_RETURN(feeds.emplace_back(), target.feed->Describe(CurrentCaller(), target.path));
  }
  if (context.json) {
    nlohmann::json rows = nlohmann::json::array();
    for (const client::FeedStatus& feed : feeds) rows.push_back(FeedStatusJson(feed));
    *context.out << JsonText({{"feeds", rows}}) << '\n';
    return Status::Ok();
  }
  for (const client::FeedStatus& feed : feeds) *context.out << FeedStatusLine(feed);
  if (feeds.empty()) *context.out << "no volume has a change feed; see `cairn feed enable`\n";
  return Status::Ok();
}

Status RunFeedCursor(Context& context, Sessions& sessions, const FeedOperands& operands) {
  CAIRN_ASSIGN_OR_RETURN(const FeedTarget target, OpenFeedTarget(context, sessions, operands.path));
  CAIRN_ASSIGN_OR_RETURN(const client::FeedStatus feed, target.feed->Describe(CurrentCaller(), target.path));
  if (!feed.enabled) {
    return {StatusCode::kFailedPrecondition,
            target.path + ": the volume has no change feed: run `cairn feed enable " + feed.volume + "`"};
  }
  *context.out << (context.json ? JsonText({{"cursor", feed.newest_cursor}}) : feed.newest_cursor) << '\n';
  return Status::Ok();
}

}  // namespace

Result<FeedTarget> OpenFeedTarget(const Context& context, Sessions& sessions, const std::string& argument) {
  CAIRN_ASSIGN_OR_RETURN(const Location location, ParseChosenTarget(context, sessions, argument));
  CAIRN_ASSIGN_OR_RETURN(client::Client* const session, sessions.Get(location));
  if (session->feed() == nullptr) return Status(StatusCode::kNotSupported, "this client has no change feed");
  return FeedTarget{session->feed(), location.path};
}

void RegisterFeedCommands(CLI::App& app, Context& context) {
  CLI::App* group = app.add_subcommand("feed", "Record the changes of a volume for `cairn watch`");
  group->require_subcommand(1);
  auto operands = std::make_shared<FeedOperands>();
  const auto add = [&](const char* name, const char* help, decltype(&RunFeedEnable) run) {
    return group->add_subcommand(name, help)->callback([&context, operands, run] {
      Sessions sessions(context, Sessions::Acting::kWithToken);
      context.Report(run(context, sessions, *operands));
    });
  };

  CLI::App* enable = add("enable", "Start a volume's change feed, or change its limits", &RunFeedEnable);
  enable->add_option("path", operands->path, kSnapshotVolumeHelp)->required();
  enable->add_option("--max-size", operands->max_size, "Drop the oldest changes beyond this size (64MiB)")
      ->type_name("SIZE");
  enable->add_option("--max-age", operands->max_age, "Drop changes that are older (7d)")
      ->type_name("DURATION");
  enable->add_flag_function(
      "--audit,!--no-audit", [operands](int64_t count) { operands->audit = count > 0; },
      "Record the identity, host and uid behind each change");
  RegisterFeedSearch(*group, context);
  CLI::App* disable = add("disable", "Delete a volume's change feed; its cursors expire", &RunFeedDisable);
  disable->add_option("path", operands->path, kSnapshotVolumeHelp)->required();
  CLI::App* status = add("status", "Sizes and limits of change feeds", &RunFeedStatus);
  status->add_option("path", operands->path, "Only of the volume that holds this path");
  CLI::App* cursor = add("cursor", "Print the present position, for `cairn watch --since`", &RunFeedCursor);
  cursor->add_option("path", operands->path, "Any path in the volume")->required();
  for (CLI::App* command : {enable, status, cursor}) command->add_flag("--json", context.json, "Print JSON");
}

}  // namespace cairn::cli
