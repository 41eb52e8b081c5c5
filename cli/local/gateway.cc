#include "cli/local/gateway.h"

#include <fmt/format.h>
#include <unistd.h>

#include <ostream>
#include <set>

#include "cli/admin/admin_client.h"
#include "cli/admin/security_text.h"
#include "common/daemon.h"
#include "common/escape.h"
#include "common/replace_file.h"

namespace cairn::cli {
namespace {

constexpr char kEndpointExport[] = "export AWS_ENDPOINT_URL=";

std::string GatewayEnvironmentFile(const LocalLayout& layout) { return layout.directory() + "/run/s3.env"; }

std::string WordForShell(const std::string& text) {
  std::string quoted = "'";
  for (const char c : text) quoted += c == '\'' ? "'\\''" : std::string(1, c);
  return quoted + "'";
}

// `saved` if its key still works, and otherwise the exports of a new key.
Result<std::string> WorkingKey(const Context& context, const LocalLayout& layout, const std::string& saved) {
  AdminClient admin(context, layout.AddressesOf(PartKind::kMaster));
  proto::SecurityRequest request;
  request.set_action(proto::SecurityRequest::LIST_S3_KEYS);
  CAIRN_ASSIGN_OR_RETURN(const proto::SecurityResponse present, admin.Security(request));
  std::set<std::string> names;
  for (const proto::S3KeyInfo& key : present.keys()) {
    if (key.problem().empty() && saved.find(key.access_key_id()) != std::string::npos) return saved;
    names.insert(key.name());
  }
  request.set_action(proto::SecurityRequest::CREATE_S3_KEY);
  request.set_operator_("cairn up");
  request.set_name("local");
  for (int number = 2; names.contains(request.name()); ++number)
    request.set_name("local" + std::to_string(number));
  request.mutable_access()->mutable_user()->set_uid(geteuid());
  request.mutable_access()->mutable_user()->set_gid(getegid());
  CAIRN_ASSIGN_OR_RETURN(const proto::SecurityResponse made, admin.Security(request));
  return S3KeyExports(made) + "export AWS_DEFAULT_REGION=us-east-1\n";
}

Status StartLocalGateway(const Context& context, LocalCluster& cluster, const UpOptions& options,
                         LocalPart* gateway) {
  const std::string file = GatewayEnvironmentFile(cluster.layout());
  const Result<std::string> saved = ReadSmallFile(file);
  std::string text = saved.ok() ? saved->substr(0, saved->find(kEndpointExport)) : "";
  // A key that was revoked comes back only on request.
  if (options.s3 || text.empty()) {
    CAIRN_ASSIGN_OR_RETURN(text, WorkingKey(context, cluster.layout(), text));
  }
  Status started = cluster.StartAndAwait({gateway});
  ReplaceFileOptions secret;
  secret.temporary = {".new", 0600};
  CAIRN_RETURN_IF_ERROR(
      ReplaceFile(file, fmt::format("{}{}http://{}\n", text, kEndpointExport, gateway->address), secret));
  return started;
}

}  // namespace

Status UpdateLocalGateway(Context& context, LocalCluster& cluster, const UpOptions& options) {
  const std::vector<LocalPart*> chosen = cluster.Select(PartKind::kGateway, options.s3 ? "" : options.only);
  if (chosen.empty()) return Status::Ok();
  if (options.s3 == false) {
    CAIRN_RETURN_IF_ERROR(cluster.Stop(*chosen.front(), false));
    cluster.layout().Remove("s3");
    return cluster.layout().Save();
  }
  const Status started = StartLocalGateway(context, cluster, options, chosen.front());
  return started.ok()
             ? started
             : Status(started.code(), started.message() + " (`cairn up --no-s3` forgets the gateway)");
}

void TellLocalGateway(Context& context, LocalCluster& cluster) {
  const LocalPart* gateway = cluster.layout().Find("s3");
  if (gateway == nullptr || cluster.Running(*gateway) == 0) return;
  *context.out << fmt::format("S3: http://{0}\nTry: . {1} && aws --endpoint-url http://{0} s3 mb s3://demo\n",
                              gateway->address,
                              EscapeLine(WordForShell(GatewayEnvironmentFile(cluster.layout()))));
}

}  // namespace cairn::cli
