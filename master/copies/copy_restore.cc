#include "master/copies/copy_restore.h"

#include <fmt/format.h>

#include <algorithm>

#include "common/features.h"
#include "master/access/seal.h"
#include "master/copies/change_journal.h"
#include "master/copies/piece_format.h"
#include "master/store/change_codec.h"

namespace cairn::master {
namespace {

// Takes pieces only in the order in which they were written.
class PieceChain {
 public:
  explicit PieceChain(const std::string& cluster_key) : cluster_key_(cluster_key) {}

  // The compressed changes.
  Result<std::string> Open(const PieceParts& piece) {
    CAIRN_ASSIGN_OR_RETURN(std::string compressed, OpenPiece(piece, cluster_key_));
    if (piece.header.previous() != std::exchange(previous_, RawSha256(piece.label)))
      return Status(StatusCode::kCorrupt, "a piece is missing or out of order");
    if (piece.header.feature_level() > kMaxFeatureLevel) {
      return Status(
          StatusCode::kVersionMismatch,
          fmt::format("it needs a release that knows feature level {}", piece.header.feature_level()));
    }
    return compressed;
  }

 private:
  const std::string& cluster_key_;
  std::string previous_;
};

Result<std::string> ChangesWithPrefixes(std::string_view changes, const std::vector<std::string>& prefixes) {
  std::string kept;
  while (!changes.empty()) {
    CAIRN_ASSIGN_OR_RETURN(const EncodedChange change, TakeChange(&changes));
    const auto matches = [&change](const std::string& prefix) { return change.key.starts_with(prefix); };
    if (change.family == Family::kMeta && std::ranges::any_of(prefixes, matches)) AppendChange(change, &kept);
  }
  return kept;
}

}  // namespace

CheckedCopy CheckCopy(const NextPiece& next, const std::string& cluster_key) {
  CheckedCopy checked;
  PieceChain chain(cluster_key);
  for (uint64_t pieces = 1; checked.stopped.ok(); ++pieces) {
    const Result<std::string> bytes = next();
    if (bytes.code() == StatusCode::kNotFound) break;
    const Result<PieceParts> piece = bytes.ok() ? SplitPiece(*bytes) : bytes.status();
    if (piece.ok() && pieces == 1) checked.first = piece->header;
    checked.stopped = piece.ok() ? chain.Open(*piece).status() : piece.status();
    if (!checked.stopped.ok() || !piece->header.whole()) continue;
    checked.whole = piece->header;
    checked.pieces = pieces;
  }
  // What a newer release added is not lost, so an older state is not the best that there is.
  if (checked.stopped.code() == StatusCode::kVersionMismatch) checked.whole.reset();
  return checked;
}

Status ApplyCopy(const NextPiece& next, const std::string& cluster_key, const CheckedCopy& checked,
                 MetaStore* store, const std::vector<std::string>& prefixes) {
  if (!checked.whole) return {StatusCode::kFailedPrecondition, "the copy is not complete"};
  PieceChain chain(cluster_key);
  MetaTxn txn(store->Latest());
  for (uint64_t pieces = 1; pieces <= checked.pieces; ++pieces) {
    CAIRN_ASSIGN_OR_RETURN(const std::string bytes, next());
    CAIRN_ASSIGN_OR_RETURN(const PieceParts piece, SplitPiece(bytes));
    CAIRN_ASSIGN_OR_RETURN(const std::string compressed, chain.Open(piece));
    CAIRN_ASSIGN_OR_RETURN(std::string changes, ExpandChanges(compressed));
    if (!prefixes.empty()) {
      CAIRN_ASSIGN_OR_RETURN(changes, ChangesWithPrefixes(changes, prefixes));
    }
    CAIRN_RETURN_IF_ERROR(DecodeBatch(changes, &txn));
    if (pieces == checked.pieces) {
      if (piece.header.SerializeAsString() != checked.whole->SerializeAsString())
        return {StatusCode::kBusy, "the copy changed while it was read: stop its chunkserver"};
      proto::CopyHistory history;
      history.set_history(piece.header.history());
      SaveCopyHistory(&txn, history);
    }
    CAIRN_RETURN_IF_ERROR(store->Commit(&txn));
  }
  return Status::Ok();
}

}  // namespace cairn::master
