// Checks a copy of the metadata, and fills a store from it. Memory does not grow with the copy.
//
//   CheckCopy finds the last whole piece that is intact  ->  ApplyCopy reads the copy again, up to there
//
// Thread-safety: pure functions.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "master/store/meta_store.h"
#include "proto/cairn/recovery.pb.h"

namespace cairn::master {

// Gives one piece after the other, and kNotFound after the last.
using NextPiece = std::function<Result<std::string>()>;

struct CheckedCopy {
  std::optional<proto::CopyPieceHeader> first;  // if it can be read, whatever the key
  std::optional<proto::CopyPieceHeader> whole;  // the newest state that it gives; null: it is of no use
  uint64_t pieces = 0;                          // up to that one
  Status stopped;                               // why the reading ended before the copy did
};

// `cluster_key` is empty for an open cluster.
CheckedCopy CheckCopy(const NextPiece& next, const std::string& cluster_key);
// `store` is new. It then needs the steps of a restore before it may serve. With `prefixes`, it gets only the
// keys of family kMeta that begin with one of them.
Status ApplyCopy(const NextPiece& next, const std::string& cluster_key, const CheckedCopy& checked,
                 MetaStore* store, const std::vector<std::string>& prefixes = {});

}  // namespace cairn::master
