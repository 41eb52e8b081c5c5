#include "master/replication/succession.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstdint>
#include <string>
#include <vector>

#include "common/log.h"
#include "master/replication/log_position.h"
#include "master/replication/witness.h"

namespace cairn::master {
namespace {

// A torn write looks like damage. If every tail has some, the longest one ends where a write was under way.
bool LongestOfDamagedTails(const LogState& state, uint64_t own_end) {
  return std::ranges::all_of(state.head->witnesses(), [&](const proto::LogWitness& witness) {
    return std::ranges::any_of(state.members, [&](const auto& member) {
      const proto::TailReport& tail = member->tail();
      return member->name() == witness.name() && tail.id() == witness.tail() && tail.damaged() &&
             (tail.epoch() != state.head->epoch() || tail.end() <= own_end);
    });
  });
}

// Null if the pieces hold every committed change.
const char* DoubtOfTail(const LogClient& client, const LogState& state, const proto::LogPosition& store,
                        const Witness::Pieces& pieces) {
  const proto::TailReport own = client.options().witness->Report();
  if (!ListsTail(state.head.value, own.id()))
    return client.Holds(LogRule::kOnlyWitnessesSucceed) ? "is missing, new or a copy" : nullptr;
  const uint64_t end = LogOffset(state.head->end()) + pieces.data.size();
  if (own.damaged() && client.Holds(LogRule::kDamageIsNoEnd) && !LongestOfDamagedTails(state, end))
    return "is damaged";
  uint64_t known_end = std::max(pieces.newest_end, LogOffset(store));
  for (const auto& member : state.members) {
    if (member->tail().log_id() == store.log_id()) known_end = std::max(known_end, member->tail().offset());
    if (member->applied().log_id() == store.log_id())
      known_end = std::max(known_end, LogOffset(member->applied()));
  }
  const bool old = end < known_end || pieces.newest_end < state.head->confirmed();
  return old && client.Holds(LogRule::kOldTailsAreDetected) ? "lacks some" : nullptr;
}

Status YieldToWitnesses(const LogClient& client, const LogState& state, const char* doubt) {
  std::vector<std::string> others;
  for (const proto::LogWitness& witness : state.head->witnesses()) {
    if (witness.name() != client.options().name) others.push_back(witness.name());
  }
  const std::string& own = client.options().name;  // empty in an offline command
  return {
      StatusCode::kFailedPrecondition,
      fmt::format("the last changes of {} may be only in the masters' tails, and that of {} {}: {}; if all "
                  "say this, see \"No tail is left\" in docs/operations/recovery.md",
                  state.term->leader(), own.empty() ? "this master" : own, doubt,
                  own.empty() ? "run this on another" : fmt::format("start {}", fmt::join(others, " or ")))};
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

}  // namespace cairn::master
