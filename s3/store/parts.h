// The directory with the parts of one upload. Files can share a chunk only at the same index, so a part is
// written behind a hole, where it will probably lie in the object, and in chunks that divide its size.
//
// Thread-safety: any thread.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "s3/store/content.h"

namespace cairn::s3 {

inline constexpr uint64_t kMaxParts = 10'000;

class Parts {
 public:
  Parts(const Volume& volume, std::string path, const Entry& directory)
      : volume_(volume), path_(std::move(path)), entry_(directory), directory_(directory.attr().inode()) {}

  const std::string& path() const { return path_; }
  InodeId directory() const { return directory_; }
  // Its ctime says since when the upload is idle.
  const Entry& entry() const { return entry_; }

  Result<std::unique_ptr<StagedObject>> Stage(uint64_t number, uint64_t expected_bytes) const;
  Status Publish(uint64_t number, StagedObject* content, const Fields& attributes, Steps steps) const;
  // At most `limit` of those above `after`, with the sizes of their content.
  Result<std::map<uint64_t, Entry>> List(uint64_t after, size_t limit) const;
  // Shares the chunks of those that lie at their place, and has the chunkservers copy the others.
  Status Assemble(const std::vector<Entry>& parts, const Heartbeat& heartbeat, StagedObject* content) const;
  // Makes `voucher` cancel out the quota that the parts take after `steps`. Does nothing if it is null.
  void AddRefund(const StagedObject* voucher, Steps* steps) const;
  Status Delete(const StagedObject* voucher) const;

 private:
  // A piece of a part.
  struct Span {
    const Entry* part = nullptr;
    ByteRange range;  // in its file
  };

  // Keeps the upload from expiring under work that begins now.
  void MarkActive() const;
  Status Copy(const Span& span, const Heartbeat& heartbeat, StagedObject* content) const;
  // As many from the front as one transaction can take; 0 if the first must be copied.
  Result<size_t> ShareSome(std::span<const Span> spans, StagedObject* content) const;

  const Volume& volume_;
  std::string path_;
  Entry entry_;
  InodeId directory_;
};

// Removes a directory of parts that no upload leads to. Other files in it stay.
Status RemoveStrayParts(const Volume& volume, const std::string& path, const Entry& directory);

}  // namespace cairn::s3
