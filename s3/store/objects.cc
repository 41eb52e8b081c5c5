#include "s3/store/objects.h"

#include <sys/stat.h>

#include "common/input_text.h"
#include "common/object_names.h"
#include "s3/wire/errors.h"

namespace cairn::s3 {
namespace {

using Step = Steps::Step;

// Each step walks its whole path, and a transaction's walks are bounded.
constexpr size_t kDirectoriesPerCommit = 12;

Fields ImplicitMark() { return {{kDirectoryAttribute, kImplicitDirectory}}; }

// Between the bucket and the object, from the top.
std::vector<std::string> ParentsOf(const ObjectName& name) {
  const std::string path = name.Path();
  std::vector<std::string> parents;
  for (size_t at = path.find('/', name.bucket.size() + 1); at != std::string::npos;
       at = path.find('/', at + 1))
    parents.push_back(path.substr(0, at));
  return parents;
}

// Null if the place holds nothing that a listing would show under this key.
const Entry* ObjectAt(const Place& place, const ObjectName& name) {
  if (!place.entry) return nullptr;
  const Entry& entry = *place.entry;
  if (name.key.empty()) return &entry;
  if (!name.directory()) return IsFile(entry) ? &entry : nullptr;
  const bool object =
      IsDirectory(entry) &&
      (entry.attr().size() == 0 || ValueOf(AttributesOf(entry), kDirectoryAttribute) == kExplicitDirectory);
  return object ? &entry : nullptr;
}

// A key that cannot exist leads to an empty place.
Result<Place> Locate(const Volume& volume, const ObjectName& name) {
  if (!MayBeBucket(name.bucket)) return NoSuchBucket(name.bucket);
  const bool possible = !name.key.empty() && CheckKey(name.key).ok();
  CAIRN_ASSIGN_OR_RETURN(Place place, volume.Find(possible ? name.Path() : name.bucket));
  if (possible ? place.depth == 0 : !place.entry || !IsDirectory(*place.entry))
    return NoSuchBucket(name.bucket);
  if (!possible && !name.key.empty()) place.entry.reset();
  return place;
}

Status NoSuchKey(const ObjectName& name) {
  return Refuse(kNoSuchKey, "there is no object " + QuoteInput(name.key));
}

Result<Entry> ReadableAt(const Place& place, const ObjectName& name) {
  const Entry* object = ObjectAt(place, name);
  if (object == nullptr) return NoSuchKey(name);
  if (!object->readable())
    return Refuse(kAccessDenied, "the key's user may not read " + QuoteInput(name.Path()));
  return *object;
}

Status CheckSize(const ObjectName& name, uint64_t size) {
  if (!name.directory() || size == 0) return Status::Ok();
  return Refuse(kInvalidArgument, "a key that ends in / is a directory, and has no content");
}

Status CheckConditions(const Conditions& conditions, const Entry& object) {
  if (!conditions.any()) return Status::Ok();
  const std::string etag = EtagOf(TagOf(object));
  const int64_t modified = object.attr().mtime().seconds();
  const bool hold = (!conditions.if_match || NamesEtag(*conditions.if_match, etag)) &&
                    (!conditions.if_none_match || !NamesEtag(*conditions.if_none_match, etag)) &&
                    conditions.size.value_or(SizeOf(object)) == SizeOf(object) &&
                    conditions.modified_unix_seconds.value_or(modified) == modified;
  return hold ? Status::Ok()
              : Refuse(kPreconditionFailed, "a condition does not hold: the object has the ETag " + etag);
}

// Commits all but the last few at once, and adds those to `last`.
Status EnsureParents(const Volume& volume, const ObjectName& name, Steps* last) {
  const std::vector<std::string> parents = ParentsOf(name);
  Steps steps;
  for (size_t index = 0; index < parents.size(); ++index) {
    if (index != 0 && index % kDirectoriesPerCommit == 0)
      CAIRN_RETURN_IF_ERROR(volume.Commit(std::exchange(steps, {})));
    steps.Add(Step::ENSURE_DIRECTORY, parents[index], ImplicitMark());
  }
  last->Append(steps);
  return Status::Ok();
}

// Decided just before the commit, since the directory may have changed during a long copy. Missing parents
// will pass its group and default ACL on.
Result<uint32_t> ModeOfNewName(const Volume& volume, const Target& target, const StagedObject& content) {
  if (target.attributes.contains(kAclAttribute) || std::ranges::all_of(target.sources, EverybodyReads))
    return 0666U;
  CAIRN_ASSIGN_OR_RETURN(const Place place, Locate(volume, target.name));
  CAIRN_ASSIGN_OR_RETURN(const client::Entry parent,
                         volume.client().GetAttr(volume.caller(), place.directory));
  const auto acl = volume.client().GetXattr(volume.caller(), place.directory, "system.posix_acl_default");
  if (!acl.ok() && acl.code() != StatusCode::kNoAttribute) return acl.status();
  Permissions copy{.uid = content.attr().uid, .gid = volume.caller().gid, .acl = acl.ok() ? *acl : ""};
  if (copy.gid != content.attr().gid) copy.gid = UINT32_MAX;  // the master may squash it: trust no group
  if ((parent.attr.mode & S_ISGID) != 0) copy.gid = parent.attr.gid;
  return ModeOfCopy(target.sources, std::move(copy));
}

Status PublishOnce(const Volume& volume, const Target& target, StagedObject* content, Steps steps) {
  const std::string path = target.name.Path();
  Place place;
  if (target.conditions.any() || target.name.directory()) {
    CAIRN_ASSIGN_OR_RETURN(place, CheckTarget(volume, target));
  }
  if (target.conditions.any() && place.entry) steps.Require(Step::REQUIRE_VERSION, path, *place.entry);
  if (target.conditions.any() && !place.entry) steps.Add(Step::REQUIRE_ABSENT, path);
  CAIRN_RETURN_IF_ERROR(EnsureParents(volume, target.name, &steps));
  if (!target.name.directory()) {
    CAIRN_ASSIGN_OR_RETURN(const uint32_t mode, ModeOfNewName(volume, target, *content));
    content->AddPut(path, target.attributes, &steps).set_mode(mode);
    return content->Commit(std::move(steps));
  }
  Fields attributes = target.attributes;
  attributes[kDirectoryAttribute] = kExplicitDirectory;
  steps.Add(Step::ENSURE_DIRECTORY, path);
  steps.ReplaceAttributes(path, AttributesOf(place.entry.value_or(Entry())), attributes);
  return volume.Commit(std::move(steps));
}

}  // namespace

Status CommitAndPrune(const Volume& volume, const ObjectName& name, Steps steps) {
  std::vector<std::string> parents = ParentsOf(name);
  do {
    for (size_t count = 0; count < kDirectoriesPerCommit && !parents.empty(); ++count, parents.pop_back())
      steps.Add(Step::PRUNE, parents.back());
    CAIRN_RETURN_IF_ERROR(volume.Commit(std::exchange(steps, {})));
  } while (!parents.empty());
  return Status::Ok();
}

Status NoSuchBucket(const std::string& bucket) {
  return Refuse(kNoSuchBucket, "the volume has no bucket " + QuoteInput(bucket));
}

Result<Entry> FindObject(const Volume& volume, const ObjectName& name) {
  CAIRN_ASSIGN_OR_RETURN(const Place place, Locate(volume, name));
  return ReadableAt(place, name);
}

Result<std::unique_ptr<ObjectReader>> OpenObject(const Volume& volume, const ObjectName& name) {
  return UntilSettled([&]() -> Result<std::unique_ptr<ObjectReader>> {
    CAIRN_ASSIGN_OR_RETURN(const Place place, Locate(volume, name));
    CAIRN_ASSIGN_OR_RETURN(const Entry entry, ReadableAt(place, name));
    return ObjectReader::Open(volume, entry, place.directory);
  });
}

Result<Permissions> PermissionsOf(const Volume& volume, const proto::Attr& attr) {
  Permissions file{.uid = attr.uid(), .gid = attr.gid(), .mode = attr.mode()};
  if (!attr.has_acl()) return file;
  const auto acl =
      volume.client().GetXattr(volume.caller(), InodeId(attr.inode()), "system.posix_acl_access");
  if (acl.code() == StatusCode::kNoAttribute)
    return Status(StatusCode::kStaleHandle, "the permissions were changed meanwhile; try again");
  CAIRN_RETURN_IF_ERROR(acl.status());
  file.acl = *acl;
  return file;
}

Result<Place> CheckTarget(const Volume& volume, const Target& target) {
  const ObjectName& name = target.name;
  CAIRN_RETURN_IF_ERROR(CheckKey(name.key));
  CAIRN_ASSIGN_OR_RETURN(Place place, Locate(volume, name));
  if (place.blocked ||
      (place.entry && !(name.directory() ? IsDirectory(*place.entry) : IsFile(*place.entry)))) {
    return Refuse(kObjectNameConflict,
                  "keys are paths, so 'a' and 'a/b' exclude each other: " + QuoteInput(name.key) +
                      " collides with an object, a directory or a link");
  }
  const Entry* object = ObjectAt(place, name);
  if (object == nullptr && target.conditions.if_match) return NoSuchKey(name);
  if (object != nullptr) CAIRN_RETURN_IF_ERROR(CheckConditions(target.conditions, *object));
  return place;
}

Result<std::unique_ptr<StagedObject>> StageObject(const Volume& volume, const Target& target,
                                                  uint64_t expected_bytes, client::Staging staging) {
  CAIRN_RETURN_IF_ERROR(CheckSize(target.name, expected_bytes));
  return UntilSettled([&]() -> Result<std::unique_ptr<StagedObject>> {
    CAIRN_ASSIGN_OR_RETURN(const Place place, CheckTarget(volume, target));
    return StagedObject::Create(volume, place.directory, expected_bytes, staging);
  });
}

Status PublishObject(const Volume& volume, const Target& target, StagedObject* content, const Steps& also) {
  CAIRN_RETURN_IF_ERROR(CheckSize(target.name, content->size()));
  Status published = UntilSettled([&]() -> Status {
    Status once = PublishOnce(volume, target, content, also);
    if (once.code() != StatusCode::kNotFound && once.code() != StatusCode::kInvalidArgument) return once;
    CAIRN_RETURN_IF_ERROR(CheckTarget(volume, target).status());  // the bucket is gone, or a link has come
    return {StatusCode::kConflict, once.message()};
  });
  if (!published.ok() && ParentsOf(target.name).size() > kDirectoriesPerCommit)
    (void)CommitAndPrune(volume, target.name, {});
  if (published.code() != StatusCode::kConflict || !target.conditions.any()) return published;
  return Refuse(kConditionalRequestConflict, "others keep changing the object; try again");
}

Status RemoveObject(const Volume& volume, const ObjectName& name, const Conditions& conditions) {
  return UntilSettled([&]() -> Status {
    CAIRN_ASSIGN_OR_RETURN(const Place place, Locate(volume, name));
    const Entry* object = name.key.empty() ? nullptr : ObjectAt(place, name);
    if (object == nullptr) return Status::Ok();
    CAIRN_RETURN_IF_ERROR(CheckConditions(conditions, *object));
    const std::string path = name.Path();
    Steps steps;
    steps.Require(conditions.any() ? Step::REQUIRE_VERSION : Step::REQUIRE_INODE, path, *object);
    if (name.directory() && object->attr().size() != 0) {
      steps.ReplaceAttributes(path, AttributesOf(*object), ImplicitMark());
      steps.Add(Step::PRUNE, path);
    } else {
      steps.Add(name.directory() ? Step::RMDIR : Step::UNLINK, path);
    }
    const Status removed = CommitAndPrune(volume, name, std::move(steps));
    return removed.code() == StatusCode::kNotEmpty ? Status(StatusCode::kConflict, removed.message())
                                                   : removed;
  });
}

}  // namespace cairn::s3
