#include "s3/rules/lifecycle.h"

#include <fmt/format.h>

#include <algorithm>
#include <set>
#include <sstream>
#include <utility>

#include "common/input_text.h"
#include "s3/wire/errors.h"
#include "s3/wire/text.h"
#include "s3/wire/xml.h"

namespace cairn::s3 {
namespace {

constexpr size_t kMaxRuleIdBytes = 255;

Result<std::optional<uint64_t>> NumberAt(pugi::xml_node parent, const char* name, uint64_t least,
                                         uint64_t most) {
  const auto number = ParseNumber(Trim(TextOf(parent.child(name)), " \t\r\n"));
  if (parent.child(name).empty() || (number && *number >= least && *number <= most)) return number;
  return Refuse(kInvalidArgument, fmt::format("{} is a number from {} to {}", name, least, most));
}

Status ReadFilter(pugi::xml_node given, LifecycleRule* rule) {
  pugi::xml_node filter = given.child("Filter");
  if (filter.empty() == given.child("Prefix").empty())
    return Refuse(kMalformedXML, "a rule needs either a Filter or a Prefix; an empty one means every object");
  if (!filter.child("And").empty()) {
    CAIRN_RETURN_IF_ERROR(CheckChildren(filter, "And"));
    filter = filter.child("And");
  }
  CAIRN_RETURN_IF_ERROR(CheckChildren(filter, "Prefix ObjectSizeGreaterThan ObjectSizeLessThan", "Tag"));
  const pugi::xml_node prefix = (filter.empty() ? given : filter).child("Prefix");
  rule->prefix = TextOf(prefix);
  if (rule->prefix.size() > 1024 ||
      !prefix.find_child([](pugi::xml_node piece) { return piece.type() == pugi::node_element; }).empty())
    return Refuse(kMalformedXML, "a Prefix is text of at most 1024 bytes");
  if (rule->prefix.starts_with('/'))
    return Refuse(kInvalidArgument, "no key begins with /: leave it out of the Prefix");
  for (const pugi::xml_node tag : filter.children("Tag")) {
    CAIRN_RETURN_IF_ERROR(CheckChildren(tag, "Key Value"));
    const std::string key = TextOf(tag.child("Key"));
    if (key.empty() || !rule->tags.emplace(key, TextOf(tag.child("Value"))).second)
      return Refuse(kInvalidArgument, "each Tag needs a Key of its own");
  }
  CAIRN_ASSIGN_OR_RETURN(rule->larger_than_bytes, NumberAt(filter, "ObjectSizeGreaterThan", 0, INT64_MAX));
  CAIRN_ASSIGN_OR_RETURN(rule->smaller_than_bytes, NumberAt(filter, "ObjectSizeLessThan", 0, INT64_MAX));
  return Status::Ok();
}

// Rules for old versions and delete markers are accepted: there are none.
Status ReadActions(pugi::xml_node given, LifecycleRule* rule) {
  const pugi::xml_node expiration = given.child("Expiration");
  const pugi::xml_node uploads = given.child("AbortIncompleteMultipartUpload");
  CAIRN_RETURN_IF_ERROR(CheckChildren(expiration, "Days Date ExpiredObjectDeleteMarker"));
  CAIRN_RETURN_IF_ERROR(CheckChildren(uploads, "DaysAfterInitiation"));
  CAIRN_ASSIGN_OR_RETURN(rule->days, NumberAt(expiration, "Days", 1, INT32_MAX));
  CAIRN_ASSIGN_OR_RETURN(rule->upload_days, NumberAt(uploads, "DaysAfterInitiation", 1, INT32_MAX));
  rule->date_unix_seconds = ParseDate(TextOf(expiration.child("Date")));
  if (!expiration.child("Date").empty() &&
      (rule->days || rule->date_unix_seconds.value_or(1) % kDaySeconds != 0))
    return Refuse(kInvalidArgument, "a Date is a midnight such as 2030-01-01T00:00:00Z, and excludes Days");
  if (rule->upload_days && (!rule->tags.empty() || rule->larger_than_bytes || rule->smaller_than_bytes))
    return Refuse(kInvalidRequest, "uploads can be chosen only by a prefix");
  if (!rule->days && !rule->date_unix_seconds && !rule->upload_days &&
      expiration.child("ExpiredObjectDeleteMarker").empty() &&
      given.child("NoncurrentVersionExpiration").empty())
    return Refuse(kInvalidRequest, "a rule needs an Expiration or AbortIncompleteMultipartUpload");
  return Status::Ok();
}

Result<LifecycleRule> ParseLifecycleRule(pugi::xml_node given) {
  if (!given.child("Transition").empty() || !given.child("NoncurrentVersionTransition").empty())
    return Refuse(kNotImplemented,
                  "there are no transitions: use `cairn policy set DIRECTORY cold_after=AGE`");
  CAIRN_RETURN_IF_ERROR(CheckChildren(
      given,
      "ID Status Prefix Filter Expiration NoncurrentVersionExpiration AbortIncompleteMultipartUpload"));
  if (!Among("Enabled Disabled", TextOf(given.child("Status"))))
    return Refuse(kMalformedXML, "Status is Enabled or Disabled");
  LifecycleRule rule{.id = TextOf(given.child("ID"))};
  CAIRN_RETURN_IF_ERROR(ReadFilter(given, &rule));
  CAIRN_RETURN_IF_ERROR(ReadActions(given, &rule));
  return rule;
}

bool Selects(const LifecycleRule& rule, const AgingObject& object) {
  return object.key.starts_with(rule.prefix) &&
         (!rule.larger_than_bytes || object.size > *rule.larger_than_bytes) &&
         object.size < rule.smaller_than_bytes.value_or(UINT64_MAX) &&
         (!object.tags || std::ranges::includes(*object.tags, rule.tags));
}

}  // namespace

Result<Lifecycle> ParseLifecycle(std::string_view xml) {
  CAIRN_ASSIGN_OR_RETURN(const auto document, ParseXml(xml, "LifecycleConfiguration"));
  CAIRN_RETURN_IF_ERROR(CheckChildren(document->document_element(), "", "Rule"));
  Lifecycle lifecycle;
  std::set<std::string> ids;
  for (pugi::xml_node given : document->document_element().children("Rule")) {
    if (TextOf(given.child("ID")).empty()) {
      given.remove_child("ID");
      given.prepend_child("ID").text() = fmt::format("unnamed-{}", ids.size() + 1).c_str();
    }
    Result<LifecycleRule> rule = ParseLifecycleRule(given);
    if (!rule.ok()) return rule.status().WithContext(fmt::format("rule {}", ids.size() + 1));
    if (rule->id.size() > kMaxRuleIdBytes || !ids.insert(rule->id).second)
      return Refuse(kInvalidArgument,
                    "the ID " + QuoteInput(rule->id) + " is repeated, or longer than 255 bytes");
    if (TextOf(given.child("Status")) == "Enabled") lifecycle.rules.push_back(*std::move(rule));
  }
  if (ids.empty()) return Refuse(kMalformedXML, "the configuration needs a Rule");
  std::ostringstream text;
  document->save(text, "", pugi::format_raw);
  lifecycle.xml = text.str();
  return lifecycle;
}

int64_t DaysAfter(int64_t unix_seconds, uint64_t days, int64_t day_seconds) {
  const int64_t due = std::min(unix_seconds, INT64_MAX / 2) + static_cast<int64_t>(days) * day_seconds;
  return day_seconds == kDaySeconds ? (due / kDaySeconds + 1) * kDaySeconds : due + 1;
}

Expiration ExpirationOf(const Lifecycle& lifecycle, const AgingObject& object, int64_t day_seconds) {
  Expiration first;
  for (const LifecycleRule& rule : lifecycle.rules) {
    const int64_t due = rule.days ? DaysAfter(object.since_unix_seconds, *rule.days, day_seconds)
                                  : rule.date_unix_seconds.value_or(INT64_MAX);
    if (due < first.unix_seconds && Selects(rule, object)) first = {due, rule.id};
  }
  return first;
}

}  // namespace cairn::s3
