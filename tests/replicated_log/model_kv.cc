#include "tests/replicated_log/model_kv.h"

#include <algorithm>
#include <set>
#include <utility>

namespace cairn::master {
namespace {

uint64_t StoredBytes(const KvPair& pair) { return pair.key.size() + pair.value.size() + 64; }

bool RangeHas(const KvRange& range, const std::string& key) {
  return range.end.empty() ? key == range.begin : key >= range.begin && key < range.end;
}

Status NoEtcdLeader() { return {StatusCode::kUnavailable, "etcd has no leader"}; }

}  // namespace

std::vector<KvPair> ModelKv::Read(const KvRange& range) const {
  std::vector<KvPair> pairs;
  for (auto it = contents_.lower_bound(range.begin); it != contents_.end() && RangeHas(range, it->first);
       ++it) {
    pairs.push_back({it->first, it->second});
    if (pairs.size() == range.limit) break;
  }
  return pairs;
}

Status ModelKv::Admit(const KvTxn& txn) {
  if (std::max({txn.compares.size(), txn.deletes.size() + txn.puts.size() + txn.reads.size(),
                txn.else_reads.size()}) > limits_.operations)
    return {StatusCode::kInvalidArgument, "too many operations in one transaction"};
  uint64_t put_bytes = 0;
  std::set<std::string> keys;
  for (const KvPair& put : txn.puts) {
    put_bytes += StoredBytes(put);
    const auto covers = [&](const KvRange& range) { return RangeHas(range, put.key); };
    if (!keys.insert(put.key).second || std::ranges::any_of(txn.deletes, covers))
      return {StatusCode::kInvalidArgument, "a transaction changes " + put.key + " twice"};
  }
  uint64_t request_bytes = put_bytes;
  for (const KvCompare& compare : txn.compares)
    request_bytes += compare.key.size() + (compare.value ? compare.value->size() : 0);
  if (request_bytes > limits_.request_bytes)
    return {StatusCode::kInvalidArgument, "the request is too large"};
  // As in etcd 3.4, a file above the quota fails every transaction, and the alarm fails those that put.
  const bool over_quota = database_bytes_ + put_bytes >= limits_.quota_bytes;
  alarm_ |= over_quota;
  if (over_quota || (alarm_ && put_bytes > 0))
    return {StatusCode::kNoSpace, "the database exceeds its quota"};
  return Status::Ok();
}

void ModelKv::Write(const KvTxn& txn) {
  const int64_t next = revision_ + 1;
  const auto retire = [&](const KvRange& range) {
    for (const KvPair& old : Read(range)) {
      obsolete_bytes_[next] += StoredBytes(old);
      contents_.erase(old.key);
      revision_ = next;
    }
  };
  for (const KvRange& range : txn.deletes) retire({range.begin, range.end});
  for (const KvPair& put : txn.puts) {
    retire({put.key, ""});
    contents_[put.key] = put.value;
    used_bytes_ += StoredBytes(put);
    revision_ = next;
  }
  database_bytes_ = std::max(database_bytes_, used_bytes_);
}

Result<KvReply> ModelKv::Txn(const KvTxn& txn, int64_t /*timeout_ns*/) {
  CAIRN_RETURN_IF_ERROR(Admit(txn));
  KvReply reply;
  reply.succeeded = std::ranges::all_of(txn.compares, [&](const KvCompare& compare) {
    const auto it = contents_.find(compare.key);
    return it == contents_.end() ? !compare.value : compare.value == it->second;
  });
  if (reply.succeeded) Write(txn);
  for (const KvRange& range : reply.succeeded ? txn.reads : txn.else_reads)
    reply.reads.push_back(Read(range));
  reply.revision = revision_;
  return reply;
}

Status ModelKv::Compact(int64_t revision, int64_t /*timeout_ns*/) {
  if (revision > revision_) return {StatusCode::kInvalidArgument, "the revision is in the future"};
  const auto end = obsolete_bytes_.upper_bound(revision == 0 ? revision_ : revision);
  for (auto it = obsolete_bytes_.begin(); it != end; it = obsolete_bytes_.erase(it))
    used_bytes_ -= it->second;
  return Status::Ok();
}

Status ModelKv::ReclaimSpace(int64_t /*timeout_ns*/) {
  database_bytes_ = used_bytes_;
  alarm_ = false;
  return Status::Ok();
}

std::vector<KvMemberStatus> ModelKv::Members(int64_t /*timeout_ns*/) {
  KvMemberStatus member{.endpoint = "model",
                        .leads = true,
                        .has_leader = true,
                        .database_bytes = database_bytes_,
                        .used_bytes = used_bytes_};
  if (alarm_) member.alarms.emplace_back("NOSPACE");
  return {member};
}

Result<KvReply> FaultyKv::Txn(const KvTxn& txn, int64_t timeout_ns) {
  const KvFault chosen = fault ? fault(txn) : KvFault::kNone;
  if (chosen == KvFault::kNoQuorum) return NoEtcdLeader();
  if (chosen == KvFault::kLateExecution) late.push_back(txn);
  if (chosen == KvFault::kNone || chosen == KvFault::kLostReply) {
    Result<KvReply> reply = target->Txn(txn, timeout_ns);
    if (before_next_reply) std::exchange(before_next_reply, nullptr)();
    if (chosen == KvFault::kNone) return reply;
  }
  wait(timeout_ns);
  return Status(StatusCode::kTimeout, "etcd did not answer");
}

Status FaultyKv::Compact(int64_t revision, int64_t timeout_ns) {
  return fault && fault({}) != KvFault::kNone ? NoEtcdLeader() : target->Compact(revision, timeout_ns);
}

Status FaultyKv::ReclaimSpace(int64_t timeout_ns) {
  return fault && fault({}) != KvFault::kNone ? NoEtcdLeader() : target->ReclaimSpace(timeout_ns);
}

void FaultyKv::DeliverLate() {
  for (const KvTxn& txn : std::exchange(late, {})) (void)target->Txn(txn, 0);
}

}  // namespace cairn::master
