// join and identity show: the commands that work on this machine's own identities.
#include <fmt/format.h>
#include <fmt/ranges.h>

#include <CLI/CLI.hpp>
#include <nlohmann/json.hpp>
#include <ostream>

#include "cli/admin/security_text.h"
#include "cli/core/config.h"
#include "cli/core/format.h"
#include "common/escape.h"
#include "common/identity/join.h"
#include "common/identity/local_identity.h"
#include "common/identity/token.h"
#include "common/json_names.h"

namespace cairn::cli {
namespace {

constexpr int64_t kLocalIdentityTimeoutMs = 3'000;

nlohmann::json OwnIdentityJson(const identity::Identity& own) {
  return {{"name", own.name},
          {"id", own.facts.principal.id},
          {"role", security::RoleName(own.facts.principal.role)},
          {"cluster", own.facts.principal.cluster.ToString()},
          {"directory", own.directory},
          {"masters", own.masters},
          {"expires_unix_seconds", own.facts.expires_unix_seconds},
          {"problem", own.damage.message()}};
}

Status RunJoin(Context& context, const std::vector<std::string>& words) {
  CAIRN_ASSIGN_OR_RETURN(const proto::JoinToken token, ReadJoinToken(context, words));
  if (!token.machine_roles().empty()) return {StatusCode::kInvalidArgument, identity::kMachineTokenAdvice};
  identity::JoinOptions options{.directory = identity::NamedDirectory(context.identity),
                                .give_up = Interrupted};
  if (!context.master.empty()) {
    CAIRN_ASSIGN_OR_RETURN(options.masters, ParseMasters(context.master));
  }
  options.on_moved = [&context] {
    *context.err
        << "cairn: warning: the cluster has moved, and the identity here is still valid: it keeps its "
           "name and volumes, and gets the new addresses. The token was not used"
        << std::endl;
  };
  const auto joined = identity::Join(token, options);
  if (!joined.ok() && Interrupted())
    return {StatusCode::kInterrupted, "interrupted; repeat the command to finish"};
  CAIRN_RETURN_IF_ERROR(joined.status());
  const security::Principal& principal = joined->facts.principal;
  if (context.json) {
    *context.out << JsonText(OwnIdentityJson(*joined)) << "\n";
  } else if (principal.role == security::Role::kMaster) {
    *context.out << fmt::format("The key of cluster {} is in {}/cluster-key. Start the master now.\n",
                                principal.cluster.ToString(), EscapeLine(joined->directory));
  } else {
    *context.out << fmt::format("Joined cluster {} at {} as {} (role {}).\nThe identity is in {}.\n",
                                principal.cluster.ToString(), EscapeLine(joined->masters.front()),
                                EscapeLine(joined->name), security::RoleName(principal.role),
                                EscapeLine(joined->directory));
  }
  return Status::Ok();
}

void AddLocalIdentity(const Context& context, std::vector<identity::Identity>* all) {
  const auto masters = FindMasters(context);
  if (!masters.ok()) return;
  for (const std::string& master : *masters) {
    auto local = identity::FetchLocalIdentity(master, identity::Purpose::kAdministration,
                                              kLocalIdentityTimeoutMs, Interrupted);
    if (local.ok()) return all->push_back(*std::move(local));
  }
}

void PrintOwnIdentity(std::ostream& out, const identity::Identity& own) {
  out << fmt::format("{}: role {} in cluster {}\n  masters {}\n", EscapeLine(own.name),
                     security::RoleName(own.facts.principal.role), own.facts.principal.cluster.ToString(),
                     EscapeLine(fmt::format("{}", fmt::join(own.masters, ", "))));
  if (!own.damage.ok()) {
    out << "  " << EscapeLine(own.damage.message()) << "\n";
  } else if (own.directory.empty()) {
    out << "  issued to each process by the master on this machine\n";
  } else {
    out << fmt::format(
        "  stored in {}\n  certificate until {}; it is renewed when used, also after that, unless revoked\n",
        EscapeLine(own.directory), IsoTime({own.facts.expires_unix_seconds, 0}));
  }
}

Status ShowOwnIdentities(Context& context) {
  const std::string named = identity::NamedDirectory(context.identity);
  CAIRN_ASSIGN_OR_RETURN(auto all, identity::FindIdentities(named, identity::Purpose::kAdministration));
  if (named.empty()) AddLocalIdentity(context, &all);
  if (context.json) {
    nlohmann::json list = nlohmann::json::array();
    for (const identity::Identity& own : all) list.push_back(OwnIdentityJson(own));
    *context.out << JsonText({{"identities", list}}) << "\n";
    return Status::Ok();
  }
  if (all.empty()) *context.out << "You have no identity on this machine. `cairn join TOKEN` stores one.\n";
  for (const identity::Identity& own : all) PrintOwnIdentity(*context.out, own);
  return Status::Ok();
}

}  // namespace

void RegisterJoinCommands(CLI::App& app, Context& context) {
  auto words = std::make_shared<std::vector<std::string>>();
  CLI::App* join = app.add_subcommand("join", "Get an identity in a cluster for this machine or user");
  join->add_option("token", *words,
                   "From `cairn token create`; - reads it from standard input, hidden from other users")
      ->required();
  join->add_flag("--json", context.json, "Print JSON");
  join->footer(
      "The identity is stored in --identity DIR, or below /etc/cairn (root) or ~/.config/cairn.\n"
      "--master replaces the addresses in the token.");
  join->callback([&context, words] { context.Report(RunJoin(context, *words)); });

  CLI::App* show = app.get_subcommand("identity")->add_subcommand("show", "Your identities on this machine");
  show->add_flag("--json", context.json, "Print JSON");
  show->callback([&context] { context.Report(ShowOwnIdentities(context)); });
}

}  // namespace cairn::cli
