#include "tests/sim/service/replicated_master.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "master/replication/batch_codec.h"
#include "master/replication/log_position.h"
#include "master/replication/witness.h"

namespace cairn::sim::service {

using master::MasterRole;

struct ReplicatedMaster::Process {
  explicit Process(ReplicatedMaster& machine)
      : fibers(&machine.world_, machine.node_),
        etcd(&machine.world_, &machine.deps_.etcd, machine.node_, &fibers),
        witness(&machine.tail_, machine.options_.rules,
                /*blocks=*/machine.options_.part_bytes > 1024 ? 3 : 8),
        replicator(machine.OptionsWith(&witness), &etcd, machine.store_.get(), &machine.clock_) {}

  bool running() const { return !stopping && !fibers.stopped(); }

  FiberExecutor fibers;
  EtcdConnection etcd;
  master::Witness witness;
  master::Replicator replicator;
  master::Replicator::Stepped step;
  std::unique_ptr<master::TestMaster> core;  // set once the term has started
  uint64_t epoch = 0;
  std::optional<std::string> successor;
  bool committing = false;
  bool seeding = false;
  bool stopping = false;
  bool background_ended = false;
};

ReplicatedMaster::ReplicatedMaster(Deps deps, NodeId node, const NodeClock& clock, master::CoreOptions core,
                                   master::ReplicationOptions replication)
    : deps_(std::move(deps)),
      world_(deps_.world),
      node_(node),
      clock_(clock),
      core_options_(std::move(core)),
      options_(std::move(replication)) {
  options_.name = options_.address = NodeName(node);
  options_.marks = [this] { return marks_; };
  tail_.id = node;
  tail_.wait = [this] {
    process_->fibers.Wait(nullptr,
                          std::max<int64_t>(stalled_until_ - world_.now(), 0) + world_.Between(0, 1));
    return !process_->fibers.stopped();
  };
  options_.sleep = [this](int64_t nanos) { process_->fibers.Wait(nullptr, nanos / kNanosPerMilli); };
  options_.run_aside = [this](const std::function<void()>& work) {
    Process& process = *process_;
    const auto ended = std::make_shared<bool>(false);
    process.fibers.Run([&process, ended, work] {
      work();
      *ended = true;
      process.fibers.Notify(ended.get());
      process.fibers.Notify(&process);
    });
    return [&process, ended] {
      while (!*ended) process.fibers.Wait(ended.get());
    };
  };
  FormatDisk();
}

ReplicatedMaster::~ReplicatedMaster() { StopThreads(); }

master::ReplicationOptions ReplicatedMaster::OptionsWith(master::Witness* witness) {
  master::ReplicationOptions options = options_;
  if (!deps_.tails) return options;
  options.witness = witness;
  options.tail_links = this;
  return options;
}

Status ReplicatedMaster::Reach(const std::string&, const std::string& address) {
  return deps_.peer(address).up() ? Status::Ok() : Status(StatusCode::kUnavailable, "connection refused");
}

std::function<void()> ReplicatedMaster::Call(std::vector<std::string> names,
                                             const proto::TailRequest& request, int64_t timeout_ns,
                                             std::function<void(const Replies&)> done) {
  return options_.run_aside([this, names = std::move(names), request, timeout_ns, done = std::move(done)] {
    done(AskWitnesses(names, request, timeout_ns));
  });
}

master::TailLinks::Replies ReplicatedMaster::AskWitnesses(const std::vector<std::string>& names,
                                                          const proto::TailRequest& request,
                                                          int64_t timeout_ns) {
  const auto replies = std::make_shared<std::vector<Result<proto::TailReply>>>(
      names.size(), Status(StatusCode::kTimeout, "it is silent"));
  for (size_t i = 0; i < names.size() && !process_->fibers.stopped(); ++i) {
    ReplicatedMaster& peer = deps_.peer(names[i]);
    if (!peer.up() || world_.IsCut(node_, peer.node_)) continue;
    peer.process_->fibers.Run([this, &peer, request, replies, i] {
      if (world_.Chance(10)) peer.process_->fibers.Wait(nullptr, world_.Between(1, 100));
      if (peer.process_->fibers.stopped()) return;
      const proto::TailReply reply = peer.process_->witness.Accept(request);
      if (world_.IsCut(peer.node_, node_) || !up()) return;
      (*replies)[i] = reply;
      if (std::ranges::all_of(*replies, [](const auto& each) { return each.ok(); }))
        process_->fibers.Notify(replies.get());
    });
  }
  process_->fibers.Wait(replies.get(), timeout_ns / kNanosPerMilli);
  return *replies;
}

void ReplicatedMaster::FormatDisk() {
  tail_.Wipe();
  store_ = std::make_unique<ForgetfulStore>(Uuid{static_cast<uint64_t>(node_), boot_});
  store_->SetSyncWait([this] {
    process_->fibers.Wait(nullptr,
                          std::max<int64_t>(stalled_until_ - world_.now(), 0) + world_.Between(1, 10));
    return !process_->fibers.stopped();
  });
}

void ReplicatedMaster::Boot() {
  if (up()) return;
  world_.Trace(NodeName(node_) + " starts");
  options_.boot_id = NodeName(node_) + "/" + std::to_string(boot_);
  options_.instance = 1 + world_.Random(UINT64_MAX);
  options_.new_log_id = 1 + world_.Random(UINT64_MAX);
  StartThreads();
}

void ReplicatedMaster::StartThreads() {
  world_.Start(node_);
  process_ = std::make_unique<Process>(*this);
  process_->fibers.Run([this] { RunCoreThread(); });
  process_->fibers.Run([this] { RunBackgroundThread(); });
}

void ReplicatedMaster::StopThreads() {
  if (!up()) return;
  deps_.network.ProcessGone(node_);
  world_.Crash(node_);
  process_->fibers.Stop();
  CountRarePaths();
  process_.reset();
}

void ReplicatedMaster::CountRarePaths() const {
  const master::ReplicationCounters& counters = process_->replicator.counters();
  world_.Mark("a batch was split", counters.split_batches);
  world_.Mark("a piece was committed to the tails", counters.tail_commits);
  world_.Mark("a piece fell back to etcd", counters.tail_fallbacks);
  world_.Mark("a successor appended its tail", counters.tails_appended);
  world_.Mark("an ambiguous append was resent", counters.resends);
  world_.Mark("a resent append was found committed", counters.found_committed);
  world_.Mark("an election was lost", counters.elections_lost);
  world_.Mark("the log was trimmed", counters.trims);
  world_.Mark("etcd was compacted", counters.compactions);
}

void ReplicatedMaster::Crash() {
  if (up()) world_.Trace(NodeName(node_) + " is down");
  StopThreads();
}

void ReplicatedMaster::LosePower() {
  Crash();
  const size_t kept = world_.Chance(500) ? 0 : world_.Random(store_->unsynced() + 1);
  if (kept < store_->unsynced()) world_.Mark("a store lost batches that it had applied");
  store_->LosePower(kept);
  tail_.Tear([this] { return world_.Chance(500); });
  world_.Trace(NodeName(node_) + " loses power and keeps batch " + std::to_string(Position().sequence()));
  ++boot_;
}

void ReplicatedMaster::Wipe() {
  Crash();
  world_.Trace(NodeName(node_) + " loses its disk");
  ++boot_;
  FormatDisk();
}

void ReplicatedMaster::StopCleanly() {
  if (up()) process_->stopping = true;
}

void ReplicatedMaster::HandOver() {
  if (!leads()) return;
  process_->fibers.Run([&process = *process_] {
    Result<std::string> successor = process.replicator.ChooseSuccessor("");
    if (successor.ok()) process.successor = std::move(*successor);
    process.fibers.Notify(&process);
  });
}

void ReplicatedMaster::FailUnlessOk(const Status& status) const {
  if (!status.ok() && !process_->fibers.stopped())
    world_.Fail(NodeName(node_) + " exits: " + status.ToString());
}

void ReplicatedMaster::RunBackgroundThread() {
  while (process_->running()) {
    FailUnlessOk(process_->replicator.Maintain());
    options_.sleep(options_.poll_ns);
  }
  process_->background_ended = true;
}

void ReplicatedMaster::RunCoreThread() {
  Process& process = *process_;
  while (process.running()) {
    if (clock_.NowNanos() >= process.step.next_ns) StepRole();
    if (process.running() && role() == MasterRole::kLeader) RunRound();
    int64_t next_ns = process.step.next_ns;
    if (process.core != nullptr)
      next_ns = process.core->inbox().empty() ? std::min(next_ns, process.core->NextWakeup()) : 0;
    process.fibers.Wait(&process, std::max<int64_t>(next_ns - clock_.NowNanos(), 0) / kNanosPerMilli + 1);
  }
  EndTerm();
  while (!process.background_ended) options_.sleep(options_.poll_ns);
  if (process.fibers.stopped()) return;
  FailUnlessOk(process.replicator.Stop());
  process.fibers.RunAfter(0, [this] {
    world_.Mark("a master stopped cleanly");
    Crash();
  });
}

void ReplicatedMaster::StepRole() {
  const Result<master::Replicator::Stepped> step = process_->replicator.Step();
  if (!step.ok() || process_->fibers.stopped()) return FailUnlessOk(step.status());
  const bool changed = step->role != role();
  process_->step = *step;
  if (changed && (role() == MasterRole::kLeader || role() == MasterRole::kStandby))
    marks_ = {{store_->cluster(), "mark"}};
  if (role() == MasterRole::kLeader) return;
  if (changed) world_.Trace(NodeName(node_) + ": " + Reason());
  EndTerm();
  if (role() == MasterRole::kNeedsSeed && !process_->seeding) BeginSeeding();
}

void ReplicatedMaster::RunRound() {
  Process& process = *process_;
  Status status;
  process.committing = true;
  if (process.core != nullptr) {
    status = process.core->RunOnce(0);
  } else {
    process.epoch = process.replicator.View().epoch;
    deps_.checker.OnTermBegun({node_, process.epoch}, Position());
    auto core = std::make_unique<master::TestMaster>(core_options_, store_.get(), &clock_);
    status = core->NewTerm(&process.replicator.log());
    core->parts().identity.directory = Directory();
    core->parts().identity.directory.set_epoch(process.epoch);
    process.core = std::move(core);
  }
  if (status.ok() && process.successor && !process.fibers.stopped()) status = process.core->Finish();
  process.committing = false;
  if (process.fibers.stopped() || (status.ok() && !process.successor)) return;
  if (status.code() != StatusCode::kUnavailable) FailUnlessOk(status);
  world_.Mark(status.ok() ? "a leader handed over" : "a term ended in the middle of a round");
  const std::string successor = process.successor.value_or("");
  if (status.ok()) deps_.network.CloseAll(node_);
  EndTerm();
  (void)process.replicator.Resign(successor);  // after an error the others wait out the window
  process.step.next_ns = 0;
}

void ReplicatedMaster::EndTerm() {
  process_->successor.reset();
  if (process_->core == nullptr) return;
  deps_.network.ProcessGone(node_);
  process_->core.reset();
}

// The copy is a snapshot from the start of the transfer, and is installed whole or not at all.
void ReplicatedMaster::BeginSeeding() {
  const std::vector<std::string> sources = process_->replicator.View().seed_sources;
  if (sources.empty()) return;
  const ReplicatedMaster& source = deps_.peer(sources[world_.Random(sources.size())]);
  const auto serves = [this, &source] {
    return source.Answers(node_) &&
           (source.role() == MasterRole::kStandby || source.role() == MasterRole::kLeader);
  };
  if (!serves()) return;
  const std::shared_ptr<master::MetaStore> copy =
      ForgetfulStore::CopyOf(source.store(), master::IsMachineLocal);
  process_->seeding = true;
  process_->fibers.RunAfter(world_.Between(10, world_.Chance(500) ? 200 : 3'000), [this, copy, serves] {
    process_->seeding = false;
    if (!serves() || store_->full() || role() != MasterRole::kNeedsSeed)
      return world_.Mark("seeding was interrupted");
    world_.Mark(Position().sequence() == 0 ? "an empty master was seeded"
                                           : "a master behind the trimmed log was seeded");
    StopThreads();
    store_->Install(*copy);
    ++seeds_installed_;
    world_.Trace(NodeName(node_) + " is seeded with batch " + std::to_string(Position().sequence()));
    StartThreads();
  });
}

MasterRole ReplicatedMaster::role() const { return up() ? process_->step.role : MasterRole::kJoining; }

std::string ReplicatedMaster::Reason() const {
  return up() ? process_->replicator.View().reason : "it is down";
}

bool ReplicatedMaster::leads() const { return up() && process_->replicator.log().leads(); }

bool ReplicatedMaster::Answers(NodeId peer) const {
  return up() && !world_.IsPaused(node_) && !world_.IsCut(peer, node_) && !world_.IsCut(node_, peer);
}

master::TestMaster* ReplicatedMaster::Core(uint64_t epoch) const {
  return up() && process_->epoch == epoch ? process_->core.get() : nullptr;
}

uint64_t ReplicatedMaster::epoch() const { return up() && process_->core != nullptr ? process_->epoch : 0; }

proto::MasterDirectory ReplicatedMaster::Directory() const {
  proto::MasterDirectory directory;
  directory.set_log_id(Position().log_id());
  directory.set_epoch(epoch());
  return directory;
}

bool ReplicatedMaster::committing() const { return up() && process_->committing; }

void ReplicatedMaster::Push(uint64_t epoch, master::Event event) {
  if (Core(epoch) == nullptr) return;
  process_->core->inbox().Push(std::move(event));
  process_->fibers.Notify(process_.get());
}

proto::LogPosition ReplicatedMaster::Position() const { return *master::ReadLogPosition(*store_->Latest()); }

proto::LogPosition ReplicatedMaster::DurablePosition() const {
  return *master::ReadLogPosition(*store_->disk().Latest());
}

}  // namespace cairn::sim::service
