#include "master/seed/migration.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <chrono>
#include <memory>
#include <thread>

#include "master/log/local_log.h"
#include "master/replication/admission.h"
#include "master/replication/batch_codec.h"
#include "master/replication/follower.h"
#include "master/replication/log_client.h"
#include "master/replication/log_position.h"
#include "master/replication/succession.h"
#include "master/replication/witness.h"
#include "master/restore.h"
#include "master/state/chunk_queries.h"
#include "master/state/state_machine.h"
#include "master/store/feature_level.h"
#include "master/store/rocksdb_store.h"
#include "master/store/shared_keys.h"
#include "master/tails/tail_file.h"

namespace cairn::master {
namespace {

struct StoppedStore {
  std::unique_ptr<MetaStore> store;
  bool replicated = false;
  proto::LogPosition position;  // in the log that it follows, or else in the one that it left
  bool leaving = false;         // an earlier LeaveLog at this position was interrupted
  bool out_of_date = false;     // a chunkserver has seen changes that it lacks

  Status Refresh() {
    const auto reader = store->Latest();
    const std::string left = reader->Get(Family::kMeta, kLeftLogKey).value_or("");
    CAIRN_ASSIGN_OR_RETURN(position, ReadLogPosition(*reader));
    replicated = position.log_id() != 0;
    out_of_date = reader->Get(Family::kMeta, kHistoryConflictKey).has_value();
    leaving = replicated && left == position.SerializeAsString();
    if (!replicated && !position.ParseFromString(left)) position.Clear();
    return Status::Ok();
  }
};

Result<StoppedStore> OpenStoppedStore(const std::string& directory) {
  StoppedStore own;
  CAIRN_ASSIGN_OR_RETURN(own.store, OpenRocksdbStore({.directory = directory, .create_if_missing = false}));
  CAIRN_RETURN_IF_ERROR(own.Refresh());
  if (IsInitialized(*own.store->Latest())) return own;
  return Status(
      StatusCode::kFailedPrecondition,
      directory + " holds no file system, because it never copied the metadata: use another master");
}

Status CommitDurably(MetaStore* store, MetaTxn* txn) {
  CAIRN_RETURN_IF_ERROR(store->Commit(txn));
  return store->SyncLog();
}

ReplicationOptions OfflineOptions(const std::string& prefix) {
  ReplicationOptions options;
  options.prefix = prefix;
  options.attempt_ns = 3 * kNanosPerSecond;
  return options;
}

Status StillLeads(const LogState& state) {
  return {StatusCode::kBusy, fmt::format("{} at {} still leads: stop all masters first", state.term->leader(),
                                         state.term->address())};
}

Status ChangedMeanwhile() {
  return {StatusCode::kBusy, "the log in etcd changed meanwhile: stop all masters and repeat this command"};
}

std::string HowToClear(const LogClient& client) {
  return "`etcdctl del --prefix " + client.keys().prefix() + "`";
}

// Each attempt goes to another member of etcd.
Result<LogState> ReadFromAnyMember(LogClient& client) {
  constexpr int kAttempts = 5;
  for (int attempt = 1;; ++attempt) {
    Result<LogState> state = client.Read();
    if (state.ok() || attempt == kAttempts) return state;
    std::this_thread::sleep_for(std::chrono::milliseconds(200));
  }
}

// Waits out the last leader's window as a candidate does, so that it is silent once the log is closed.
Result<LogState> AwaitSilentLeader(LogClient& client, const LogState& state) {
  if (!state.exists()) return state;
  // After a resignation there is no window, but a running standby needs a moment to take over.
  constexpr int64_t kPollNanos = 100 * kNanosPerMilli;
  const ReplicationOptions& options = client.options();
  const int64_t window_ns = state.term->window_ms() * kNanosPerMilli * (100 + options.drift_percent) / 100;
  const int64_t wait_ns = options.head_start_ns + kPollNanos + (state.head->resigned() ? 0 : window_ns);
  for (int64_t waited_ns = 0; waited_ns < wait_ns; waited_ns += kPollNanos) {
    std::this_thread::sleep_for(std::chrono::nanoseconds(kPollNanos));
    CAIRN_ASSIGN_OR_RETURN(const LogState now, ReadFromAnyMember(client));
    if (now.head.bytes != state.head.bytes) return now.term.bytes ? StillLeads(now) : ChangedMeanwhile();
  }
  return state;
}

Result<LogState> ReadIdleLog(LogClient& client, Uuid cluster) {
  CAIRN_ASSIGN_OR_RETURN(LogState state, ReadFromAnyMember(client));
  if (state.identity.bytes && state.identity->cluster() != cluster.ToString()) {
    return Status(StatusCode::kWrongCluster,
                  fmt::format("the log in etcd belongs to cluster {}, this store to {}: check --etcd and "
                              "--etcd-prefix. If an empty master founded that cluster by mistake, stop it, "
                              "empty its directory and run {}",
                              state.identity->cluster(), cluster.ToString(), HowToClear(client)));
  }
  return AwaitSilentLeader(client, state);
}

// Errors: those of Follower::Advance.
Status ApplyRestOfLog(LogClient& client, const proto::LogPosition& end, StoppedStore& own) {
  Follower follower(&client, own.store.get());
  Result<bool> reached = false;
  while (reached.ok() && !*reached) reached = follower.Advance(end);
  CAIRN_RETURN_IF_ERROR(own.store->SyncLog());
  CAIRN_RETURN_IF_ERROR(own.Refresh());
  return reached.status();
}

std::string CannotCatchUp(const LogState& state, const StoppedStore& own) {
  return fmt::format(
      "this store is stale: it ends at sequence {} of {}, and the batches between were "
      "trimmed. Run this on {}, which led last",
      own.position.sequence(), state.head->end().sequence(), state.term->leader());
}

// Whether the cluster has gone on from another store that had at least as much.
bool IsSuperseded(const LogState& state, const proto::LogPosition& position) {
  const proto::LogPosition& previous = state.identity->previous();
  return previous.log_id() == position.log_id() && position.sequence() <= previous.sequence();
}

Status CloseLogAtItsEnd(LogClient& client, const LogState& state, StoppedStore& own) {
  if (IsSuperseded(state, own.position)) {
    return {StatusCode::kFailedPrecondition,
            "this store is stale: its log was closed, and the cluster went on from another master's store"};
  }
  if (state.head->end().log_id() != own.position.log_id()) {
    return {StatusCode::kFailedPrecondition,
            "etcd does not hold this store's log, so the store may be stale: check --etcd and --etcd-prefix, "
            "or use --recover-etcd if the log is lost"};
  }
  if (const proto::LogMember* ahead = MemberAheadOfLog(state)) {
    return {StatusCode::kFailedPrecondition, "etcd went back in time: the store of " + ahead->name() +
                                                 " is ahead of it. Use --recover-etcd there"};
  }
  const Status applied = ApplyRestOfLog(client, state.head->end(), own);
  if (applied.code() == StatusCode::kSequenceGap)
    return {StatusCode::kFailedPrecondition, CannotCatchUp(state, own)};
  CAIRN_RETURN_IF_ERROR(applied);
  if (own.position.ahead_bytes() != 0)
    return {StatusCode::kFailedPrecondition, "this store is ahead of etcd's log. Use --recover-etcd"};
  // The note tells this store from equal ones if the command has to be repeated.
  MetaTxn txn(own.store->Latest());
  txn.Put(Family::kMeta, kLeftLogKey, own.position.SerializeAsString());
  CAIRN_RETURN_IF_ERROR(CommitDurably(own.store.get(), &txn));
  CAIRN_ASSIGN_OR_RETURN(const bool closed, client.Close(state, own.store->cluster(), own.position));
  if (closed) return Status::Ok();
  txn.Delete(Family::kMeta, kLeftLogKey);
  CAIRN_RETURN_IF_ERROR(CommitDurably(own.store.get(), &txn));
  return ChangedMeanwhile();
}

// Applies what etcd still has for this store.
Status SalvageLog(LogClient& client, const LogState& state, StoppedStore& own) {
  if (state.head->end().log_id() != own.position.log_id()) return Status::Ok();
  Status applied = ApplyRestOfLog(client, state.head->end(), own);
  if (applied.code() == StatusCode::kFailedPrecondition) return Status::Ok();  // etcd is the older one
  if (applied.code() != StatusCode::kSequenceGap) return applied;
  return {StatusCode::kFailedPrecondition, CannotCatchUp(state, own) +
                                               ". If all newer stores are lost or marked out of date, run " +
                                               HowToClear(client) + " and repeat this command"};
}

// Whatever its state: any pieces that continue the store are changes that followed.
Status ApplyTail(const std::string& store_directory, StoppedStore& own) {
  TailFile file(store_directory);
  const Witness::Pieces pieces = Witness(&file).After(own.position, own.position.ahead_epoch());
  if (pieces.data.empty()) return Status::Ok();
  MetaTxn txn(own.store->Latest());
  CAIRN_RETURN_IF_ERROR(DecodeBatch(pieces.data, &txn));
  SetAhead(&own.position, own.position.ahead_bytes() + pieces.data.size(), pieces.epoch);
  SetLogPosition(&txn, own.position);
  return CommitDurably(own.store.get(), &txn);
}

// For a leader that did not resign. Returns the state afterwards.
Result<LogState> AppendTail(const LogClient& reader, KvService* kv, const std::string& store_directory,
                            const LogState& state, const StoppedStore& own) {
  const bool follows =
      state.head->end().log_id() == own.position.log_id() && !IsAheadOfLog(own.position, state.head.value);
  if (state.head->witnesses().empty() || !follows || MemberAheadOfLog(state) != nullptr) return state;
  TailFile file(store_directory);
  Witness witness(&file);
  ReplicationOptions options = reader.options();
  options.witness = &witness;
  LogClient client(kv, options);
  CAIRN_RETURN_IF_ERROR(EndTermFromTail(client, state, own.position));
  CAIRN_ASSIGN_OR_RETURN(LogState after, ReadFromAnyMember(client));
  if (!after.head->resigned()) return ChangedMeanwhile();
  return after;
}

// Masters report their positions even to an etcd that has lost the log.
Status CheckNoStoreIsNewer(const LogClient& client, const LogState& state, const proto::LogPosition& own) {
  std::string newest;
  uint64_t sequence = own.sequence();
  // What this store could not apply of etcd's log is another history, however long.
  if (state.head->end().log_id() == own.log_id()) sequence = std::max(sequence, state.head->end().sequence());
  for (const auto& member : state.members) {
    if (member->durable().log_id() != own.log_id() || member->durable().sequence() <= sequence) continue;
    newest = member->name();
    sequence = member->durable().sequence();
  }
  if (newest.empty()) return Status::Ok();
  return {
      StatusCode::kFailedPrecondition,
      fmt::format("this store is stale: it ends at sequence {}, and {} reported {}. Run this there. If all "
                  "newer stores are lost or marked out of date, run {} and repeat this command",
                  own.sequence(), newest, sequence, HowToClear(client))};
}

}  // namespace

Status CheckMayServeAlone(const MetaStore& store) {
  const auto reader = store.Latest();
  if (!IsReplicated(*reader)) return reader->status();
  return {StatusCode::kWrongCluster,
          "this store belongs to one of several masters and cannot be served alone: start with --etcd. To go "
          "back to one master, stop all of them and run `cairn-master --data DIR --etcd ... --leave-etcd`"};
}

Status PrepareMigration(MetaStore* store, const std::string& boot_id, const std::string& mount_id) {
  MetaTxn txn(store->Latest());
  if (IsReplicated(txn) || !IsInitialized(txn)) return txn.status();
  if (FeatureLevel(txn) < kReplicatedFeatureLevel) {
    return {
        StatusCode::kVersionMismatch,
        fmt::format("several masters need feature level {}, and this cluster has {}: start without --etcd, "
                    "upgrade all servers and run `cairn feature-level raise`",
                    kReplicatedFeatureLevel, FeatureLevel(txn))};
  }
  // A boot id means nothing on the other masters' machines, so the verdict replaces it.
  LocalLog log(store, {.boot_id = boot_id, .mount_id = mount_id});
  log.BeginTerm(&txn);
  txn.Put(Family::kMeta, kTailBootKey, log.tail_may_be_missing() ? kRestored : kStoppedWhole);
  txn.Delete(Family::kMeta, kTailMountKey);
  return CommitDurably(store, &txn);
}

Status ApplyTail(const std::string& store_directory) {
  if (TailFile(store_directory).Id() == 0) return Status::Ok();
  CAIRN_ASSIGN_OR_RETURN(StoppedStore own, OpenStoppedStore(store_directory));
  return own.replicated ? ApplyTail(store_directory, own) : Status::Ok();
}

Result<std::string> DescribeStore(const std::string& store_directory) {
  CAIRN_ASSIGN_OR_RETURN(const StoppedStore own, OpenStoppedStore(store_directory));
  const auto reader = own.store->Latest();
  const std::string log =
      own.replicated ? fmt::format("{:016x}\nsequence  {}", own.position.log_id(), own.position.sequence())
                     : "none (a single master's store)";
  // Every term reserves epochs and every recovery jumps ahead, so their limit orders stores of different
  // logs.
  std::string report = fmt::format("cluster   {}\nepochs    {}\nlog       {}",
                                   own.store->cluster().ToString(), ReservedIds(*reader).epochs_below(), log);
  TailFile file(store_directory);
  if (const uint64_t bytes = own.position.ahead_bytes() +
                             Witness(&file).After(own.position, own.position.ahead_epoch()).data.size();
      own.replicated && bytes != 0)
    report += fmt::format("\ntail      {} bytes of further changes", bytes);
  if (own.out_of_date)
    report += "\nwarning   out of date, whatever its numbers: a chunkserver has seen changes that it lacks";
  if (!own.replicated && own.position.log_id() != 0) {
    report += fmt::format(
        "\nleft      log {:016x} at sequence {}; unless it has served since, compare by these, not by epochs",
        own.position.log_id(), own.position.sequence());
  }
  CAIRN_RETURN_IF_ERROR(reader->status());
  return report;
}

Result<std::string> LeaveLog(const std::string& store_directory, KvService* kv, const std::string& prefix) {
  CAIRN_ASSIGN_OR_RETURN(StoppedStore own, OpenStoppedStore(store_directory));
  LogClient client(kv, OfflineOptions(prefix));
  CAIRN_ASSIGN_OR_RETURN(LogState state, ReadIdleLog(client, own.store->cluster()));
  if (!own.replicated) {
    if (!state.exists()) return std::string("This is a single master's store already.");
    return Status(StatusCode::kFailedPrecondition,
                  "this store does not follow the log in etcd: run this on a master that does");
  }
  CAIRN_ASSIGN_OR_RETURN(state, AppendTail(client, kv, store_directory, state, own));
  const bool closed_before =
      own.leaving && state.identity->closed() &&
      state.identity->previous().SerializeAsString() == own.position.SerializeAsString();
  if (!closed_before) CAIRN_RETURN_IF_ERROR(CloseLogAtItsEnd(client, state, own));
  MetaTxn txn(own.store->Latest());
  DetachFromLog(&txn);
  if (txn.Get(Family::kMeta, kTailBootKey) != kRestored) txn.Put(Family::kMeta, kTailBootKey, kStoppedWhole);
  CAIRN_RETURN_IF_ERROR(CommitDurably(own.store.get(), &txn));
  return fmt::format(
      "The log is closed at sequence {}, and this store holds all of it.\n"
      "Start this master without --etcd. The others can no longer lead.",
      own.position.sequence());
}

Result<std::string> AcceptCopiedTails(KvService* kv, const std::string& prefix) {
  LogClient client(kv, OfflineOptions(prefix));
  CAIRN_ASSIGN_OR_RETURN(const LogState state, ReadFromAnyMember(client));
  if (!state.exists())
    return Status(StatusCode::kFailedPrecondition, "etcd holds no log: check --etcd and --etcd-prefix");
  if (state.head->confirmed() == 0) return std::string("Nothing to accept: etcd has every change.");
  const Status silent = AwaitSilentLeader(client, state).status();
  if (silent.code() == StatusCode::kBusy) return std::string("Nothing to accept: a master leads.");
  CAIRN_RETURN_IF_ERROR(silent);
  CAIRN_ASSIGN_OR_RETURN(const auto names, ListCopiedTails(client, state));
  return fmt::format(
      "The copied tails of {} are accepted, and a master takes over in a few seconds.\n"
      "Any change that {} answered after the copying is lost. Never start the originals again.",
      fmt::join(names, ", "), state.term->leader());
}

Result<std::string> RecoverLog(const std::string& store_directory, KvService* kv, const std::string& prefix) {
  CAIRN_ASSIGN_OR_RETURN(StoppedStore own, OpenStoppedStore(store_directory));
  const Uuid cluster = own.store->cluster();
  LogClient client(kv, OfflineOptions(prefix));
  CAIRN_ASSIGN_OR_RETURN(const LogState state, ReadIdleLog(client, cluster));
  std::string report;
  if (own.replicated) {
    if (IsSuperseded(state, own.position)) {
      return Status(
          StatusCode::kFailedPrecondition,
          "the cluster already went on from a store that is at least as new: start that master, then "
          "this one. If that store is lost, run " +
              HowToClear(client) + " and repeat this command");
    }
    CAIRN_RETURN_IF_ERROR(SalvageLog(client, state, own));
    if (own.out_of_date) {
      return Status(
          StatusCode::kFailedPrecondition,
          "this store is out of date: a chunkserver has seen changes that it lacks. Use a store for which "
          "--show-position gives no warning. If none is left, run `cairn-master --data DIR "
          "--accept-rollback --supersede-masters` and repeat this command");
    }
    CAIRN_RETURN_IF_ERROR(CheckNoStoreIsNewer(client, state, own.position));
    CAIRN_RETURN_IF_ERROR(ApplyTail(store_directory, own));
    own.store.reset();
    // Nothing proves that this store is the newest, so it gets the precautions of a restored backup.
    CAIRN_ASSIGN_OR_RETURN(const std::string kept,
                           AcceptRollback(store_directory, {.supersede_masters = true}));
    report =
        fmt::format("Recovered at sequence {}{}; later changes are given up. The old store is kept in {}.\n",
                    own.position.sequence(),
                    own.position.ahead_bytes() == 0 ? "" : " and with the changes of the tail", kept);
  }
  CAIRN_ASSIGN_OR_RETURN(const bool closed, client.Close(state, cluster, own.position));
  if (!closed) return ChangedMeanwhile();
  const proto::LogPosition& earlier = state.identity->previous();
  if (state.identity->closed() && earlier.SerializeAsString() != own.position.SerializeAsString()) {
    report += fmt::format(
        "This store replaces the one chosen earlier, at sequence {}. If another master has that "
        "one, move its DATA/meta aside, to DATA/meta.old.\n",
        earlier.sequence());
  }
  return report + "etcd is ready for a new log. Start all masters, then see `cairn master changes`.";
}

}  // namespace cairn::master
