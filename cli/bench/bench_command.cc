// bench: a first measurement of a cluster.
#include <fmt/format.h>

#include <CLI/CLI.hpp>
#include <cstdint>
#include <memory>
#include <nlohmann/json.hpp>
#include <ostream>
#include <set>
#include <string>
#include <utility>

#include "cli/admin/admin_client.h"
#include "cli/admin/target.h"
#include "cli/bench/scratch.h"
#include "cli/bench/workloads.h"
#include "cli/core/flag_units.h"
#include "cli/core/format.h"
#include "cli/core/json_text.h"
#include "cli/core/policy_text.h"
#include "common/terminal.h"

namespace cairn::cli {
namespace {

constexpr uint64_t kLeastBenchBytes = 8 << 20;

struct BenchOptions {
  std::string path = "cairn:/";
  double seconds = 60;
  size_t threads = 8;
};

std::string BenchRate(double bytes) { return HumanBytes(static_cast<uint64_t>(bytes)) + "/s"; }

// Prints each result as it comes, or all of them as JSON.
class BenchRun {
 public:
  BenchRun(Context& context, const BenchOptions& options, BenchPlace place)
      : context_(context), options_(options), place_(std::move(place)) {}

  Status Run(const proto::StatusResponse& cluster) {
    if (cluster.health() != "healthy")
      WarnTo(*context_.err, "cairn")("the cluster is " + cluster.health() + ", which affects the figures");
    for (const size_t streams : std::set<size_t>{1, options_.threads}) {
      CAIRN_ASSIGN_OR_RETURN(const BenchSpeeds speeds, BenchStreams(place_, streams, options_.seconds / 6));
      Add("streams",
          {{"threads", streams},
           {"write_bytes_per_second", speeds.write},
           {"read_bytes_per_second", speeds.read}},
          fmt::format("large files, {:>2} at a time   write {:>12}   read {:>12}", streams,
                      BenchRate(speeds.write), BenchRate(speeds.read)));
    }
    for (const size_t threads : std::set<size_t>{1, options_.threads}) {
      CAIRN_ASSIGN_OR_RETURN(const BenchSpeeds speeds,
                             BenchSmallFiles(place_, threads, options_.seconds / 6));
      Add("small_files",
          {{"threads", threads},
           {"writes_per_second", speeds.write},
           {"reads_per_second", speeds.read},
           {"deletes_per_second", speeds.remove}},
          fmt::format("4 KiB files, {:>2} at a time   write {:>10.0f}/s   read {:>10.0f}/s   delete {:.0f}/s",
                      threads, speeds.write, speeds.read, speeds.remove));
    }
    CAIRN_RETURN_IF_ERROR(MeasureServers(cluster));
    if (context_.json) *context_.out << JsonText(results_) << '\n';
    return Status::Ok();
  }

 private:
  Status MeasureServers(const proto::StatusResponse& cluster) {
    results_["servers"] = nlohmann::json::array();
    const auto single = place_.writer.SetPolicy(
        place_.caller, place_.directory,
        {.replicas = 1, .write_quorum = 1, .chunk_bytes = 64 << 20, .trash_seconds = 0});
    if (!single.ok()) {
      WarnTo(*context_.err, "cairn")("single servers are not measured: " + single.status().message());
      return Status::Ok();
    }
    CAIRN_ASSIGN_OR_RETURN(auto measured, BenchServers(place_, options_.seconds / 3));
    for (const proto::ServerStatus& server : cluster.servers()) {
      const ServerSpeeds& speeds = measured[ServerId(server.server())];
      std::string text =
          fmt::format("write {:>12}   read {:>12}   {} samples", BenchRate(speeds.median.write),
                      BenchRate(speeds.median.read), speeds.samples);
      if (speeds.samples == 0)
        text =
            server.state() != "up"
                ? "down"
                : "got no data: it is full, out of service or outside the policy, or the run was too short";
      if (!speeds.outlier.empty()) text += "   OUTLIER: " + speeds.outlier;
      Add("servers",
          {{"server", server.server()},
           {"write_bytes_per_second", speeds.median.write},
           {"read_bytes_per_second", speeds.median.read},
           {"samples", speeds.samples},
           {"outlier", speeds.outlier}},
          fmt::format("{:<27} {}", fmt::format("cs{} {}", server.server(), server.address()), text));
    }
    return Status::Ok();
  }

  void Add(const char* list, nlohmann::json row, const std::string& text) {
    results_[list].push_back(std::move(row));
    if (!context_.json) *context_.out << text << std::endl;
  }

  Context& context_;
  const BenchOptions& options_;
  const BenchPlace place_;
  nlohmann::json results_;
};

Status RunBench(Context& context, const BenchOptions& options) {
  Sessions writing(context), reading(context);
  CAIRN_ASSIGN_OR_RETURN(const Location location, ParseChosenTarget(context, writing, options.path));
  CAIRN_ASSIGN_OR_RETURN(const auto masters, MastersOf(context, location));
  CAIRN_ASSIGN_OR_RETURN(const auto cluster, AdminClient(context, masters).ClusterStatus());
  CAIRN_ASSIGN_OR_RETURN(client::Client* const writer, writing.Get(location));
  CAIRN_ASSIGN_OR_RETURN(client::Client* const reader, reading.Get(location));
  const ClusterPath where{writer, CurrentCaller(), location.path};
  CAIRN_ASSIGN_OR_RETURN(const client::Entry directory, where.Resolve(/*follow_last=*/true));
  CAIRN_ASSIGN_OR_RETURN(const client::PolicyPair policy,
                         writer->GetPolicy(where.caller, directory.attr.inode));
  CAIRN_ASSIGN_OR_RETURN(const client::SpaceUsage space, writer->StatFs(directory.attr.inode));
  if (space.available_bytes / 10 < kLeastBenchBytes)
    return {StatusCode::kNoSpace,
            fmt::format("{} has {} free, and this needs {}", where.path, HumanBytes(space.available_bytes),
                        HumanBytes(10 * kLeastBenchBytes))};
  CAIRN_ASSIGN_OR_RETURN(const Scratch scratch, Scratch::Make(where));
  *context.err << fmt::format("Measuring in {} for about {:.0f} s, with {}\n", Printable(where.path),
                              options.seconds, Printable(PolicyText(policy.effective)));
  Status status =
      BenchRun(context, options,
               {*writer, *reader, where.caller, scratch.inode(), space.available_bytes / 10,
                space.files_free / 2, !scratch.skips_trash() && policy.effective.trash_seconds > 0U})
          .Run(cluster);
  context.Report(scratch.Remove());
  return status;
}

}  // namespace

void RegisterBenchCommand(CLI::App& app, Context& context) {
  auto options = std::make_shared<BenchOptions>();
  CLI::App* bench =
      app.add_subcommand("bench", "Measure large files, small files and each server from this machine");
  bench->add_option("path", options->path, "A directory of the cluster, whose policy applies (default: /)");
  bench->add_option("--seconds", options->seconds, "Roughly how long")
      ->transform(DurationIn(kMillisPerSecond))
      ->check(CLI::Range(1.0, 1800.0))
      ->capture_default_str();
  bench->add_option("--threads", options->threads, "Files at a time in the parallel runs")
      ->check(CLI::Range(1, 64))
      ->capture_default_str();
  bench->add_flag("--json", context.json, "Print JSON");
  bench->callback([&context, options] { context.Report(RunBench(context, *options)); });
}

}  // namespace cairn::cli
