#include "cli/machine/set_up.h"

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <google/protobuf/util/json_util.h>
#include <sys/random.h>

#include <algorithm>

#include "cli/admin/admin_client.h"
#include "cli/core/system.h"
#include "cli/machine/checks.h"
#include "cli/machine/cluster_link.h"
#include "cli/machine/credentials.h"
#include "cli/machine/disks.h"
#include "cli/machine/extras.h"
#include "cli/machine/former_machines.h"
#include "cli/machine/layout.h"
#include "cli/machine/master_role.h"
#include "cli/machine/mounts.h"
#include "cli/machine/network.h"
#include "cli/machine/registry_commands.h"
#include "cli/machine/services.h"
#include "cli/machine/sync.h"
#include "common/identity/local_identity.h"
#include "common/identity/machine.h"
#include "common/identity/token.h"
#include "proto/cairn/masters.pb.h"

namespace cairn::cli {
namespace {

// Reserved for documentation (RFC 3849). It is never dialled.
constexpr char kNoMachinesAddress[] = "2001:db8::ca12";

// What the token's cluster says of this machine.
enum class Standing : uint8_t { kNew, kMember, kForgotten, kRemoved };

std::string NewMachineSecret() {
  std::string secret(32, '\0');
  CAIRN_CHECK(getrandom(secret.data(), secret.size(), 0) == std::ssize(secret),
              "the kernel gives no random bytes");
  return secret;
}

Status CheckUnitLives(const std::string& unit) {
  CAIRN_ASSIGN_OR_RETURN(const std::string active, UnitProperty(unit, "ActiveState"));
  if (active != "failed" && active != "inactive") return Status::Ok();
  return {StatusCode::kFailedPrecondition,
          fmt::format("{0} has stopped; `journalctl -u {0}` says why", unit)};
}

// After a restore or --leave-etcd, the store is a single master's while the settings still name etcd.
Status DropEtcdOfSingleStore(MachineChanges& changes) {
  constexpr int64_t kOpenStoreMs = 120'000;
  CAIRN_ASSIGN_OR_RETURN(const UnitState master, changes.StateOf(kMasterService));
  if (!changes.state().report().votes() || master == UnitState::kRunning || changes.dry_run())
    return Status::Ok();
  CAIRN_ASSIGN_OR_RETURN(const std::string program, FindProgram("cairn-master"));
  const std::string store = std::string(kMasterDirectory) + "/meta";
  CAIRN_ASSIGN_OR_RETURN(
      const ProgramResult shown,
      RunProgram({"runuser", "-u", "cairn", "--", program, "--data", kMasterDirectory, "--show-store", store},
                 kOpenStoreMs));
  proto::StoreSurveys found;
  if (shown.exit_code != 0 || !google::protobuf::util::JsonStringToMessage(shown.output, &found).ok())
    return {StatusCode::kFailedPrecondition, "the metadata cannot be adopted: " + shown.errors};
  if (found.stores().empty() || found.stores(0).condition() == proto::StoreSurvey::EMPTY)
    return {StatusCode::kFailedPrecondition, "the metadata cannot be adopted: there is none in " + store};
  const proto::StoreSurvey& survey = found.stores(0);
  if (survey.condition() != proto::StoreSurvey::INTACT)
    return {StatusCode::kFailedPrecondition, "the metadata cannot be adopted: " + survey.problem()};
  return survey.replicated() ? Status::Ok() : UndoMasterRole(changes);
}

void AcceptMasterAddresses(MachineChanges& changes, const proto::MachineView& view) {
  proto::MachineState& state = changes.state();
  if (view.master_addresses().empty()) return;
  // Running daemons learn of masters only from one that they know. After a restore there may be none.
  const auto& known = state.master_addresses();
  const bool same =
      std::equal(known.begin(), known.end(), view.master_addresses().begin(), view.master_addresses().end());
  if (!same && !changes.Pending(kEnrolMark) && !changes.dry_run() && !AskCluster(state, {}).ok()) {
    if (state.roles().chunkserver()) state.add_pending(kRestartChunkserverMark);
    if (state.roles().client()) state.add_pending(kRemountMark);
    if (state.roles().gateway()) state.add_pending(kRestartGatewayMark);
  }
  *state.mutable_master_addresses() = view.master_addresses();
}

// Such a master takes no chunkserver, so waiting would not help.
Status CheckOwnMetadataIsCurrent(const proto::MachineState& state) {
  if (!state.roles().master() || state.report().votes()) return Status::Ok();
  const std::string own = identity::MachineAddress(state.host(), identity::kMachineMasterPort);
  const auto survey = AdminClient({own}, MachineIdentityDirectory(state, proto::ROLE_ADMIN)).SurveyAt(own);
  if (!survey.ok() || !survey->store().out_of_date()) return Status::Ok();
  return {StatusCode::kFailedPrecondition,
          "a chunkserver has seen newer metadata than this machine's; `cairn machine recover` says what can "
          "be done"};
}

Status AwaitChunkserver(MachineChanges& changes, const std::vector<std::string>& new_disks) {
  while (changes.state().roles().chunkserver()) {
    for (const std::string& path : new_disks) CAIRN_RETURN_IF_ERROR(InspectDisk(path).status());
    const auto& listed = changes.state().disks();
    const auto servers = ServersOfDisks(
        new_disks.empty() ? std::vector<std::string>(listed.begin(), listed.end()) : new_disks);
    proto::MachineRequest request;
    request.mutable_servers()->Add(servers.begin(), servers.end());
    CAIRN_ASSIGN_OR_RETURN(const auto view,
                           AskClusterPatiently(changes, changes.state(), request, Patience::kUntilTimeout));
    const auto is_up = [&view](uint32_t id) {
      return std::any_of(view.servers().begin(), view.servers().end(),
                         [id](const auto& server) { return server.id() == id && server.up(); });
    };
    if (new_disks.empty() ? std::ranges::any_of(servers, is_up) : std::ranges::all_of(servers, is_up)) break;
    CAIRN_RETURN_IF_ERROR(CheckUnitLives(kChunkserverService));
    CAIRN_RETURN_IF_ERROR(CheckOwnMetadataIsCurrent(changes.state()));
    CAIRN_RETURN_IF_ERROR(
        changes.Yield("the chunkserver to register its disks (journalctl -u cairn-chunkserver)"));
  }
  return Status::Ok();
}

class MachineSetUp {
 public:
  MachineSetUp(MachineChanges& changes, MachinePlan flags)
      : changes_(changes), state_(changes.state()), plan_(std::move(flags)), checks_(changes, plan_) {}

  Status Join(const proto::JoinToken& token) {
    token_ = token;
    const Status reached = FindStanding();
    if (token_.secret().empty() && standing_ != Standing::kMember)
      return {StatusCode::kFailedPrecondition,
              "this machine is no longer in its cluster; give a token from `cairn machine invite`"};
    CompletePlan();
    checks_.OfThisMachine(token_.cluster_id());
    checks_.OfDiskOwners(token_.cluster_id());
    const bool suits = CheckToken();
    if (checks_.Note(WakeOwnMaster(reached)) && (suits || !token_.machine_roles().empty())) Preview(suits);
    CAIRN_RETURN_IF_ERROR(checks_.Verdict());
    if (standing_ == Standing::kRemoved) {
      if (!changes_.Pending(kUndoMark)) CAIRN_RETURN_IF_ERROR(changes_.Begin(kRemovedMark));
      CAIRN_RETURN_IF_ERROR(UndoMachine(changes_));
    }
    CAIRN_RETURN_IF_ERROR(SaveSecret());
    return EnrolAndStart();
  }

  Status Init(const Context& context) {
    const bool repeated = is_enrolled() && !plan_.adopt;
    CAIRN_RETURN_IF_ERROR(CheckInit(context));
    if (repeated) {
      token_.set_cluster_id(state_.cluster_id());
      token_.set_authority_fingerprint(state_.authority_fingerprint());
    } else {
      CAIRN_RETURN_IF_ERROR(StartFirstMaster());
      if (changes_.dry_run()) return EnrolAndStart();
      CAIRN_RETURN_IF_ERROR(AwaitFirstMaster());
      if (plan_.when_master_serves) CAIRN_RETURN_IF_ERROR(plan_.when_master_serves());
      checks_.OfDiskOwners(token_.cluster_id());
    }
    if (checks_.Note(WakeOwnMaster(FindStanding())) && repeated && standing_ != Standing::kMember)
      checks_.Refuse(
          "this machine is no longer in its cluster; use `cairn machine join`, or --adopt if the single "
          "master runs here");
    CAIRN_RETURN_IF_ERROR(checks_.Verdict());
    CAIRN_RETURN_IF_ERROR(SaveSecret());
    if ((plan_.adopt || adds_roles()) && !changes_.dry_run()) {
      CAIRN_ASSIGN_OR_RETURN(const auto invited, InviteMachine(context, {OwnMaster()}, OwnInvitation()));
      CAIRN_ASSIGN_OR_RETURN(token_, identity::DecodeToken(invited.token()));
    }
    CAIRN_RETURN_IF_ERROR(Enrol());
    if (plan_.adopt) CAIRN_RETURN_IF_ERROR(RemoveFormerOwnersOfDisks(context, changes_, view_));
    return Start();
  }

  Result<MachinePlan> CheckedInit(const Context& context) {
    CAIRN_RETURN_IF_ERROR(CheckInit(context));
    return plan_;
  }

 private:
  bool is_enrolled() const { return !state_.secret().empty() && !changes_.Pending(kEnrolMark); }
  bool adds_roles() const { return held_.SerializeAsString() != plan_.roles.SerializeAsString(); }
  bool TokenAllows(proto::Role role) const {
    return std::count(token_.machine_roles().begin(), token_.machine_roles().end(), role) != 0;
  }
  std::string OwnMaster() const { return identity::MachineAddress(plan_.host, identity::kMachineMasterPort); }

  // The state with which to ask the token's cluster. Another authority never sees the old secret.
  proto::MachineState Applicant() const {
    proto::MachineState applicant = state_;
    applicant.set_secret(secret_);
    applicant.set_cluster_id(token_.cluster_id());
    applicant.set_authority_fingerprint(token_.authority_fingerprint());
    std::vector<std::string> masters(token_.masters().begin(), token_.masters().end());
    identity::AddMasters({state_.master_addresses().begin(), state_.master_addresses().end()}, &masters);
    *applicant.mutable_master_addresses() = {masters.begin(), masters.end()};
    return applicant;
  }

  Status FindStanding(Patience patience = Patience::kOneFailover) {
    secret_ = NewMachineSecret();
    if (changes_.Pending(kUndoMark)) standing_ = Standing::kRemoved;
    if (state_.secret().empty() || standing_ == Standing::kRemoved ||
        (plan_.init && state_.cluster_id().empty()))
      return Status::Ok();
    if (state_.cluster_id() != token_.cluster_id())
      return {StatusCode::kFailedPrecondition,
              "this machine belongs to another cluster; run `cairn machine leave` first"};
    standing_ = Standing::kForgotten;
    if (state_.authority_fingerprint() != token_.authority_fingerprint()) return Status::Ok();
    proto::MachineState known = Applicant();
    known.set_secret(state_.secret());
    const bool may_be_own = state_.roles().master() && patience == Patience::kOneFailover;
    const auto view = may_be_own ? AskCluster(known, {}) : AskClusterPatiently(changes_, known, {}, patience);
    if (view.code() == StatusCode::kNotFound) {
      // An interrupted ENROL may still arrive.
      if (!is_enrolled()) secret_ = state_.secret();
      return Status::Ok();
    }
    if (view.ok() && view->self().state() == proto::MachineRecord::REMOVED) {
      standing_ = Standing::kRemoved;
      held_.Clear();
      return Status::Ok();
    }
    standing_ = Standing::kMember;
    secret_ = state_.secret();
    held_ = view.ok() ? view->self().roles() : state_.roles();
    if (view.ok() && view->self().state() == proto::MachineRecord::LEAVING)
      return {
          StatusCode::kFailedPrecondition,
          "this machine is being removed; run `cairn machine leave`, which waits for that, and join again"};
    return view.status();
  }

  // The cluster may be away because this machine's own master or etcd member is stopped.
  Status WakeOwnMaster(const Status& reached) {
    if (!ClusterIsAway(reached) || !state_.roles().master() || !checks_.Verdict().ok() || changes_.dry_run())
      return reached;
    CAIRN_RETURN_IF_ERROR(RestoreLostSettings(changes_));
    CAIRN_RETURN_IF_ERROR(StartMasterUnits(changes_, /*also_disabled=*/state_.report().votes()));
    held_.Clear();
    return FindStanding(Patience::kUntilTimeout);
  }

  void CompletePlan() {
    plan_.roles.set_master(plan_.init || TokenAllows(proto::ROLE_MASTER));
    plan_.roles.set_chunkserver(!plan_.disks.empty());
    plan_.roles.set_client(!plan_.mount_point.empty());
    plan_.roles.set_gateway(plan_.gateway);
    plan_.roles.MergeFrom(held_);
    if (standing_ != Standing::kRemoved) {
      plan_.roles.MergeFrom(state_.roles());
      if (plan_.name.empty()) plan_.name = state_.name();
      // A client's address may change.
      if (plan_.host.empty() && (state_.roles().master() || state_.roles().chunkserver()))
        plan_.host = state_.host();
    }
    if (plan_.name.empty()) plan_.name = ShortHostName();
    if (!plan_.host.empty()) return;
    const auto host = ChooseOwnAddress({token_.masters().begin(), token_.masters().end()});
    if (checks_.Note(host.status())) plan_.host = *host;
  }

  bool CheckToken() {
    std::vector<std::string> lacking;
    if (plan_.roles.master() && !held_.master() && !TokenAllows(proto::ROLE_MASTER))
      lacking.emplace_back("master");
    if (plan_.roles.chunkserver() && !held_.chunkserver() && !TokenAllows(proto::ROLE_CHUNKSERVER))
      lacking.emplace_back("chunkserver (--disk)");
    if (plan_.roles.client() && !held_.client() && !TokenAllows(proto::ROLE_HOST))
      lacking.emplace_back("client (--mount)");
    if (plan_.roles.gateway() && !held_.gateway() && !plan_.roles.master() &&
        !TokenAllows(proto::ROLE_GATEWAY))
      lacking.emplace_back("gateway (--s3)");
    const auto wanted = identity::MachineRoleNames(plan_.roles);
    if (token_.machine_roles().empty() && !token_.secret().empty()) {
      checks_.Refuse("this token is for `cairn join`; get one from `cairn machine invite`");
    } else if (wanted.empty()) {
      checks_.Refuse(TokenAllows(proto::ROLE_CHUNKSERVER)
                         ? "this machine would have no role; give --disk DIR or --mount DIR"
                     : TokenAllows(proto::ROLE_GATEWAY)
                         ? "this machine would have no role; give --s3"
                         : "this machine would have no role; give --mount DIR");
    } else if (!lacking.empty()) {
      checks_.Refuse(fmt::format(
          "{} the role {}; get one from `cairn machine invite --role {}`{}",
          token_.secret().empty() ? "a token is needed for" : "the token does not allow",
          fmt::join(lacking, " or "), fmt::join(wanted, ","),
          standing_ == Standing::kMember ? "" : ", with --replace NAME if this machine replaces one"));
    } else {
      return true;
    }
    return false;
  }

  proto::MachineRequest Application(proto::MachineRequest::Action action) const {
    proto::MachineRequest request;
    request.set_action(action);
    request.set_token_secret(token_.secret());
    request.set_name(plan_.name);
    request.set_host(plan_.host);
    *request.mutable_roles() = plan_.roles;
    for (const std::string& path : plan_.disks) {
      if (const auto disk = InspectDisk(path); disk.ok() && disk->cluster == token_.cluster_id())
        request.add_servers(disk->server);
    }
    return request;
  }

  void Preview(bool token_suits) {
    // Replace invalid values by placeholders, so that the leader still reports the other problems.
    proto::MachineRequest request = Application(proto::MachineRequest::PREVIEW);
    if (!identity::CheckMachineName(plan_.name).ok()) request.set_name("name.invalid");
    if (!identity::CheckMachineHost(plan_.host).ok()) request.set_host(kNoMachinesAddress);
    if (!token_suits) {
      request.mutable_roles()->set_master(TokenAllows(proto::ROLE_MASTER));
      request.mutable_roles()->set_chunkserver(TokenAllows(proto::ROLE_CHUNKSERVER));
      request.mutable_roles()->set_client(TokenAllows(proto::ROLE_HOST));
      request.mutable_roles()->set_gateway(TokenAllows(proto::ROLE_GATEWAY));
    }
    auto view = AskClusterPatiently(changes_, Applicant(), request, Patience::kOneFailover);
    if (!checks_.Note(view.status()) && view.code() == StatusCode::kAlreadyExists) {
      request.set_name("name.invalid");
      request.set_host(kNoMachinesAddress);
      view = AskCluster(Applicant(), request);
    }
    if (!view.ok()) return;
    view_ = *view;
    if (token_suits && plan_.roles.gateway() && !view_.self().roles().gateway())
      checks_.Refuse("the masters run an older release; upgrade them, or leave out --s3");
    checks_.OfCluster(view_);
    if (standing_ != Standing::kMember && state_.roles().master() && view_.leader() == state_.name() &&
        state_.host() == plan_.host) {
      if (const auto master = changes_.StateOf(kMasterService);
          !master.ok() || *master == UnitState::kRunning)
        checks_.Refuse("the cluster's leader runs on this machine; use `cairn machine init --adopt`");
    }
  }

  proto::SecurityRequest OwnInvitation() const {
    proto::SecurityRequest request;
    *request.mutable_machine()->mutable_roles() = plan_.roles;
    request.set_force(true);
    request.set_lifetime_seconds(600);
    return request;
  }

  Status CheckInit(const Context& context) {
    if (plan_.adopt && state_.secret().empty()) {
      CAIRN_ASSIGN_OR_RETURN(const auto name, changes_.Configured(kMasterConf, "name"));
      CAIRN_ASSIGN_OR_RETURN(const auto address, changes_.Configured(kMasterConf, "advertise"));
      if (plan_.name.empty()) plan_.name = name.value_or("");
      if (plan_.host.empty() && address) plan_.host = net::HostOf(*address);
    }
    CompletePlan();
    if (changes_.Pending(kUndoMark) || changes_.Pending(kOldMasterMark)) {
      checks_.Refuse("an earlier command was interrupted; run `cairn machine leave` first");
    } else if (!state_.secret().empty() && !state_.first() && !plan_.adopt) {
      checks_.Refuse(
          "this machine has joined a cluster; to add a disk or repair it, run `cairn machine join` without a "
          "token; to found another cluster, run `cairn machine leave` first");
    } else if (is_enrolled() && (plan_.name != state_.name() || plan_.host != state_.host())) {
      checks_.Refuse(
          fmt::format("this machine is {} at {}; for another address, run `cairn machine move`; for "
                      "another name, run `cairn machine leave` first",
                      state_.name(), state_.host()));
    }
    const bool adopts_anew = plan_.adopt && state_.secret().empty();
    const std::string cluster = adopts_anew ? ClusterOfMasterDirectory() : state_.cluster_id();
    checks_.OfThisMachine(cluster);
    if (!plan_.adopt || !cluster.empty()) checks_.OfDiskOwners(cluster);
    if (adopts_anew) CheckAdoptedCluster(context);
    return checks_.Verdict();
  }

  // As far as that is possible before its master has been started.
  void CheckAdoptedCluster(const Context& context) {
    const auto master = changes_.StateOf(kMasterService);
    if (!master.ok() || *master != UnitState::kRunning || !CheckOwnAddress(plan_.host).ok()) return;
    proto::SecurityRequest request = OwnInvitation();
    request.set_dry_run(true);
    const auto invited = InviteMachine(
        context, {OwnMaster(), identity::MachineAddress("127.0.0.1", identity::kMachineMasterPort)}, request);
    if (!ClusterIsAway(invited.status()) && invited.code() != StatusCode::kWrongCluster &&
        invited.code() != StatusCode::kAccessDenied)
      checks_.Note(invited.status());
  }

  Status StartFirstMaster() {
    if (!is_enrolled()) {
      if (state_.secret().empty()) state_.set_secret(NewMachineSecret());
      state_.set_name(plan_.name);
      state_.set_host(plan_.host);
      state_.set_first(true);
      state_.mutable_roles()->set_master(true);
      CAIRN_RETURN_IF_ERROR(changes_.Begin(kEnrolMark));
    }
    held_ = is_enrolled() && changes_.dry_run() ? state_.roles() : proto::MachineRoles();
    token_.add_masters(OwnMaster());
    if (state_.master_addresses().empty()) state_.add_master_addresses(OwnMaster());
    CAIRN_RETURN_IF_ERROR(DropEtcdOfSingleStore(changes_));
    CAIRN_RETURN_IF_ERROR(RestoreLostSettings(changes_));
    CAIRN_RETURN_IF_ERROR(ConfigureMasterService(changes_, plan_));
    CAIRN_RETURN_IF_ERROR(StartMasterUnits(changes_, /*also_disabled=*/false));
    return changes_.Enable(kMasterService);
  }

  Status AwaitFirstMaster() {
    constexpr int64_t kLocalAnswerMs = 3000;
    while (true) {
      const auto local = identity::FetchLocalIdentity(OwnMaster(), identity::Purpose::kAdministration,
                                                      kLocalAnswerMs, Interrupted);
      if (local.ok()) {
        token_.set_cluster_id(local->facts.principal.cluster.ToString());
        CAIRN_ASSIGN_OR_RETURN(*token_.mutable_authority_fingerprint(),
                               security::Fingerprint(local->authority));
        return Status::Ok();
      }
      CAIRN_RETURN_IF_ERROR(CheckUnitLives(kMasterService));
      CAIRN_RETURN_IF_ERROR(changes_.Pause("this machine's master to serve a secure cluster (" +
                                           local.status().message() + ")"));
    }
  }

  // Before ENROL, so that a repeat is known as the same machine and needs no further use of the token.
  Status SaveSecret() {
    if (standing_ != Standing::kMember) {
      state_ = Applicant();
      state_.set_name(plan_.name);
      state_.set_host(plan_.host);
      state_.set_first(plan_.init);
      CAIRN_RETURN_IF_ERROR(changes_.Begin(kEnrolMark));
    }
    return is_enrolled() ? Status::Ok() : RetireMachineIdentities(changes_);
  }

  Status Enrol() {
    const auto ask = [this]() -> Status {
      const auto request = Application(proto::MachineRequest::ENROL);
      CAIRN_ASSIGN_OR_RETURN(view_,
                             AskClusterPatiently(changes_, Applicant(), request, Patience::kUntilTimeout));
      state_.set_first(view_.self().first());
      return Status::Ok();
    };
    if (adds_roles()) {
      CAIRN_RETURN_IF_ERROR(
          changes_.Step(fmt::format("enrol {} ({}) as {}", plan_.name, plan_.host,
                                    fmt::join(identity::MachineRoleNames(plan_.roles), ", ")),
                        ask));
    } else if (!changes_.dry_run()) {
      CAIRN_RETURN_IF_ERROR(ask());  // renews the tokens for its identities
    }
    for (const std::string& warning : view_.warnings()) changes_.Warn(warning);
    AcceptMasterAddresses(changes_, view_);
    if (!is_enrolled() || plan_.roles.master() != state_.roles().master()) {
      state_.clear_report();
      state_.add_pending(kJoinMark);
      if (plan_.roles.master() && !plan_.init) state_.add_pending(kOldMasterMark);
    }
    CAIRN_ASSIGN_OR_RETURN(const bool superseded, !plan_.init && TokenAllows(proto::ROLE_MASTER)
                                                      ? IsSupersededMaster(state_, view_)
                                                      : false);
    if (superseded && !changes_.Pending(kSupersededMark)) {
      state_.add_pending(kJoinMark);
      state_.add_pending(kSupersededMark);
    }
    state_.set_host(plan_.host);
    *state_.mutable_roles() = plan_.roles;
    if (!changes_.Pending(kUnfinishedMark)) state_.add_pending(kUnfinishedMark);
    return changes_.Finish(kEnrolMark);
  }

  Status StartRoles() {
    const bool master = plan_.roles.master();
    if (changes_.Pending(kOldMasterMark)) {
      CAIRN_RETURN_IF_ERROR(UndoMasterRole(changes_));
      CAIRN_RETURN_IF_ERROR(RetireMasterData(changes_));
      CAIRN_RETURN_IF_ERROR(changes_.Finish(kOldMasterMark));
    }
    if (changes_.Pending(kSupersededMark)) CAIRN_RETURN_IF_ERROR(RetireSupersededMaster(changes_));
    CAIRN_RETURN_IF_ERROR(RestoreLostSettings(changes_));
    CAIRN_RETURN_IF_ERROR(FetchMachineIdentities(changes_));
    CAIRN_RETURN_IF_ERROR(WriteMasterAddresses(changes_));
    if (master) {
      CAIRN_RETURN_IF_ERROR(changes_.RemoveFile(kFormerMasterFile).status());
      CAIRN_RETURN_IF_ERROR(ConfigureMasterService(changes_, plan_));
      CAIRN_RETURN_IF_ERROR(StartMasterUnits(changes_, state_.report().votes() && view_.replicated()));
    } else {
      state_.mutable_report()->set_set_up(true);
    }
    // A disk or mount that fails from here on does not keep the master's role from the timer.
    CAIRN_RETURN_IF_ERROR(changes_.Finish(kJoinMark));
    CAIRN_RETURN_IF_ERROR(changes_.Enable(master ? kMasterSyncTimer : kSyncTimer));
    if (master) CAIRN_RETURN_IF_ERROR(changes_.Disable(kSyncTimer));
    if (plan_.roles.chunkserver()) CAIRN_RETURN_IF_ERROR(SetUpChunkserver(changes_, plan_, view_));
    if (plan_.roles.gateway()) CAIRN_RETURN_IF_ERROR(SetUpGateway(changes_, plan_));
    return plan_.roles.client() ? SetUpMounts(changes_, plan_.mount_point, plan_.write_behind) : Status::Ok();
  }

  Status EnrolAndStart() {
    CAIRN_RETURN_IF_ERROR(Enrol());
    return Start();
  }

  Status Start() {
    CAIRN_RETURN_IF_ERROR(StartRoles());
    CAIRN_RETURN_IF_ERROR(changes_.Finish(kUnfinishedMark));
    if (changes_.dry_run() && plan_.roles.master() && !held_.master())
      return ForetellMasterSteps(changes_, view_);
    if (changes_.dry_run())
      return standing_ == Standing::kMember && !adds_roles() ? SettleMachine(changes_) : Status::Ok();
    CAIRN_RETURN_IF_ERROR(SettleMachine(changes_));
    CAIRN_RETURN_IF_ERROR(AwaitChunkserver(changes_, plan_.disks));
    if (state_.secret().empty())
      return {StatusCode::kFailedPrecondition, "this machine was removed from the cluster meanwhile"};
    return Status::Ok();
  }

  MachineChanges& changes_;
  proto::MachineState& state_;
  MachinePlan plan_;
  MachineChecks checks_;
  proto::JoinToken token_;
  Standing standing_ = Standing::kNew;
  std::string secret_;        // with which it is or will be enrolled
  proto::MachineRoles held_;  // by the cluster's record
  proto::MachineView view_;
};

}  // namespace

Status InitMachine(const Context& context, MachineChanges& changes, const MachinePlan& flags) {
  return MachineSetUp(changes, flags).Init(context);
}

Result<MachinePlan> CheckMachineForInit(const Context& context, MachineChanges& changes,
                                        const MachinePlan& flags) {
  return MachineSetUp(changes, flags).CheckedInit(context);
}

Status JoinMachine(MachineChanges& changes, const MachinePlan& flags, const proto::JoinToken& token) {
  return MachineSetUp(changes, flags).Join(token);
}

}  // namespace cairn::cli
