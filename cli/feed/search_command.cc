// feed search: past changes by path and time.
#include <fmt/format.h>
#include <fnmatch.h>

#include <CLI/CLI.hpp>
#include <cstdint>
#include <memory>
#include <optional>
#include <ostream>
#include <set>
#include <string>

#include "cli/core/format.h"
#include "cli/core/moment.h"
#include "cli/feed/change_search.h"
#include "cli/feed/change_text.h"
#include "cli/feed/feed_commands.h"
#include "common/clock.h"
#include "common/terminal.h"

namespace cairn::cli {
namespace {

// The feed is in the order of the changes. Their times may go back, with a clock or in a failover.
constexpr int64_t kClockSlackSeconds = 3600;

struct FeedSearch {
  bool Matches(const client::Change& change) const {
    return (kinds.empty() || kinds.contains(client::ChangeKindName(change.kind))) &&
           MatchesNameAndUser(change);
  }

  bool MatchesNameAndUser(const client::Change& change) const {
    const auto named = [&](const std::string& one) {
      return fnmatch(name.c_str(), BaseName(one).c_str(), 0) == 0;
    };
    return (!uid || (change.actor && change.actor->uid == uid)) &&
           (named(change.path) || (!change.old_path.empty() && named(change.old_path)));
  }

  std::string path;
  std::string after = "@0";
  std::string before = "@4294967295";
  std::string name = "*";
  std::set<std::string> kinds;
  std::optional<uint32_t> uid;
};

Status RunFeedSearch(Context& context, const FeedSearch& search) {
  const auto now = [] { return SystemClock::Get()->WallNanos() / kNanosPerSecond; };
  CAIRN_ASSIGN_OR_RETURN(const int64_t after, ParseMoment(search.after, now()));
  CAIRN_ASSIGN_OR_RETURN(const int64_t before, ParseMoment(search.before, now()));
  if (after >= before) return {StatusCode::kInvalidArgument, "--after must be earlier than --before"};
  Sessions sessions(context);
  CAIRN_ASSIGN_OR_RETURN(const FeedTarget target, OpenFeedTarget(context, sessions, search.path));
  const client::InterruptScope interruptible(Interrupted);
  // What a removal took may have been made or moved long before --after.
  const bool traces = search.kinds.contains("removed");
  ChangeSearch changes({.path = target.path,
                        .since = traces || after <= kClockSlackSeconds
                                     ? "oldest"
                                     : fmt::format("@{}", after - kClockSlackSeconds),
                        .traces_removals = traces,
                        .open = [&](const std::string& path, const std::string& since) {
                          return target.feed->Search(CurrentCaller(), path, since);
                        }});
  uint64_t found = 0, with_actor = 0, unclear_renames = 0;
  const auto show = [&](const client::Change& change) {
    if (!search.Matches(change)) return;
    ++found;
    with_actor += change.actor.has_value();
    *context.out << (context.json ? FeedChangeJson(change) : FeedChangeText(change)) << std::endl;
  };
  while (context.out->good()) {
    CAIRN_ASSIGN_OR_RETURN(const std::optional<FoundChange> next, changes.Next());
    if (!next || next->change.time.seconds > before + kClockSlackSeconds) break;
    const client::Change& change = next->change;
    if (change.time.seconds < after || change.time.seconds >= before) continue;
    if (next->replaced) show(*next->replaced);
    if (!next->moved_away || change.kind == client::ChangeKind::kRemoved) show(change);
    unclear_renames += next->may_have_replaced && search.MatchesNameAndUser(change);
  }
  if (unclear_renames != 0 && !search.kinds.contains("renamed"))
    PrintMessage(
        *context.err, "cairn",
        fmt::format("renames that may have replaced a file: {}; see --kind renamed", unclear_renames));
  if (changes.moves_not_followed() != 0)
    PrintMessage(*context.err, "cairn",
                 fmt::format("moved directories that were not searched: {}; see --kind renamed",
                             changes.moves_not_followed()));
  if (found == 0)
    PrintMessage(*context.err, "cairn",
                 "no change that the feed keeps matches; `cairn feed status` shows its limits");
  if (found != 0 && with_actor == 0)
    PrintMessage(*context.err, "cairn", "who made these was not recorded; see `cairn feed enable --audit`");
  return Status::Ok();
}

}  // namespace

void RegisterFeedSearch(CLI::App& feed, Context& context) {
  auto search = std::make_shared<FeedSearch>();
  CLI::App* command =
      feed.add_subcommand("search", "Find past changes at or below a path, and who made them");
  command->add_option("path", search->path, "It need not exist any more")->required();
  command
      ->add_option("--after", search->after,
                   "From this time on: 2026-12-30, '2026-12-30 14:05', yesterday, or an age such as 2h")
      ->type_name("TIME");
  command->add_option("--before", search->before, "Until this time")->type_name("TIME");
  command->add_option("--name", search->name, "Only names that match, such as '*.csv'")->type_name("PATTERN");
  command->add_option("--kind", search->kinds, "Only these, separated by commas")
      ->delimiter(',')
      ->allow_extra_args(false)
      ->check(CLI::IsMember({"created", "removed", "renamed", "modified", "attributes"}));
  command->add_option("--uid", search->uid, "Only what this user did");
  command->add_flag("--json", context.json, "One object per line");
  command->callback([&context, search] { context.Report(RunFeedSearch(context, *search)); });
}

}  // namespace cairn::cli
