// Buckets and objects as directories and files. Each change is one transaction, which requires the version
// that its conditions were checked against.
//
// Thread-safety: any thread.
#pragma once

#include "s3/rules/readers.h"
#include "s3/store/content.h"
#include "s3/store/names.h"

namespace cairn::s3 {

struct Conditions {
  bool any() const { return if_match || if_none_match || size || modified_unix_seconds; }

  std::optional<std::string> if_match;
  std::optional<std::string> if_none_match;
  std::optional<uint64_t> size;
  std::optional<int64_t> modified_unix_seconds;
};

Status NoSuchBucket(const std::string& bucket);
// The object, or the bucket if there is no key. AccessDenied unless the user may read it.
Result<Entry> FindObject(const Volume& volume, const ObjectName& name);
Result<std::unique_ptr<ObjectReader>> OpenObject(const Volume& volume, const ObjectName& name);
Result<Permissions> PermissionsOf(const Volume& volume, const proto::Attr& attr);

// What a write replaces.
struct Target {
  ObjectName name;
  Conditions conditions;
  Fields attributes;
  std::set<Permissions> sources;  // of a copy: a new name gets no other readers, unless it is made public
};
// Refuses what is bound to fail, before any content is sent.
Result<Place> CheckTarget(const Volume& volume, const Target& target);
Result<std::unique_ptr<StagedObject>> StageObject(const Volume& volume, const Target& target,
                                                  uint64_t expected_bytes, client::Staging staging = {});
// `content` is finished; for a directory it is empty. `also` happens in the same transaction.
Status PublishObject(const Volume& volume, const Target& target, StagedObject* content,
                     const Steps& also = {});

// Commits `steps`, and removes the implicit directories above `name` that are then empty.
Status CommitAndPrune(const Volume& volume, const ObjectName& name, Steps steps);
// Succeeds if there is none.
Status RemoveObject(const Volume& volume, const ObjectName& name, const Conditions& conditions);

}  // namespace cairn::s3
