#include "cli/machine/cluster_link.h"

#include <algorithm>
#include <cctype>
#include <nlohmann/json.hpp>

#include "cli/core/context.h"
#include "cli/core/json_file.h"
#include "cli/core/system.h"
#include "cli/machine/layout.h"
#include "common/config/default_cluster.h"
#include "common/identity/join_client.h"
#include "common/identity/machine.h"
#include "common/identity/store.h"
#include "common/net/address.h"
#include "common/net/tls_context.h"

namespace cairn::cli {
namespace {

// Running daemons and administrators may know masters that came while this machine could not sync.
std::vector<std::string> AddressesKnownToMachine(const proto::MachineState& state) {
  std::vector<std::string> addresses;
  identity::AddMasters({state.master_addresses().begin(), state.master_addresses().end()}, &addresses);
  for (const proto::Role role : identity::IdentityRolesOf(state.roles())) {
    if (const auto own = ReadMachineIdentity(state, role); own.ok())
      identity::AddMasters(own->masters, &addresses);
  }
  if (state.written().empty()) return addresses;
  const auto configured =
      config::ReadClientConfig(config::ConfigFiles().back(), [](const std::string&) {}).masters;
  if (configured.ok()) identity::AddMasters(*configured, &addresses);
  return addresses;
}

Status CheckViewForFiles(proto::MachineView& view) {
  const auto is_word = [](const std::string& text) {
    return std::ranges::all_of(text, [](unsigned char c) { return std::isalnum(c) != 0 || c == '-'; });
  };
  bool words = is_word(view.founding().token()) && is_word(view.self().id());
  CAIRN_RETURN_IF_ERROR(identity::CheckMachineName(view.self().name()));
  CAIRN_RETURN_IF_ERROR(identity::CheckMachineHost(view.self().host()));
  for (const proto::MachineRecord& machine : view.masters()) {
    CAIRN_RETURN_IF_ERROR(identity::CheckMachineName(machine.name()));
    CAIRN_RETURN_IF_ERROR(identity::CheckMachineHost(machine.host()));
    words = words && is_word(machine.id());
  }
  for (std::string& address : *view.mutable_master_addresses()) {
    CAIRN_ASSIGN_OR_RETURN(const net::HostPort where, net::ParseHostPort(address));
    net::SocketAddress numeric;
    if (!net::ParseNumeric(where, &numeric)) CAIRN_RETURN_IF_ERROR(identity::CheckMachineHost(where.host));
    address = where.ToString();
  }
  return words ? Status::Ok()
               : Status(StatusCode::kMalformed, "an id has other characters than letters and digits");
}

Result<proto::MachineView> AskMastersAt(const std::vector<std::string>& addresses,
                                        const proto::MachineState& state, proto::MachineRequest request) {
  request.set_secret(state.secret());
  if (request.has_report() && request.report().problem().empty() &&
      std::ranges::count(state.pending(), std::string(kUnfinishedMark)) != 0)
    request.mutable_report()->set_problem(
        "waits for an unfinished `cairn machine init` or `join` to be repeated");
  proto::JoinRequest question;
  question.set_machine(request.SerializeAsString());
  // A pinned connection ignores the certificate's dates, so it also works with a clock that is wrong by
  // years.
  CAIRN_ASSIGN_OR_RETURN(const auto pinned, net::TlsContext::Pinned(state.authority_fingerprint()));
  const auto answer = identity::AskAnyMaster(addresses, pinned, question, Interrupted);
  if (!answer.ok() && Interrupted())
    return Status(StatusCode::kInterrupted, "interrupted; repeat the command to go on");
  CAIRN_RETURN_IF_ERROR(answer.status());
  proto::MachineView view;
  const Status checked = view.ParseFromString(answer->reply.machine())
                             ? CheckViewForFiles(view)
                             : Status(StatusCode::kMalformed, "it does not decode");
  if (!checked.ok())
    return Status(StatusCode::kMalformed,
                  "the answer of master " + answer->address + " is unusable: " + checked.message());
  return view;
}

}  // namespace

Result<proto::MachineView> AskCluster(const proto::MachineState& state, proto::MachineRequest request) {
  return AskMastersAt(AddressesKnownToMachine(state), state, std::move(request));
}

Result<proto::MachineView> AskOwnMaster(const proto::MachineState& state, proto::MachineRequest request) {
  return AskMastersAt({identity::MachineAddress(state.host(), identity::kMachineMasterPort)}, state,
                      std::move(request));
}

bool ClusterIsAway(const Status& status) {
  return ExitCodeOf(status) == kExitUnavailable || status.code() == StatusCode::kMayHaveCommitted;
}

std::string MachineIdentityDirectory(const proto::MachineState& state, proto::Role role) {
  return std::string(identity::kMachineIdentities) + "/" + state.cluster_id() + "-" +
         std::string(security::RoleName(static_cast<security::Role>(role)));
}

Result<identity::Identity> ReadMachineIdentity(const proto::MachineState& state, proto::Role role) {
  CAIRN_ASSIGN_OR_RETURN(const auto directory, HeldDirectory::Open(MachineIdentityDirectory(state, role)));
  CAIRN_ASSIGN_OR_RETURN(const auto authority, directory.Read("ca.pem"));
  CAIRN_ASSIGN_OR_RETURN(const auto text, directory.Read("identity.json"));  // a join writes it last
  if (!authority || !text)
    return Status(StatusCode::kNotFound, "there is no identity in " + directory.path());
  CAIRN_ASSIGN_OR_RETURN(const auto details, ParseJsonLike(*text, R"({"name": "", "masters": [""]})"));
  identity::Identity own;
  own.name = details.value("name", "");
  own.masters = details.value("masters", std::vector<std::string>());
  own.authority = *authority;
  return own;
}

}  // namespace cairn::cli
