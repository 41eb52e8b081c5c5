#include <fmt/format.h>

#include <CLI/CLI.hpp>
#include <chrono>
#include <memory>
#include <optional>
#include <ostream>
#include <thread>
#include <utility>

#include "cli/copy/streams.h"
#include "cli/core/format.h"
#include "cli/core/json_text.h"
#include "cli/feed/change_text.h"
#include "cli/feed/feed_commands.h"
#include "common/input_text.h"
#include "common/terminal.h"

namespace cairn::cli {
namespace {

constexpr int64_t kWatchPollMs = 500;

struct WatchOperands {
  std::string path;
  std::string since;
  bool no_follow = false;
};

Status RunWatch(Context& context, const WatchOperands& operands) {
  Sessions sessions(context);
  CAIRN_ASSIGN_OR_RETURN(const FeedTarget target, OpenFeedTarget(context, sessions, operands.path));
  const client::InterruptScope interruptible(Interrupted);
  CAIRN_ASSIGN_OR_RETURN(const auto watcher,
                         target.feed->Watch(CurrentCaller(), target.path, TrimPadding(operands.since)));
  bool away = false;
  while (context.out->good()) {
    if (Interrupted())
      return {StatusCode::kInterrupted, "interrupted; continue with --since " + watcher->cursor()};
    const auto next = watcher->Next(operands.no_follow ? 0 : kWatchPollMs);
    if (!next.ok() && Interrupted()) continue;
    if (!operands.no_follow &&
        (next.code() == StatusCode::kUnavailable || next.code() == StatusCode::kTimeout)) {
      if (!std::exchange(away, true))
        PrintMessage(*context.err, "cairn", Describe(next.status()) + "; still trying");
      std::this_thread::sleep_for(std::chrono::milliseconds(kWatchPollMs));
      continue;
    }
    CAIRN_RETURN_IF_ERROR(next.status());
    away = false;
    if (const std::optional<client::Change>& change = *next) {
      *context.out << (context.json ? FeedChangeJson(*change) : FeedChangeText(*change)) << std::endl;
    } else if (StandardOutputIsClosed()) {
      break;
    }
    if (operands.no_follow && watcher->caught_up()) break;
  }
  return Status::Ok();
}

}  // namespace

void RegisterWatchCommand(CLI::App& app, Context& context) {
  auto operands = std::make_shared<WatchOperands>();
  CLI::App* watch = app.add_subcommand("watch", "Print the changes that any client makes at or below a path");
  watch->add_option("path", operands->path, "In the cluster or on a mount of it; see `cairn feed enable`")
      ->required();
  // An unset variable in a script must not skip changes.
  CLI::Option* since =
      watch->add_option("--since", operands->since, "Begin after this cursor, or at 'oldest'; default: now")
          ->type_name("CURSOR")
          ->check(
              [](const std::string& text) { return TrimPadding(text).empty() ? "it needs a cursor" : ""; });
  watch->add_flag("--no-follow", operands->no_follow, "End at the present instead of waiting")->needs(since);
  watch->add_flag("--json", context.json, "One object per line, with its cursor");
  watch->callback([&context, operands] { context.Report(RunWatch(context, *operands)); });
}

}  // namespace cairn::cli
