#include "cli/mirror/mirror_loop.h"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <ostream>
#include <thread>

#include "cli/core/format.h"
#include "cli/core/json_text.h"
#include "common/backoff.h"
#include "common/terminal.h"

namespace cairn::cli {
namespace {

using std::chrono::steady_clock;

constexpr int kAttemptsOfOnePass = 5;
// Failures so far apart are separate outages of a long transfer.
constexpr std::chrono::minutes kSeparateOutages{5};
// A refusal may discard all that was sent. The pause keeps such passes to a small share of the time.
constexpr int kPausePerRefusedPass = 10;
constexpr std::chrono::seconds kLongestRefusalPause = std::chrono::hours(6);
// After a longer pass the command does not exit, or its service manager would repeat the transfer at once.
constexpr std::chrono::seconds kPromptRefusal{10};

bool IsOutage(const Status& status) {
  switch (status.code()) {
    case StatusCode::kUnavailable:
    case StatusCode::kTimeout:
    case StatusCode::kNoQuorum:
    case StatusCode::kIoError:
    case StatusCode::kStaleHandle:
    case StatusCode::kFenced:
    case StatusCode::kLeaseLost:
    case StatusCode::kSessionUnknown:
    case StatusCode::kMayHaveCommitted:
    case StatusCode::kCancelled:
      return true;
    default:
      return false;
  }
}

void AwaitNextPass(steady_clock::time_point time) {
  while (!Interrupted() && steady_clock::now() < time)
    std::this_thread::sleep_for(std::chrono::milliseconds(100));
}

void PrintPass(const Context& context, const MirrorOptions& options, const MirrorPair& pair,
               const MirrorOutcome& outcome) {
  if (context.json) {
    const nlohmann::json json = {{"id", pair.id()},
                                 {"target", pair.target().name},
                                 {"snapshot", outcome.snapshot},
                                 {"changed", outcome.changed},
                                 {"resumed", outcome.resumed},
                                 {"inodes", outcome.totals.inodes},
                                 {"data_bytes", outcome.totals.data_bytes}};
    *context.out << JsonText(json, /*indent=*/-1) << '\n';
  } else if (!options.quiet && outcome.changed) {
    *context.out << fmt::format("{} has {}: {}sent {} inodes and {}\n", pair.target().name,
                                Printable(outcome.snapshot), outcome.resumed ? "resumed, and " : "",
                                outcome.totals.inodes, HumanBytes(outcome.totals.data_bytes));
  } else if (!options.quiet && options.every_seconds == 0) {
    *context.out << pair.target().name << " is up to date\n";
  }
  context.out->flush();
}

Status RunOnePass(const Context& context, const MirrorOptions& options, MirrorPair& pair) {
  const client::InterruptScope scope(Interrupted);
  CAIRN_RETURN_IF_ERROR(pair.Connect());
  CAIRN_ASSIGN_OR_RETURN(const MirrorOutcome outcome, MirrorPass(context, pair, options).Run());
  PrintPass(context, options, pair, outcome);
  return Status::Ok();
}

}  // namespace

Status RunMirror(Context& context, const MirrorAddresses& addresses, MirrorOptions options) {
  const bool once = options.every_seconds == 0;
  const std::chrono::seconds interval(options.every_seconds);
  std::optional<MirrorPair> pair;
  bool has_worked = false;
  int failures = 0;
  while (!Interrupted()) {
    const auto began = steady_clock::now();
    if (!pair) pair.emplace(context, addresses);
    Status status = RunOnePass(context, options, *pair);
    if (status.ok()) {
      if (once) return status;
      has_worked = true;
      failures = 0;
      options.force = false;  // it was given for the state at the start
      AwaitNextPass(began + interval);
      continue;
    }
    // After an outage, the session in the way may be our previous one. Otherwise the status is its to report.
    const bool busy = status.code() == StatusCode::kBusy;
    const bool passing = IsOutage(status) || (busy && failures > 0);
    if (!busy) MirrorPass(context, *pair, options).ReportEnd(status);
    pair.reset();
    if (Interrupted()) break;
    const auto took = std::chrono::floor<std::chrono::seconds>(steady_clock::now() - began);
    failures = took > kSeparateOutages ? 1 : failures + 1;
    if (once && (!passing || failures >= kAttemptsOfOnePass)) return status;
    if (!passing && !has_worked && took < kPromptRefusal) return status;
    const std::chrono::seconds backoff(Backoff{1, 64}.After(failures - 1));
    std::chrono::seconds pause = passing ? backoff : std::max(backoff, interval);
    if (!passing && !busy)
      pause = std::max(pause, std::min(kPausePerRefusedPass * took, kLongestRefusalPause));
    PrintMessage(*context.err, "cairn",
                 fmt::format("warning: {}; trying again in {} s", Describe(status), pause.count()));
    AwaitNextPass(steady_clock::now() + pause);
  }
  return once ? Status(StatusCode::kInterrupted, "interrupted; the same command resumes the transfer")
              : Status::Ok();
}

}  // namespace cairn::cli
