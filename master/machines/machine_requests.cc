#include "master/machines/machine_requests.h"

#include <fmt/format.h>

#include <algorithm>

#include "common/escape.h"
#include "common/identity/machine.h"
#include "master/access/access_records.h"
#include "master/access/seal.h"
#include "master/log/event_log.h"
#include "master/machines/master_machines.h"
#include "master/runtime/round_clock.h"
#include "master/servers/server_registry.h"

namespace cairn::master {
namespace {

constexpr size_t kMachineSecretBytes = 32;
constexpr size_t kFoundingTokenBytes = 16;
constexpr size_t kMaxMachineProblemBytes = 1000;
constexpr size_t kMaxEtcdEndpointsBytes = 4096;
constexpr int kMaxServersAsked = 256;

std::string ReportedLine(const std::string& text, size_t max_bytes) {
  std::string line = EscapeLine(text).substr(0, max_bytes);
  while (!IsUtf8(line)) line.pop_back();
  return line;
}

// Field by field, so that unknown ones are not stored.
proto::MachineReport BoundedMachineReport(const proto::MachineReport& told,
                                          const proto::MachineRoles& roles) {
  proto::MachineReport report;
  report.set_set_up(told.set_up());
  report.set_problem(ReportedLine(told.problem(), kMaxMachineProblemBytes));
  if (!roles.master()) return report;
  report.set_votes(told.votes());
  report.set_etcd_endpoints(ReportedLine(told.etcd_endpoints(), kMaxEtcdEndpointsBytes));
  return report;
}

}  // namespace

Result<proto::MachineView> MachineRequests::Answer(const proto::MachineRequest& request,
                                                   const proto::MasterGroupStatus& group) {
  if (request.secret().size() != kMachineSecretBytes)
    return Status(StatusCode::kInvalidArgument,
                  "the machine's secret is damaged: see /etc/cairn/machine.json");
  if (request.servers_size() > kMaxServersAsked)
    return Status(StatusCode::kInvalidArgument,
                  fmt::format("the disks belong to over {} chunkservers", kMaxServersAsked));
  proto::MachineView view;
  std::set<std::string> replaced;
  const bool preview = request.action() == proto::MachineRequest::PREVIEW;
  if (preview || request.action() == proto::MachineRequest::ENROL) {
    CAIRN_ASSIGN_OR_RETURN(const auto plan, deps_.enrolment.Enrol(request, group, view.mutable_warnings()));
    *view.mutable_self() = plan.machine;
    replaced = plan.replaced;
  } else if (const proto::MachineRecord* self = deps_.machines.Find(identity::MachineId(request.secret()))) {
    CAIRN_RETURN_IF_ERROR(Act(proto::MachineRecord(*self), request, group, &view));
    *view.mutable_self() = *self;
  } else {
    return Status(
        StatusCode::kNotFound,
        "the cluster does not know this machine, perhaps after a restore of its metadata: run `cairn "
        "machine join` with a new token from `cairn machine invite`");
  }
  view.set_now_unix_ms(deps_.time.wall() / kNanosPerMilli);
  CAIRN_ASSIGN_OR_RETURN(const auto addresses, MasterAddressesFor(deps_.machines.Masters(), group));
  view.mutable_master_addresses()->Add(addresses.begin(), addresses.end());
  if (view.self().roles().master() && view.self().state() != proto::MachineRecord::REMOVED)
    AddMasters(group, replaced, &view);
  if (view.self().roles().chunkserver() && IsMemberMachine(view.self())) AddServers(request, replaced, &view);
  return view;
}

Status MachineRequests::Act(const proto::MachineRecord& self, const proto::MachineRequest& request,
                            const proto::MasterGroupStatus& group, proto::MachineView* view) {
  using Request = proto::MachineRequest;
  switch (request.action()) {
    case Request::SYNC:
      deps_.machines.NoteSeen(self.id());
      if (request.has_report() && IsMemberMachine(self))
        deps_.machines.SaveReport(self.id(), BoundedMachineReport(request.report(), self.roles()));
      if (IsMemberMachine(self)) restarts_.Sync(self.name(), request, deps_.time.now(), view);
      return Status::Ok();
    case Request::ORDER_RESTART:
      if (!self.roles().master() || !IsMemberMachine(self))
        return {StatusCode::kAccessDenied, "only a master's machine may restart the cluster"};
      return restarts_.Post(self.name(), request, deps_.time.now(), view);
    case Request::PREVIEW_LEAVE:
    case Request::LEAVE:
      CAIRN_RETURN_IF_ERROR(deps_.removal.Check(self, group, request.force()));
      deps_.removal.AddAdvice(self, view->mutable_warnings());
      if (request.action() == Request::LEAVE) deps_.removal.Begin(self.id(), group, self.name());
      return Status::Ok();
    case Request::PREVIEW_ADDRESS:
    case Request::CHANGE_ADDRESS:
      return deps_.enrolment.ChangeAddress(self, request);
    case Request::FOUND_ETCD:
    case Request::FINISH_REMOVAL:
      if (!self.roles().master() || !IsMemberMachine(self))
        return {StatusCode::kAccessDenied,
                "only the machine of a master that stays may change etcd's members"};
      if (request.action() == Request::FOUND_ETCD) return FoundEtcd(group, self.name());
      deps_.removal.Finish(request.other(), group, self.name());
      return Status::Ok();
    default:
      return {StatusCode::kNotSupported, "this master does not know the action: upgrade it"};
  }
}

Status MachineRequests::FoundEtcd(const proto::MasterGroupStatus& group, const std::string& by) {
  if (group.has_etcd() || !deps_.machines.founding().token().empty()) return Status::Ok();
  MachineRecords ready = deps_.machines.Masters();
  if (std::ranges::count(ready, proto::MachineRecord::LEAVING, &proto::MachineRecord::state) != 0)
    return Status::Ok();
  std::erase_if(ready, [&](const proto::MachineRecord& machine) {
    return !IsMemberMachine(machine) || !machine.report().set_up() || deps_.machines.IsSilent(machine.id());
  });
  if (std::ssize(ready) < kFoundingMachines || !AnyRunsLeader(ready, group)) return Status::Ok();
  std::stable_partition(ready.begin(), ready.end(),
                        [&](const auto& machine) { return RunsLeader(machine, group); });
  ready.resize(kFoundingMachines);
  CAIRN_ASSIGN_OR_RETURN(const std::string token, RandomSecret(kFoundingTokenBytes));
  proto::EtcdFounding founding;
  founding.set_token(HexDigitsOf(token));
  for (const proto::MachineRecord& machine : ready) founding.add_machines(machine.id());
  deps_.machines.SaveFounding(founding);
  deps_.events.Add(Severity::kInfo, "machine.etcd-founded",
                   fmt::format("etcd is being founded on {}, {} and {}", ready[0].name(), ready[1].name(),
                               ready[2].name()),
                   {.by = by});
  return Status::Ok();
}

void MachineRequests::AddMasters(const proto::MasterGroupStatus& group, const std::set<std::string>& replaced,
                                 proto::MachineView* view) const {
  for (proto::MachineRecord& machine : deps_.machines.Masters()) {
    if (IsMemberMachine(machine) && replaced.contains(machine.id()))
      machine.set_state(proto::MachineRecord::LEAVING);
    if (machine.state() != proto::MachineRecord::REMOVED) *view->add_masters() = machine;
  }
  if (!deps_.machines.founding().token().empty()) *view->mutable_founding() = deps_.machines.founding();
  view->set_replicated(group.has_etcd());
  for (const proto::EtcdMemberStatus& member : group.etcd().members()) {
    if (!member.version().empty()) view->add_etcd_versions(member.version());
  }
  for (const proto::MasterStatus& master : group.masters()) {
    const auto runs_it = [&](const proto::MachineRecord& machine) { return IsMasterOn(machine, master); };
    const auto machine = std::ranges::find_if(view->masters(), runs_it);
    // An adopted master may have kept another name than its machine's.
    const std::string& name = machine == view->masters().end() ? master.name() : machine->name();
    if (master.name() == group.answered_by()) view->set_leader(name);
    if (master.role() == "standby" && master.unfit().empty()) view->add_standbys(name);
  }
}

void MachineRequests::AddServers(const proto::MachineRequest& request, const std::set<std::string>& replaced,
                                 proto::MachineView* view) const {
  proto::MachineRecord ours = view->self();
  for (const std::string& id : replaced) {
    if (const auto* machine = deps_.machines.Find(id))
      ours.mutable_identities()->MergeFrom(machine->identities());
  }
  for (const uint32_t id : request.servers()) {
    const ServerInfo* server = deps_.servers.Find(ServerId(id));
    if (server == nullptr) continue;
    proto::MachineServer* told = view->add_servers();
    told->set_id(id);
    told->set_up(server->up);
    told->set_removed(server->mode == proto::SERVER_REMOVED);
    const auto owner = LoadServerOwner(deps_.meta, server->id);
    if (owner && std::ranges::count(ours.identities(), owner->id(), &proto::MachineIdentity::id) == 0)
      told->set_owner(owner->name());
  }
}

}  // namespace cairn::master
