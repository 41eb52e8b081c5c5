#include "master/replication/log_trimmer.h"

#include <algorithm>
#include <bit>

#include "common/log.h"
#include "master/replication/trim_policy.h"

namespace cairn::master {
namespace {

constexpr int kMaxTrimsPerRun = 4;  // appends wait in etcd while a range is deleted
constexpr int64_t kReclaimTimeoutNanos = 20 * kNanosPerSecond;

}  // namespace

void LogTrimmer::Run(const LogState& state, const proto::LogPosition& durable) {
  (void)Trim(state, durable, Pressure::kNormal);
  if (clock_.NowNanos() < next_compaction_ns_ || !client_.Holds(LogRule::kHistoryIsCompacted)) return;
  next_compaction_ns_ = clock_.NowNanos() + client_.options().compact_ns;
  // Nobody reads old revisions, so none is kept.
  const Status compacted = client_.kv().Compact(client_.revision(), client_.options().attempt_ns);
  if (compacted.ok()) {
    ++client_.counters().compactions;
    client_.counters().failed_compactions = 0;
  } else if (std::has_single_bit(++client_.counters().failed_compactions)) {
    CAIRN_LOG(Warning, "etcd's history was not compacted: {}", compacted.message());
  }
}

void LogTrimmer::MakeRoom(const proto::LogPosition& durable) {
  if (clock_.NowNanos() < next_reclaim_ns_ || !client_.Holds(LogRule::kHistoryIsCompacted)) return;
  const auto discard_history = [&] {
    CAIRN_RETURN_IF_ERROR(client_.kv().Compact(0, kReclaimTimeoutNanos));
    ++client_.counters().compactions;
    return client_.kv().ReclaimSpace(kReclaimTimeoutNanos);
  };
  Status status = discard_history();
  // Only now: while its file exceeds the quota, etcd refuses even transactions that read or delete.
  if (const Result<LogState> state = client_.Read(); state.ok()) {
    const uint64_t trims = client_.counters().trims;
    (void)Trim(*state, durable, Pressure::kEtcdFull);
    if (client_.counters().trims != trims) status = discard_history();
  }
  CAIRN_LOG(Warning, "etcd is full; compacting and defragmenting it: {}", status.ToString());
  (void)client_.TakeOutOfSpace();
  next_reclaim_ns_ = clock_.NowNanos() + client_.options().compact_ns;
}

Status LogTrimmer::FindStart(const LogState& state) {
  if (term_ == state.term.bytes) return Status::Ok();
  const uint64_t end = state.head->end().sequence();
  KvRange first = client_.keys().Records(0, end + 1);
  first.limit = 1;
  CAIRN_ASSIGN_OR_RETURN(const KvReply reply, client_.Txn({.reads = {first}}));
  if (!reply.succeeded) return {StatusCode::kUnavailable, "etcd refused a read without conditions"};
  trimmed_ = end;
  for (const KvPair& pair : reply.reads[0])
    trimmed_ = std::max<uint64_t>(client_.keys().SequenceOf(pair.key).value_or(1), 1) - 1;
  term_ = state.term.bytes;
  return Status::Ok();
}

Status LogTrimmer::Trim(const LogState& state, const proto::LogPosition& durable, Pressure pressure) {
  if (!state.term.bytes || durable.log_id() != state.head->end().log_id()) return Status::Ok();
  CAIRN_RETURN_IF_ERROR(FindStart(state));
  const ReplicationOptions& options = client_.options();
  TrimFacts facts{.end = state.head->end(),
                  .trimmed = trimmed_,
                  .own_durable = durable.sequence(),
                  .others = members_.All(),
                  .etcd_full = pressure == Pressure::kEtcdFull};
  std::erase_if(facts.others, [&](const MemberView& member) { return member.record.name() == options.name; });
  const uint64_t limit = TrimLimit(facts, options);
  for (int requests = 0; trimmed_ < limit && (requests < kMaxTrimsPerRun || facts.etcd_full); ++requests) {
    const uint64_t last = std::min(limit, trimmed_ + options.trim_batches);
    KvTxn txn{.deletes = {client_.keys().Records(trimmed_ + 1, last + 1)}};
    if (client_.Holds(LogRule::kTrimIsFenced)) txn.compares = {{client_.keys().Term(), state.term.bytes}};
    CAIRN_ASSIGN_OR_RETURN(const KvReply reply, client_.Txn(txn));
    if (!reply.succeeded) break;
    trimmed_ = last;
    ++client_.counters().trims;
  }
  return Status::Ok();
}

}  // namespace cairn::master
