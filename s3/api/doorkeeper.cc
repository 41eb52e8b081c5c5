#include "s3/api/doorkeeper.h"

#include <fmt/format.h>

#include <algorithm>
#include <functional>
#include <memory>
#include <string_view>
#include <utility>

#include "common/input_text.h"
#include "common/object_names.h"
#include "s3/wire/errors.h"
#include "s3/wire/parsing_cost.h"
#include "s3/wire/text.h"

namespace cairn::s3 {
namespace {

constexpr size_t kMaxSearchedVolumes = 64;

std::string HostNameOf(const Request& request) {
  const std::string_view host = request.Header("host");
  return AsciiLower(host.substr(0, host.find(':')));
}

const ServedVolume* PublicAt(const std::string& host, const std::vector<ServedVolume>& volumes) {
  const auto found = std::ranges::find_if(volumes, [&](const ServedVolume& each) {
    return std::ranges::count(each.top.public_hosts(), host) != 0;
  });
  return found == volumes.end() ? nullptr : &*found;
}

// The caller is not authenticated, and learns nothing about the cluster.
Status NoMaster() { return Refuse(kServiceUnavailable, "no master serves this gateway: see its log"); }

}  // namespace

std::string Doorkeeper::BucketInHost(const Request& request) const {
  const std::string name = HostNameOf(request);
  size_t longest = 0;
  for (const std::string& domain : options_.domains) {
    if (name == domain) return "";
    if (name.ends_with("." + domain)) longest = std::max(longest, domain.size() + 1);
  }
  return longest == 0 ? "" : name.substr(0, name.size() - longest);
}

ObjectName Doorkeeper::NameOf(const Request& request) const {
  const std::string bucket = BucketInHost(request);
  return bucket.empty() ? SplitObjectName(request.path.substr(1))
                        : ObjectName{bucket, request.path.substr(1)};
}

const ServedVolume* Doorkeeper::VolumeAtHost(const Request& request,
                                             const std::vector<ServedVolume>& volumes) const {
  const std::string bucket = BucketInHost(request);
  const ServedVolume* exact = PublicAt(HostNameOf(request), volumes);
  return exact != nullptr || bucket.empty()
             ? exact
             : PublicAt(HostNameOf(request).substr(bucket.size() + 1), volumes);
}

Result<Admission> Doorkeeper::Admit(Exchange& exchange, std::string* key_id) const {
  Request& request = exchange.request();
  const bool https = options_.https || request.Header("x-forwarded-proto") == "https";
  Admission admission{
      .name = NameOf(request),
      .url = fmt::format("{}://{}{}", https ? "https" : "http", request.Header("host"), request.raw_path)};
  if (request.method == "POST" && request.query.empty() && !admission.name.bucket.empty() &&
      admission.name.key.empty()) {
    CAIRN_RETURN_IF_ERROR(AdmitForm(exchange, &admission, key_id));
  } else if (!IsSigned(request)) {
    CAIRN_RETURN_IF_ERROR(AdmitAnonymous(request, &admission));
  } else {
    CAIRN_ASSIGN_OR_RETURN(const Claim claim, ReadClaim(request, time(nullptr)));
    CAIRN_ASSIGN_OR_RETURN(admission.key, cluster_.Key(claim.key_id));
    *key_id = claim.key_id;
    CAIRN_ASSIGN_OR_RETURN(admission.chain,
                           Verify(claim, admission.key.secret(), BucketInHost(request), &request));
  }
  return admission;
}

Status Doorkeeper::AdmitAnonymous(Request& request, Admission* admission) const {
  const auto volumes = cluster_.AllVolumes();
  if (!volumes.ok()) return NoMaster();
  const ServedVolume* served = VolumeAtHost(request, **volumes);
  if (served == nullptr) served = PublicAt(kAnyHost, **volumes);
  if (served == nullptr) return NotPublic();
  proto::AccessKey& key = admission->key;
  key.set_root(served->volume.root().value());
  key.set_volume_path(served->volume.path());
  key.mutable_user()->set_uid(served->top.attr().uid());
  key.mutable_user()->set_gid(served->top.attr().gid());
  key.set_public_volume(true);
  key.set_feature_level(kScaleFeatureLevel);
  // Links on the web carry all kinds of parameters, and response-content-type would turn any object into a
  // page.
  if (!admission->name.key.empty())
    std::erase_if(request.query, [](const auto& field) {
      return !Among("acl attributes partNumber tagging uploadId uploads versionId", field.first);
    });
  return Status::Ok();
}

Status Doorkeeper::AdmitForm(Exchange& exchange, Admission* admission, std::string* key_id) const {
  Request& request = exchange.request();
  const auto reserve =
      std::bind_front(&Reservation::Add, std::make_shared<Reservation>(&budgets_.received, 0));
  CAIRN_ASSIGN_OR_RETURN(Form form, Form::Open(request.Header("content-type"),
                                               std::bind_front(&Exchange::ReadBody, &exchange), reserve));
  Fields fields = form.fields();
  admission->form = std::move(form);
  admission->name.key = ValueOf(fields, "key");
  if (admission->name.key.empty())
    return Refuse(kInvalidArgument, "the form needs a field named key, before its file");
  CAIRN_ASSIGN_OR_RETURN(const Claim claim, ReadFormClaim(fields));
  CAIRN_ASSIGN_OR_RETURN(admission->key, cluster_.Key(claim.key_id));
  *key_id = claim.key_id;
  CAIRN_RETURN_IF_ERROR(VerifyForm(claim, admission->key.secret(), fields["policy"]));
  fields["bucket"] = admission->name.bucket;
  std::erase_if(fields["policy"], [](char c) { return c == '\r' || c == '\n'; });
  const std::string policy = FromBase64(fields["policy"]).value_or("");
  Reservation memory(&budgets_.parsed, admission->key.root());
  CAIRN_RETURN_IF_ERROR(memory.Await(ParsedJsonBytes(policy)));
  CAIRN_ASSIGN_OR_RETURN(admission->form_sizes, CheckFormPolicy(policy, fields, time(nullptr)));
  // The request's own headers are not signed.
  for (const char* name : {"host", "origin"}) fields[name] = request.Header(name);
  for (const char* name : {"x-amz-algorithm", "x-amz-credential", "x-amz-signature"}) fields.erase(name);
  if (fields.contains("acl")) fields["x-amz-acl"] = fields["acl"];
  request.headers = std::move(fields);
  admission->url += (admission->url.ends_with('/') ? "" : "/") + UriEncode(admission->name.key, "/");
  return Status::Ok();
}

Result<std::vector<Volume>> Doorkeeper::PossibleVolumes(const Request& request) const {
  if (const std::string id = KeyIdInUrl(request); !id.empty()) {
    if (const Result<proto::AccessKey> key = cluster_.Key(id); key.ok()) {
      CAIRN_ASSIGN_OR_RETURN(const Volume volume, cluster_.VolumeOf(*key, options_.umask));
      return std::vector{volume};
    }
  }
  const auto volumes = cluster_.AllVolumes();
  if (!volumes.ok()) return NoMaster();
  if (const ServedVolume* named = VolumeAtHost(request, **volumes)) return std::vector{named->volume};
  std::vector<Volume> possible;
  for (const ServedVolume& each : **volumes) {
    if (possible.size() < kMaxSearchedVolumes || std::ranges::count(each.top.public_hosts(), kAnyHost) != 0)
      possible.push_back(each.volume);
  }
  return possible;
}

}  // namespace cairn::s3
