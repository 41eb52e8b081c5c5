#include "s3/store/bucket_settings.h"

#include "common/clock.h"
#include "common/object_names.h"
#include "s3/store/objects.h"

namespace cairn::s3 {
namespace {

constexpr int64_t kSettingsCacheNanos = 2 * kNanosPerSecond;
constexpr size_t kSettingsCacheBytes = 8 << 20;

}  // namespace

Result<BucketSettings> LoadSettings(const Volume& volume, const std::string& bucket) {
  if (!MayBeBucket(bucket)) return NoSuchBucket(bucket);
  CAIRN_ASSIGN_OR_RETURN(Place place, volume.Find(bucket));
  if (place.entry && !place.entry->readable() && place.entry->attr().has_xattrs()) {
    CAIRN_ASSIGN_OR_RETURN(place, volume.AsOwnerOf(*place.entry).Find(bucket));
  }
  if (!place.entry || !IsDirectory(*place.entry)) return NoSuchBucket(bucket);
  BucketSettings settings{.directory = *std::move(place.entry)};
  if (!volume.has_settings()) return settings;
  const auto text = [&](const char* name) { return SettingOf(settings.directory, bucket, name); };
  if (!text(kPolicyAttribute).empty()) settings.policy = ParseBucketPolicy(text(kPolicyAttribute), bucket);
  if (auto cors = ParseCors(text(kCorsAttribute)); cors.ok()) settings.cors = *std::move(cors);
  if (auto lifecycle = ParseLifecycle(text(kLifecycleAttribute)); lifecycle.ok())
    settings.lifecycle = *std::move(lifecycle);
  return settings;
}

Result<std::shared_ptr<const BucketSettings>> SettingsCache::Get(const Volume& volume,
                                                                 const std::string& bucket) {
  const int64_t now_ns = SystemClock::Get()->NowNanos();
  uint64_t changes = 0;
  {
    const MutexLock lock(mu_);
    if (now_ns - since_ns_ >= kSettingsCacheNanos || bytes_ > kSettingsCacheBytes) {
      known_.clear();
      since_ns_ = now_ns;
      bytes_ = 0;
      ++changes_;
    }
    if (const auto found = known_.find({volume.root(), bucket}); found != known_.end()) return found->second;
    changes = changes_;
  }
  CAIRN_ASSIGN_OR_RETURN(BucketSettings loaded, LoadSettings(volume, bucket));
  auto settings = std::make_shared<const BucketSettings>(std::move(loaded));
  const MutexLock lock(mu_);
  if (changes == changes_ && known_.try_emplace({volume.root(), bucket}, settings).second)
    bytes_ += settings->directory.ByteSizeLong();
  return settings;
}

void SettingsCache::Forget(const Volume& volume, const std::string& bucket) {
  const MutexLock lock(mu_);
  known_.erase({volume.root(), bucket});
  ++changes_;
}

}  // namespace cairn::s3
