#include "s3/rules/form_policy.h"

#include <fmt/format.h>

#include <algorithm>
#include <nlohmann/json.hpp>
#include <optional>
#include <string>
#include <vector>

#include "common/input_text.h"
#include "s3/wire/errors.h"
#include "s3/wire/text.h"

namespace cairn::s3 {
namespace {

struct FormCondition {
  std::string field;
  std::string value;
  bool prefix = false;
};

std::string StringIn(const nlohmann::json& value) {
  return value.is_string() ? value.get<std::string>() : "";
}

std::optional<uint64_t> SizeIn(const nlohmann::json& value) {
  return value.is_number_unsigned() ? value.get<uint64_t>() : ParseNumber(StringIn(value));
}

bool ReadFormCondition(const nlohmann::json& given, std::vector<FormCondition>* conditions,
                       SizeRange* sizes) {
  if (given.is_object() && given.size() == 1) {
    conditions->push_back({AsciiLower(given.begin().key()), StringIn(given.front())});
    return given.front().is_string();
  }
  if (!given.is_array() || given.size() != 3) return false;
  const std::string test = AsciiLower(StringIn(given[0]));
  if (test == "content-length-range") {
    sizes->min_bytes = std::max(sizes->min_bytes, SizeIn(given[1]).value_or(0));
    sizes->max_bytes = std::min(sizes->max_bytes, SizeIn(given[2]).value_or(0));
    return SizeIn(given[1]) && SizeIn(given[2]);
  }
  const std::string field = AsciiLower(StringIn(given[1]));
  if (!Among("eq starts-with", test) || !field.starts_with('$') || !given[2].is_string()) return false;
  conditions->push_back({field.substr(1), StringIn(given[2]), test != "eq"});
  return true;
}

bool Holds(const FormCondition& condition, std::string_view value) {
  if (!condition.prefix) return value == condition.value;
  // Browsers take "image/png, text/html" for HTML.
  const auto fits = [&](std::string_view type) { return Trim(type).starts_with(condition.value); };
  return value.starts_with(condition.value) &&
         (condition.field != "content-type" || std::ranges::all_of(Split(value, ','), fits));
}

}  // namespace

Result<SizeRange> CheckFormPolicy(std::string_view policy, const Fields& fields, int64_t now_unix_seconds) {
  const nlohmann::json document = nlohmann::json::parse(policy, nullptr, /*allow_exceptions=*/false);
  const auto expires = ParseDate(document.contains("expiration") ? StringIn(document["expiration"]) : "");
  if (!expires || !document.contains("conditions") || !document["conditions"].is_array())
    return Refuse(
        kInvalidPolicyDocument,
        "a policy is JSON in base64, with conditions and an expiration such as 2030-01-01T00:00:00Z");
  std::vector<FormCondition> conditions;
  SizeRange sizes;
  for (size_t index = 0; index < document["conditions"].size(); ++index) {
    if (!ReadFormCondition(document["conditions"][index], &conditions, &sizes))
      return Refuse(
          kInvalidPolicyDocument,
          fmt::format("condition {} is not a valid eq, starts-with or content-length-range", index + 1));
  }
  if (now_unix_seconds >= *expires) return Refuse(kAccessDenied, "the form's policy has expired");
  for (const FormCondition& condition : conditions) {
    if (!Holds(condition, ValueOf(fields, condition.field)))
      return Refuse(kAccessDenied,
                    fmt::format("by the policy, {} must {} {}", QuoteInput(condition.field),
                                condition.prefix ? "start with" : "be", QuoteInput(condition.value)));
  }
  for (const auto& [name, value] : fields) {
    const bool exempt = Among("policy signature x-amz-signature awsaccesskeyid", name) ||
                        name.starts_with("x-ignore-") || name.starts_with("x-amz-checksum-");
    if (!exempt && std::ranges::count(conditions, name, &FormCondition::field) == 0)
      return Refuse(kAccessDenied, "the policy has no condition for the field " + QuoteInput(name));
  }
  return sizes;
}

}  // namespace cairn::s3
