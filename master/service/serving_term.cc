#include "master/service/serving_term.h"

#include <grpcpp/impl/service_type.h>

#include <algorithm>
#include <chrono>
#include <future>
#include <utility>

#include "common/cpu_limit.h"
#include "master/leader/components.h"
#include "master/service/admin_wiring.h"
#include "master/service/master_context.h"

namespace cairn::master {
namespace {

constexpr size_t kIdleReceiveBytes = size_t{16} << 20;
constexpr int64_t kTermTickNanos = 50 * kNanosPerMilli;
// Then the core thread reads the sockets once itself, so a starved socket thread makes no peer look silent.
constexpr std::chrono::milliseconds kLongestApart(50);
constexpr std::chrono::milliseconds kLastAnswers(300);
constexpr std::chrono::milliseconds kCommitPoll(20);
constexpr std::chrono::seconds kLastTimes(2);

// Whether an answer is awaited. While one writer is late the others go on writing, so they are asked again.
bool AskForTimes(Components& parts, bool first) {
  std::vector<Session*> writers;
  for (const auto& [id, session] : parts.sessions.all()) {
    if (session.channel != nullptr && parts.leases.WriteLeaseCount(id) != 0)
      writers.push_back(parts.sessions.Find(id));
  }
  if (!first && std::ranges::none_of(writers, &Session::owes_times)) return false;
  proto::MasterMessage notice;
  notice.mutable_notice()->set_stopping(true);
  for (Session* writer : writers) {
    if (!std::exchange(writer->owes_times, true)) parts.to_sessions.Send(writer->id, notice);
  }
  return !writers.empty();
}

}  // namespace

ServingTerm::ServingTerm(MasterContext& context, MetadataLog& log, MetaStore& store, Hooks hooks)
    : context_(context),
      log_(log),
      store_(store),
      hooks_(std::move(hooks)),
      calls_(log),
      pool_(kIdleReceiveBytes),
      core_("core", &context.clock),
      sockets_(core_.loop()),
      leader_(std::make_unique<Leader>(context.options.core, &log, &context.clock)),
      connections_({&leader_->inbox(), &sockets_, &load_}, core_.loop(), &pool_) {}

ServingTerm::~ServingTerm() { Stop(); }

Status ServingTerm::Start(const proto::MasterDirectory& directory) {
  Components& parts = leader_->parts();
  epoch_ = directory.epoch();
  leader_->SetDirectory(directory);
  parts.status_admin.SetMasterGroupSource(hooks_.group);
  parts.metadata_admin.SetMasterGroupSource(hooks_.group);
  parts.security_admin.SetMasterGroupSource(hooks_.group);
  parts.session_access.SetTokenCheck(std::bind_front(&AdminTokens::Accepts, &context_.tokens));
  CAIRN_RETURN_IF_ERROR(leader_->Start());
  PublishLimits();
  admin_ = MakeAdminService(AdminRoutesOf(parts, store_), MetadataCheckDepsOf(parts, store_), calls_);
  parts.inbox.SetWaker([this] { WakeCore(); });
  if (const int64_t period_ms = context_.options.address_probe_ms; period_ms > 0)
    prober_ = std::make_unique<AddressProber>(core_.loop(), &sockets_, &parts.servers, store_.cluster(),
                                              period_ms, context_.authority);
  status_metrics_ = std::make_unique<StatusMetrics>(context_.registry, &parts.inbox, &parts.status_admin);
  core_.loop()->Post([this] { connections_.StartSweep(); });
  WakeCore();
  return Status::Ok();
}

void ServingTerm::CollectTimes() {
  const auto deadline = std::chrono::steady_clock::now() + kLastTimes;
  for (bool first = true; leads() && std::chrono::steady_clock::now() < deadline; first = false) {
    const auto owed = std::make_shared<std::promise<bool>>();
    auto answer = owed->get_future();
    const auto ask = [owed, first, &parts = leader_->parts()] { owed->set_value(AskForTimes(parts, first)); };
    if (!leader_->inbox().Post(ask) || answer.wait_until(deadline) != std::future_status::ready) return;
    if (!answer.get()) return;
    std::this_thread::sleep_for(kCommitPoll);
  }
}

void ServingTerm::Stop() {
  if (calls_.term_ended()) return;
  if (!over_) calls_.AwaitNone(kLastAnswers);
  core_.loop()->Post([this] { sockets_.WithCore([this] { EndServing(); }); });
  core_.Stop();
  leader_->parts().pipeline.StopWaking();
  calls_.EndTerm();
  leader_->inbox().Close();
}

void ServingTerm::EndServing() {
  if (!over_.exchange(true) && admin_ != nullptr) {
    CommitPipeline& pipeline = leader_->parts().pipeline;
    Status finished;
    if (log_.replicated()) finished = leader_->Finish();
    if (pipeline.local_write_in_flight()) finished = pipeline.Commit();
    if (!finished.ok()) hooks_.failed(finished);
    sockets_.Flush();
  }
  connections_.StopSweep();
  // Peers see at once that this leader is gone, instead of waiting for their next renewal.
  connections_.CloseAll({StatusCode::kUnavailable, "the master stops serving"});
}

HistoryGate::State ServingTerm::history() const { return leader_->parts().gate.state(); }

void ServingTerm::Serve(std::unique_ptr<net::Stream> stream, std::string peer, std::shared_ptr<void> slot) {
  core_.loop()->Post([this, stream = std::make_shared<std::unique_ptr<net::Stream>>(std::move(stream)),
                      peer = std::move(peer), slot = std::move(slot)] {
    if (!over_) connections_.Serve(std::move(*stream), peer, slot);
  });
}

void ServingTerm::ReportBackups(const BackupState& state) {
  leader_->inbox().Post([state, &parts = leader_->parts()] {
    if (!state.error.empty() && parts.backups.error.empty())
      parts.events.Add(Severity::kError, "backup.failed", "the scheduled backup failed: " + state.error);
    parts.backups = state;
  });
}

Status ServingTerm::Commit(std::function<void(Components&)> change) {
  const auto committed = std::make_shared<std::promise<Status>>();
  auto outcome = committed->get_future();
  const bool posted =
      leader_->inbox().Post([committed, change = std::move(change), &parts = leader_->parts()] {
        change(parts);
        parts.pipeline.HoldAnswer([committed, &parts](const Status& round) {
          const bool full = round.ok() && parts.pipeline.has_uncommitted();
          committed->set_value(full ? Status(StatusCode::kNoSpace, "the metadata log is full") : round);
        });
      });
  if (!posted) return {StatusCode::kUnavailable, "the master is busy or stops serving; try again"};
  while (outcome.wait_for(kCommitPoll) != std::future_status::ready) {
    if (!leads()) return {StatusCode::kUnavailable, "the master stopped serving; try again"};
  }
  return outcome.get();
}

void ServingTerm::WakeCore() {
  if (round_due_.exchange(true)) return;
  net::EventLoop* loop = core_.loop();
  // After everything that arrived in this turn of the loop, so that it shares one commit.
  if (loop->InLoopThread()) {
    loop->Defer([this] { OnRoundDue(); });
  } else if (sockets_.active()) {
    WakeRoundsApart();  // if that comes too late, a round follows the core's return to the loop anyway
  } else {
    loop->Post([this, loop] { loop->Defer([this] { OnRoundDue(); }); });
  }
}

void ServingTerm::WakeRoundsApart() {
  {
    const MutexLock lock(apart_mu_);
  }
  apart_wake_.NotifyOne();
}

void ServingTerm::OnRoundDue() {
  if (sockets_.active()) return WakeRoundsApart();
  if (over_) return;
  net::EventLoop* loop = core_.loop();
  loop->CancelTimer(next_round_);
  const bool apart = load_.Loaded(context_.clock.NowNanos()) && UsableCores() > 1 &&
                     sockets_.TakeOver([this] { RunRoundsApart(); }, [this] { OnRoundDue(); });
  leader_->parts().pipeline.OverlapLocalWrites(apart);
  if (apart) return;
  Round();
  if (!over_) next_round_ = loop->AddTimer(leader_->NextWakeup(), [this] { OnRoundDue(); });
}

void ServingTerm::RunRoundsApart() {
  const auto end = std::chrono::steady_clock::now() + kLongestApart;
  while (!over_ && std::chrono::steady_clock::now() < end) {
    Round();
    if (over_) return;
    const auto wait = std::min(std::chrono::nanoseconds(leader_->NextWakeup() - context_.clock.NowNanos()),
                               end - std::chrono::steady_clock::now());
    const MutexLock lock(apart_mu_);
    if (!round_due_ && wait.count() > 0) apart_wake_.WaitFor(apart_mu_, wait);
  }
}

void ServingTerm::PublishLimits() {
  max_sessions_ = leader_->parts().options.max_sessions;
  max_sessions_per_host_ = leader_->parts().options.max_sessions_per_host;
}

void ServingTerm::Round() {
  round_due_ = false;
  Status status = leader_->RunOnce(0);
  sockets_.Flush();  // the tick and the next round may wait for etcd
  if (const int64_t now_ns = leader_->parts().time.now();
      status.ok() && hooks_.tick && now_ns >= next_tick_ns_) {
    next_tick_ns_ = now_ns + kTermTickNanos;
    status = hooks_.tick(*leader_);
  }
  if (!status.ok()) {
    over_ = true;
    return hooks_.failed(status);
  }
  leader_->parts().metrics.RoundEnded(leader_->parts().time.now());
  PublishLimits();
}

}  // namespace cairn::master
