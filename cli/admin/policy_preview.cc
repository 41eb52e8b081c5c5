#include "cli/admin/policy_preview.h"

#include <fmt/format.h>

#include <nlohmann/json.hpp>
#include <ostream>

#include "cli/admin/admin_client.h"
#include "cli/admin/cold_text.h"
#include "cli/admin/status_text.h"
#include "cli/admin/target.h"
#include "cli/core/format.h"
#include "cli/core/json_text.h"
#include "cli/core/policy_text.h"
#include "client/cold_policy.h"

namespace cairn::cli {
namespace {

proto::PreviewPolicyRequest PreviewRequest(InodeId directory, const client::Policy& own) {
  proto::PreviewPolicyRequest request;
  request.set_inode(directory.value());
  proto::Policy* policy = request.mutable_policy();
  policy->set_replicas(own.replicas);
  policy->set_write_quorum(own.write_quorum);
  policy->set_chunk_bytes(own.chunk_bytes);
  policy->set_failure_domain(own.failure_domain);
  policy->set_storage_class(own.storage_class);
  if (own.scatter_width) policy->set_scatter_width(*own.scatter_width);
  if (own.trash_seconds) policy->set_trash_seconds(*own.trash_seconds);
  client::StoreColdPolicy(own.cold, policy->mutable_cold());
  return request;
}

std::string PolicyPreviewText(const proto::PreviewPolicyResponse& preview) {
  std::string text;
  for (const proto::PolicyStatus& one : preview.policies()) {
    text += fmt::format("{}\n  in effect  {}\n", Printable(one.path()),
                        Printable(PolicyText(PolicyFrom(one.policy()))));
    text += fmt::format("  {:<9}  {} eligible, {} can take data now\n", one.policy().failure_domain() + "s",
                        one.domains(), one.writable_domains());
    // With too few domains, the master's figures are for fewer copies than the policy asks for.
    text += one.satisfiable()
                ? fmt::format("  space      {} usable, {} free\n", HumanBytes(one.usable_bytes()),
                              HumanBytes(one.usable_free_bytes()))
                : "  space      none that meets this policy\n";
    if (one.satisfiable() && one.writable() && !one.problem().empty())
      text += "  warning    " + Printable(one.problem()) + "\n";
  }
  text +=
      fmt::format("{} of {} chunks would change: {} to copy, {} to free\n", preview.chunks_to_change(),
                  preview.chunks(), HumanBytes(preview.bytes_to_copy()), HumanBytes(preview.bytes_to_free()));
  text += ColdPreviewText(preview.cold());
  for (const std::string& problem : preview.problems()) text += "problem: " + Printable(problem) + "\n";
  return text + fmt::format("The servers {} meet this policy. Nothing was changed.",
                            preview.problems().empty() ? "can" : "cannot");
}

}  // namespace

Status ShowPolicyPreview(Context& context, const Location& location, InodeId directory,
                         const client::Policy& own) {
  CAIRN_ASSIGN_OR_RETURN(const auto masters, MastersOf(context, location));
  proto::PreviewPolicyRequest request = PreviewRequest(directory, own);
  request.set_count_chunks(true);
  if (context.err_is_terminal) *context.err << "Counting the chunks that would change...\n";
  CAIRN_ASSIGN_OR_RETURN(const auto preview, AdminClient(context, masters).PreviewPolicy(request));
  *context.out << (context.json ? JsonText(ToJson(preview)) : PolicyPreviewText(preview)) << '\n';
  if (!preview.problems().empty()) context.exit_code = kExitFailure;
  return Status::Ok();
}

void WarnOfUnmetPolicy(Context& context, const Location& location, InodeId directory,
                       const client::Policy& own) {
  const auto masters = MastersOf(context, location);
  if (!masters.ok()) return;
  const auto preview = AdminClient(context, *masters).PreviewPolicy(PreviewRequest(directory, own));
  if (!preview.ok()) return;
  for (const std::string& warning : preview->cold().warnings())
    *context.err << "cairn: warning: " << Printable(warning) << '\n';
  for (const std::string& problem : preview->problems()) {
    *context.err << "cairn: warning: " << Printable(problem) << '\n';
  }
}

}  // namespace cairn::cli
