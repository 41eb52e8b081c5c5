#include "s3/store/uploads.h"

#include <fmt/format.h>
#include <unistd.h>

#include "common/object_names.h"
#include "s3/wire/errors.h"
#include "s3/wire/text.h"

namespace cairn::s3 {
namespace {

constexpr char kUploadAttribute[] = "upload";
constexpr char kSourceAttribute[] = "source-permissions";  // of a part
constexpr std::string_view kOpenPrefix = "open-";
constexpr std::string_view kDonePrefix = "done-";
constexpr size_t kMaxPartsAttributeBytes = 64 << 10;

Status NoSuchUpload() {
  return Refuse(kNoSuchUpload,
                "there is no such upload for this key: it was completed or aborted, or has expired");
}
Status GoneAsNoSuchUpload(const Status& status) {
  return status.code() == StatusCode::kNotFound || WasOvertaken(status.code()) ? NoSuchUpload() : status;
}
Status IgnoringAbsence(const Status& status) {
  return status.code() == StatusCode::kNotFound ? Status::Ok() : status;
}

std::optional<Upload> UploadIn(const Entry& directory, std::string_view id) {
  Upload upload{std::string(id), directory, {}};
  const bool valid = IsUploadId(id) && IsDirectory(directory) &&
                     upload.record.ParseFromString(AttributesOf(directory)[kUploadAttribute]) &&
                     !upload.record.key().empty();
  return valid ? std::optional(upload) : std::nullopt;
}

// Empty if the bucket's policy and quotas are those of the object.
Result<std::string> PlaceNearObject(const Volume& volume, const ObjectName& name, const std::string& id) {
  const std::string path = name.Path();
  CAIRN_ASSIGN_OR_RETURN(const Place place, volume.Find(path, volume.has_settings()));
  if (!place.ruled) return std::string();
  size_t length = 0;
  for (size_t depth = 0; depth < place.depth; ++depth) length = path.find('/', length) + 1;
  return fmt::format("{}{}{}", path.substr(0, length), kPartsDirectoryPrefix, id);
}

std::string PartsAttribute(const std::vector<Entry>& parts, const proto::ContentTag& tag) {
  proto::ObjectParts record;
  for (const Entry& part : parts) {
    record.add_sizes(SizeOf(part));
    if (!tag.checksum().empty()) record.add_checksums(TagOf(part).checksum());
  }
  if (record.ByteSizeLong() > kMaxPartsAttributeBytes) record.clear_checksums();
  return record.SerializeAsString();
}

}  // namespace

Uploads::Uploads(const Volume& volume, const std::string& bucket)
    : volume_(volume), bucket_(bucket), top_(bucket + "/" + kUploadsDirectory) {}

std::string Uploads::OpenPath(std::string_view id) const {
  return fmt::format("{}/{}{}", top_, kOpenPrefix, id);
}
std::string Uploads::DonePath(std::string_view id) const {
  return fmt::format("{}/{}{}", top_, kDonePrefix, id);
}

Result<std::string> Uploads::Create(const Target& target, proto::UploadRecord record) const {
  const std::string id = fmt::format("{:016x}{}", SystemClock::Get()->WallNanos(), Uuid::Random().ToString());
  record.set_key(target.name.key);
  Fields attributes = target.attributes;
  const Status created = UntilSettled([&]() -> Status {
    CAIRN_ASSIGN_OR_RETURN(const Place place, CheckTarget(volume_, target));
    CAIRN_RETURN_IF_ERROR(volume_.client().Access(volume_.caller(), place.directory, W_OK | X_OK));
    Steps steps;
    CAIRN_ASSIGN_OR_RETURN(*record.mutable_parts_path(), PlaceNearObject(volume_, target.name, id));
    if (!record.parts_path().empty()) steps.Add(Steps::Step::MKDIR, record.parts_path()).set_mode(0755);
    attributes[kUploadAttribute] = record.SerializeAsString();
    steps.Add(Steps::Step::ENSURE_DIRECTORY, OpenPath(id), attributes).set_mode(0755);
    Status made = volume_.Commit(steps);
    if (made.code() != StatusCode::kNotFound) return made;
    // Like /tmp, because a user may be allowed to write only further down in the bucket.
    CAIRN_ASSIGN_OR_RETURN(const Place bucket, volume_.Find(bucket_));
    if (!bucket.entry) return NoSuchBucket(bucket_);
    Steps top;
    top.Add(Steps::Step::ENSURE_DIRECTORY, top_).set_mode(01777);
    CAIRN_RETURN_IF_ERROR(IgnoringAbsence(volume_.AsOwnerOf(*bucket.entry).Commit(top)));
    return {StatusCode::kConflict, made.message()};
  });
  CAIRN_RETURN_IF_ERROR(created);
  if (!record.parts_path().empty()) CAIRN_RETURN_IF_ERROR(NotePartsInode(id, record));
  return id;
}

Status Uploads::NotePartsInode(const std::string& id, proto::UploadRecord record) const {
  CAIRN_ASSIGN_OR_RETURN(const Place place, volume_.Find(record.parts_path()));
  record.set_parts_inode(place.entry.value_or(Entry()).attr().inode());
  Steps steps;
  steps.ReplaceAttributes(OpenPath(id), {}, {{kUploadAttribute, record.SerializeAsString()}});
  return volume_.Commit(std::move(steps));
}

Result<Parts> Uploads::PartsOf(const Upload& upload, const std::string& own_path) const {
  std::string path = upload.record.parts_path();
  if (path.empty()) return Parts(volume_, own_path, upload.directory);
  // In a copy of a bucket, the record must not lead to the original's parts.
  const std::string within = volume_.path() + "/" + (path.starts_with(bucket_ + "/") ? "" : bucket_ + "/");
  path.replace(0, path.find('/'), bucket_);
  CAIRN_ASSIGN_OR_RETURN(Place place, volume_.Find(path));
  if (!place.entry) {  // a mount may have renamed a directory above them
    const Result<std::string> moved = volume_.client().ShownPath(InodeId(upload.record.parts_inode()));
    if (moved.code() == StatusCode::kUnavailable || moved.code() == StatusCode::kTimeout)
      return moved.status();
    if (moved.ok() && moved->starts_with(within)) path = moved->substr(volume_.path().size() + 1);
    CAIRN_ASSIGN_OR_RETURN(place, volume_.Find(path));
  }
  // The record is the user's to edit, and a sweep overrides permissions.
  if (!place.entry || !IsPartsDirectory(path) || !path.ends_with(upload.id) ||
      place.entry->attr().uid() != upload.directory.attr().uid())
    return Status(StatusCode::kNotFound, "the parts are gone");
  return Parts(volume_, path, *place.entry);
}

Result<Parts> Uploads::OpenParts(const Upload& upload) const {
  Result<Parts> parts = PartsOf(upload, OpenPath(upload.id));
  if (parts.code() == StatusCode::kNotFound) return NoSuchUpload();
  return parts;
}

Result<Upload> Uploads::FindAt(const std::string& path, const std::string& key, std::string_view id) const {
  if (!MayBeBucket(bucket_)) return NoSuchBucket(bucket_);
  CAIRN_ASSIGN_OR_RETURN(const Place place, volume_.Find(IsUploadId(id) ? path : top_));
  if (place.depth == 0) return NoSuchBucket(bucket_);
  auto upload = UploadIn(place.entry.value_or(Entry()), id);
  if (!upload || upload->record.key() != key) return NoSuchUpload();
  return *std::move(upload);
}

Result<Upload> Uploads::Find(const std::string& key, std::string_view id) const {
  return FindAt(OpenPath(id), key, id);
}

Result<Upload> Uploads::FindCompleted(const std::string& key, std::string_view id) const {
  Result<Upload> upload = FindAt(DonePath(id), key, id);
  return upload.ok() && !upload->record.has_result() ? NoSuchUpload() : upload;
}

Status Uploads::ForEachOpen(const std::function<void(Upload)>& visit) const {
  proto::ListChildren open;
  open.set_from(std::string(kOpenPrefix));
  open.set_with_attributes(true);
  return IgnoringAbsence(volume_.ForEachChild(top_, open, [&](const Entry& entry) {
    if (!entry.name().starts_with(kOpenPrefix)) return false;
    if (auto upload = UploadIn(entry, entry.name().substr(kOpenPrefix.size()))) visit(*std::move(upload));
    return true;
  }));
}

Result<std::unique_ptr<StagedObject>> Uploads::StagePart(const Upload& upload, uint64_t number,
                                                         uint64_t expected_bytes) const {
  CAIRN_ASSIGN_OR_RETURN(const Parts parts, OpenParts(upload));
  auto staged = parts.Stage(number, expected_bytes);
  if (WasOvertaken(staged.code())) CAIRN_RETURN_IF_ERROR(Find(upload.record.key(), upload.id).status());
  return staged;
}

Status Uploads::PublishPart(const Upload& upload, uint64_t number, StagedObject* content,
                            const std::optional<Permissions>& source) const {
  CAIRN_ASSIGN_OR_RETURN(const Parts parts, OpenParts(upload));
  Steps steps;
  steps.Require(Steps::Step::REQUIRE_INODE, OpenPath(upload.id), upload.directory);
  Fields attributes;
  if (source && !EverybodyReads(*source)) attributes[kSourceAttribute] = EncodePermissions(*source);
  return GoneAsNoSuchUpload(parts.Publish(number, content, attributes, std::move(steps)));
}

Result<std::map<uint64_t, Entry>> Uploads::ListParts(const Upload& upload, uint64_t after,
                                                     size_t limit) const {
  CAIRN_ASSIGN_OR_RETURN(const Parts parts, OpenParts(upload));
  auto listed = parts.List(after, limit);
  CAIRN_RETURN_IF_ERROR(GoneAsNoSuchUpload(listed.status()));
  return listed;
}

Steps Uploads::Retire(const Upload& upload) const {
  Steps steps;
  steps.Add(Steps::Step::RENAME, OpenPath(upload.id)).set_argument(DonePath(upload.id));
  return steps;
}

Status Uploads::Complete(Upload& upload, const std::vector<Entry>& parts, const Conditions& conditions,
                         const Heartbeat& heartbeat) const {
  Target target{{bucket_, upload.record.key()}, conditions, AttributesOf(upload.directory)};
  target.attributes.erase(kUploadAttribute);
  target.attributes[kPartsAttribute] = PartsAttribute(parts, upload.record.result());
  uint64_t size = 0;
  for (const Entry& part : parts) {
    size += SizeOf(part);
    if (const auto source = part.attributes().find(kSourceAttribute); source != part.attributes().end())
      target.sources.insert(DecodePermissions(source->second));
  }
  CAIRN_ASSIGN_OR_RETURN(const Parts stored, OpenParts(upload));
  client::Staging staging = StagingLike(volume_, parts.front());
  staging.want_write = false;  // that would need room for a chunk
  staging.uncharged = volume_.has_settings();
  CAIRN_ASSIGN_OR_RETURN(const auto content, StageObject(volume_, target, size, staging));
  CAIRN_RETURN_IF_ERROR(stored.Assemble(parts, heartbeat, content.get()));
  CAIRN_RETURN_IF_ERROR(content->Finish(upload.record.result()));
  if (staging.uncharged) {
    CAIRN_ASSIGN_OR_RETURN(upload.voucher,
                           StagedObject::Create(volume_, stored.directory(), 0, {.want_write = false}));
  }
  Steps steps;
  stored.AddRefund(upload.voucher.get(), &steps);
  steps.Append(Retire(upload));
  steps.ReplaceAttributes(DonePath(upload.id), AttributesOf(upload.directory),
                          {{kUploadAttribute, upload.record.SerializeAsString()}});
  return PublishObject(volume_, target, content.get(), steps);
}

Status Uploads::DeleteParts(const Upload& ended) const {
  const Result<Parts> parts = PartsOf(ended, DonePath(ended.id));
  const Status deleted = parts.ok() ? parts->Delete(ended.voucher.get()) : parts.status();
  if (!deleted.ok() || ended.record.parts_path().empty()) return IgnoringAbsence(deleted);
  Steps steps;
  steps.Add(Steps::Step::RMDIR, parts->path());
  return IgnoringAbsence(volume_.Commit(std::move(steps)));
}

Status Uploads::Erase(const Upload& ended) const {
  CAIRN_RETURN_IF_ERROR(DeleteParts(ended));
  Steps steps;
  steps.Add(Steps::Step::RMDIR, DonePath(ended.id));
  return IgnoringAbsence(volume_.Commit(std::move(steps)));
}

Status Uploads::Abort(const Upload& upload, Steps conditions) const {
  conditions.Append(Retire(upload));
  CAIRN_RETURN_IF_ERROR(GoneAsNoSuchUpload(volume_.Commit(std::move(conditions))));
  const Volume owner = volume_.AsOwnerOf(upload.directory);
  (void)Uploads(owner, bucket_).Erase(upload);  // or the next sweep does
  if (!upload.record.parts_path().empty()) (void)CommitAndPrune(volume_, {bucket_, upload.record.key()}, {});
  return Status::Ok();
}

Status Uploads::AbortIfIdle(const Upload& upload, int64_t since_unix_seconds) const {
  const Result<Parts> parts = PartsOf(upload, OpenPath(upload.id));
  if (parts.code() == StatusCode::kNotFound || since_unix_seconds == INT64_MAX) return Abort(upload);
  CAIRN_RETURN_IF_ERROR(parts.status());
  if (parts->entry().attr().ctime().seconds() >= since_unix_seconds) return Status::Ok();
  Steps unchanged;
  unchanged.Require(Steps::Step::REQUIRE_VERSION, parts->path(), parts->entry());
  return Abort(upload, std::move(unchanged));
}

Status Uploads::Sweep(const Entry& bucket, Expiry expiry) const {
  const Volume keeper = volume_.AsOwnerOf(bucket);
  Status failure;
  const Status listed = keeper.ForEachChild(top_, {}, [&](const Entry& entry) {
    const bool open = entry.name().starts_with(kOpenPrefix);
    if (!open && !entry.name().starts_with(kDonePrefix)) return true;
    Upload upload{entry.name().substr(kOpenPrefix.size()), entry, {}};
    if (!IsUploadId(upload.id) || !IsDirectory(entry)) return true;
    const Volume owner = keeper.AsOwnerOf(entry);
    const Uploads own(owner, bucket_);
    const Result<Place> place = owner.Find(top_ + "/" + entry.name());
    if (!place.ok() && failure.ok()) failure = place.status();
    if (!place.ok()) return true;
    upload = UploadIn(place->entry.value_or(Entry()), upload.id).value_or(upload);
    Status swept;
    if (entry.attr().ctime().seconds() < (open ? expiry.open_unix_seconds : expiry.done_unix_seconds)) {
      swept = open ? own.AbortIfIdle(upload, expiry.open_unix_seconds) : own.Erase(upload);
    } else if (!open && (entry.attr().size() != 0 || !upload.record.parts_path().empty())) {
      swept = own.DeleteParts(upload);
    }
    if (failure.ok() && !Is(swept, kNoSuchUpload)) failure = swept;
    return true;
  });
  if (!listed.ok()) return IgnoringAbsence(listed);
  CAIRN_RETURN_IF_ERROR(failure);
  Steps steps;
  steps.Add(Steps::Step::RMDIR, top_);
  const Status removed = keeper.Commit(std::move(steps));
  return removed.code() == StatusCode::kNotEmpty ? Status::Ok() : IgnoringAbsence(removed);
}

}  // namespace cairn::s3
