#include "s3/rules/cors.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>

#include "common/input_text.h"
#include "s3/wire/errors.h"
#include "s3/wire/text.h"
#include "s3/wire/xml.h"

namespace cairn::s3 {
namespace {

constexpr size_t kMaxCorsRules = 100;
constexpr size_t kMaxCorsValueBytes = 300;
constexpr size_t kMaxAnnouncedHeaders = 100;

std::vector<std::string> TextsOf(pugi::xml_node rule, const char* name) {
  std::vector<std::string> texts;
  for (const pugi::xml_node child : rule.children(name)) texts.emplace_back(Trim(TextOf(child), " \t\r\n"));
  return texts;
}

Result<CorsRule> ParseCorsRule(pugi::xml_node given) {
  CAIRN_RETURN_IF_ERROR(
      CheckChildren(given, "ID MaxAgeSeconds", "AllowedOrigin AllowedMethod AllowedHeader ExposeHeader"));
  CorsRule rule{TextsOf(given, "AllowedOrigin"), TextsOf(given, "AllowedMethod"),
                TextsOf(given, "AllowedHeader"), TextsOf(given, "ExposeHeader"),
                ParseNumber(TextOf(given.child("MaxAgeSeconds")))};
  if (rule.origins.empty() || rule.methods.empty() ||
      (!rule.max_age_seconds && !given.child("MaxAgeSeconds").empty()))
    return Refuse(kMalformedXML,
                  "a CORSRule needs an AllowedOrigin and an AllowedMethod; MaxAgeSeconds is a number");
  for (const std::string& origin : rule.origins) CAIRN_RETURN_IF_ERROR(CheckOrigin(origin));
  for (const std::string& method : rule.methods) {
    if (!Among("GET HEAD PUT POST DELETE", method))
      return Refuse(kInvalidRequest,
                    "an AllowedMethod is GET, HEAD, PUT, POST or DELETE, not " + QuoteInput(method));
  }
  return rule;
}

bool AnyMatches(const std::vector<std::string>& patterns, std::string_view given) {
  const std::string text = AsciiLower(Trim(given));
  return text.size() <= kMaxCorsValueBytes && std::ranges::any_of(patterns, [&](const std::string& pattern) {
           return MatchesPattern(AsciiLower(pattern), text);
         });
}

}  // namespace

Status CheckOrigin(std::string_view pattern) {
  const ptrdiff_t slashes = pattern.find("://") == std::string_view::npos ? 0 : 2;
  if (!pattern.empty() && pattern.size() <= kMaxCorsValueBytes && std::ranges::count(pattern, '*') <= 1 &&
      std::ranges::count(pattern, '/') == slashes && pattern.find_first_of(" ,?") == std::string_view::npos)
    return Status::Ok();
  return Refuse(kInvalidRequest,
                "an origin is like https://app.example.com, with no path and at most one *, not " +
                    QuoteInput(pattern));
}

Result<CorsRules> ParseCors(std::string_view xml) {
  CAIRN_ASSIGN_OR_RETURN(const auto document, ParseXml(xml, "CORSConfiguration"));
  CAIRN_RETURN_IF_ERROR(CheckChildren(document->document_element(), "", "CORSRule"));
  CorsRules rules;
  for (const pugi::xml_node rule : document->document_element().children("CORSRule")) {
    CAIRN_ASSIGN_OR_RETURN(rules.emplace_back(), ParseCorsRule(rule));
  }
  if (rules.empty() || rules.size() > kMaxCorsRules)
    return Refuse(kMalformedXML, "a bucket has 1 to 100 CORS rules");
  return rules;
}

CorsRules RulesForOrigins(const std::vector<std::string>& origins) {
  if (origins.empty()) return {};
  return {{origins, {"GET", "HEAD", "PUT", "POST", "DELETE"}, {"*"}, {"*"}, 600}};
}

bool ApplyCors(const CorsRules& rules, const Request& request, Fields* answer) {
  if (rules.empty()) return false;
  (*answer)["Vary"] = "Origin, Access-Control-Request-Method, Access-Control-Request-Headers";
  const std::string_view origin = request.Header("origin");
  const std::string_view announced = request.Header("access-control-request-method");
  const std::string_view headers = request.Header("access-control-request-headers");
  const auto names = Split(headers, ',');
  if (origin.empty() || names.size() > kMaxAnnouncedHeaders) return false;
  const auto rule = std::ranges::find_if(rules, [&](const CorsRule& each) {
    return AnyMatches(each.origins, origin) &&
           AnyMatches(each.methods, announced.empty() ? request.method : announced) &&
           std::ranges::all_of(names, [&](std::string_view name) { return AnyMatches(each.headers, name); });
  });
  if (rule == rules.end()) return false;
  const bool everybody = std::ranges::count(rule->origins, "*") != 0;
  (*answer)["Access-Control-Allow-Origin"] = everybody ? "*" : origin;
  if (!everybody) (*answer)["Access-Control-Allow-Credentials"] = "true";
  (*answer)["Access-Control-Allow-Methods"] = fmt::format("{}", fmt::join(rule->methods, ", "));
  if (!headers.empty()) (*answer)["Access-Control-Allow-Headers"] = headers;
  std::string& exposed = (*answer)["Access-Control-Expose-Headers"] = "ETag";  // multipart uploads need it
  for (const std::string& name : rule->exposed) exposed += AsciiLower(name) == "etag" ? "" : ", " + name;
  if (rule->max_age_seconds) (*answer)["Access-Control-Max-Age"] = std::to_string(*rule->max_age_seconds);
  return true;
}

}  // namespace cairn::s3
