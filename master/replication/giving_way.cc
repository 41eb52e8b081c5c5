#include "master/replication/giving_way.h"

#include "master/state/chunk_queries.h"
#include "master/state/records.h"

namespace cairn::master {
namespace {

// Entries are numbered, and removed servers stay on record, so this never becomes true again.
bool WasNeverUsed(const MetaStore& store) {
  const auto reader = store.Latest();
  const auto root = LoadInode(*reader, kRootInode);
  return (!root.ok() || root->last_entry() == 0) && AllServers(*reader).empty() && reader->status().ok();
}

std::string OwnKeyId(const LogClient& client) {
  return client.options().key_id ? client.options().key_id() : "";
}

}  // namespace

Status ClaimLog(LogClient& client, const StoreFacts& store, const LogState& state) {
  proto::LogClaim claim;
  claim.set_key_id(OwnKeyId(client));
  if (claim.key_id().empty() || !state.exists() || (store.position.log_id() != 0 && !store.founding))
    return Status::Ok();
  claim.set_log_id(state.head->end().log_id());
  claim.set_cluster(store.cluster.ToString());
  if (store.left_log) claim.mutable_previous()->ParseFromString(*store.left_log);
  const std::string key = client.keys().Claim();
  const std::string value = claim.SerializeAsString();
  // Written only once, so that a master with a wrong --etcd-prefix does not fill another cluster's etcd.
  CAIRN_ASSIGN_OR_RETURN(const KvReply present, client.Txn({.compares = {{key, value}}}));
  if (present.succeeded) return Status::Ok();
  return client.Txn({.puts = {{key, value}}}).status();
}

std::optional<proto::LogClaim> ClaimToHonour(LogClient& client, const MetaStore& store, uint64_t log_id) {
  const std::string key_id = OwnKeyId(client);
  if (key_id.empty() || (client.Holds(LogRule::kOnlyUnusedGivesWay) && !WasNeverUsed(store)))
    return std::nullopt;
  const auto reply = client.Txn({.reads = {SingleKey(client.keys().Claim())}});
  proto::LogClaim claim;
  if (!reply.ok() || !reply->succeeded || reply->reads[0].empty() ||
      !claim.ParseFromString(reply->reads[0][0].value) || claim.log_id() != log_id ||
      claim.key_id() != key_id)
    return std::nullopt;
  return claim;
}

Status GiveWay(LogClient& client, const LogState& state, const proto::LogClaim& claim) {
  Uuid claimant;
  if (!Uuid::Parse(claim.cluster(), &claimant))
    return {StatusCode::kCorrupt, "a claim in etcd names no cluster"};
  return client.Close(state, claimant, claim.previous(), state.identity->cluster()).status();
}

bool HasGivenWay(const MetaStore& store, const LogState& state) {
  return state.identity->gave_way() == store.cluster().ToString() && WasNeverUsed(store);
}

}  // namespace cairn::master
