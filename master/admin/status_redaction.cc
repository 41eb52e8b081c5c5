#include "master/admin/status_redaction.h"

#include <algorithm>
#include <initializer_list>
#include <string>
#include <string_view>

namespace cairn::master {
namespace {

constexpr char kHiddenText[] = "(shown to administrators)";

void KeepNumbersAnd(std::initializer_list<std::string_view> kept, google::protobuf::Message* message) {
  using Field = google::protobuf::FieldDescriptor;
  const auto* type = message->GetDescriptor();
  for (int i = 0; i < type->field_count(); ++i) {
    const Field* field = type->field(i);
    const bool number =
        field->cpp_type() != Field::CPPTYPE_STRING && field->cpp_type() != Field::CPPTYPE_MESSAGE;
    if (!number && std::ranges::count(kept, field->name()) == 0)
      message->GetReflection()->ClearField(message, field);
  }
}

void HideText(std::string* text) {
  if (!text->empty()) *text = kHiddenText;
}

std::string HiddenFindings(int count) {
  return std::to_string(count) + (count == 1 ? " finding " : " findings ") + kHiddenText;
}

}  // namespace

void RemoveNames(proto::StatusResponse* status) {
  const int reasons = status->reasons_size();
  const int warnings = status->warnings_size();
  KeepNumbersAnd(
      {"cluster_id", "health", "version", "build", "servers", "root_policy", "policies", "metadata",
       "master_group", "rebalance", "operations", "security", "jobs", "copy_flows", "history"},
      status);
  status->set_without_names(true);
  if (reasons > 0) status->add_reasons(HiddenFindings(reasons));
  if (warnings > 0) status->add_warnings(HiddenFindings(warnings));
  for (proto::ServerStatus& server : *status->mutable_servers()) {
    HideText(server.mutable_unreachable());
    HideText(server.mutable_mode_reason());
  }
  for (proto::PolicyStatus& policy : *status->mutable_policies()) {
    if (policy.path() == "/") continue;
    HideText(policy.mutable_path());
    HideText(policy.mutable_problem());
    KeepNumbersAnd({}, policy.mutable_policy());
  }
  HideText(status->mutable_rebalance()->mutable_scope());
  for (proto::PastRebalancing& run : *status->mutable_rebalance()->mutable_past()) {
    if (run.result().starts_with("cancelled")) run.set_result("cancelled");  // without by whom
  }
}

}  // namespace cairn::master
