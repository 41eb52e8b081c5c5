#include "s3/expiry.h"

#include <fmt/format.h>

#include <chrono>
#include <map>
#include <thread>
#include <utility>
#include <vector>

#include "client/interrupt.h"
#include "common/escape.h"
#include "common/input_text.h"
#include "common/log.h"
#include "common/object_names.h"
#include "s3/store/uploads.h"
#include "s3/wire/errors.h"
#include "s3/wire/text.h"

namespace cairn::s3 {
namespace {

constexpr int64_t kTurnSeconds = 30;
constexpr int kSkipsLoggedPerRun = 100;
constexpr size_t kExpiredAtOnce = 32;
constexpr int kRestsPerListing = 4;  // so a scan takes at most a fifth of the master's time

// The first that has keys from `from` on. It covers the longer ones that begin with it.
std::optional<std::string> NextPrefix(const Lifecycle& lifecycle, const std::string& from) {
  std::optional<std::string> first;
  for (const LifecycleRule& rule : lifecycle.rules) {
    if ((rule.days || rule.date_unix_seconds) && rule.prefix + '\xff' > from &&
        (!first || rule.prefix < *first))
      first = rule.prefix;
  }
  return first;
}

std::string FolderOf(const Entry& object) { return object.name().substr(0, object.name().rfind('/') + 1); }

// They lie in one folder. A conflict if any is open, or has changed since it was listed.
Status DeleteTogether(const Volume& owner, const std::string& bucket, std::span<const Entry> objects) {
  Steps steps;
  for (const Entry& object : objects) {
    steps.Require(Steps::Step::REQUIRE_VERSION, bucket + "/" + object.name(), object);
    steps.Add(Steps::Step::UNLINK, bucket + "/" + object.name()).set_unless_open(true);
  }
  return CommitAndPrune(owner, {bucket, objects.front().name()}, std::move(steps));
}

}  // namespace

Expiry::Expiry(Options options, Cluster* cluster, metrics::Registry* registry)
    : options_(options),
      cluster_(*cluster),
      id_(Uuid::Random().ToString()),
      examined_(registry->GetCounter("cairn_s3_lifecycle_examined_total",
                                     "Objects that lifecycle passes have listed")),
      expired_(registry->GetCounter("cairn_s3_lifecycle_expired_total",
                                    "Objects that lifecycle rules have deleted")),
      skipped_(registry->GetCounter("cairn_s3_lifecycle_skipped_total",
                                    "Objects and directories that a pass had to leave; the log says why")) {}

Status Expiry::Run() {
  proto::ListChildren buckets;
  buckets.set_with_attributes(true);
  for (bool more = true; std::exchange(more, false) && !client::ThreadInterrupted();) {
    CAIRN_ASSIGN_OR_RETURN(const auto volumes, cluster_.AllVolumes());
    for (const ServedVolume& served : *volumes) {
      const Volume& volume = served.volume;
      if (!served.top.writable() || !volume.has_settings()) continue;
      const Status listed = volume.ForEachChild("", buckets, [&](const Entry& entry) {
        if (!entry.attr().has_xattrs() ||
            (entry.readable() && !entry.attributes().contains(kLifecycleAttribute)))
          return true;
        const auto settings = LoadSettings(volume, entry.name());
        if (!settings.ok() || settings->lifecycle.rules.empty()) return true;
        const proto::Attr& attr = settings->directory.attr();
        const Volume owner = volume.As({.uid = attr.uid(), .gid = attr.gid(), .umask = options_.umask});
        const Result<bool> goes_on =
            TakeTurn(owner, entry.name(), SettingOf(settings->directory, entry.name(), kExpiryAttribute));
        if (!goes_on.ok()) Skip(volume.path() + "/" + entry.name(), goes_on.status().message());
        more |= goes_on.ok() && *goes_on;
        return !client::ThreadInterrupted();
      });
      if (!listed.ok()) Skip(volume.path() + "/", listed.message());
    }
  }
  logged_ = 0;
  return Status::Ok();
}

void Expiry::Skip(const std::string& path, const std::string& why) {
  skipped_.Add();
  if (++logged_ <= kSkipsLoggedPerRun)
    CAIRN_LOG(Warning, "lifecycle rules were not applied to {}", EscapeLine(path + ": " + why));
}

Result<bool> Expiry::TakeTurn(const Volume& owner, const std::string& bucket, const std::string& progress) {
  const int64_t began = owner.NowUnixSeconds();
  // A time in the future wraps around, and counts as long ago.
  const uint64_t age = began + kTurnSeconds - ParseNumber(progress.substr(0, progress.find(' '))).value_or(0);
  const size_t mark = progress.find('>');
  const bool ended = mark == std::string::npos;
  if ((ended || progress.find(id_) > mark) &&
      std::cmp_less(age, kTurnSeconds + (ended ? options_.day_seconds : 3 * period_seconds())))
    return false;
  std::optional<std::string> next = ended ? "" : progress.substr(mark + 1);
  CAIRN_ASSIGN_OR_RETURN(const bool resumable, NoteProgress(owner, bucket, next));
  while (next && (!resumable || owner.NowUnixSeconds() < began + kTurnSeconds) &&
         !client::ThreadInterrupted()) {
    CAIRN_ASSIGN_OR_RETURN(next, ExpirePage(owner, bucket, *next));
  }
  CAIRN_RETURN_IF_ERROR(NoteProgress(owner, bucket, next).status());
  return next.has_value();
}

Result<bool> Expiry::NoteProgress(const Volume& owner, const std::string& bucket,
                                  const std::optional<std::string>& next) const {
  Steps steps;
  steps.ReplaceAttributes(
      bucket, {},
      {{kExpiryAttribute, StoredSetting(bucket, fmt::format("{} {} {}", owner.NowUnixSeconds(), id_,
                                                            next ? ">" + *next : ""))}});
  const Status noted = owner.Commit(std::move(steps));
  if (noted.ok() || noted.code() == StatusCode::kNoSpace || noted.code() == StatusCode::kQuotaExceeded)
    return noted.ok();
  return noted;
}

Result<std::optional<std::string>> Expiry::ExpirePage(const Volume& owner, const std::string& bucket,
                                                      const std::string& from) {
  CAIRN_ASSIGN_OR_RETURN(const BucketSettings settings, LoadSettings(owner, bucket));  // a rule may be gone
  if (settings.directory.attr().uid() != owner.caller().uid)
    return Status(StatusCode::kConflict, "it has a new owner");
  const auto prefix = NextPrefix(settings.lifecycle, from);
  if (!prefix) {
    CAIRN_RETURN_IF_ERROR(AbortUploads(owner, bucket, settings.lifecycle));
    return prefix;
  }
  proto::ListObjects op;
  op.set_prefix(*prefix);
  op.set_from(from);
  op.set_max_entries(1000);
  op.set_quietly(true);
  const auto began = std::chrono::steady_clock::now();
  CAIRN_ASSIGN_OR_RETURN(const proto::ObjectReply page, owner.ListPage(bucket, op));
  const std::chrono::nanoseconds rest = kRestsPerListing * (std::chrono::steady_clock::now() - began);
  examined_.Add(page.entries_size());
  if (!page.skipped().empty())
    Skip(owner.path() + "/" + bucket + "/" + page.skipped(), "the bucket's owner may not read it");
  std::map<std::string, std::vector<Entry>> folders;
  for (const Entry& object : page.entries()) {
    CAIRN_ASSIGN_OR_RETURN(const bool due, IsDue(owner, bucket, settings.lifecycle, object));
    if (due) folders[FolderOf(object)].push_back(object);
  }
  for (const auto& [folder, due] : folders) {
    for (size_t at = 0; at < due.size(); at += kExpiredAtOnce)
      CAIRN_RETURN_IF_ERROR(
          Delete(owner, bucket, std::span(due).subspan(at, std::min(kExpiredAtOnce, due.size() - at))));
  }
  std::this_thread::sleep_for(std::min<std::chrono::nanoseconds>(rest, std::chrono::seconds(1)));
  return std::optional(page.next().empty() ? *prefix + '\xff' : page.next());
}

Result<bool> Expiry::IsDue(const Volume& owner, const std::string& bucket, const Lifecycle& lifecycle,
                           const Entry& object) const {
  const auto due = [&](std::optional<Fields> tags) {
    return ExpirationOf(lifecycle, {object.name(), SizeOf(object), AgesSince(object), std::move(tags)},
                        options_.day_seconds)
               .unix_seconds <= owner.NowUnixSeconds();
  };
  if (!IsFile(object) || !due(std::nullopt)) return false;
  if (due(Fields())) return true;
  if (!object.attr().has_xattrs()) return false;
  CAIRN_ASSIGN_OR_RETURN(const Place place, owner.Find(bucket + "/" + object.name()));
  return place.entry && due(TagsOf(*place.entry));
}

Status Expiry::Delete(const Volume& owner, const std::string& bucket, std::span<const Entry> objects) {
  if (objects.size() > 1 && DeleteTogether(owner, bucket, objects).ok()) {
    expired_.Add(objects.size());
    return Status::Ok();
  }
  for (const Entry& object : objects) {
    Status deleted = DeleteTogether(owner, bucket, {&object, 1});
    if (deleted.ok()) expired_.Add();
    if (deleted.ok() || WasOvertaken(deleted.code())) continue;
    // One file without a quorum must not stop every pass at the same place.
    if (Is(deleted, kServiceUnavailable) && deleted.code() != StatusCode::kNoQuorum) return deleted;
    Skip(owner.path() + "/" + bucket + "/" + object.name(), deleted.message());
  }
  return Status::Ok();
}

Status Expiry::AbortUploads(const Volume& owner, const std::string& bucket,
                            const Lifecycle& lifecycle) const {
  const Uploads uploads(owner, bucket);
  return uploads.ForEachOpen([&](const Upload& upload) {
    const int64_t began = upload.directory.attr().btime().seconds();
    if (std::ranges::any_of(lifecycle.rules, [&](const LifecycleRule& rule) {
          return rule.upload_days &&
                 DaysAfter(began, *rule.upload_days, options_.day_seconds) <= owner.NowUnixSeconds() &&
                 upload.record.key().starts_with(rule.prefix);
        }))
      (void)uploads.Abort(upload);  // or the next pass does
  });
}

}  // namespace cairn::s3
