#include "master/replication/replicator.h"

#include <utility>

#include "master/replication/log_trimmer.h"
#include "master/replication/role_machine.h"
#include "master/replication/witness.h"
#include "master/store/feature_level.h"

namespace cairn::master {
namespace {

TailLayout TailLayoutFor(const MetaReader& store) {
  return FeatureLevel(store) >= kPowerCutFeatureLevel ? TailLayout::kSectors : TailLayout::kBlocks;
}

}  // namespace

struct Replicator::Parts {
  Parts(const ReplicationOptions& options, KvService* kv, MetaStore* store, const Clock* time)
      : clock(*time),
        metadata(*store),
        client(kv, options),
        log(&client, store, time),
        members(&client, time),
        reporter(&client, &members, store),
        trimmer(&client, &members, time),
        roles({client, *store, clock, log, members, reporter}) {}

  const Clock& clock;
  const MetaStore& metadata;
  LogClient client;
  ReplicatedLog log;
  MemberTable members;
  MemberReporter reporter;
  LogTrimmer trimmer;
  RoleMachine roles;
  // Owned by the background thread.
  int64_t next_report_ns = 0;
  int idle_reports = 0;
};

Replicator::Replicator(const ReplicationOptions& options, KvService* kv, MetaStore* store, const Clock* clock)
    : parts_(std::make_unique<Parts>(options, kv, store, clock)) {
  CAIRN_CHECK(!options.name.empty() && options.instance != 0 && options.new_log_id != 0 && options.sleep,
              "a required replication option is not set");
}

Replicator::~Replicator() = default;

Result<Replicator::Stepped> Replicator::Step() {
  CAIRN_RETURN_IF_ERROR(parts_->roles.Step());
  return Stepped{parts_->roles.role(), parts_->roles.next_step_ns()};
}

MetadataLog& Replicator::log() { return parts_->log; }

Status Replicator::Resign(const std::string& successor) { return parts_->roles.Resign(successor); }

Status Replicator::Stop() {
  (void)Resign();  // if etcd is away, the others notice the silence instead
  CAIRN_RETURN_IF_ERROR(parts_->reporter.Sync());
  if (!parts_->reporter.published()) return Status::Ok();
  parts_->reporter.SetReport(MemberReporter::Report{.state = proto::LogMember::STOPPED});
  const Result<LogState> state = parts_->members.Refresh();
  return state.ok() ? parts_->reporter.Publish(*state) : Status::Ok();
}

Status Replicator::Maintain() {
  Parts& parts = *parts_;
  const int64_t now_ns = parts.clock.NowNanos();
  const bool changed = parts.reporter.TakeChanged();
  if (!changed && now_ns < parts.next_report_ns) return Status::Ok();
  parts.next_report_ns = now_ns + parts.client.options().report_ns;
  // Each report is a write at every member of etcd. While nothing changes, every other one will do.
  const ReplicationView view = parts.roles.View();
  const bool idle = !changed && !view.leader.empty() && parts.reporter.published() &&
                    parts.reporter.status().ok() &&
                    view.end.sequence() == parts.reporter.durable().sequence();
  parts.idle_reports = idle ? parts.idle_reports % 2 + 1 : 0;
  if (parts.idle_reports == 2) return Status::Ok();
  CAIRN_RETURN_IF_ERROR(parts.reporter.Sync());
  if (const Result<LogState> state = parts.members.Refresh(); state.ok()) {
    if (Witness* witness = parts.client.options().witness) {
      witness->CheckFile();
      // Only beside a leader: until then, a recovery may want what is left of the tail.
      if (!view.leader.empty() && !parts.reporter.short_of_space() &&
          WhyTailsAreOff(*parts.metadata.Latest()).empty())
        witness->Renew(state->head.value, TailLayoutFor(*parts.metadata.Latest()));
    }
    CAIRN_RETURN_IF_ERROR(parts.reporter.Publish(*state));
    if (parts.log.leads() && state->term->instance() == parts.client.options().instance)
      parts.trimmer.Run(*state, parts.reporter.durable());
  }
  if (parts.client.TakeOutOfSpace()) {
    // A store that differs from the log is no copy of it.
    const bool refused = parts.roles.View().role == MasterRole::kRefused;
    parts.trimmer.MakeRoom(refused ? proto::LogPosition() : parts.reporter.durable());
  }
  return Status::Ok();
}

ReplicationView Replicator::View() const {
  ReplicationView view = parts_->roles.View();
  // Peers must not be sent to the masters of another cluster.
  if (parts_->reporter.published() || !view.identity.cluster().empty()) view.members = parts_->members.All();
  const std::string& self = parts_->client.options().name;
  if (!view.leader.empty() && view.leader != self) view.seed_sources.push_back(view.leader_address);
  for (const MemberView& member : view.members) {
    const proto::LogMember& record = member.record;
    if (member.follows() && record.applied().log_id() == view.end.log_id() && record.name() != self &&
        record.name() != view.leader)
      view.seed_sources.push_back(record.address());
  }
  return view;
}

const ReplicationCounters& Replicator::counters() const { return parts_->client.counters(); }

void Replicator::SetDetails(std::string details) { parts_->reporter.SetDetails(std::move(details)); }

void Replicator::SetSecurity(std::string security) { parts_->reporter.SetSecurity(std::move(security)); }

Status Replicator::RefreshMembers() { return parts_->members.Refresh().status(); }

Result<std::string> Replicator::ChooseSuccessor(const std::string& name) {
  CAIRN_RETURN_IF_ERROR(RefreshMembers());
  return parts_->members.Successor(name);
}

Status Replicator::RemoveMember(const std::string& name) { return parts_->members.Remove(name); }

}  // namespace cairn::master
