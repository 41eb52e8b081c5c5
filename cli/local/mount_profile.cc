// mount profile: the other end of fuse/control/profile_service.h.
#include <fmt/format.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <chrono>
#include <cstdint>
#include <cstring>
#include <functional>
#include <map>
#include <memory>
#include <nlohmann/json.hpp>
#include <ostream>
#include <span>
#include <sstream>
#include <string>
#include <utility>
#include <vector>

#include "cli/core/context.h"
#include "cli/core/flag_units.h"
#include "cli/core/format.h"
#include "cli/core/mount_query.h"
#include "common/escape.h"
#include "common/json_names.h"
#include "common/net/local_socket.h"
#include "common/terminal.h"
#include "fuse/mountpoint.h"

namespace cairn::cli {
namespace {

struct ProfileOptions {
  std::string mount;
  double seconds = 0;  // 0: until Ctrl-C
  double slower_ms = 0;
  bool summary = false;
};

struct CallTotals {
  uint64_t count = 0;
  double ms = 0;
  double longest_ms = 0;
  std::map<std::string, double> waited_us;
};

std::string WaitsText(const std::map<std::string, double>& waited_us) {
  std::string text;
  for (const auto& [awaited, us] : waited_us)
    text += fmt::format("{}{:.2f} ms for {}", text.empty() ? "  waited " : ", ", us / 1000, awaited);
  return text;
}

std::string CallText(const nlohmann::json& call) {
  const int64_t began_us = call.value("unix_us", int64_t{0});
  const uint64_t bytes = call.value("bytes", uint64_t{0});
  const int error = call.value("errno", 0);
  return EscapeLine(fmt::format(
      "{}.{:03} {:>9.2f} ms  {}[{}] uid {}  {} {}{}{}{}{}", IsoTime({began_us / 1'000'000, 0}).substr(11),
      began_us / 1000 % 1000, call.value("us", 0.0) / 1000, call.value("program", ""),
      call.value("thread", 0), call.value("uid", 0U), call.value("operation", ""), call.value("path", ""),
      bytes == 0 ? "" : "  " + HumanBytes(bytes),
      error == 0 ? "" : fmt::format("  ({})", std::strerror(error)), WaitsText(call.at("waited_us")),
      call.value("running", false) ? "  STILL RUNNING" : ""));
}

class ProfilePrinter {
 public:
  ProfilePrinter(Context& context, const ProfileOptions& options) : context_(context), options_(options) {}

  void Take(const std::string& line) {
    auto call = nlohmann::json::parse(line, nullptr, false);
    if (!call.is_object()) return;
    RestoreExactNames(call);
    dropped_ += call.value("dropped", uint64_t{0});
    const double ms = call.value("us", 0.0) / 1000;
    if (!call.contains("waited_us") || ms < options_.slower_ms) return;
    if (!options_.summary) *context_.out << (context_.json ? line : CallText(call)) << '\n';
    if (call.value("running", false)) return;
    CallTotals& totals = totals_[call.value("operation", "")];
    ++totals.count;
    totals.ms += ms;
    totals.longest_ms = std::max(totals.longest_ms, ms);
    for (const auto& wait : call["waited_us"].items())
      totals.waited_us[wait.key()] += wait.value().get<double>();
  }

  void Finish() const {
    if (dropped_ != 0)
      WarnTo(*context_.err, "cairn")(fmt::format("{} calls came too fast and are left out", dropped_));
    if (context_.json) return;
    std::vector<std::pair<std::string, CallTotals>> rows(totals_.begin(), totals_.end());
    std::ranges::sort(rows, std::greater(), [](const auto& row) { return row.second.ms; });
    *context_.out << fmt::format("\n{:<16} {:>8} {:>10} {:>9} {:>9}\n", "OPERATION", "CALLS", "TOTAL ms",
                                 "MEAN ms", "MAX ms");
    for (const auto& [name, totals] : rows) {
      *context_.out << fmt::format("{:<16} {:>8} {:>10.1f} {:>9.2f} {:>9.2f}{}\n", name, totals.count,
                                   totals.ms, totals.ms / static_cast<double>(totals.count),
                                   totals.longest_ms, WaitsText(totals.waited_us));
    }
  }

 private:
  Context& context_;
  const ProfileOptions& options_;
  std::map<std::string, CallTotals> totals_;
  uint64_t dropped_ = 0;
};

Result<net::Socket> ConnectToProfile(const std::string& path) {
  CAIRN_ASSIGN_OR_RETURN(const fuse::MountInfo mount, CairnMountAbove(path));
  CAIRN_ASSIGN_OR_RETURN(const std::string answer, AskMount(mount.device));
  const auto status = nlohmann::json::parse(answer, nullptr, false);
  if (Uuid name; status.is_object() && Uuid::Parse(status.value("profile_socket", ""), &name))
    return net::ConnectLocally(name, 200);
  return Status(StatusCode::kNotSupported, "this mount runs an older program; see `cairn mount restart`");
}

Status RunMountProfile(Context& context, const ProfileOptions& options) {
  CAIRN_ASSIGN_OR_RETURN(const net::Socket socket, ConnectToProfile(options.mount));
  ProfilePrinter printer(context, options);
  const auto end = std::chrono::steady_clock::now() + std::chrono::duration<double>(options.seconds);
  std::string buffer(64 << 10, '\0');
  bool greeted = false;
  while (!Interrupted() && context.out->flush().good() &&
         (options.seconds == 0 || std::chrono::steady_clock::now() < end)) {
    std::vector<net::Socket> files;
    const auto size = net::ReceiveLocally(socket, std::as_writable_bytes(std::span(buffer)), 0, &files);
    if (size.code() == StatusCode::kTimeout) continue;
    if (!size.ok() && !greeted)
      return {StatusCode::kAccessDenied,
              "the mount shows its calls only to root and to its own user, eight at a time"};
    if (!size.ok()) {
      printer.Finish();
      return {StatusCode::kUnavailable, "the mount has ended or was restarted"};
    }
    if (!std::exchange(greeted, true)) *context.err << "Recording; Ctrl-C ends it." << std::endl;
    std::istringstream lines(buffer.substr(0, *size));
    for (std::string line; std::getline(lines, line);) printer.Take(line);
  }
  printer.Finish();
  return Status::Ok();
}

}  // namespace

void RegisterMountProfile(CLI::App& mount, Context& context) {
  auto options = std::make_shared<ProfileOptions>();
  CLI::App* profile = mount.add_subcommand("profile", "Show a mount's calls live, and what each waited for");
  profile->add_option("mount", options->mount, "Where it is mounted")->required();
  profile->add_option("--seconds", options->seconds, "Stop after this time (default: at Ctrl-C)")
      ->transform(DurationIn(kMillisPerSecond))
      ->check(CLI::Range(0.1, 1e7));
  profile->add_option("--slower-than", options->slower_ms, "Only calls that take this long, such as 10ms")
      ->transform(DurationIn(1))
      ->check(CLI::Range(0.0, 1e9));
  CLI::Option* summary = profile->add_flag("--summary", options->summary, "Only the totals at the end");
  profile->add_flag("--json", context.json, "One object per call and line")->excludes(summary);
  profile->callback([&context, options] { context.Report(RunMountProfile(context, *options)); });
}

}  // namespace cairn::cli
