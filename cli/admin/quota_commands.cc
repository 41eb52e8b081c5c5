// quota set, get, list and remove.
#include <fmt/format.h>
#include <unistd.h>

#include <CLI/CLI.hpp>
#include <memory>
#include <nlohmann/json.hpp>
#include <optional>
#include <ostream>

#include "cli/admin/admin.h"
#include "cli/admin/admin_client.h"
#include "cli/admin/target.h"
#include "cli/core/config.h"
#include "cli/core/format.h"
#include "cli/core/json_text.h"
#include "common/escape.h"
#include "common/quantity.h"

namespace cairn::cli {
namespace {

struct QuotaOptions {
  std::string directory;
  std::optional<std::string> bytes;
  std::optional<std::string> inodes;
};

struct QuotaListing {
  std::vector<client::QuotaUse> quotas;
  bool counting = false;
};

QuotaListing QuotaListingOf(const proto::QuotasResponse& response) {
  QuotaListing listing{.counting = response.count().counting()};
  for (const proto::QuotaInfo& quota : response.quotas()) {
    listing.quotas.push_back({DecodeName(quota.path()), quota.limits().bytes(), quota.limits().inodes(),
                              quota.used_bytes(), quota.used_inodes(), InodeId(quota.inode())});
  }
  return listing;
}

nlohmann::json QuotaListingJson(const QuotaListing& listing) {
  const auto limit = [](uint64_t value) { return value == 0 ? nlohmann::json() : nlohmann::json(value); };
  nlohmann::json rows = nlohmann::json::array();
  for (const client::QuotaUse& quota : listing.quotas) {
    rows.push_back({{"path", quota.path},
                    {"inode", quota.inode.value()},
                    {"limit_bytes", limit(quota.limit_bytes)},
                    {"limit_inodes", limit(quota.limit_inodes)},
                    {"used_bytes", quota.used_bytes},
                    {"used_inodes", quota.used_inodes}});
  }
  return {{"quotas", rows}, {"counting", listing.counting}};
}

std::string QuotaPercent(uint64_t used, uint64_t limit) {
  return limit == 0 ? "-"
                    : fmt::format("{:.0f}%", 100 * static_cast<double>(used) / static_cast<double>(limit));
}

void PrintQuotas(Context& context, const QuotaListing& listing, const std::string& if_none) {
  if (context.json) {
    *context.out << JsonText(QuotaListingJson(listing)) << '\n';
    return;
  }
  constexpr std::string_view kRow = "{:>10} {:>10} {:>5} {:>11} {:>11} {:>5}  {}\n";
  *context.out << (listing.quotas.empty()
                       ? if_none + "\n"
                       : fmt::format(kRow, "USED", "LIMIT", "USE%", "INODES", "LIMIT", "USE%", "DIRECTORY"));
  for (const client::QuotaUse& quota : listing.quotas) {
    *context.out << fmt::format(kRow, HumanBytes(quota.used_bytes),
                                quota.limit_bytes == 0 ? "-" : HumanBytes(quota.limit_bytes),
                                QuotaPercent(quota.used_bytes, quota.limit_bytes), quota.used_inodes,
                                quota.limit_inodes == 0 ? "-" : std::to_string(quota.limit_inodes),
                                QuotaPercent(quota.used_inodes, quota.limit_inodes), Printable(quota.path));
  }
  if (listing.counting)
    *context.out << "Existing files are still being counted, so usage is too low (cairn status).\n";
}

Result<uint64_t> ParseQuotaLimit(const std::string& text, std::string_view flag, decltype(&ParseSize) parse) {
  if (text == "none") return uint64_t{0};
  CAIRN_ASSIGN_OR_RETURN(const uint64_t limit, parse(text, {.name = flag, .maximum = INT64_MAX}));
  if (limit != 0) return limit;
  return Status(StatusCode::kInvalidArgument,
                fmt::format("{}: 0 is ambiguous: give `none` for no limit, or 1 to allow nothing", flag));
}

Result<InodeId> QuotaDirectory(Sessions& sessions, const Location& location) {
  CAIRN_ASSIGN_OR_RETURN(const client::Entry entry, ResolveTarget(sessions, location));
  if (entry.attr.type == client::FileType::kDirectory) return entry.attr.inode;
  return Status(StatusCode::kNotDirectory,
                location.path + " is not a directory: only directories have quotas");
}

Status ChangeQuota(Context& context, const std::string& directory, proto::QuotasRequest request) {
  CAIRN_ASSIGN_OR_RETURN(const Location location, ParseTarget(directory));
  CAIRN_ASSIGN_OR_RETURN(const auto masters, MastersOf(context, location));
  Sessions sessions(context, Sessions::Acting::kAdministrator);
  const Result<InodeId> inode = QuotaDirectory(sessions, location);
  if (inode.ok()) {
    request.set_inode(inode->value());
  } else if (inode.code() == StatusCode::kAccessDenied) {
    request.set_path(location.path);  // an administrator need not be allowed to search the way
  } else {
    return inode.status();
  }
  request.set_operator_(UserName(getuid()));
  const auto response = AdminClient(context, masters).Quotas(request);
  if (!response.ok()) return AtPath(response.status(), location.path);
  PrintQuotas(context, QuotaListingOf(*response), "");
  return Status::Ok();
}

Status RunQuotaSet(Context& context, const QuotaOptions& options) {
  if (!options.bytes && !options.inodes)
    return {StatusCode::kInvalidArgument, "give --bytes SIZE, --inodes N, or both"};
  proto::QuotasRequest request;
  request.set_action(proto::QuotasRequest::SET);
  if (options.bytes) {
    CAIRN_ASSIGN_OR_RETURN(const uint64_t bytes, ParseQuotaLimit(*options.bytes, "--bytes", ParseSize));
    request.set_bytes(bytes);
  }
  if (options.inodes) {
    CAIRN_ASSIGN_OR_RETURN(const uint64_t inodes, ParseQuotaLimit(*options.inodes, "--inodes", ParseCount));
    request.set_inodes(inodes);
  }
  return ChangeQuota(context, options.directory, std::move(request));
}

Status RunQuotaRemove(Context& context, const QuotaOptions& options) {
  proto::QuotasRequest request;
  request.set_action(proto::QuotasRequest::REMOVE);
  return ChangeQuota(context, options.directory, std::move(request));
}

// Through a session, so that tenants can ask.
Status RunQuotaGet(Context& context, const QuotaOptions& options) {
  CAIRN_ASSIGN_OR_RETURN(const Location location, ParseTarget(options.directory));
  Sessions sessions(context, Sessions::Acting::kAdministrator);
  CAIRN_ASSIGN_OR_RETURN(const InodeId inode, QuotaDirectory(sessions, location));
  CAIRN_ASSIGN_OR_RETURN(client::Client* const session, sessions.Get(location));
  CAIRN_ASSIGN_OR_RETURN(const client::TreeUsage usage,
                         session->GetUsage(CurrentCaller(), inode, {.with_quotas = true}));
  PrintQuotas(context, {usage.quotas, usage.counting},
              "No quota applies to " + Printable(location.path) + ".");
  return Status::Ok();
}

Status RunQuotaList(Context& context, const QuotaOptions& /*options*/) {
  CAIRN_ASSIGN_OR_RETURN(const auto masters, FindMasters(context));
  CAIRN_ASSIGN_OR_RETURN(const auto response, AdminClient(context, masters).Quotas({}));
  PrintQuotas(context, QuotaListingOf(response), "There are no quotas.");
  return Status::Ok();
}

}  // namespace

void RegisterQuotaCommands(CLI::App& app, Context& context) {
  CLI::App* quota = app.add_subcommand("quota", "Limit the space and the inodes below a directory");
  quota->require_subcommand(1);
  auto options = std::make_shared<QuotaOptions>();
  const auto add = [&](const char* name, const char* description, decltype(&RunQuotaSet) run) {
    CLI::App* command = quota->add_subcommand(name, description);
    command->add_flag("--json", context.json, "Print JSON");
    command->callback([&context, options, run] { context.Report(run(context, *options)); });
    return command;
  };
  CLI::App* set = add("set", "Set or change a directory's limits", RunQuotaSet);
  set->add_option("--bytes", options->bytes, "Space of one copy, such as 500G, or `none`");
  set->add_option("--inodes", options->inodes, "Files and directories, or `none`");
  CLI::App* get = add("get", "Show the quotas that apply to a directory, the nearest first", RunQuotaGet);
  add("list", "Show all quotas", RunQuotaList);
  CLI::App* remove = add("remove", "Lift a directory's limits", RunQuotaRemove);
  for (CLI::App* command : {set, get, remove})
    command->add_option("directory", options->directory, "In the cluster, or on a mount of it")->required();
}

}  // namespace cairn::cli
