#include "master/replication/log_client.h"

namespace cairn::master {
namespace {

template <typename Message>
Status ParseEtcdValue(KvPair& pair, EtcdValue<Message>* out) {
  if (!out->value.ParseFromString(pair.value))
    return {StatusCode::kCorrupt,
            "the key " + pair.key + " in etcd was not written by a master; check --etcd and --etcd-prefix"};
  out->bytes = std::move(pair.value);
  return Status::Ok();
}

KvTxn IfLogUnchanged(const LogKeys& keys, const LogState& seen) {
  return {.compares = {{keys.Identity(), seen.identity.bytes}, {keys.Head(), seen.head.bytes}}};
}

}  // namespace

Result<KvReply> LogClient::Txn(const KvTxn& txn) {
  ++counters_.etcd_requests;
  Result<KvReply> reply = kv_.Txn(txn, options_.attempt_ns);
  if (reply.ok()) {
    if (reply->reads.size() != (reply->succeeded ? txn.reads : txn.else_reads).size())
      return Status(StatusCode::kUnavailable, "etcd's reply does not match the request");
    revision_ = reply->revision;
    return reply;
  }
  ++counters_.etcd_errors;
  switch (reply.code()) {
    case StatusCode::kNoSpace:
      out_of_space_ = true;
      return reply.status().WithContext("etcd is full (raise its --quota-backend-bytes if this persists)");
    case StatusCode::kTimeout:
    case StatusCode::kUnavailable:
      return reply.status().WithContext("no etcd quorum");
    default:
      return reply;
  }
}

Result<LogState> LogClient::Read() {
  const KvTxn txn{.reads = {SingleKey(keys_.Identity()), SingleKey(keys_.Term()), SingleKey(keys_.Head()),
                            keys_.Members()}};
  CAIRN_ASSIGN_OR_RETURN(KvReply reply, Txn(txn));
  if (!reply.succeeded) return Status(StatusCode::kUnavailable, "etcd refused a read without conditions");
  LogState state;
  for (KvPair& pair : reply.reads[0]) CAIRN_RETURN_IF_ERROR(ParseEtcdValue(pair, &state.identity));
  for (KvPair& pair : reply.reads[1]) CAIRN_RETURN_IF_ERROR(ParseEtcdValue(pair, &state.term));
  for (KvPair& pair : reply.reads[2]) CAIRN_RETURN_IF_ERROR(ParseEtcdValue(pair, &state.head));
  if (state.exists() && state.head->end().log_id() == 0)
    return Status(StatusCode::kCorrupt,
                  "the key " + keys_.Head() + " in etcd names no log; check --etcd and --etcd-prefix");
  const size_t name_offset = keys_.Members().begin.size();
  for (KvPair& pair : reply.reads[3]) {
    // A damaged record must not stop elections. It counts as a master that is down, and can be removed.
    auto& member = state.members.emplace_back();
    if (!member.value.ParseFromString(pair.value)) member.value.Clear();
    member.value.set_name(pair.key.erase(0, name_offset));
    member.bytes = std::move(pair.value);
  }
  return state;
}

Result<bool> LogClient::Found(const LogState& seen, const proto::LogIdentity& identity,
                              const proto::LogPosition& start) {
  proto::LogHead head;
  *head.mutable_end() = start;
  KvTxn txn = IfLogUnchanged(keys_, seen);
  txn.deletes = {SingleKey(keys_.Term()), keys_.Records(0)};
  txn.puts = {{keys_.Identity(), identity.SerializeAsString()}, {keys_.Head(), head.SerializeAsString()}};
  CAIRN_ASSIGN_OR_RETURN(const KvReply reply, Txn(txn));
  return reply.succeeded;
}

Result<bool> LogClient::Close(const LogState& seen, Uuid cluster, const proto::LogPosition& end,
                              const std::string& gave_way) {
  proto::LogIdentity identity;
  identity.set_cluster(cluster.ToString());
  identity.set_closed(true);
  identity.set_gave_way(gave_way);
  *identity.mutable_previous() = end;
  KvTxn txn = IfLogUnchanged(keys_, seen);
  txn.deletes = {SingleKey(keys_.Head()), SingleKey(keys_.Term()), keys_.Records(0), keys_.Members(),
                 SingleKey(keys_.Claim())};
  txn.puts = {{keys_.Identity(), identity.SerializeAsString()}};
  CAIRN_ASSIGN_OR_RETURN(const KvReply reply, Txn(txn));
  return reply.succeeded;
}

}  // namespace cairn::master
