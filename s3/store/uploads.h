// The multipart uploads of one bucket, as files that every gateway sees:
//
//   BUCKET/.cairn-s3/open-ID/00001    a part; the directory has the future object's attributes
//   BUCKET/.cairn-s3/done-ID/         completed or aborted; keeps the answer for a retry
//   BUCKET/A/B/.cairn-s3-ID/00001     a part, if A or B has a policy or a quota
//
// One rename ends an upload, so of a racing completion and abort exactly one succeeds.
//
// Thread-safety: any thread.
#pragma once

#include <map>

#include "s3/store/objects.h"
#include "s3/store/parts.h"

namespace cairn::s3 {

inline constexpr char kPartsAttribute[] = "parts";

struct Upload {
  std::string id;  // sorts by the time of creation
  Entry directory;
  proto::UploadRecord record;
  std::shared_ptr<StagedObject> voucher;  // of a completed one: keeps its parts out of the quotas
};

class Uploads {
 public:
  Uploads(const Volume& volume, const std::string& bucket);

  // Returns the id.
  Result<std::string> Create(const Target& target, proto::UploadRecord record) const;
  // NoSuchUpload unless it is open, and for this key.
  Result<Upload> Find(const std::string& key, std::string_view id) const;
  Result<Upload> FindCompleted(const std::string& key, std::string_view id) const;
  Status ForEachOpen(const std::function<void(Upload)>& visit) const;

  Result<std::unique_ptr<StagedObject>> StagePart(const Upload& upload, uint64_t number,
                                                  uint64_t expected_bytes) const;
  // A copied part has a `source`, which limits who may read the object.
  Status PublishPart(const Upload& upload, uint64_t number, StagedObject* content,
                     const std::optional<Permissions>& source = std::nullopt) const;
  // At most `limit` of those above `after`.
  Result<std::map<uint64_t, Entry>> ListParts(const Upload& upload, uint64_t after = 0,
                                              size_t limit = kMaxParts) const;

  // Its record has the result. Leaves the parts for DeleteParts.
  Status Complete(Upload& upload, const std::vector<Entry>& parts, const Conditions& conditions,
                  const Heartbeat& heartbeat) const;
  Status DeleteParts(const Upload& ended) const;
  Status Abort(const Upload& upload, Steps conditions = {}) const;

  // Removes the uploads of all users that were last changed before these times, and the parts of ended ones.
  struct Expiry {
    int64_t open_unix_seconds = INT64_MAX;
    int64_t done_unix_seconds = INT64_MAX;
  };
  Status Sweep(const Entry& bucket, Expiry expiry) const;

 private:
  std::string OpenPath(std::string_view id) const;
  std::string DonePath(std::string_view id) const;
  Result<Upload> FindAt(const std::string& path, const std::string& key, std::string_view id) const;
  // `own_path` is that of the upload. kNotFound if they are gone.
  Result<Parts> PartsOf(const Upload& upload, const std::string& own_path) const;
  Result<Parts> OpenParts(const Upload& upload) const;
  Status NotePartsInode(const std::string& id, proto::UploadRecord record) const;
  Steps Retire(const Upload& upload) const;
  Status AbortIfIdle(const Upload& upload, int64_t since_unix_seconds) const;
  Status Erase(const Upload& ended) const;

  const Volume& volume_;
  const std::string bucket_;
  const std::string top_;
};

}  // namespace cairn::s3
