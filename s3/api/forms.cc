// Uploads from HTML forms.
#include <fmt/format.h>

#include <algorithm>
#include <functional>
#include <string>
#include <string_view>

#include "s3/api/metadata.h"
#include "s3/api/operations.h"
#include "s3/wire/parsing_cost.h"
#include "s3/wire/text.h"

namespace cairn::s3 {
namespace {

Result<Target> TargetOfForm(Call& call) {
  CAIRN_ASSIGN_OR_RETURN(Target target, TargetOf(call));
  if (call.request().Header("tagging").empty()) return target;
  CAIRN_RETURN_IF_ERROR(call.AwaitMemory(ParsedXmlBytes(call.request().Header("tagging"))));
  CAIRN_ASSIGN_OR_RETURN(const auto document, ParseXml(call.request().Header("tagging"), "Tagging"));
  CAIRN_ASSIGN_OR_RETURN(const Fields tags, TagsIn(document->document_element()));
  CAIRN_ASSIGN_OR_RETURN(target.attributes[kTagsAttribute], EncodeTags(tags, kMaxObjectTags));
  return target;
}

Status AnswerForm(Call& call, const std::string& etag) {
  const Request& form = call.request();
  Exchange& exchange = call.exchange();
  const ObjectName& name = call.name();
  exchange.headers()["ETag"] = etag;
  const std::string_view page =
      form.Header(form.headers.contains("redirect") ? "redirect" : "success_action_redirect");
  if (page.starts_with("http://") || page.starts_with("https://")) {
    const size_t fragment = std::min(page.find('#'), page.size());
    exchange.headers()["Location"] = fmt::format(
        "{}{}bucket={}&key={}&etag={}{}", page.substr(0, fragment), page.find('?') < fragment ? '&' : '?',
        UriEncode(name.bucket), UriEncode(name.key), UriEncode(etag), page.substr(fragment));
    return exchange.Answer(303);
  }
  exchange.headers()["Location"] = call.admission().url;
  const std::string_view status = form.Header("success_action_status");
  if (status != "201") return exchange.Answer(status == "200" ? 200 : 204);
  XmlWriter xml("PostResponse");
  xml.Add("Location", call.admission().url).Add("Bucket", name.bucket).Add("Key", name.key).Add("ETag", etag);
  return AnswerXml(exchange, 201, xml);
}

}  // namespace

Status PostObject(Call& call) {
  Admission& admission = call.admission();
  if (!admission.form)
    return Refuse(kNotImplemented, "a form is posted to its bucket's URL, without a query");
  CAIRN_ASSIGN_OR_RETURN(const Target target, TargetOfForm(call));
  CAIRN_RETURN_IF_ERROR(CheckMayTag(call, target.attributes));
  CAIRN_ASSIGN_OR_RETURN(const StatedChecksum checksum, ChecksumInHeaders(call.request()));
  CAIRN_ASSIGN_OR_RETURN(
      Payload payload,
      Payload::Open(
          {.headers = call.request().headers}, {}, std::bind_front(&Form::ReadFile, &*admission.form),
          {.max_bytes = std::min(kMaxPutBytes, admission.form_sizes.max_bytes), .checksum = checksum}));
  CAIRN_ASSIGN_OR_RETURN(const auto content, StageObject(call.volume(), target, 0));
  CAIRN_RETURN_IF_ERROR(call.Receive(payload, content.get()));
  if (content->size() < admission.form_sizes.min_bytes)
    return Refuse(kEntityTooSmall, fmt::format("the form's policy asks for at least {} bytes",
                                               admission.form_sizes.min_bytes));
  CAIRN_RETURN_IF_ERROR(PublishObject(call.volume(), target, content.get()));
  return AnswerForm(call, EtagOf(content->tag()));
}

}  // namespace cairn::s3
