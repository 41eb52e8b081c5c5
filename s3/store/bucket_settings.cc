#include "s3/store/bucket_settings.h"

#include "common/clock.h"
#include "common/memory_limit.h"
#include "common/object_names.h"
#include "s3/store/objects.h"
#include "s3/wire/parsing_cost.h"

namespace cairn::s3 {
namespace {

constexpr int64_t kSettingsCacheNanos = 2 * kNanosPerSecond;
constexpr size_t kSettingsCacheBytes = 32 << 20;

// Rules take up to three times as much as their text, which is kept too.
size_t BytesHeldBy(const BucketSettings& settings) {
  return sizeof settings + 4 * settings.directory.ByteSizeLong();
}

Result<Entry> FindWithSettings(const Volume& volume, const std::string& bucket) {
  if (!MayBeBucket(bucket)) return NoSuchBucket(bucket);
  CAIRN_ASSIGN_OR_RETURN(Place place, volume.Find(bucket));
  if (place.entry && !place.entry->readable() && place.entry->attr().has_xattrs()) {
    CAIRN_ASSIGN_OR_RETURN(place, volume.AsOwnerOf(*place.entry).Find(bucket));
  }
  if (!place.entry || !IsDirectory(*place.entry)) return NoSuchBucket(bucket);
  return *std::move(place.entry);
}

BucketSettings ParseSettings(const Volume& volume, const std::string& bucket, Entry directory) {
  BucketSettings settings{.directory = std::move(directory)};
  if (!volume.has_settings()) return settings;
  const auto text = [&](const char* name) { return SettingOf(settings.directory, bucket, name); };
  if (!text(kPolicyAttribute).empty())
    settings.policy = ParseBucketPolicy(text(kPolicyAttribute), bucket, PolicyOrigin::kStored);
  if (auto cors = ParseCors(text(kCorsAttribute)); cors.ok()) settings.cors = *std::move(cors);
  if (auto lifecycle = ParseLifecycle(text(kLifecycleAttribute)); lifecycle.ok())
    settings.lifecycle = *std::move(lifecycle);
  return settings;
}

}  // namespace

Result<BucketSettings> LoadSettings(const Volume& volume, const std::string& bucket) {
  CAIRN_ASSIGN_OR_RETURN(Entry directory, FindWithSettings(volume, bucket));
  return ParseSettings(volume, bucket, std::move(directory));
}

Result<std::shared_ptr<const BucketSettings>> SettingsCache::Get(const Volume& volume,
                                                                 const std::string& bucket) {
  const int64_t now_ns = SystemClock::Get()->NowNanos();
  uint64_t changes = 0;
  {
    const MutexLock lock(mu_);
    if (now_ns - since_ns_ >= kSettingsCacheNanos || bytes_ > WithinMemory(kSettingsCacheBytes, 16)) {
      known_.clear();
      since_ns_ = now_ns;
      bytes_ = 0;
      ++changes_;
    }
    if (const auto found = known_.find({volume.root(), bucket}); found != known_.end()) return found->second;
    changes = changes_;
  }
  CAIRN_ASSIGN_OR_RETURN(Entry directory, FindWithSettings(volume, bucket));
  // The bucket of a squashed root. Not cached, because another user may be able to read it.
  if (!directory.readable() && directory.attr().has_xattrs()) {
    CAIRN_ASSIGN_OR_RETURN(const auto names,
                           volume.client().ListXattr(volume.caller(), InodeId(directory.attr().inode())));
    if (std::ranges::count(names, std::string(kObjectXattrPrefix) + kPolicyAttribute) != 0)
      return std::make_shared<const BucketSettings>(
          BucketSettings{.directory = std::move(directory),
                         .policy = Status(StatusCode::kAccessDenied, "it cannot be read")});
  }
  const auto text = [&](const char* name) { return SettingOf(directory, bucket, name); };
  const uint64_t parsed_bytes = ParsedJsonBytes(text(kPolicyAttribute)) +
                                ParsedXmlBytes(text(kCorsAttribute)) +
                                ParsedXmlBytes(text(kLifecycleAttribute));
  Reservation memory(&parsing_, volume.root().value());
  CAIRN_RETURN_IF_ERROR(memory.Await(parsed_bytes));
  auto settings = std::make_shared<const BucketSettings>(ParseSettings(volume, bucket, std::move(directory)));
  const MutexLock lock(mu_);
  if (changes == changes_ && known_.try_emplace({volume.root(), bucket}, settings).second)
    bytes_ += BytesHeldBy(*settings);
  return settings;
}

void SettingsCache::Forget(const Volume& volume, const std::string& bucket) {
  const MutexLock lock(mu_);
  known_.erase({volume.root(), bucket});
  ++changes_;
}

}  // namespace cairn::s3
