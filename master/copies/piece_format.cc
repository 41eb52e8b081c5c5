#include "master/copies/piece_format.h"

#include <fmt/format.h>
#include <zstd.h>

#include <memory>

#include "master/access/cluster_key.h"
#include "master/access/seal.h"

namespace cairn::master {
namespace {

constexpr size_t kHeaderLengthBytes = 2;
constexpr size_t kMaxExpandedBytes = 256U << 20;

std::string SecretOfCopy(const proto::CopyPieceHeader& header, const std::string& cluster_key) {
  return fmt::format("cairn copy {} {:016x}", cluster_key, header.copy());
}

}  // namespace

std::string CopyKeyId(const std::string& cluster_key) {
  return cluster_key.empty() ? "" : ClusterKeyId(cluster_key);
}

Result<std::string> CompressChanges(std::string_view changes) {
  if (changes.size() > kMaxExpandedBytes)
    return Status(StatusCode::kResourceExhausted, fmt::format("a piece of {} bytes", changes.size()));
  const std::unique_ptr<ZSTD_CCtx, decltype(&ZSTD_freeCCtx)> context(ZSTD_createCCtx(), ZSTD_freeCCtx);
  if (context == nullptr) return Status(StatusCode::kResourceExhausted, "no memory for zstd");
  ZSTD_CCtx_setParameter(context.get(), ZSTD_c_compressionLevel, 1);
  ZSTD_CCtx_setParameter(context.get(), ZSTD_c_checksumFlag, 1);
  std::string out(ZSTD_compressBound(changes.size()), '\0');
  const size_t bytes = ZSTD_compress2(context.get(), out.data(), out.size(), changes.data(), changes.size());
  if (ZSTD_isError(bytes) != 0) return Status(StatusCode::kIoError, ZSTD_getErrorName(bytes));
  out.resize(bytes);
  return out;
}

Result<std::string> ExpandChanges(std::string_view compressed) {
  const Status damaged(StatusCode::kCorrupt, "a piece cannot be decompressed");
  const uint64_t bytes = ZSTD_getFrameContentSize(compressed.data(), compressed.size());
  if (bytes > kMaxExpandedBytes) return damaged;  // as are zstd's errors
  std::string out(bytes, '\0');
  if (ZSTD_decompress(out.data(), out.size(), compressed.data(), compressed.size()) != bytes) return damaged;
  return out;
}

Result<std::string> SealPiece(const proto::CopyPieceHeader& header, const std::string& label,
                              std::string_view compressed, const std::string& cluster_key) {
  std::string piece{static_cast<char>(label.size() >> 8), static_cast<char>(label.size())};
  piece += label;
  if (cluster_key.empty()) return piece.append(compressed);
  CAIRN_ASSIGN_OR_RETURN(const std::string box,
                         SealBytes(SecretOfCopy(header, cluster_key), label, compressed));
  return piece.append(box);
}

Result<PieceParts> SplitPiece(std::string_view piece) {
  const Status damaged(StatusCode::kCorrupt, "a piece has no valid header");
  if (piece.size() < kHeaderLengthBytes) return damaged;
  const size_t length = size_t{static_cast<uint8_t>(piece[0])} << 8 | static_cast<uint8_t>(piece[1]);
  piece.remove_prefix(kHeaderLengthBytes);
  if (length >= piece.size()) return damaged;
  PieceParts parts{.label = std::string(piece.substr(0, length)), .body = std::string(piece.substr(length))};
  if (!parts.header.ParseFromString(parts.label)) return damaged;
  return parts;
}

Result<std::string> OpenPiece(const PieceParts& piece, const std::string& cluster_key) {
  const std::string& key_id = piece.header.key_id();
  if (key_id != CopyKeyId(cluster_key)) {
    return Status(StatusCode::kAccessDenied,
                  cluster_key.empty() ? "it is encrypted, and there is no cluster key"
                  : key_id.empty()    ? "it is an open cluster's, so the cluster key cannot vouch for it"
                                      : "it was encrypted with another cluster key");
  }
  if (cluster_key.empty()) return piece.body;
  auto opened = UnsealBytes(SecretOfCopy(piece.header, cluster_key), piece.label, piece.body);
  if (!opened) return Status(StatusCode::kCorrupt, "a piece was altered");
  return *std::move(opened);
}

}  // namespace cairn::master
