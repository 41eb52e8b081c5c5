// The metadata as clients see it: the live tree, and below each volume's `.snapshots` its snapshots, under
// the numbers of shown_ids.h. The ordinary queries work on it unchanged. Chunk records are not translated.
//
// Thread-safety: as the reader given.
#pragma once

#include "master/store/meta_store.h"

namespace cairn::master {

class ShownReader final : public MetaReader {
 public:
  explicit ShownReader(const MetaReader& stored) : stored_(stored) {}

  std::optional<std::string> Get(Family family, std::string_view key) const override;
  // A scan that begins at a snapshot's inode ends with that inode's keys.
  std::unique_ptr<MetaIterator> Scan(Family family, std::string_view lower,
                                     std::string_view upper) const override;
  Status status() const override { return stored_.status(); }

 private:
  const MetaReader& stored_;
};

}  // namespace cairn::master
