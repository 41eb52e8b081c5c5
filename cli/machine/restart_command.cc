#include "cli/machine/restart_command.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <fmt/ranges.h>
#include <sys/file.h>
#include <unistd.h>

#include <CLI/CLI.hpp>
#include <cerrno>
#include <map>
#include <nlohmann/json.hpp>
#include <span>

#include "cli/admin/admin_client.h"
#include "cli/admin/security_text.h"
#include "cli/core/flag_units.h"
#include "cli/core/json_text.h"
#include "cli/core/waiting.h"
#include "cli/machine/checks.h"
#include "cli/machine/cluster_link.h"
#include "cli/machine/layout.h"
#include "cli/machine/restart_parts.h"
#include "cli/machine/restart_plan.h"
#include "common/clock.h"
#include "common/escape.h"
#include "common/input_text.h"

namespace cairn::cli {
namespace {

constexpr char kRestartLockFile[] = "/run/cairn-restart.lock";
constexpr int64_t kRestartPollMs = 500;
constexpr int64_t kTwoSyncsMs = 150'000;  // of the slower timer
// The leader needs a moment to notice that a daemon has died again.
constexpr int kCalmPolls = 4;

struct RestartFlags {
  std::vector<std::string> skip;
  double timeout_seconds = 600;
  bool all = false;
  bool force = false;
  bool dry_run = false;
};

std::string RestartPartName(proto::RestartOrder::Part part) {
  return part == proto::RestartOrder::CLIENT ? "mounts" : AsciiLower(proto::RestartOrder::Part_Name(part));
}

int64_t RestartNowMs() { return SystemClock::Get()->NowNanos() / kNanosPerMilli; }

class RollingRestart {
  using Order = proto::RestartOrder;

 public:
  RollingRestart(Context& context, RestartFlags flags, proto::MachineState state)
      : context_(context),
        flags_(std::move(flags)),
        state_(std::move(state)),
        admin_({state_.master_addresses().begin(), state_.master_addresses().end()},
               MachineIdentityDirectory(state_, proto::ROLE_ADMIN)),
        log_({.remarks = context.err}) {}

  Status Run() {
    CAIRN_RETURN_IF_ERROR(ListMachines());
    if (!flags_.dry_run) CAIRN_RETURN_IF_ERROR(AwaitHealth());
    CAIRN_RETURN_IF_ERROR(Survey());
    while (const auto step = NextRestartStep(outdated_, view_.leader())) {
      if (step->first == Order::CLIENT && !flags_.dry_run) return RestartClients();
      if (!flags_.dry_run) CAIRN_RETURN_IF_ERROR(Restart(*step));
      Done(*step);
      if (!flags_.dry_run) CAIRN_RETURN_IF_ERROR(AwaitHealth());
    }
    return Status::Ok();
  }

  void Report(const Status& status) {
    order_.Clear();
    (void)Post();  // otherwise the order lapses
    if (context_.json) {
      *context_.out << JsonText({{"changed", !done_.empty() && !flags_.dry_run},
                                 {"dry_run", flags_.dry_run},
                                 {"finished", status.ok()},
                                 {"restarted", done_},
                                 {"warnings", log_.warnings()}})
                    << "\n";
    } else if (status.ok()) {
      *context_.out << (done_.empty()    ? "Nothing needs a restart; --all restarts the daemons anyway.\n"
                        : flags_.dry_run ? "This was a dry run: nothing was changed.\n"
                                         : "The restart is complete.\n");
    }
    context_.Report(status);
  }

 private:
  Status ListMachines() {
    proto::SecurityRequest request;
    request.set_action(proto::SecurityRequest::LIST_MACHINES);
    Result<proto::SecurityResponse> list = proto::SecurityResponse();
    WaitUntil(
        15'000, [&] { return !ClusterIsAway((list = admin_.Security(request)).status()); }, kRestartPollMs);
    CAIRN_RETURN_IF_ERROR(list.status());
    tolerance_.force = flags_.force;
    for (const proto::MachineInfo& machine : list->machines()) {
      known_servers_.insert(machine.servers().begin(), machine.servers().end());
      if (std::ranges::count(flags_.skip, machine.name()) != 0) {
        tolerance_.machines.insert(machine.name());
        tolerance_.servers.insert(machine.servers().begin(), machine.servers().end());
      } else if (machine.state() != "leaving") {
        const bool client = machine.roles_size() == 1 && machine.roles(0) == "client";
        if (!client) servers_.insert(machine.name());
        if (!client || machine.state() != "down") machines_.insert(machine.name());
        if (!machines_.contains(machine.name())) log_.Warn(machine.name() + " is down, and is left out");
      }
    }
    for (const std::string& name : flags_.skip) {
      if (!tolerance_.machines.contains(name))
        return {StatusCode::kInvalidArgument,
                "--skip: there is no machine " + QuoteInput(name) + "; see `cairn machine list`"};
    }
    return Status::Ok();
  }

  void NewOrder(Order::Part part, const std::string& machine) {
    const uint64_t id = std::max<uint64_t>(order_.id() + 1, SystemClock::Get()->WallNanos());
    order_.Clear();
    order_.set_id(id);
    order_.set_part(part);
    order_.set_machine(machine);
    order_.mutable_skipped()->Add(flags_.skip.begin(), flags_.skip.end());
    view_.clear_restart_answers();
    view_.clear_restart_taken();
    answers_.clear();
  }

  // Repeats the order, and collects answers. It is held while `obstacle_` has a reason.
  Status Post() {
    if (flags_.all) order_.set_older_than_ms(RestartNowMs() - began_ms_);
    order_.set_held(!obstacle_.empty());
    proto::MachineRequest request;
    request.set_action(proto::MachineRequest::ORDER_RESTART);
    *request.mutable_restart() = order_;
    for (const auto& answer : view_.restart_answers()) request.add_heard(answer.machine());
    auto view = AskCluster(state_, request);
    leader_is_older_ = view.code() == StatusCode::kNotSupported;
    if (leader_is_older_) view = AskCluster(state_, {});
    if (ClusterIsAway(view.status())) obstacle_ = "no master leads";
    if (!view.ok()) return ClusterIsAway(view.status()) ? Status::Ok() : view.status();
    view_ = *std::move(view);
    for (const auto& answer : view_.restart_answers()) answers_[answer.machine()] = answer;
    return Status::Ok();
  }

  void CheckHealth(Order::Part part) {
    const auto status = admin_.ClusterStatus();
    obstacle_ = status.ok() ? RestartObstacle(part, *status, view_, tolerance_) : status.status().message();
    if (!status.ok()) return;
    for (const proto::ServerStatus& server : status->servers()) {
      if (const std::string name = fmt::format("cs{}", server.server()); !known_servers_.contains(name))
        log_.Warn(fmt::format("{} at {} was set up by hand; restart it yourself", name, server.address()));
    }
  }

  // Calls `look` until it returns an empty text, which otherwise says what is awaited.
  Status Await(int64_t timeout_ms, const std::function<Result<std::string>()>& look) {
    constexpr int64_t kQuietMs = 3000;
    Result<std::string> awaited = std::string();
    const int64_t since_ms = RestartNowMs();
    const auto over = [&] {
      awaited = look();
      if (!awaited.ok() || awaited->empty()) return true;
      if (RestartNowMs() - since_ms > kQuietMs && *awaited != shown_)
        *context_.err << "waiting: " << EscapeLine(shown_ = *awaited) << std::endl;
      return false;
    };
    if (WaitUntil(timeout_ms, over, kRestartPollMs)) return awaited.status();
    if (Interrupted()) return {StatusCode::kInterrupted, "interrupted; repeat the command to go on"};
    return {
        StatusCode::kFailedPrecondition,
        fmt::format("stopped after waiting {} s: {}; correct that and repeat the command, or see its --skip "
                    "and --force",
                    (RestartNowMs() - since_ms) / 1000, *awaited)};
  }

  int64_t timeout_ms() const { return static_cast<int64_t>(flags_.timeout_seconds * 1000); }

  Status AwaitHealth() {
    NewOrder(Order::CHECK, "");
    int calm = 0;
    return Await(timeout_ms(), [&]() -> Result<std::string> {
      obstacle_ = "held";  // the order only keeps a second command out
      CAIRN_RETURN_IF_ERROR(Post());
      CheckHealth(Order::CHECK);
      calm = obstacle_.empty() ? calm + 1 : 0;
      if (calm == 0) return obstacle_;
      return std::string(calm < kCalmPolls ? "the cluster has just become ready" : "");
    });
  }

  // The leader carries no orders yet, so this machine's master is restarted here, and takes over.
  Status TakeLeadFromOlderMaster() {
    if (flags_.dry_run)
      return {StatusCode::kFailedPrecondition,
              "the leader runs an older release, which cannot ask the machines; without --dry-run, this "
              "machine's master restarts first and takes over"};
    if (!view_.replicated() && view_.leader() != state_.name())
      return {StatusCode::kFailedPrecondition,
              "run this on " + view_.leader() + ", whose master is the only one"};
    const Order resumed = order_;
    CAIRN_RETURN_IF_ERROR(AwaitHealth());
    std::optional<std::string> name;
    {
      MachineChanges changes({.timeout_ms = timeout_ms(), .remarks = context_.err});
      CAIRN_RETURN_IF_ERROR(changes.Open());
      CAIRN_ASSIGN_OR_RETURN(name, changes.Configured(kMasterConf, "name"));
      order_.set_part(Order::MASTER);
      const proto::RestartAnswer answer = FollowRestartOrder(changes, order_);
      CAIRN_RETURN_IF_ERROR(ProblemOf(state_.name(), answer));
      if (!answer.outdated().empty()) Done({Order::MASTER, state_.name()});
    }
    CAIRN_RETURN_IF_ERROR(AwaitHealth());
    if (leader_is_older_) {
      proto::HandoverRequest request;
      request.set_name(name.value_or(state_.name()));
      request.set_operator_("cairn machine restart");
      const Status handed = admin_.Handover(request).status();
      CAIRN_RETURN_IF_ERROR(AwaitHealth());
      if (leader_is_older_)
        return {StatusCode::kFailedPrecondition,
                "this machine's master did not take over: " + handed.message()};
    }
    order_ = resumed;
    return Status::Ok();
  }

  static Status ProblemOf(const std::string& machine, const proto::RestartAnswer& answer) {
    if (answer.problem().empty()) return Status::Ok();
    return {
        StatusCode::kFailedPrecondition,
        fmt::format("stopped at {}: {}. Repeat the command when that is solved", machine, answer.problem())};
  }

  // Returns those that have not answered within two runs of their timers.
  Result<std::vector<std::string>> AskAll(Order::Part part, const std::set<std::string>& machines) {
    NewOrder(part, "");
    std::vector<std::string> silent;
    int64_t until_ms = RestartNowMs() + std::min(kTwoSyncsMs, timeout_ms());
    const Status awaited = Await(timeout_ms() + kTwoSyncsMs, [&]() -> Result<std::string> {
      obstacle_.clear();
      CAIRN_RETURN_IF_ERROR(Post());
      if (leader_is_older_) CAIRN_RETURN_IF_ERROR(TakeLeadFromOlderMaster());
      if (order_.held() || !obstacle_.empty() || !view_.restart_taken())
        until_ms = std::max(until_ms, RestartNowMs() + kRestartPollMs);
      silent.clear();
      std::ranges::copy_if(machines, std::back_inserter(silent),
                           [&](const std::string& name) { return !answers_.contains(name); });
      if (silent.empty() || (RestartNowMs() > until_ms && view_.restart_answers().empty()))
        return std::string();
      return fmt::format(
          "no answer yet from {}{}; that takes up to three minutes, and --skip leaves out one that is off",
          fmt::join(std::span(silent).first(std::min<size_t>(silent.size(), 3)), ", "),
          silent.size() > 3 ? " and others" : "");
    });
    CAIRN_RETURN_IF_ERROR(awaited);
    return silent;
  }

  Status Survey() {
    NewOrder(Order::CHECK, "");
    obstacle_ = "held";
    CAIRN_RETURN_IF_ERROR(Post());
    if (leader_is_older_) CAIRN_RETURN_IF_ERROR(TakeLeadFromOlderMaster());
    CAIRN_ASSIGN_OR_RETURN(const auto silent, AskAll(Order::CHECK, machines_));
    for (const std::string& name : silent) {
      const std::string why =
          name + " does not answer: it is off, has an older release, or runs no cairn-sync timer";
      if (servers_.contains(name))
        return {StatusCode::kFailedPrecondition,
                fmt::format("{}; correct that, or give --skip. Without an answer: {}", why,
                            fmt::join(silent, ", "))};
      log_.Warn(why + "; it is left out");
    }
    std::map<std::string, std::string> versions;
    for (const auto& [name, answer] : answers_) {
      if (servers_.contains(name)) CAIRN_RETURN_IF_ERROR(ProblemOf(name, answer));
      if (servers_.contains(name)) versions.emplace(answer.version(), answer.version() + " on " + name);
      if (!answer.problem().empty()) log_.Warn(name + ": " + answer.problem());
      for (const int part : answer.outdated()) {
        if (Order::Part_IsValid(part)) outdated_.emplace(static_cast<Order::Part>(part), name);
      }
    }
    std::string shown;
    for (const auto& [version, where] : versions) shown += (shown.empty() ? "" : ", ") + where;
    if (versions.size() > 1) log_.Warn("the servers have different versions installed: " + shown);
    return Status::Ok();
  }

  Status Restart(const RestartStep& step) {
    const Order::Part part = step.first;
    const std::string& machine = step.second;
    NewOrder(part, machine);
    const Status awaited = Await(timeout_ms() + kTwoSyncsMs, [&]() -> Result<std::string> {
      // Other trouble can begin before the machine's timer runs.
      CheckHealth(part);
      CAIRN_RETURN_IF_ERROR(Post());
      if (leader_is_older_) CAIRN_RETURN_IF_ERROR(TakeLeadFromOlderMaster());
      if (answers_.contains(machine)) return std::string();
      if (view_.restart_taken())
        return fmt::format("{} is restarting its {}", machine, RestartPartName(part));
      if (!obstacle_.empty()) return obstacle_;
      return fmt::format("{} restarts its {} at its next sync", machine, RestartPartName(part));
    });
    CAIRN_RETURN_IF_ERROR(awaited);
    return ProblemOf(machine, answers_.at(machine));
  }

  // One goes first, so that a bad program reaches no other. The rest go together, as they may be thousands.
  Status RestartClients() {
    const auto serves = [&](const RestartStep& step) { return servers_.contains(step.second); };
    if (const auto first = std::ranges::find_if(outdated_, serves); first != outdated_.end()) {
      const RestartStep step = outdated_.extract(first).value();
      CAIRN_RETURN_IF_ERROR(Restart(step));
      Done(step);
    }
    std::set<std::string> machines;
    for (const RestartStep& step : outdated_) machines.insert(step.second);
    if (machines.empty()) return Status::Ok();
    CAIRN_ASSIGN_OR_RETURN(const auto silent, AskAll(Order::CLIENT, machines));
    for (const std::string& name : silent) log_.Warn(name + " no longer answers, and is left out");
    Status outcome;
    for (const auto& [name, answer] : answers_) {
      if (!machines.contains(name)) continue;
      if (answer.problem().empty()) {
        Done({Order::CLIENT, name});
      } else {
        log_.Warn(name + ": " + answer.problem());
        outcome = {StatusCode::kFailedPrecondition, "some mounts still run their former program"};
      }
    }
    return outcome;
  }

  void Done(const RestartStep& step) {
    outdated_.erase(step);
    done_.push_back({{"machine", step.second}, {"part", RestartPartName(step.first)}});
    if (context_.json) return;
    *context_.out << fmt::format("{}: {} {}", EscapeLine(step.second),
                                 flags_.dry_run ? "would restart" : "restarted", RestartPartName(step.first))
                  << (outdated_.empty() || flags_.dry_run ? "" : fmt::format(" ({} to go)", outdated_.size()))
                  << std::endl;
  }

  Context& context_;
  const RestartFlags flags_;
  const proto::MachineState state_;
  const int64_t began_ms_ = RestartNowMs();
  AdminClient admin_;
  MachineChanges log_;  // only for warnings

  std::set<std::string> machines_;       // that take part
  std::set<std::string> servers_;        // those that are more than clients
  std::set<std::string> known_servers_;  // the chunkservers of any machine
  RestartTolerance tolerance_;
  std::set<RestartStep> outdated_;
  nlohmann::json done_ = nlohmann::json::array();

  Order order_;
  std::map<std::string, proto::RestartAnswer> answers_;
  proto::MachineView view_;
  bool leader_is_older_ = false;
  std::string obstacle_;
  std::string shown_;
};

Status RunMachineRestart(Context& context, const RestartFlags& flags) {
  CAIRN_RETURN_IF_ERROR(CheckRoot());
  // Without the machine's lock, which its own sync needs for the orders.
  MachineChanges reader({.dry_run = true});
  CAIRN_RETURN_IF_ERROR(reader.Open());
  if (!reader.state().roles().master())
    return {StatusCode::kFailedPrecondition,
            "run this on a master that `cairn machine` has set up; other clusters are restarted by hand"};
  const UniqueFd lock(open(kRestartLockFile, O_RDWR | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600));
  if (!lock) return ErrnoStatus(errno, std::string("open ") + kRestartLockFile);
  if (flock(lock.fd(), LOCK_EX | LOCK_NB) != 0)
    return {StatusCode::kBusy, "`cairn machine restart` is running on this machine; wait for its end"};
  RollingRestart restart(context, flags, reader.state());
  restart.Report(restart.Run());
  return Status::Ok();
}

}  // namespace

void RegisterMachineRestart(CLI::App& machine, Context& context) {
  const auto flags = std::make_shared<RestartFlags>();
  CLI::App* command = machine.add_subcommand(
      "restart",
      "Restart the cluster's daemons and mounts in turn, into the installed version and configuration");
  command->add_flag("--all", flags->all,
                    "Also the daemons whose program and configuration file are unchanged");
  command->add_option("--skip", flags->skip, "Leave these machines alone, and go on although they are down")
      ->type_name("NAME")
      ->delimiter(',')
      ->check(NeedsValue);
  command->add_flag("--force", flags->force, "Wait only for the daemons, not for health; writes may pause");
  command->add_option("--timeout", flags->timeout_seconds, "How long to wait at each step (default: 10m)")
      ->type_name("TIME")
      ->transform(DurationIn(1000))
      ->check(NeedsMachineTimeout);
  command->add_flag("--dry-run", flags->dry_run,
                    "Check the configurations and show the steps, but change nothing");
  command->add_flag("--json", context.json, "Print JSON");
  command->callback([&context, flags] { context.Report(RunMachineRestart(context, *flags)); });
}

}  // namespace cairn::cli
