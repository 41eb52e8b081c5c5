#include "cli/admin/security_commands.h"

#include <unistd.h>

#include <CLI/CLI.hpp>
#include <charconv>
#include <memory>
#include <ostream>

#include "cli/admin/admin_client.h"
#include "cli/admin/security_text.h"
#include "cli/admin/status_text.h"
#include "cli/core/config.h"
#include "cli/core/format.h"
#include "cli/core/json_text.h"
#include "common/escape.h"
#include "common/input_text.h"
#include "common/terminal.h"

namespace cairn::cli {
namespace {

using proto::SecurityRequest;

// Of all these commands; each binds those that it has.
struct SecurityArguments : TokenArguments {
  std::string name;
  bool force = false;
  bool certificate = false;
  std::string role;
  std::string level;
  bool provisioner = false;
  std::string uid;
  std::string gid;
  std::vector<std::string> groups;
  std::vector<std::string> addresses;
  std::string volume;
  bool withdraw = false;
};

// Always decimal: the option parser would read 01000 as octal, which is another user.
Result<uint32_t> ParsePinnedId(const std::string& flag, const std::string& text) {
  const std::string_view digits = TrimPadding(text);
  uint32_t id = 0;
  const auto [end, error] = std::from_chars(digits.begin(), digits.end(), id);
  if (error == std::errc() && end == digits.end()) return id;
  return Status(StatusCode::kInvalidArgument,
                flag + ": " + QuoteInput(text) + " is not a numeric id; `id NAME` shows it");
}

Status FillPinnedUser(const SecurityArguments& given, proto::Credentials* user) {
  CAIRN_ASSIGN_OR_RETURN(const uint32_t uid, ParsePinnedId("--uid", given.uid));
  CAIRN_ASSIGN_OR_RETURN(const uint32_t gid,
                         ParsePinnedId("--gid", given.gid.empty() ? given.uid : given.gid));
  user->set_uid(uid);
  user->set_gid(gid);
  for (const std::string& text : given.groups) {
    CAIRN_ASSIGN_OR_RETURN(const uint32_t group, ParsePinnedId("--groups", text));
    user->add_groups(group);
  }
  return Status::Ok();
}

Status FillTokenRequest(const SecurityArguments& given, SecurityRequest* request) {
  CAIRN_RETURN_IF_ERROR(FillTokenTerms(given, request));
  for (const std::string& address : given.addresses) request->add_addresses(EscapeInvalidUtf8(address));
  proto::AccessInfo* access = request->mutable_access();
  access->set_role(EscapeInvalidUtf8(given.role));
  access->set_level(EscapeInvalidUtf8(given.level));
  access->set_provisioner(given.provisioner);
  return given.uid.empty() ? Status::Ok() : FillPinnedUser(given, access->mutable_user());
}

std::string SecurityOutput(const Context& context, SecurityRequest::Action action,
                           const proto::SecurityResponse& response) {
  const auto json_of = [&](std::initializer_list<const char*> keys) {
    nlohmann::json all = ToJson(response);
    nlohmann::json chosen;
    for (const char* key : keys) chosen[key] = std::move(all[key]);
    return JsonText(chosen) + "\n";
  };
  switch (action) {
    case SecurityRequest::STATUS:
      return context.json ? JsonText(ToJson(response.security())) + "\n"
                          : SecurityStatusText(response.security());
    case SecurityRequest::LIST_TOKENS:
      return context.json ? json_of({"tokens"}) : TokenListText(response);
    case SecurityRequest::LIST_IDENTITIES:
      return context.json ? json_of({"identities"}) : IdentityListText(response);
    case SecurityRequest::LIST_PUBLIC:
      return context.json ? json_of({"public_volumes"}) : PublicVolumesText(response);
    case SecurityRequest::LIST_S3_KEYS:
      return context.json ? json_of({"keys"}) : S3KeyListText(response);
    case SecurityRequest::CREATE_S3_KEY: {
      if (!context.json) return S3KeyExports(response);
      nlohmann::json key = ToJson(response.keys(0));
      key["secret_access_key"] = response.secret_access_key();
      key["warnings"] = ToJson(response)["warnings"];
      return JsonText(key) + "\n";
    }
    case SecurityRequest::CREATE_TOKEN:
      return context.json ? json_of({"token", "tokens", "outcome", "warnings"}) : response.token() + "\n";
    default:
      return context.json ? json_of({"outcome", "warnings"}) : response.outcome() + "\n";
  }
}

Status RunSecurityCommand(Context& context, SecurityRequest::Action action, const SecurityArguments& given) {
  SecurityRequest request;
  request.set_action(action);
  request.set_operator_(UserName(getuid()));
  request.set_name(EscapeInvalidUtf8(given.name));
  request.set_force(given.force);
  if (action == SecurityRequest::CREATE_TOKEN || action == SecurityRequest::CREATE_S3_KEY ||
      action == SecurityRequest::ALLOW_PUBLIC)
    CAIRN_RETURN_IF_ERROR(FillTokenRequest(given, &request));
  request.set_volume(EncodeName(given.volume));
  if (action == SecurityRequest::GRANT_VOLUME && !given.withdraw)
    request.set_volume_access(given.read_only ? proto::ACCESS_READ : proto::ACCESS_WRITE);
  context.json |= given.certificate;  // or the client would escape its line ends
  CAIRN_ASSIGN_OR_RETURN(const auto masters, FindMasters(context));
  CAIRN_ASSIGN_OR_RETURN(const auto response, AdminClient(context, masters).Security(request));
  if (given.certificate) {
    const std::string& pem = response.security().ca_certificate();
    if (pem.empty())
      return {StatusCode::kFailedPrecondition, "this cluster is open and has no certificate authority"};
    *context.out << pem;
    return Status::Ok();
  }
  *context.out << SecurityOutput(context, action, response) << std::flush;
  if (context.json) return Status::Ok();
  if (!response.token().empty() && context.out_is_terminal)
    *context.err << response.outcome() << "; run `cairn join TOKEN` on the other machine\n";
  for (const std::string& warning : response.warnings())
    PrintMessage(*context.err, "cairn", "warning: " + warning);
  return Status::Ok();
}

void AddS3KeyOptions(CLI::App& create, SecurityArguments& given) {
  create.add_option("name", given.name, "Name of the key")->required();
  create.add_option("--uid", given.uid, "The numeric user id that it acts as")->required()->check(NeedsValue);
  create.add_option("--gid", given.gid, "The primary group (default: as --uid)")->check(NeedsValue);
  create.add_option("--groups", given.groups, "Further groups, separated by commas")
      ->delimiter(',')
      ->allow_extra_args(false);
  create
      .add_option("--volume", given.volumes,
                  "The volume whose top directories are the key's buckets (default: /, the root volume)")
      ->check(NeedsValue)
      ->allow_extra_args(false);
  create.add_flag("--read-only", given.read_only, "The key can only read");
}

void AddTokenOptions(CLI::App& create, SecurityArguments& given) {
  create.add_option("--role", given.role, "chunkserver, host, user, gateway, admin or master")->required();
  create.add_option("--name", given.name, "Name of the identity (default: the joining machine's host name)");
  create
      .add_option("--volume", given.volumes,
                  "Hosts, users and gateways: NAME or NAME:ro (repeatable; default: /, the root volume)")
      ->check(NeedsValue);
  create.add_flag("--all-volumes", given.all_volumes,
                  "Hosts, users and gateways: every volume, also later ones");
  create.add_flag("--read-only", given.read_only, "Hosts, users and gateways: no changes in any volume");
  create.add_flag("--provisioner", given.provisioner,
                  "Hosts: may give directories in its volumes quotas and any policy, as Kubernetes needs");
  CLI::Option* uid = create.add_option("--uid", given.uid, "Users: the numeric user id")->check(NeedsValue);
  create.add_option("--gid", given.gid, "Users: the primary group (default: as --uid)")
      ->needs(uid)
      ->check(NeedsValue);
  create.add_option("--groups", given.groups, "Users: further groups, separated by commas")
      ->needs(uid)
      ->delimiter(',');
  create.add_option("--level", given.level, "Administrators: view, operate or own (default)")
      ->check(NeedsValue);
  create.add_option("--expires", given.expires, "How long the token can be used (default: 1h)");
  create.add_option("--uses", given.uses, "How many machines may join with it (default: 1)");
  create
      .add_option("--address", given.addresses,
                  "HOST[:PORT] of a master as the joining machine reaches it (repeatable)")
      ->delimiter(',');
}

}  // namespace

void RegisterSecurityCommands(CLI::App& app, Context& context) {
  const auto given = std::make_shared<SecurityArguments>();
  const auto add = [&](CLI::App* group, const char* name, SecurityRequest::Action action, const char* help) {
    CLI::App* command = group->add_subcommand(name, help);
    command->add_flag("--json", context.json, "Print JSON");
    command->callback(
        [&context, action, given] { context.Report(RunSecurityCommand(context, action, *given)); });
    return command;
  };

  CLI::App* modes =
      app.add_subcommand("security", "Show or change whether peers need an identity")->require_subcommand(1);
  add(modes, "status", SecurityRequest::STATUS,
      "The mode, the certificate authority, and who still lacks an identity")
      ->add_flag("--certificate", given->certificate,
                 "Print only the CA's certificate, for browsers and Prometheus")
      ->excludes("--json");
  add(modes, "enable", SecurityRequest::ENABLE, "Create the certificate authority, so that machines can join")
      ->add_flag("--force", given->force, "Even if some masters lack the cluster key");
  add(modes, "enforce", SecurityRequest::ENFORCE, "Require TLS and an identity of every peer")
      ->add_flag("--force", given->force, "Lock out mounts and chunkservers that have no identity");
  add(modes, "relax", SecurityRequest::RELAX, "Serve peers without an identity again");
  add(modes, "rotate-keys", SecurityRequest::ROTATE_KEYS,
      "Replace the keys that sign chunk access tokens now");

  CLI::App* tokens = app.add_subcommand("token", "Tokens with which machines join")->require_subcommand(1);
  AddTokenOptions(*add(tokens, "create", SecurityRequest::CREATE_TOKEN, "Print a new token for `cairn join`"),
                  *given);
  add(tokens, "list", SecurityRequest::LIST_TOKENS, "The tokens that can still be used");
  add(tokens, "revoke", SecurityRequest::REVOKE_TOKEN, "Make a token unusable")
      ->add_option("id", given->name, "The token, or its id or name from `cairn token list`")
      ->required();

  CLI::App* s3 = app.add_subcommand("s3", "Access over S3")->require_subcommand(1);
  CLI::App* open = s3->add_subcommand("public", "Reading without a key")->require_subcommand(1);
  CLI::App* allow = add(open, "allow", SecurityRequest::ALLOW_PUBLIC,
                        "Let a volume's owners use public ACLs and bucket policies");
  allow->add_option("--host", given->addresses, "The host names that mean this volume (default: all others)")
      ->delimiter(',')
      ->allow_extra_args(false);
  for (CLI::App* command :
       {allow, add(open, "deny", SecurityRequest::DENY_PUBLIC, "End all public reading in a volume")})
    command->add_option("volume", given->volume, "Its name, or / for the root volume")->required();
  add(open, "list", SecurityRequest::LIST_PUBLIC, "The volumes for which it is allowed");
  CLI::App* keys = s3->add_subcommand("key", "Access keys")->require_subcommand(1);
  AddS3KeyOptions(*add(keys, "create", SecurityRequest::CREATE_S3_KEY, "Print a new key and its secret"),
                  *given);
  add(keys, "list", SecurityRequest::LIST_S3_KEYS, "The keys, without their secrets");
  add(keys, "revoke", SecurityRequest::REVOKE_S3_KEY, "Make a key and its presigned URLs unusable")
      ->add_option("name", given->name, "Its name or id")
      ->required();

  const char* const identity_help =
      "As `cairn identity list` shows it, or local:UID for a user of a master's machine";
  CLI::App* identities =
      app.add_subcommand("identity", "The machines and people that have joined")->require_subcommand(1);
  add(identities, "list", SecurityRequest::LIST_IDENTITIES, "Who has joined, and with which rights");
  add(identities, "revoke", SecurityRequest::REVOKE_IDENTITY, "Lock an identity out")
      ->add_option("name", given->name, identity_help)
      ->required();

  CLI::App* grant = add(app.get_subcommand("volume"), "grant", SecurityRequest::GRANT_VOLUME,
                        "Let a host or user use a volume");
  grant->add_option("volume", given->volume, "Its name; / is the root volume")->required();
  grant->add_option("name", given->name, identity_help)->required();
  grant->add_flag("--read-only", given->read_only, "Only for reading");
  grant->add_flag("--revoke", given->withdraw, "Withdraw the grant")->excludes("--read-only");
}

}  // namespace cairn::cli
