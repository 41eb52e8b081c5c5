// session evict.
#include <unistd.h>

#include <CLI/CLI.hpp>
#include <chrono>
#include <memory>
#include <nlohmann/json.hpp>
#include <ostream>
#include <thread>

#include "cli/admin/admin.h"
#include "cli/admin/admin_client.h"
#include "cli/admin/status_text.h"
#include "cli/core/config.h"
#include "cli/core/format.h"
#include "cli/core/json_text.h"
#include "common/escape.h"

namespace cairn::cli {
namespace {

struct EvictOptions {
  uint64_t session = 0;
  std::string reason;
  bool no_wait = false;
};

// Repeats the request, because a master that restarts before the session has ended forgets the eviction.
Status AwaitEviction(AdminClient& admin, const proto::EvictSessionRequest& request) {
  admin.BePatient();
  while (!Interrupted()) {
    std::this_thread::sleep_for(std::chrono::milliseconds(200));
    const auto again = admin.EvictSession(request);
    if (!again.ok()) return again.code() == StatusCode::kNotFound ? Status::Ok() : again.status();
  }
  return {StatusCode::kInterrupted, "interrupted; the eviction goes on (cairn session list)"};
}

Status Evict(Context& context, const EvictOptions& options) {
  CAIRN_ASSIGN_OR_RETURN(const auto masters, FindMasters(context));
  AdminClient admin(context, masters);
  proto::EvictSessionRequest request;
  request.set_session(options.session);
  request.set_reason(EncodeName(options.reason));
  request.set_operator_(UserName(getuid()));
  CAIRN_ASSIGN_OR_RETURN(const auto response, admin.EvictSession(request));
  *context.out << (context.json ? JsonText(ToJson(response)) : Printable(response.outcome())) << '\n'
               << std::flush;
  if (options.no_wait) return Status::Ok();
  CAIRN_RETURN_IF_ERROR(AwaitEviction(admin, request));
  if (!context.json) *context.out << "session " << options.session << " has ended\n";
  return Status::Ok();
}

}  // namespace

void RegisterEvictCommand(CLI::App& session, Context& context) {
  auto options = std::make_shared<EvictOptions>();
  CLI::App* evict = session.add_subcommand(
      "evict", "End a client's session: it loses its leases, its locks and writes that it has not flushed");
  evict->add_option("session", options->session, "Number from `cairn session list`")->required();
  evict->add_option("--reason", options->reason, "Kept in the event log");
  evict->add_flag("--no-wait", options->no_wait, "Do not wait until the session's lease has run out");
  evict->add_flag("--json", context.json, "Print JSON");
  evict->callback([&context, options] { context.Report(Evict(context, *options)); });
}

}  // namespace cairn::cli
