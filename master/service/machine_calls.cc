#include "master/service/machine_calls.h"

#include <fmt/format.h>

#include <algorithm>
#include <memory>
#include <utility>

#include "common/identity/machine.h"
#include "common/net/name_cache.h"
#include "master/leader/components.h"
#include "master/machines/master_machines.h"
#include "master/service/serving_term.h"

namespace cairn::master {
namespace {

// Enough for the resolver to try a second name server, and less than the caller waits.
constexpr int64_t kMachineLookupNanos = 6 * kNanosPerSecond;

struct MachineAnswer {
  proto::MachineView view;
  std::vector<std::string> leftover_masters;

  bool for_member_master() const { return view.self().roles().master() && IsMemberMachine(view.self()); }
};

Result<MachineAnswer> AskMachineRegistry(MasterContext& context, const Leadership& leadership,
                                         const proto::MachineRequest& request) {
  const auto answer =
      std::make_shared<Result<MachineAnswer>>(Status(StatusCode::kUnavailable, "this master does not lead"));
  if (const auto term = context.term.Borrow()) {
    CAIRN_RETURN_IF_ERROR(term->Commit([answer, request, group = leadership.Group()](Components& parts) {
      if (auto view = parts.machine_requests.Answer(request, group); view.ok()) {
        *answer = MachineAnswer{*std::move(view), LeftoverMasters(parts.machines.Masters(), group)};
      } else {
        *answer = view.status();
      }
    }));
  }
  return std::move(*answer);
}

Status CheckMachineResolves(const Clock& clock, const std::string& host) {
  const int64_t deadline_ns = clock.NowNanos() + kMachineLookupNanos;
  const auto found = net::ResolveCached({host, identity::kMachineMasterPort},
                                        [&] { return clock.NowNanos() >= deadline_ns; });
  if (found.ok()) return Status::Ok();
  return {StatusCode::kFailedPrecondition,
          fmt::format("the master cannot resolve the name {} ({}): make it known to all machines, or give "
                      "--address with an IP address",
                      host, found.status().message())};
}

Status RemoveMasterOfMachine(Leadership& leadership, const std::string& name, const std::string& by) {
  proto::RemoveMasterRequest request;
  request.set_name(name);
  request.set_operator_(by);
  proto::RemoveMasterResponse response;
  const Status removed = leadership.Remove(request, &response);
  if (removed.code() == StatusCode::kFailedPrecondition)
    return {StatusCode::kBusy, "master " + removed.message()};
  return removed.code() == StatusCode::kNotFound ? Status::Ok() : removed;
}

// Before the record changes: a replacement may start a master of the same name once nobody is leaving.
Status RemoveLeavingMaster(MasterContext& context, Leadership& leadership,
                           const proto::MachineRequest& request) {
  proto::MachineRequest look;
  look.set_secret(request.secret());
  CAIRN_ASSIGN_OR_RETURN(const MachineAnswer answer, AskMachineRegistry(context, leadership, look));
  if (!answer.for_member_master() || !answer.view.replicated()) return Status::Ok();
  const auto leaving = std::ranges::find(answer.view.masters(), request.other(), &proto::MachineRecord::id);
  if (leaving == answer.view.masters().end() || IsMemberMachine(*leaving)) return Status::Ok();
  const proto::MasterGroupStatus group = leadership.Group();
  for (const proto::MasterStatus& master : group.masters()) {
    if (IsMasterOn(*leaving, master))
      CAIRN_RETURN_IF_ERROR(RemoveMasterOfMachine(leadership, master.name(), answer.view.self().name()));
  }
  return Status::Ok();
}

}  // namespace

Result<proto::MachineView> ServeMachineCall(MasterContext& context, Leadership& leadership,
                                            const proto::MachineRequest& request) {
  using Request = proto::MachineRequest;
  if (request.action() == Request::FINISH_REMOVAL)
    CAIRN_RETURN_IF_ERROR(RemoveLeavingMaster(context, leadership, request));
  CAIRN_ASSIGN_OR_RETURN(MachineAnswer answer, AskMachineRegistry(context, leadership, request));
  if (request.action() == Request::PREVIEW) {
    // Only now, so that strangers cannot make the master look up names.
    CAIRN_RETURN_IF_ERROR(CheckMachineResolves(context.clock, request.host()));
    answer.view.set_now_unix_ms(context.clock.WallNanos() / kNanosPerMilli);
  } else if (answer.for_member_master() && request.action() != Request::PREVIEW_LEAVE) {
    CAIRN_ASSIGN_OR_RETURN(*answer.view.mutable_etcd_seed(), context.authority->EtcdSeed());
    for (const std::string& name : answer.leftover_masters)
      (void)RemoveMasterOfMachine(leadership, name, answer.view.self().name());  // the next call tries again
  }
  return std::move(answer.view);
}

}  // namespace cairn::master
