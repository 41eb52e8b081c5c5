#include "master/replication/follower.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "master/replication/batch_codec.h"
#include "master/replication/log_position.h"
#include "master/store/shared_keys.h"

namespace cairn::master {
namespace {

constexpr uint64_t kMaxPageRecords = 2048;

Status MissingBatch(uint64_t sequence) {
  return {StatusCode::kSequenceGap,
          fmt::format("etcd no longer holds batch {}, which this store needs next", sequence)};
}

Status DifferentBatch(uint64_t sequence) {
  return {StatusCode::kFailedPrecondition,
          fmt::format("the checksums of this store and of etcd's log differ at batch {}", sequence)};
}

}  // namespace

Result<bool> Follower::Advance(const proto::LogPosition& end) {
  MetaTxn txn(store_.Latest());
  CAIRN_ASSIGN_OR_RETURN(proto::LogPosition at, ReadLogPosition(txn));
  if (at.log_id() != end.log_id())
    return Status(StatusCode::kFailedPrecondition, "etcd holds another log than this store");
  if (const uint64_t start = at.sequence(); start < end.sequence()) {
    if (std::string base = at.SerializeAsString(); base != partial_.base)
      partial_ = {.base = std::move(base)};
    CAIRN_ASSIGN_OR_RETURN(const std::vector<KvPair> page, ReadPage(at, end));
    Status taken = page.empty() ? MissingBatch(start + 1) : Status::Ok();
    for (const KvPair& pair : page) {
      taken = Take(pair, &at, &txn);
      if (!taken.ok() || SetsDigestMark(txn)) break;
    }
    partial_.base = taken.ok() ? at.SerializeAsString() : "";
    if (at.sequence() > start) {
      SetLogPosition(&txn, at);
      CAIRN_RETURN_IF_ERROR(store_.Commit(&txn));
    }
    CAIRN_RETURN_IF_ERROR(taken);
    if (at.sequence() < end.sequence()) return false;
  }
  CAIRN_RETURN_IF_ERROR(CheckEnd(at, end));
  return true;
}

Result<std::vector<KvPair>> Follower::ReadPage(const proto::LogPosition& at, const proto::LogPosition& end) {
  const ReplicationOptions& options = client_.options();
  // etcd limits a reply by keys, not by bytes. A smaller page after a failure gets through a slow link.
  const uint64_t page_bytes = last_read_failed_ ? options.page_bytes / 16 : options.page_bytes;
  const uint64_t limit = end.bytes() - at.bytes() <= page_bytes
                             ? kMaxPageRecords
                             : std::clamp<uint64_t>(page_bytes / options.part_bytes, 1, kMaxPageRecords);
  // Parts beyond the end are not committed. The range is narrow because etcd walks all of it despite the
  // limit.
  const uint64_t last = std::min(end.sequence(), at.sequence() + limit);
  const KvRange range{client_.keys().Record(at.sequence() + 1, partial_.parts),
                      client_.keys().Record(last + 1, 0), static_cast<uint32_t>(limit)};
  Result<KvReply> reply = client_.Txn({.reads = {range}});
  last_read_failed_ = !reply.ok() || !reply->succeeded;
  if (last_read_failed_) return Status(StatusCode::kUnavailable, reply.status().message());
  return std::move(reply->reads[0]);
}

Status Follower::Take(const KvPair& pair, proto::LogPosition* at, MetaTxn* txn) {
  const uint64_t sequence = at->sequence() + 1;
  if (pair.key != client_.keys().Record(sequence, partial_.parts) &&
      client_.Holds(LogRule::kGapsAreDetected)) {
    // Trimming removes whole batches from the front, so an earlier key is damage.
    return client_.keys().SequenceOf(pair.key) > sequence ? MissingBatch(sequence) : DifferentBatch(sequence);
  }
  proto::LogRecord record;
  if (!record.ParseFromString(pair.value)) return DifferentBatch(sequence);
  partial_.data += record.data();
  ++partial_.parts;
  if (!record.commit()) return Status::Ok();

  const std::string batch = std::exchange(partial_, {}).data;
  proto::LogPosition after = PositionAfter(*at, record.epoch(), batch);
  if (after.checksum() != record.checksum() && client_.Holds(LogRule::kChainIsChecked))
    return DifferentBatch(sequence);
  if (at->ahead_bytes() != 0 && at->ahead_epoch() != record.epoch()) return DifferentBatch(sequence);
  // Applied again, they would put older values beside the newer ones of a later batch.
  const size_t held = std::min<size_t>(at->ahead_bytes(), batch.size());
  SetAhead(&after, at->ahead_bytes() - held, record.epoch());
  const auto rest =
      std::string_view(batch).substr(client_.Holds(LogRule::kAppliedBytesAreSkipped) ? held : 0);
  if (const Status decoded = DecodeBatch(rest, txn); !decoded.ok()) {
    return {StatusCode::kVersionMismatch,
            fmt::format("batch {} cannot be applied: {}; upgrade this master", sequence, decoded.message())};
  }
  *at = std::move(after);
  return Status::Ok();
}

Status Follower::CheckEnd(const proto::LogPosition& at, const proto::LogPosition& end) const {
  if (!client_.Holds(LogRule::kChainIsChecked)) return Status::Ok();
  if (at.sequence() > end.sequence()) {
    return {StatusCode::kFailedPrecondition,
            fmt::format("this store holds batch {}, which is ahead of etcd's log", at.sequence())};
  }
  return at.checksum() == end.checksum() ? Status::Ok() : DifferentBatch(at.sequence());
}

}  // namespace cairn::master
