// The CORS rules, lifecycle rules and policy of a bucket.
#include <fmt/format.h>

#include <string>
#include <utility>

#include "common/object_names.h"
#include "s3/api/operations.h"
#include "s3/wire/parsing_cost.h"
#include "s3/wire/text.h"

namespace cairn::s3 {
namespace {

// It has no effect without transitions, but Terraform waits until it reads back what it sent.
constexpr char kMinimumSizeHeader[] = "x-amz-transition-default-minimum-object-size";
constexpr char kMinimumSizeAttribute[] = "lifecycle-minimum-size";  // stored only if it is not the default
constexpr std::string_view kVaryingMinimumSize = "varies_by_storage_class";

void AddMinimumSize(Call& call, std::string_view given) {
  call.exchange().headers()[kMinimumSizeHeader] =
      given == kVaryingMinimumSize ? given : "all_storage_classes_128K";
}

// Its parameter has the name of its attribute.
Result<std::string> SettingNameOf(const Call& call) {
  if (!call.volume().has_settings())
    return Refuse(kNotImplemented,
                  "the settings of buckets need feature level 10: run `cairn feature-level raise`");
  if (call.request().query.contains(kCorsAttribute)) return std::string(kCorsAttribute);
  return std::string(call.request().query.contains(kLifecycleAttribute) ? kLifecycleAttribute
                                                                        : kPolicyAttribute);
}

// An empty text removes it.
Status StoreSetting(const Call& call, const std::string& name, const std::string& text) {
  const std::string& bucket = call.name().bucket;
  if (text.size() > kMaxSettingBytes)
    return Refuse(kMaxMessageLengthExceeded, "a setting takes at most 60 KiB");
  CAIRN_ASSIGN_OR_RETURN(const Entry directory, FindObject(call.volume(), call.name()));
  Fields before{{name, ""}};
  Fields after;
  if (!text.empty()) after[name] = StoredSetting(bucket, text);
  if (name == kLifecycleAttribute) {
    before[kExpiryAttribute] = before[kMinimumSizeAttribute] = "";
    if (!text.empty() && call.request().Header(kMinimumSizeHeader) == kVaryingMinimumSize)
      after[kMinimumSizeAttribute] = StoredSetting(bucket, kVaryingMinimumSize);
  }
  Steps steps;
  steps.Require(Steps::Step::REQUIRE_INODE, bucket, directory);
  steps.ReplaceAttributes(bucket, before, after);
  Status stored = call.volume().Commit(std::move(steps));
  call.requester().SettingsChanged(bucket);
  return stored;
}

}  // namespace

Status GetBucketSetting(Call& call) {
  CAIRN_ASSIGN_OR_RETURN(const std::string name, SettingNameOf(call));
  CAIRN_ASSIGN_OR_RETURN(const Entry directory, FindObject(call.volume(), call.name()));
  const std::string text = SettingOf(directory, call.name().bucket, name);
  if (!text.empty()) {
    call.exchange().headers()["Content-Type"] =
        name == kPolicyAttribute ? "application/json" : "application/xml";
    if (name == kLifecycleAttribute)
      AddMinimumSize(call, SettingOf(directory, call.name().bucket, kMinimumSizeAttribute));
    return call.exchange().Answer(200, text);
  }
  if (name == kCorsAttribute) return Refuse(kNoSuchCORSConfiguration, "the bucket has no CORS rules");
  if (name == kLifecycleAttribute)
    return Refuse(kNoSuchLifecycleConfiguration, "the bucket has no lifecycle rules");
  CAIRN_RETURN_IF_ERROR(call.requester().CheckPublicVolume());
  return Refuse(kNoSuchBucketPolicy, "the bucket has no policy");
}

Status PutBucketSetting(Call& call) {
  CAIRN_ASSIGN_OR_RETURN(const std::string name, SettingNameOf(call));
  if (name == kPolicyAttribute) CAIRN_RETURN_IF_ERROR(call.requester().CheckPublicVolume());
  CAIRN_ASSIGN_OR_RETURN(std::string text, call.ReadText(kMaxSettingBytes));
  CAIRN_RETURN_IF_ERROR(
      call.AwaitMemory(name == kPolicyAttribute ? ParsedJsonBytes(text) : ParsedXmlBytes(text)));
  if (name == kPolicyAttribute) CAIRN_RETURN_IF_ERROR(ParseBucketPolicy(text, call.name().bucket).status());
  if (name == kCorsAttribute) CAIRN_RETURN_IF_ERROR(ParseCors(text).status());
  if (name == kLifecycleAttribute) {
    CAIRN_ASSIGN_OR_RETURN(const Lifecycle lifecycle, ParseLifecycle(text));
    text = lifecycle.xml;
  }
  CAIRN_RETURN_IF_ERROR(StoreSetting(call, name, text));
  if (name == kLifecycleAttribute) AddMinimumSize(call, call.request().Header(kMinimumSizeHeader));
  return call.exchange().Answer(name == kPolicyAttribute ? 204 : 200);
}

Status DeleteBucketSetting(Call& call) {
  CAIRN_ASSIGN_OR_RETURN(const std::string name, SettingNameOf(call));
  CAIRN_RETURN_IF_ERROR(StoreSetting(call, name, ""));
  return call.exchange().Answer(204);
}

void AddExpiration(const Call& call, const AgingObject& object, Fields* headers) {
  const auto settings = call.requester().SettingsOf(call.name().bucket);
  if (!settings.ok() || call.name().directory()) return;
  if (const Expiration due = ExpirationOf((*settings)->lifecycle, object); !due.rule.empty())
    (*headers)["x-amz-expiration"] =
        fmt::format(R"(expiry-date="{}", rule-id="{}")", HttpDate(due.unix_seconds), UriEncode(due.rule));
}

}  // namespace cairn::s3
