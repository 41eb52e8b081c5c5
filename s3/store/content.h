// The bytes of an object on their way in and out.
//
// Thread-safety: one thread per object.
#pragma once

#include "s3/store/volume.h"

namespace cairn::s3 {

inline constexpr size_t kTransferBytes = 256 << 10;

// Called between the steps of long work. An error ends that work.
using Heartbeat = std::function<Status()>;

// One version of an object. It stays readable when its name is replaced or deleted.
class ObjectReader {
 public:
  // kStaleHandle if `entry` is outdated.
  static Result<std::unique_ptr<ObjectReader>> Open(const Volume& volume, const Entry& entry,
                                                    InodeId directory);
  ~ObjectReader();
  ObjectReader(const ObjectReader&) = delete;
  ObjectReader& operator=(const ObjectReader&) = delete;

  const Entry& entry() const { return entry_; }
  // Withholds the last piece, and fails with kStaleHandle, if a mount has changed the file meanwhile.
  Status Stream(ByteRange range, const std::function<Status(std::string_view)>& take) const;

 private:
  friend class StagedObject;
  ObjectReader(const Volume& volume, Entry entry, InodeId directory)
      : volume_(volume), entry_(std::move(entry)), directory_(directory) {}
  Status CheckUnchanged() const;

  const Volume& volume_;
  const Entry entry_;
  const InodeId directory_;
  client::Handle handle_ = client::Handle::kNone;  // none if it is empty
};

// New content without a name. Unless it is published, it vanishes, also when the gateway is killed.
//
//   Create -> Append ... -> Finish -> AddPut, Commit
class StagedObject {
 public:
  // Refuses at once what would not fit the quotas of `directory`.
  static Result<std::unique_ptr<StagedObject>> Create(const Volume& volume, InodeId directory,
                                                      uint64_t expected_bytes);
  ~StagedObject();
  StagedObject(const StagedObject&) = delete;
  StagedObject& operator=(const StagedObject&) = delete;

  Status Append(std::string_view bytes);
  // The chunkservers copy it.
  Status Append(const ObjectReader& source, const Heartbeat& heartbeat);
  // As the whole content. Shares the chunks where it can.
  Status CloneOrCopy(const ObjectReader& source, const Heartbeat& heartbeat);
  // Returns when a write quorum has the content on disk.
  Status Finish(const proto::ContentTag& tag);
  uint64_t size() const { return size_; }
  const proto::ContentTag& tag() const { return tag_; }

  Steps::Step& AddPut(const std::string& path, const Fields& attributes, Steps* steps) const;
  Status Commit(Steps steps);

 private:
  StagedObject(const Volume& volume, InodeId directory, const client::Created& file)
      : volume_(volume), directory_(directory), file_(file) {}
  bool MayShareChunksOf(const ObjectReader& source) const;

  const Volume& volume_;
  const InodeId directory_;
  const client::Created file_;
  uint64_t size_ = 0;
  proto::ContentTag tag_;
  bool may_be_published_ = false;
};

}  // namespace cairn::s3
