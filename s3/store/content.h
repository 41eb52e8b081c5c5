// The bytes of an object on their way in and out.
//
// Thread-safety: one thread per object.
#pragma once

#include "client/objects/objects.h"
#include "s3/load/transfer_buffer.h"
#include "s3/store/volume.h"

namespace cairn::s3 {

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
  // Withholds the last piece, and fails with kStaleHandle, if a mount has changed these bytes meanwhile.
  Status Stream(ByteRange range, TransferBuffer& buffer,
                const std::function<Status(std::string_view)>& take) const;

 private:
  friend class StagedObject;
  ObjectReader(Volume volume, Entry entry, InodeId directory)
      : volume_(std::move(volume)), entry_(std::move(entry)), directory_(directory) {}
  Status CheckUnchanged(ByteRange range) const;

  const Volume volume_;
  const Entry entry_;
  const InodeId directory_;
  client::Handle handle_ = client::Handle::kNone;  // none if it is empty
};

// For a file that is to share the chunks of `source`.
client::Staging StagingLike(const Volume& volume, const Entry& source);

// New content without a name. Unless it is published, it vanishes, also when the gateway is killed.
//
//   Create -> Append ... -> Finish -> AddPut, Commit
class StagedObject {
 public:
  // Refuses at once what would not fit the quotas of `directory`.
  static Result<std::unique_ptr<StagedObject>> Create(const Volume& volume, InodeId directory,
                                                      uint64_t expected_bytes, client::Staging staging = {});
  ~StagedObject();
  StagedObject(const StagedObject&) = delete;
  StagedObject& operator=(const StagedObject&) = delete;

  Status Append(std::string_view bytes);
  // The chunkservers copy it.
  Status Append(const ObjectReader& source, ByteRange range, const Heartbeat& heartbeat);
  // Before the first Append: the content is a part, and lies at this offset of its file.
  void PlaceAt(uint64_t offset) { size_ = part_offset_ = offset; }
  // Commits steps of the kind SHARE, which extend it to `end`.
  Status CommitShares(Steps steps, uint64_t end);
  // Under another policy, shared chunks would not be on this file's write quorum when it is answered.
  bool HasPolicyOf(InodeId directory) const;
  // As the whole content. Shares the chunks where it can.
  Status CloneOrCopy(const ObjectReader& source, const Heartbeat& heartbeat);
  // Returns when a write quorum has the content on disk.
  Status Finish(const proto::ContentTag& tag);
  const client::Attributes& attr() const { return file_.entry.attr; }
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
  uint64_t part_offset_ = 0;
  proto::ContentTag tag_;
  bool may_be_published_ = false;
};

}  // namespace cairn::s3
