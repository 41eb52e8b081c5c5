#include "s3/store/uploads.h"

#include <fmt/format.h>
#include <unistd.h>

#include "common/object_names.h"
#include "s3/wire/errors.h"
#include "s3/wire/text.h"

namespace cairn::s3 {
namespace {

constexpr char kUploadAttribute[] = "upload";
constexpr std::string_view kOpenPrefix = "open-";
constexpr std::string_view kDonePrefix = "done-";
constexpr size_t kUploadIdBytes = 48;
constexpr size_t kPartsDeletedAtOnce = 64;
constexpr size_t kMaxPartsAttributeBytes = 64 << 10;

bool IsUploadId(std::string_view id) {
  return id.size() == kUploadIdBytes && Trim(id, "0123456789abcdef").empty();
}
std::string PartName(uint64_t number) { return fmt::format("{:05}", number); }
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
  attributes[kUploadAttribute] = record.SerializeAsString();
  CAIRN_RETURN_IF_ERROR(UntilSettled([&]() -> Status {
    CAIRN_ASSIGN_OR_RETURN(const Place place, CheckTarget(volume_, target));
    CAIRN_RETURN_IF_ERROR(volume_.client().Access(volume_.caller(), place.directory, W_OK | X_OK));
    Steps steps;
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
  }));
  return id;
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

Result<std::unique_ptr<StagedObject>> Uploads::StagePart(const Upload& upload,
                                                         uint64_t expected_bytes) const {
  auto staged = StagedObject::Create(volume_, InodeId(upload.directory.attr().inode()), expected_bytes);
  if (WasOvertaken(staged.code())) CAIRN_RETURN_IF_ERROR(Find(upload.record.key(), upload.id).status());
  return staged;
}

Status Uploads::PublishPart(const Upload& upload, uint64_t number, StagedObject* content) const {
  Steps steps;
  content->AddPut(OpenPath(upload.id) + "/" + PartName(number), {}, &steps).set_mode(0600);
  return GoneAsNoSuchUpload(content->Commit(std::move(steps)));
}

Result<std::map<uint64_t, Entry>> Uploads::Parts(const Upload& upload, uint64_t after, size_t limit) const {
  proto::ListChildren later;
  later.set_from(PartName(std::min(after, kMaxParts) + 1));
  std::map<uint64_t, Entry> parts;
  CAIRN_RETURN_IF_ERROR(
      GoneAsNoSuchUpload(volume_.ForEachChild(OpenPath(upload.id), later, [&](const Entry& entry) {
        if (const auto number = ParseNumber(entry.name()); number && IsFile(entry)) parts[*number] = entry;
        return parts.size() < limit;
      })));
  return parts;
}

Steps Uploads::Retire(const Upload& upload) const {
  Steps steps;
  steps.Add(Steps::Step::RENAME, OpenPath(upload.id)).set_argument(DonePath(upload.id));
  return steps;
}

Status Uploads::Complete(const Upload& upload, const std::vector<Entry>& parts, const proto::ContentTag& tag,
                         const Conditions& conditions, const Heartbeat& heartbeat) const {
  Target target{{bucket_, upload.record.key()}, conditions, AttributesOf(upload.directory)};
  target.attributes.erase(kUploadAttribute);
  target.attributes[kPartsAttribute] = PartsAttribute(parts, tag);
  uint64_t size = 0;
  for (const Entry& part : parts) size += SizeOf(part);
  CAIRN_ASSIGN_OR_RETURN(const auto content, StageObject(volume_, target, size));
  for (const Entry& part : parts) {
    CAIRN_ASSIGN_OR_RETURN(const auto reader,
                           ObjectReader::Open(volume_, part, InodeId(upload.directory.attr().inode())));
    CAIRN_RETURN_IF_ERROR(content->Append(*reader, heartbeat));
  }
  CAIRN_RETURN_IF_ERROR(content->Finish(tag));
  proto::UploadRecord record = upload.record;
  *record.mutable_result() = tag;
  Steps steps = Retire(upload);
  steps.ReplaceAttributes(DonePath(upload.id), AttributesOf(upload.directory),
                          {{kUploadAttribute, record.SerializeAsString()}});
  return PublishObject(volume_, target, content.get(), steps);
}

Status Uploads::DeleteParts(const Upload& ended) const {
  const std::string path = DonePath(ended.id);
  for (size_t count = kPartsDeletedAtOnce; count == kPartsDeletedAtOnce;) {
    Steps steps;
    count = 0;
    CAIRN_RETURN_IF_ERROR(IgnoringAbsence(volume_.ForEachChild(path, {}, [&](const Entry& part) {
      if (!IsFile(part) || !ParseNumber(part.name())) return true;
      steps.Add(Steps::Step::UNLINK, path + "/" + part.name());
      return ++count < kPartsDeletedAtOnce;
    })));
    const Status deleted = count == 0 ? Status::Ok() : volume_.Commit(std::move(steps));
    CAIRN_RETURN_IF_ERROR(IgnoringAbsence(deleted));
    if (!deleted.ok()) count = kPartsDeletedAtOnce;  // another gateway is at it too
  }
  return Status::Ok();
}

Status Uploads::Erase(const Upload& ended) const {
  CAIRN_RETURN_IF_ERROR(DeleteParts(ended));
  Steps steps;
  steps.Add(Steps::Step::RMDIR, DonePath(ended.id));
  return IgnoringAbsence(volume_.Commit(std::move(steps)));
}

Status Uploads::Abort(const Upload& upload) const {
  CAIRN_RETURN_IF_ERROR(GoneAsNoSuchUpload(volume_.Commit(Retire(upload))));
  const Volume owner = volume_.AsOwnerOf(upload.directory);
  (void)Uploads(owner, bucket_).Erase(upload);  // or the next sweep does
  return Status::Ok();
}

Status Uploads::Sweep(const Entry& bucket, Expiry expiry) const {
  const Volume keeper = volume_.AsOwnerOf(bucket);
  Status failure;
  const Status listed = keeper.ForEachChild(top_, {}, [&](const Entry& entry) {
    const bool open = entry.name().starts_with(kOpenPrefix);
    if (!open && !entry.name().starts_with(kDonePrefix)) return true;
    const Upload upload{entry.name().substr(kOpenPrefix.size()), entry, {}};
    if (!IsUploadId(upload.id) || !IsDirectory(entry)) return true;
    const Volume owner = keeper.AsOwnerOf(entry);
    const Uploads own(owner, bucket_);
    Status swept;
    if (entry.attr().ctime().seconds() < (open ? expiry.open_unix_seconds : expiry.done_unix_seconds)) {
      swept = open ? own.Abort(upload) : own.Erase(upload);
    } else if (!open && entry.attr().size() != 0) {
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
