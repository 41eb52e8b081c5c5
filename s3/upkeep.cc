#include "s3/upkeep.h"

#include "common/escape.h"
#include "common/log.h"
#include "common/object_names.h"
#include "s3/store/uploads.h"
#include "s3/wire/errors.h"
#include "s3/wire/text.h"

namespace cairn::s3 {
namespace {

constexpr int64_t kSweepSeconds = 600;
constexpr int64_t kAnswerKeptSeconds = 3600;
constexpr int64_t kCertificateCheckSeconds = 5;
constexpr int64_t kCertificateWarningSeconds = int64_t{30} * 86'400;

// Logs a failure once for as long as it stays the same.
void Repeat(PeriodicThreads& thread, int64_t seconds, std::function<Status()> work) {
  thread.Start([&thread, seconds, work = std::move(work)] {
    const client::InterruptScope stopping([&] { return thread.stopping(); });
    for (std::string last; !thread.stopping(); thread.Sleep(seconds * kNanosPerSecond)) {
      const std::string problem = work().message();
      if (std::exchange(last, problem) != problem && !problem.empty() && !thread.stopping())
        CAIRN_LOG(Warning, "{}", EscapeLine(problem));
    }
  });
}

// Expires upload parts that were copied or moved through a mount, on their own or with their whole bucket.
Status SweepStrays(const Volume& volume, const Entry& found, const Uploads::Expiry& expiry) {
  const std::string& path = found.name();
  if (IsPartsDirectory(path)) {
    const bool idle = found.attr().ctime().seconds() < expiry.open_unix_seconds;
    return idle ? RemoveStrayParts(volume, path, found) : Status::Ok();
  }
  const std::string former_bucket = path.substr(0, path.rfind('/'));
  if (former_bucket == path || MayBeBucket(former_bucket)) return Status::Ok();
  CAIRN_ASSIGN_OR_RETURN(const Place place, volume.AsOwnerOf(found).Find(path));
  // Below a bucket's top, clients may put objects under that name.
  if (!place.entry || AttributesOf(*place.entry).contains(kDirectoryAttribute)) return Status::Ok();
  return Uploads(volume, former_bucket).Sweep(found, expiry);
}

}  // namespace

Upkeep::Upkeep(Cluster* cluster, Expiry* expiry, CertificateFiles* certificate, int64_t upload_expiry_seconds)
    : cluster_(*cluster), certificate_(certificate), upload_expiry_seconds_(upload_expiry_seconds) {
  Repeat(sweeper_, std::min(kSweepSeconds, upload_expiry_seconds), [this] { return SweepUploads(); });
  Repeat(expirer_, expiry->period_seconds(), [expiry] { return expiry->Run(); });
  if (certificate != nullptr)
    Repeat(renewer_, kCertificateCheckSeconds, [this] { return CheckCertificate(); });
}

Status Upkeep::SweepUploads() {
  cluster_.CloseIdleSessions();
  CAIRN_ASSIGN_OR_RETURN(const auto volumes, cluster_.AllVolumes());
  Status failure;
  const auto goes_on = [&](const Status& swept, const std::string& where) {
    if (swept.ok() || swept.code() == StatusCode::kReadOnly) return true;
    failure = swept.WithContext("expiring the uploads of " + where);
    return !Is(swept, kServiceUnavailable);
  };
  for (const ServedVolume& served : *volumes) {
    const Volume& volume = served.volume;
    const int64_t now = volume.NowUnixSeconds();
    const Uploads::Expiry expiry{now - upload_expiry_seconds_,
                                 now - std::min(kAnswerKeptSeconds, upload_expiry_seconds_)};
    const auto sweep_bucket = [&](const Entry& bucket) {
      return !IsDirectory(bucket) || !MayBeBucket(bucket.name()) ||
             goes_on(Uploads(volume, bucket.name()).Sweep(bucket, expiry), "bucket " + bucket.name());
    };
    const auto sweep_parts = [&](const Entry& parts) {
      return goes_on(SweepStrays(volume, parts, expiry), parts.name());
    };
    if (goes_on(volume.ForEachChild("", {}, sweep_bucket), volume.path() + "/") && served.top.writable())
      goes_on(volume.ForEachPartsDirectory(sweep_parts), volume.path() + "/");
  }
  return failure;
}

Status Upkeep::CheckCertificate() {
  CAIRN_RETURN_IF_ERROR(certificate_->Reload());
  const int64_t expires = certificate_->expires_unix_seconds();
  if (expires - time(nullptr) > kCertificateWarningSeconds) return Status::Ok();
  return {StatusCode::kFailedPrecondition,
          "the certificate of --tls-cert is valid only until " + IsoDate(expires) + ": replace its files"};
}

}  // namespace cairn::s3
