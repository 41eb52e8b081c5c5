// One piece of a copy of the metadata (docs/reference/formats.md).
//
//   piece = length:2 CopyPieceHeader body        the length is the header's, big-endian
//   body  = zstd(change*), with its checksum     in an open cluster
//         | nonce:12 AES-256-GCM(that) tag:16    key = SHA-256("cairn copy " cluster key " " copy id);
//                                                associated data = the header
//
// Thread-safety: pure functions.
#pragma once

#include <string>
#include <string_view>

#include "common/status.h"
#include "proto/cairn/recovery.pb.h"

namespace cairn::master {

// What the cluster key is called in headers. Both are empty in an open cluster.
std::string CopyKeyId(const std::string& cluster_key);

Result<std::string> CompressChanges(std::string_view changes);
Result<std::string> ExpandChanges(std::string_view compressed);

// `label` is the encoded `header`.
Result<std::string> SealPiece(const proto::CopyPieceHeader& header, const std::string& label,
                              std::string_view compressed, const std::string& cluster_key);

struct PieceParts {
  std::string label;
  proto::CopyPieceHeader header;  // not authenticated yet
  std::string body;
};
// kCorrupt.
Result<PieceParts> SplitPiece(std::string_view piece);
// The compressed changes. kAccessDenied: it is not under this key, or there is a key and it has none.
// kCorrupt.
Result<std::string> OpenPiece(const PieceParts& piece, const std::string& cluster_key);

}  // namespace cairn::master
