#include "s3/rules/bucket_policy.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <nlohmann/json.hpp>
#include <tuple>
#include <utility>

#include "common/input_text.h"
#include "s3/wire/errors.h"
#include "s3/wire/text.h"

namespace cairn::s3 {
namespace {

constexpr std::string_view kChangingActions =
    "PutObject DeleteObject PutObjectAcl PutObjectTagging DeleteObjectTagging AbortMultipartUpload "
    "CreateBucket DeleteBucket PutBucketAcl PutBucketTagging PutBucketCORS PutLifecycleConfiguration "
    "PutBucketPolicy DeleteBucketPolicy DeleteObjectVersion";
constexpr std::string_view kOtherActions =
    "GetObjectAcl GetBucketAcl GetBucketTagging GetBucketCORS GetLifecycleConfiguration GetBucketPolicy "
    "GetBucketVersioning ListBucketMultipartUploads ListMultipartUploadParts "
    "GetObjectVersion GetObjectAttributes ListBucketVersions";
// Only wildcards reach these. They have no say in whether a policy is valid, because gateways of all releases
// must agree on that.
constexpr std::string_view kWildcardActions =
    "GetObjectVersionAcl GetObjectVersionAttributes GetObjectVersionTagging PutObjectVersionAcl "
    "PutObjectVersionTagging DeleteObjectVersionTagging";

struct KnownAction {
  uint64_t bit = 0;
  std::string_view group;
};

const std::map<std::string_view, KnownAction>& KnownActions() {
  static const auto kKnown = [] {
    std::map<std::string_view, KnownAction> known;
    for (const std::string_view group :
         {kReadingActions, kChangingActions, kOtherActions, kWildcardActions}) {
      for (const std::string_view name : Split(group, ' '))
        known.insert({name, {uint64_t{1} << known.size(), group}});
    }
    return known;
  }();
  return kKnown;
}

Status CheckMembers(const nlohmann::json& object, std::string_view known) {
  if (!object.is_object())
    return Refuse(kMalformedPolicy, "expected a JSON object with: " + std::string(known));
  for (const auto& member : object.items()) {
    if (Among(known, member.key()) || (member.key() == "Condition" && member.value().empty())) continue;
    const bool of_s3 = Among("Condition NotAction NotPrincipal NotResource Service Federated", member.key());
    return Refuse(of_s3 ? kNotImplemented : kMalformedPolicy,
                  QuoteInput(member.key()) + " is not supported, only: " + std::string(known));
  }
  return Status::Ok();
}

Result<std::vector<std::string>> StringsAt(const nlohmann::json& object, const std::string& name) {
  const auto found = object.find(name);
  if (found == object.end() || found->empty() || found->is_object() ||
      !std::all_of(found->begin(), found->end(), [](const nlohmann::json& each) { return each.is_string(); }))
    return Refuse(kMalformedPolicy, name + " must be a string or a list of strings");
  std::vector<std::string> strings;
  for (const nlohmann::json& each : *found) strings.push_back(each.get<std::string>());
  return strings;
}

Status ReadPrincipals(const nlohmann::json& given, PolicyStatement* statement) {
  constexpr std::string_view kUser = "arn:aws:iam:::user/";
  const bool typed = given.contains("Principal") && given["Principal"].is_object();
  if (typed) CAIRN_RETURN_IF_ERROR(CheckMembers(given["Principal"], "AWS"));
  CAIRN_ASSIGN_OR_RETURN(const auto names,
                         typed ? StringsAt(given["Principal"], "AWS") : StringsAt(given, "Principal"));
  for (const std::string& name : names) {
    const uint64_t uid =
        ParseNumber(name.substr(name.starts_with(kUser) ? kUser.size() : 0)).value_or(UINT64_MAX);
    if (name == "*") {
      statement->everybody = true;
    } else if (uid <= UINT32_MAX) {
      statement->uids.push_back(static_cast<uint32_t>(uid));
    } else {
      return Refuse(kMalformedPolicy, "a principal is * or arn:aws:iam:::user/UID, not " + QuoteInput(name));
    }
  }
  return Status::Ok();
}

Status AddActions(const std::string& pattern, PolicyStatement* statement) {
  bool known = false;
  for (const auto& [name, action] : KnownActions()) {
    if (!MatchesPattern(AsciiLower(pattern), "s3:" + AsciiLower(name))) continue;
    if (statement->allows && action.group == kChangingActions)
      return Refuse(kNotImplemented, "a policy can grant only reading, not " + QuoteInput(pattern) +
                                         ": file permissions decide who may write");
    statement->actions |= action.bit;
    known |= action.group != kWildcardActions;
  }
  return known ? Status::Ok() : Refuse(kMalformedPolicy, "there is no action " + QuoteInput(pattern));
}

Result<PolicyStatement> ParseStatement(const nlohmann::json& given, std::string_view bucket) {
  constexpr std::string_view kArn = "arn:aws:s3:::";
  CAIRN_RETURN_IF_ERROR(CheckMembers(given, "Sid Effect Principal Action Resource"));
  if (!given.contains("Effect") || (given["Effect"] != "Allow" && given["Effect"] != "Deny"))
    return Refuse(kMalformedPolicy, "Effect is Allow or Deny");
  PolicyStatement statement{.allows = given["Effect"] == "Allow"};
  CAIRN_RETURN_IF_ERROR(ReadPrincipals(given, &statement));
  CAIRN_ASSIGN_OR_RETURN(const auto actions, StringsAt(given, "Action"));
  for (const std::string& pattern : actions) CAIRN_RETURN_IF_ERROR(AddActions(pattern, &statement));
  CAIRN_ASSIGN_OR_RETURN(const auto resources, StringsAt(given, "Resource"));
  for (const std::string& resource : resources) {
    const std::string path = resource.starts_with(kArn) ? resource.substr(kArn.size()) : "";
    if (!MatchesPattern(path.substr(0, path.find('/')), bucket) || path.find("${") != std::string::npos)
      return Refuse(kMalformedPolicy,
                    fmt::format("a resource is {}{} or lies below it, without variables, unlike {}", kArn,
                                bucket, QuoteInput(resource)));
    statement.resources.push_back(path);
  }
  // A Deny of GetObject on the bucket alone would protect nothing.
  const auto applies = [&](std::string_view action) {
    const bool of_bucket =
        action.find("Bucket") != std::string_view::npos || action.ends_with("Configuration");
    return std::ranges::any_of(statement.resources, [&](const std::string& path) {
      return of_bucket ? MatchesPattern(path, bucket) : path.find_first_of("/*") != std::string::npos;
    });
  };
  for (const auto& [name, action] : KnownActions()) {
    if ((statement.actions & action.bit) != 0 && action.group != kWildcardActions && applies(name))
      return statement;
  }
  return Refuse(kMalformedPolicy,
                "no action fits a resource: those on objects need BUCKET/*, the others BUCKET");
}

// Every statement with a Deny, and under each of its keys a list of all values given. A parsed document has
// only the last value of a repeated key.
std::vector<nlohmann::json> DenialsAsWritten(std::string_view json) {
  using Event = nlohmann::json::parse_event_t;
  std::vector<nlohmann::json> denials;
  nlohmann::json statement;
  std::vector<std::string> keys;  // that lead to the value
  const auto note = [&](int /*depth*/, Event event, const nlohmann::json& value) {
    const bool inside = keys.size() >= 2 && keys[0] == "Statement";
    if (inside && event == Event::value && !value.is_null())
      statement[keys[1] == "Principal" && keys.back() != "AWS" ? keys.back() : keys[1]].push_back(value);
    if (inside && event == Event::object_end && keys.size() == 2) {
      const nlohmann::json effects = std::exchange(statement["Effect"], "Deny");
      if (std::count(effects.begin(), effects.end(), "Deny") != 0) denials.push_back(statement);
      statement.clear();
    }
    if (event == Event::object_start) keys.emplace_back();
    if (event == Event::key) keys.back() = value.get<std::string>();
    if (event == Event::object_end) keys.pop_back();
    return event == Event::object_start || event == Event::array_start ||
           event == Event::key;  // keeps no tree
  };
  std::ignore = nlohmann::json::parse(json, note, /*allow_exceptions=*/false);
  return denials;
}

}  // namespace

std::string_view GrantingAction(Action action) {
  if (action.name == "GetObjectAttributes") return "GetObject";
  return action.name == "ListBucketVersions" ? "ListBucket" : action.name;
}

std::vector<std::string_view> DenyingActions(Action action) {
  constexpr std::string_view kObject = "Object";
  std::vector<std::string_view> names;
  for (const std::string_view name : {action.name, GrantingAction(action)}) {
    if (std::ranges::count(names, name) != 0) continue;
    names.push_back(name);
    const size_t at = name.find(kObject);
    if (!action.of_version || at == std::string_view::npos) continue;
    const auto found = KnownActions().find(std::string(name).insert(at + kObject.size(), "Version"));
    if (found != KnownActions().end()) names.push_back(found->first);
  }
  return names;
}

Result<BucketPolicy> ParseBucketPolicy(std::string_view json, std::string_view bucket, PolicyOrigin origin) {
  if (json.size() > kMaxPolicyBytes) return Refuse(kMalformedPolicy, "a policy has at most 20 KiB");
  const nlohmann::json document = nlohmann::json::parse(json, nullptr, /*allow_exceptions=*/false);
  if (document.is_discarded()) return Refuse(kMalformedPolicy, "the policy is not valid JSON");
  CAIRN_RETURN_IF_ERROR(CheckMembers(document, "Version Id Statement"));
  if (!document.contains("Statement") || document["Statement"].empty())
    return Refuse(kMalformedPolicy, "a policy needs a Statement");
  const nlohmann::json& given = document["Statement"];
  BucketPolicy policy;
  for (size_t index = 0; index < (given.is_array() ? given.size() : 1); ++index) {
    Result<PolicyStatement> statement = ParseStatement(given.is_array() ? given[index] : given, bucket);
    if (!statement.ok()) return statement.status().WithContext(fmt::format("statement {}", index + 1));
    policy.push_back(*std::move(statement));
  }
  for (const nlohmann::json& written : DenialsAsWritten(json)) {
    Result<PolicyStatement> denial = ParseStatement(written, bucket);
    if (!denial.ok() && origin == PolicyOrigin::kRequest)
      return denial.status().WithContext("a Deny with a repeated key");
    if (denial.ok() && std::ranges::count(policy, *denial) == 0) policy.push_back(*std::move(denial));
  }
  return policy;
}

Verdict Judge(const BucketPolicy& policy, std::optional<uint32_t> uid, std::string_view action,
              std::string_view resource) {
  Verdict verdict = Verdict::kSilent;
  const auto known = KnownActions().find(action);
  if (known == KnownActions().end()) return verdict;
  for (const PolicyStatement& statement : policy) {
    if ((statement.everybody || std::ranges::count(statement.uids, uid) != 0) &&
        (statement.actions & known->second.bit) != 0 &&
        std::ranges::any_of(statement.resources,
                            [&](const std::string& each) { return MatchesPattern(each, resource); }))
      verdict = std::max(verdict, statement.allows ? Verdict::kAllowed : Verdict::kDenied);
  }
  return verdict;
}

}  // namespace cairn::s3
