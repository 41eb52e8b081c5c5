#include "master/replication/succession.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <cstdint>
#include <string>
#include <vector>

#include "common/log.h"
#include "master/replication/log_position.h"
#include "master/replication/witness.h"

namespace cairn::master {
namespace {

// A torn write can look like damage. If every tail has some, the longest ends where a write was under way.
bool LongestOfDamagedTails(const LogState& state, uint64_t own_end) {
  return std::ranges::all_of(state.head->witnesses(), [&](const proto::LogWitness& witness) {
    return std::ranges::any_of(state.members, [&](const auto& member) {
      const proto::TailReport& tail = member->tail();
      return member->name() == witness.name() && tail.id() == witness.tail() && tail.damaged() &&
             (tail.epoch() != state.head->epoch() || tail.end() <= own_end);
    });
  });
}

// The offset up to which the log is known to be committed, from etcd and the masters' reports.
uint64_t ReportedEnd(const LogState& state) {
  const uint64_t log_id = state.head->end().log_id();
  uint64_t end = LogOffset(state.head->end());
  for (const auto& member : state.members) {
    if (member->tail().log_id() == log_id) end = std::max(end, member->tail().offset());
    if (member->applied().log_id() == log_id) end = std::max(end, LogOffset(member->applied()));
  }
  return end;
}

// The witnesses that report the longest copy of a tail, among the copies that are not known to lack anything.
std::vector<const proto::LogMember*> HoldersOfBestCopy(const LogState& state) {
  const proto::LogHead& head = state.head.value;
  std::vector<const proto::LogMember*> holders;
  uint64_t longest = ReportedEnd(state);
  for (const auto& member : state.members) {
    const proto::TailReport& tail = member->tail();
    const uint64_t end = std::max(tail.end(), LogOffset(head.end()));
    const bool replaced = std::ranges::any_of(head.witnesses(), [&](const proto::LogWitness& witness) {
      return witness.name() == member->name() && witness.tail() != tail.id();
    });
    if (!replaced || tail.damaged() || tail.log_id() != head.end().log_id() || tail.epoch() != head.epoch() ||
        tail.end() < head.confirmed() || end < longest)
      continue;
    if (end > longest) holders.clear();
    longest = end;
    holders.push_back(&member.value);
  }
  return holders;
}

// Null if the pieces hold every committed change.
const char* DoubtOfTail(const LogClient& client, const LogState& state, const proto::LogPosition& store,
                        const Witness::Pieces& pieces) {
  const proto::TailReport own = client.options().witness->Report();
  const uint64_t end = LogOffset(state.head->end()) + pieces.data.size();
  // While the head names no piece, the leader answers nothing without replacing the head.
  if (state.head->confirmed() != 0) {
    if (!ListsTail(state.head.value, own.id()))
      return client.Holds(LogRule::kOnlyWitnessesSucceed) ? "is missing, new or a copy" : nullptr;
    if (own.damaged() && client.Holds(LogRule::kDamageIsNoEnd) && !LongestOfDamagedTails(state, end))
      return "is damaged";
  }
  const uint64_t known_end = std::max({pieces.newest_end, LogOffset(store), ReportedEnd(state)});
  const bool old = end < known_end || pieces.newest_end < state.head->confirmed();
  return old && client.Holds(LogRule::kOldTailsAreDetected) ? "lacks some" : nullptr;
}

Status YieldToWitnesses(const LogClient& client, const LogState& state, const char* doubt) {
  std::vector<std::string> others;
  for (const proto::LogWitness& witness : state.head->witnesses()) {
    if (witness.name() != client.options().name) others.push_back(witness.name());
  }
  const std::string& own = client.options().name;  // empty in an offline command
  const char* const accept =
      own.empty() || HoldersOfBestCopy(state).empty()
          ? ""
          : "run cairn-master with --accept-copied-tails, which loses any change made after the copying; ";
  return {
      StatusCode::kFailedPrecondition,
      fmt::format("the last changes of {} may be only in the masters' tails, and that of {} {}: {}; if all "
                  "say this, {}see \"No tail is left\" in docs/reference/recovery.md",
                  state.term->leader(), own.empty() ? "this master" : own, doubt,
                  own.empty() ? "run this on another" : fmt::format("start {}", fmt::join(others, " or ")),
                  accept)};
}

}  // namespace

Status EndTermFromTail(LogClient& client, const LogState& state, const proto::LogPosition& store) {
  Witness* const witness = client.options().witness;
  if (witness == nullptr) return YieldToWitnesses(client, state, "is missing");
  const proto::LogHead& head = state.head.value;
  witness->Seal();
  const Witness::Pieces pieces = witness->After(head.end(), head.epoch());
  if (const char* doubt = DoubtOfTail(client, state, store, pieces))
    return YieldToWitnesses(client, state, doubt);

  proto::LogHead next = head;
  next.set_beat(head.beat() + 1);
  next.set_resigned(true);
  next.set_successor(client.options().name);
  next.clear_witnesses();
  next.clear_confirmed();
  const LogKeys& keys = client.keys();
  KvTxn txn{.compares = {{keys.Head(), state.head.bytes}}};
  // The leader never runs further ahead than one part holds. With more, it has gone on since the head was
  // read, and etcd might refuse the request for its size.
  if (pieces.data.size() > client.options().part_bytes) {
    CAIRN_ASSIGN_OR_RETURN(const KvReply unchanged, client.Txn(txn));
    if (!unchanged.succeeded) return Status::Ok();
  }
  if (!pieces.data.empty() && client.Holds(LogRule::kSuccessorAppendsTail)) {
    *next.mutable_end() = PositionAfter(head.end(), head.epoch(), pieces.data);
    proto::LogRecord record;
    record.set_data(pieces.data);
    record.set_commit(true);
    record.set_epoch(head.epoch());
    record.set_checksum(next.end().checksum());
    const uint64_t sequence = next.end().sequence();
    txn.puts.push_back({keys.Record(sequence, 0), record.SerializeAsString()});
    if (client.Holds(LogRule::kOrphansAreDeleted))
      txn.deletes.push_back({keys.Record(sequence, 1), keys.Record(sequence + 1, 0)});
  }
  txn.puts.push_back({keys.Head(), next.SerializeAsString()});
  CAIRN_ASSIGN_OR_RETURN(const KvReply reply, client.Txn(txn));
  if (reply.succeeded)
    CAIRN_LOG(Info, "ended the term of {}, with {} bytes of changes from the tail", state.term->leader(),
              pieces.data.size());
  if (reply.succeeded && !pieces.data.empty()) ++client.counters().tails_appended;
  return Status::Ok();
}

Result<std::vector<std::string>> ListCopiedTails(LogClient& client, const LogState& state) {
  proto::LogHead next = state.head.value;
  next.set_beat(next.beat() + 1);
  std::vector<std::string> names;
  for (const proto::LogMember* holder : HoldersOfBestCopy(state)) {
    names.push_back(holder->name());
    for (proto::LogWitness& witness : *next.mutable_witnesses()) {
      if (witness.name() == holder->name()) witness.set_tail(holder->tail().id());
    }
  }
  if (names.empty()) {
    return Status(StatusCode::kFailedPrecondition,
                  "no master reports a copied tail that is intact and recent enough: start all masters and "
                  "repeat this command, or see \"No tail is left\" in docs/reference/recovery.md");
  }
  const std::string key = client.keys().Head();
  const KvTxn txn{.compares = {{key, state.head.bytes}}, .puts = {{key, next.SerializeAsString()}}};
  CAIRN_ASSIGN_OR_RETURN(const KvReply reply, client.Txn(txn));
  if (reply.succeeded) return names;
  return Status(StatusCode::kBusy, "the log in etcd changed meanwhile; see `cairn master list`");
}

}  // namespace cairn::master
