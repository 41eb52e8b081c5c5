#include "cli/machine/address.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <memory>
#include <optional>

#include "cli/core/system.h"
#include "cli/etcd/certificates.h"
#include "cli/etcd/members.h"
#include "cli/machine/address_relay.h"
#include "cli/machine/cluster_link.h"
#include "cli/machine/config_edits.h"
#include "cli/machine/layout.h"
#include "cli/machine/master_role.h"
#include "cli/machine/mounts.h"
#include "cli/machine/network.h"
#include "cli/machine/services.h"
#include "cli/machine/sync.h"
#include "common/identity/machine.h"

namespace cairn::cli {
namespace {

// Stored in MachineState.pending: do not change the texts.
constexpr char kMoveMark[] = "host:move";
constexpr char kMoveMemberMark[] = "etcd-move";  // etcd may have another address than etcd.conf
constexpr char kEtcdProxyKey[] = "HTTPS_PROXY";

std::string EtcdUrlAt(const std::string& host, uint16_t port) {
  return "https://" + identity::MachineAddress(host, port);
}

class MachineMover {
 public:
  MachineMover(MachineChanges& changes, const MachineMove& move)
      : changes_(changes), state_(changes.state()), given_(move.masters), host_(move.host) {}

  Status Run() {
    CAIRN_RETURN_IF_ERROR(CheckStanding());
    CAIRN_RETURN_IF_ERROR(ChooseHost());
    CAIRN_RETURN_IF_ERROR(Preview());
    if (host_ != state_.host()) CAIRN_RETURN_IF_ERROR(changes_.Begin(kMoveMark));
    if (has_member_) CAIRN_RETURN_IF_ERROR(MoveMember());
    state_.set_host(host_);
    if (state_.roles().master()) CAIRN_RETURN_IF_ERROR(MoveMaster());
    CAIRN_RETURN_IF_ERROR(Register());
    CAIRN_RETURN_IF_ERROR(WriteMasterAddresses(changes_));
    if (state_.roles().chunkserver()) CAIRN_RETURN_IF_ERROR(MoveChunkserver());
    CAIRN_RETURN_IF_ERROR(changes_.Finish(kMoveMark));
    if (changes_.dry_run()) return Status::Ok();
    CAIRN_RETURN_IF_ERROR(SettleMachine(changes_));
    // They may have failed at boot, for want of a master.
    return state_.roles().client() ? SetUpMounts(changes_, "", /*write_behind=*/false) : Status::Ok();
  }

 private:
  Status CheckStanding() {
    if (state_.secret().empty())
      return {StatusCode::kFailedPrecondition,
              "this machine was not set up by `cairn machine`; to tell it of the masters' new addresses, run "
              "`cairn join` with a new token"};
    for (const char* mark : {kEnrolMark, kJoinMark, kUndoMark, kRemovedMark}) {
      if (changes_.Pending(mark))
        return {StatusCode::kFailedPrecondition,
                "an earlier `cairn machine init`, `join` or `leave` is unfinished; repeat it first"};
    }
    if (!state_.roles().master()) return Status::Ok();
    CAIRN_RETURN_IF_ERROR(CheckMasterSettingsKept(changes_));
    CAIRN_ASSIGN_OR_RETURN(const auto endpoints, changes_.Configured(kMasterConf, "etcd"));
    endpoints_ = endpoints.value_or("");
    has_member_ = !state_.etcd_founding().empty() && state_.report().votes() && !endpoints_.empty();
    return Status::Ok();
  }

  Status ChooseHost() {
    if (host_.empty() && CheckOwnAddress(state_.host()).ok()) host_ = state_.host();
    if (host_.empty()) {
      const auto& known = state_.master_addresses();
      CAIRN_ASSIGN_OR_RETURN(
          host_, ChooseOwnAddress(given_.empty() ? std::vector(known.begin(), known.end()) : given_));
    }
    CAIRN_RETURN_IF_ERROR(identity::CheckMachineHost(host_));
    if (host_ != state_.host() && !state_.etcd_founding().empty() && !state_.report().votes())
      return {
          StatusCode::kFailedPrecondition,
          "this machine's etcd member is still joining; wait for that, or run `cairn machine leave` and join "
          "again at the new address"};
    const bool serves = state_.roles().master() || state_.roles().chunkserver();
    return serves ? CheckOwnAddress(host_) : Status::Ok();
  }

  // The state with which to find the cluster. The given addresses are saved only once it has answered.
  proto::MachineState Seeker() const {
    std::vector<std::string> masters;
    identity::AddMasters(given_, &masters);
    if (state_.roles().master())
      identity::AddMasters({identity::MachineAddress(host_, identity::kMachineMasterPort)}, &masters);
    identity::AddMasters({state_.master_addresses().begin(), state_.master_addresses().end()}, &masters);
    proto::MachineState seeker = state_;
    *seeker.mutable_master_addresses() = {masters.begin(), masters.end()};
    return seeker;
  }

  proto::MachineRequest Request(proto::MachineRequest::Action action) const {
    proto::MachineRequest request;
    request.set_action(action);
    request.set_host(host_);
    return request;
  }

  Status Preview() {
    // Such a cluster may be unable to answer before this machine has moved.
    const bool needed = has_member_ ? !given_.empty() : state_.roles().master() && state_.first();
    const auto request = Request(proto::MachineRequest::PREVIEW_ADDRESS);
    const Patience patience = given_.empty() ? Patience::kOneFailover : Patience::kUntilTimeout;
    const auto view =
        needed ? AskCluster(Seeker(), request) : AskClusterPatiently(changes_, Seeker(), request, patience);
    if (view.ok()) view_ = *view;
    if (!ClusterIsAway(view.status())) return view.status();
    if (needed) return has_member_ ? CheckWithOwnMember() : Status::Ok();
    return {view.code(),
            view.status().message() +
                "; if the masters have moved, run `cairn machine move` on them first, and give all "
                "their new addresses with --master"};
  }

  // A machine that has taken the leader's address cannot ask the leader.
  Status CheckWithOwnMember() const {
    CAIRN_ASSIGN_OR_RETURN(const auto name, changes_.Configured("etcd.conf", "ETCD_NAME"));
    if (!name) return Status::Ok();
    return Etcdctl(EtcdFlags("--", MachineEtcdFiles().ForClient()))
        .CheckPeerUrlIsFree(EtcdUrlAt("127.0.0.1", identity::kMachineEtcdPort), *name,
                            EtcdUrlAt(host_, identity::kMachineEtcdPeerPort));
  }

  // A leader may still answer, with the old addresses, for a moment after all have changed.
  bool TrustsGivenMasters() const { return !view_ || std::ssize(given_) >= view_->masters_size(); }

  std::vector<std::string> MasterHosts() const {
    std::vector<std::string> hosts;
    if (!TrustsGivenMasters()) {
      for (const proto::MachineRecord& machine : view_->masters()) {
        if (machine.state() == proto::MachineRecord::MEMBER)
          hosts.push_back(machine.id() == view_->self().id() ? host_ : machine.host());
      }
      return hosts;
    }
    for (const std::string& address : given_) {
      if (std::ranges::count(hosts, net::HostOf(address)) == 0) hosts.push_back(net::HostOf(address));
    }
    if (std::ranges::count(hosts, host_) == 0) hosts.push_back(host_);
    return hosts;
  }

  // The member keeps its id and its log, so no vote and no change is lost.
  Status MoveMember() {
    CAIRN_RETURN_IF_ERROR(changes_.Unconfigure("etcd.conf", kEtcdProxyKey).status());
    const std::string peer_url = EtcdUrlAt(host_, identity::kMachineEtcdPeerPort);
    CAIRN_ASSIGN_OR_RETURN(const auto present,
                           changes_.Configured("etcd.conf", "ETCD_INITIAL_ADVERTISE_PEER_URLS"));
    if (present == peer_url && !changes_.Pending(kMoveMemberMark)) return Status::Ok();
    // Peers check the address from which it connects now, and dial the one on record.
    CAIRN_RETURN_IF_ERROR(RenewEtcdCertificate(changes_));
    CAIRN_RETURN_IF_ERROR(changes_.Begin(kMoveMark));
    CAIRN_RETURN_IF_ERROR(changes_.Begin(kMoveMemberMark));
    CAIRN_RETURN_IF_ERROR(changes_.Step("give this machine's etcd member the address " + host_,
                                        [&] { return UpdateMember(peer_url); }));
    state_.set_host(host_);
    CAIRN_RETURN_IF_ERROR(changes_.SaveState());
    CAIRN_RETURN_IF_ERROR(RenewEtcdCertificate(changes_));
    const ConfigValues urls{{"ETCD_ADVERTISE_CLIENT_URLS", EtcdUrlAt(host_, identity::kMachineEtcdPort)},
                            {"ETCD_INITIAL_ADVERTISE_PEER_URLS", peer_url}};
    CAIRN_RETURN_IF_ERROR(changes_.Configure("etcd.conf", urls, kRestartEtcdMark).status());
    return changes_.Finish(kMoveMemberMark);
  }

  Status UpdateMember(const std::string& peer_url) {
    CAIRN_ASSIGN_OR_RETURN(const auto name, changes_.Configured("etcd.conf", "ETCD_NAME"));
    if (!name)
      return {StatusCode::kFailedPrecondition,
              "/etc/cairn/etcd.conf has lost its settings; `cairn machine join` puts them back"};
    // Its own certificate may lack a new name so far, but it has the loopback address.
    std::vector<std::string> urls{EtcdUrlAt("127.0.0.1", identity::kMachineEtcdPort)};
    for (const std::string& host : MasterHosts()) {
      if (host != host_) urls.push_back(EtcdUrlAt(host, identity::kMachineEtcdPort));
    }
    const Etcdctl etcdctl(EtcdFlags("--", MachineEtcdFiles().ForClient()));
    std::unique_ptr<AddressRelay> relay;
    while (true) {
      Status updated = etcdctl.SetPeerUrl(urls, *name, peer_url);
      if (updated.code() != StatusCode::kUnavailable) return updated;
      if (!relay && TrustsGivenMasters()) {
        CAIRN_ASSIGN_OR_RETURN(relay, RelayToPeers());
      }
      const Status paused = changes_.Pause("a majority of etcd's members; run this on the other masters too");
      if (!paused.ok()) return {paused.code(), paused.message() + " (" + updated.message() + ")"};
    }
  }

  Result<std::unique_ptr<AddressRelay>> RelayToPeers() {
    std::vector<net::SocketAddress> peers;
    for (const std::string& host : MasterHosts()) {
      if (host == host_) continue;
      const auto addresses = net::Resolve({host, identity::kMachineEtcdPeerPort});
      if (addresses.ok()) peers.insert(peers.end(), addresses->begin(), addresses->end());
      if (!addresses.ok()) changes_.Warn(addresses.status().message());
    }
    if (peers.empty())
      return Status(StatusCode::kInvalidArgument,
                    "etcd has no majority, and --master names no other master; give all their new addresses");
    CAIRN_ASSIGN_OR_RETURN(auto relay, AddressRelay::Start(std::move(peers)));
    // Only this one start gets the setting. The mark restarts the member once the relay is gone.
    CAIRN_RETURN_IF_ERROR(
        changes_.Configure("etcd.conf", {{kEtcdProxyKey, relay->url()}}, kRestartEtcdMark).status());
    const Status restarted = changes_.Restart(kEtcdService);
    CAIRN_RETURN_IF_ERROR(changes_.Unconfigure("etcd.conf", kEtcdProxyKey).status());
    CAIRN_RETURN_IF_ERROR(restarted);
    return relay;
  }

  ConfigValues ListenAndAdvertise(uint16_t port) const {
    return {{"listen", ConfigString(ListenAddressFor(host_, port))},
            {"advertise", ConfigString(identity::MachineAddress(host_, port))}};
  }

  Status MoveMaster() {
    ConfigValues values = ListenAndAdvertise(identity::kMachineMasterPort);
    const std::string own = identity::MachineAddress(host_, identity::kMachineEtcdPort);
    if (has_member_ && ("," + endpoints_ + ",").find("," + own + ",") == std::string::npos) {
      std::vector<std::string> endpoints;
      for (const std::string& host : MasterHosts())
        endpoints.push_back(identity::MachineAddress(host, identity::kMachineEtcdPort));
      state_.mutable_report()->set_etcd_endpoints(fmt::to_string(fmt::join(endpoints, ",")));
      values.emplace_back("etcd", ConfigString(state_.report().etcd_endpoints()));
    }
    CAIRN_RETURN_IF_ERROR(changes_.Configure(kMasterConf, values, kRestartMasterMark).status());
    return StartMasterUnits(changes_, /*also_disabled=*/false);
  }

  Status Register() {
    const auto ask = [this]() -> Status {
      const auto request = Request(proto::MachineRequest::CHANGE_ADDRESS);
      CAIRN_ASSIGN_OR_RETURN(view_,
                             AskClusterPatiently(changes_, Seeker(), request, Patience::kUntilTimeout));
      return Status::Ok();
    };
    if (!view_ || view_->self().host() != host_)
      CAIRN_RETURN_IF_ERROR(
          changes_.Step(fmt::format("record {} as the address of {}", host_, state_.name()), ask));
    if (view_ && !view_->master_addresses().empty())
      *state_.mutable_master_addresses() = view_->master_addresses();
    return changes_.SaveState();
  }

  Status MoveChunkserver() {
    const ConfigValues values = ListenAndAdvertise(identity::kMachineChunkserverPort);
    CAIRN_RETURN_IF_ERROR(changes_.Configure(kChunkserverConf, values, kRestartChunkserverMark).status());
    if (!changes_.Pending(kRestartChunkserverMark)) return Status::Ok();
    CAIRN_ASSIGN_OR_RETURN(const UnitState chunkserver, changes_.StateOf(kChunkserverService));
    if (chunkserver != UnitState::kStopped) CAIRN_RETURN_IF_ERROR(changes_.Restart(kChunkserverService));
    return changes_.Finish(kRestartChunkserverMark);
  }

  MachineChanges& changes_;
  proto::MachineState& state_;
  const std::vector<std::string> given_;
  std::string host_;
  std::string endpoints_;                   // in master.conf
  bool has_member_ = false;                 // a voter in the etcd that its master uses
  std::optional<proto::MachineView> view_;  // none: no master has answered yet
};

}  // namespace

Status MoveMachine(MachineChanges& changes, const MachineMove& move) {
  return MachineMover(changes, move).Run();
}

Status CheckNoMoveIsPending(const MachineChanges& changes) {
  if (!changes.Pending(kMoveMark)) return Status::Ok();
  return {StatusCode::kFailedPrecondition, "this machine's move is unfinished; repeat `cairn machine move`"};
}

Status TellIdentitiesOfMasters(MachineChanges& changes) {
  if (changes.dry_run()) return Status::Ok();
  const proto::MachineState& state = changes.state();
  CAIRN_ASSIGN_OR_RETURN(const auto names, NamesInDirectory(identity::kMachineIdentities));
  for (const std::string& name : names) {
    // A dot marks one that was moved aside.
    if (!name.starts_with(state.cluster_id() + "-") || name.find('.') != std::string::npos) continue;
    const auto stored =
        identity::StoreMasters(std::string(identity::kMachineIdentities) + "/" + name,
                               {state.master_addresses().begin(), state.master_addresses().end()});
    if (!stored.ok() && stored.code() != StatusCode::kNotFound)
      changes.Warn("the masters' addresses were not stored: " + stored.status().message());
  }
  return Status::Ok();
}

}  // namespace cairn::cli
