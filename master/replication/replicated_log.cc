#include "master/replication/replicated_log.h"

#include <algorithm>
#include <utility>

#include "master/log/local_log.h"
#include "master/replication/batch_codec.h"
#include "master/replication/log_position.h"
#include "master/replication/witness.h"
#include "master/state/state_machine.h"
#include "master/store/shared_keys.h"

namespace cairn::master {

void ReplicatedLog::Lead(const proto::LogHead& head, int64_t sent_ns) {
  head_ = head;
  append_begun_ = false;
  tails_.Finish();
  tails_.list().Suspend("the leader was new");
  unlogged_.clear();
  confirmed_ = 0;
  stored_sequence_ = head.end().sequence();
  if (client_.options().witness != nullptr) client_.options().witness->Lead(head);
  term_status_ = Status::Ok();
  OpenWindow(sent_ns);
}

Status ReplicatedLog::Resign(const std::string& successor, const std::string& reason) {
  tails_.Finish();  // nobody is told of that piece, so it is dropped
  AwaitFlight();    // the store then gets that batch as a standby does
  if (!term_status_.ok()) return Status::Ok();
  if (client_.Holds(LogRule::kSilentBeforeResign)) window_end_ns_ = INT64_MIN;
  tails_.list().Suspend(reason);
  proto::LogHead next = HeadWithWantedWitnesses();
  next.set_resigned(true);
  next.set_successor(successor);
  // Retrying for the whole leader lease would save the other masters no time.
  CAIRN_RETURN_IF_ERROR(WriteHead(PrepareHeartbeat(std::move(next)), client_.options().window_ns / 2));
  (void)EndTerm(reason);
  return Status::Ok();
}

void ReplicatedLog::BeginTerm(MetaTxn* batch) {
  index_ = AppliedIndex(*batch);
  // This log loses nothing, but the store from which it was founded may have.
  tail_may_be_missing_ = batch->Get(Family::kMeta, kTailBootKey) == kRestored;
}

void ReplicatedLog::TailRecovered(MetaTxn* batch) {
  if (std::exchange(tail_may_be_missing_, false)) batch->Put(Family::kMeta, kTailBootKey, kStoppedWhole);
}

bool ReplicatedLog::UsesTails() const {
  const Witnesses& listed = head_.witnesses();
  return !listed.empty() && SameWitnesses(listed, tails_.list().wanted()) &&
         (flight_ == nullptr || SameWitnesses(listed, flight_->write.next.witnesses()));
}

bool ReplicatedLog::AppendIsDecided() const {
  if (tails_.begun()) return tails_.decided();
  return FlightIsDecided() || (!append_begun_ && UsesTails());  // a piece need not wait for a heartbeat
}

proto::LogHead ReplicatedLog::HeadWithWantedWitnesses() const {
  proto::LogHead next = head_;
  // A piece under way relies on the present list.
  if (!tails_.begun()) *next.mutable_witnesses() = tails_.list().wanted();
  next.set_confirmed(SameWitnesses(next.witnesses(), head_.witnesses()) ? confirmed_ : 0);
  return next;
}

std::string ReplicatedLog::AfterUnlogged(const std::string& batch) const {
  return client_.Holds(LogRule::kNoCommitPastAGap) ? unlogged_ + batch : batch;
}

ReplicatedLog::HeadWrite ReplicatedLog::PrepareHeartbeat(proto::LogHead next) const {
  if (unlogged_.empty()) return PrepareWrite(std::move(next), std::nullopt);
  std::string_view rest = unlogged_;
  return PreparePart(std::move(next), PositionAfter(head_.end(), head_.epoch(), unlogged_), 0, rest);
}

bool ReplicatedLog::BeginAppend(const MetaTxn& batch, const std::function<void()>& decided) {
  const ReplicationOptions& options = client_.options();
  if (!options.run_aside || !term_status_.ok() || !batch.status().ok() ||
      batch.change_bytes() > options.part_bytes)
    return false;
  std::string bytes = EncodeBatch(batch, options.rules);
  // Stores are compared at a mark, so it must end a batch.
  if (UsesTails() && !bytes.empty() && unlogged_.size() + bytes.size() <= options.part_bytes &&
      !SetsDigestMark(batch)) {
    tails_.Begin(head_, unlogged_.size(), std::move(bytes), decided);
    return true;
  }
  AwaitFlight();
  bytes = AfterUnlogged(bytes);
  if (!term_status_.ok() || bytes.size() > options.part_bytes) return false;
  std::string_view rest = bytes;
  BeginFlight(
      PreparePart(HeadWithWantedWitnesses(), PositionAfter(head_.end(), head_.epoch(), bytes), 0, rest),
      bytes.size(), decided);
  append_begun_ = true;
  return true;
}

void ReplicatedLog::BeginFlight(HeadWrite write, size_t batch_bytes, const std::function<void()>& decided) {
  flight_ = std::make_shared<Flight>();
  flight_->write = std::move(write);
  pieces_since_write_ = 0;
  flight_->await = client_.options().run_aside(
      [this, flight = flight_, decided, start_ns = clock_.NowNanos(), batch_bytes] {
        flight->sent_ns = SendUntilDecided(flight->write.txn, client_.options().give_up_ns);
        if (flight->sent_ns.ok() && batch_bytes != 0) CountAppend(batch_bytes, start_ns);
        flight->took_ns = clock_.NowNanos() - start_ns;
        flight->decided = true;
        decided();
      });
}

void ReplicatedLog::AwaitFlight() {
  if (flight_ == nullptr) return;
  const std::shared_ptr<Flight> flight = std::move(flight_);
  std::exchange(flight->await, nullptr)();
  tails_.list().NoteEtcdWrite(flight->took_ns);
  (void)TakeOutcome(flight->write, flight->sent_ns);  // term_status_ has an error
}

void ReplicatedLog::CountAppend(size_t bytes, int64_t start_ns) {
  ReplicationCounters& counters = client_.counters();
  ++counters.appends;
  counters.append_bytes += bytes;
  counters.append_nanos += static_cast<uint64_t>(clock_.NowNanos() - start_ns);
}

bool ReplicatedLog::HeadNamesAPiece() const {
  return head_.confirmed() != 0 && (flight_ == nullptr || flight_->write.next.confirmed() != 0 ||
                                    !client_.Holds(LogRule::kIdleNoteBindsWhenSent));
}

Status ReplicatedLog::Append(MetaTxn* batch, uint64_t last_index) {
  std::optional<std::string> piece = tails_.Finish();
  if (piece) {
    confirmed_ = LogOffset(head_.end()) + unlogged_.size() + piece->size();
    confirmed_ns_ = clock_.NowNanos();
  }
  // Unless the head names a piece, a successor takes over with a tail of any age, or with none.
  if (!HeadNamesAPiece() && client_.Holds(LogRule::kFirstPieceIsLogged)) piece.reset();
  if (!piece) AwaitFlight();
  CAIRN_RETURN_IF_ERROR(term_status_);
  CAIRN_RETURN_IF_ERROR(batch->status());
  if (piece) {
    unlogged_ += *piece;
    ++pieces_since_write_;
  } else if (!std::exchange(append_begun_, false)) {
    CAIRN_RETURN_IF_ERROR(WriteBatch(AfterUnlogged(EncodeBatch(*batch, client_.options().rules))));
  }
  CAIRN_RETURN_IF_ERROR(CommitToStore(batch));
  index_ = last_index;
  return Status::Ok();
}

Status ReplicatedLog::CommitToStore(MetaTxn* batch) {
  proto::LogPosition position = head_.end();
  SetAhead(&position, unlogged_.size(), head_.epoch());
  SetLogPosition(batch, position);
  if (const Status stored = store_.Commit(batch); !stored.ok()) {
    // The batch is committed. Another master can go on from it, and this one applies it when it has room.
    (void)Resign("", stored.message());
    if (stored.code() == StatusCode::kNoSpace) return term_status_;
    store_status_ = stored;
    return store_status_;
  }
  stored_sequence_ = position.sequence();
  return Status::Ok();
}

ReplicatedLog::HeadWrite ReplicatedLog::PreparePart(proto::LogHead last, const proto::LogPosition& end,
                                                    uint32_t part, std::string_view& rest) const {
  proto::LogRecord record;
  record.mutable_data()->assign(
      rest.substr(0, client_.Holds(LogRule::kBatchesAreSplit) ? client_.options().part_bytes : SIZE_MAX));
  rest.remove_prefix(record.data().size());
  proto::LogHead next = head_;
  if (rest.empty()) {
    record.set_commit(true);
    record.set_epoch(head_.epoch());
    record.set_checksum(end.checksum());
    next = std::move(last);
    *next.mutable_end() = end;
  }
  return PrepareWrite(std::move(next),
                      KvPair{client_.keys().Record(end.sequence(), part), record.SerializeAsString()});
}

Status ReplicatedLog::WriteBatch(std::string_view bytes) {
  const int64_t start_ns = clock_.NowNanos();
  const proto::LogPosition end = PositionAfter(head_.end(), head_.epoch(), bytes);
  std::string_view rest = bytes;
  for (uint32_t part = 0; part == 0 || !rest.empty(); ++part) {
    if (part == 1) ++client_.counters().split_batches;
    CAIRN_RETURN_IF_ERROR(
        WriteHead(PreparePart(HeadWithWantedWitnesses(), end, part, rest), client_.options().give_up_ns));
  }
  CountAppend(bytes.size(), start_ns);
  return Status::Ok();
}

Status ReplicatedLog::ConfirmLeadership() {
  if (!FlightIsDecided() && leads()) return Status::Ok();  // that append will renew it
  AwaitFlight();
  CAIRN_RETURN_IF_ERROR(term_status_);
  if (stored_sequence_ != head_.end().sequence() && !append_begun_ && !tails_.begun()) {
    MetaTxn nothing(store_.Latest());
    CAIRN_RETURN_IF_ERROR(CommitToStore(&nothing));
  }
  const int64_t now_ns = clock_.NowNanos();
  if (unlogged_.empty() && now_ns - confirmed_ns_ >= client_.options().idle_ns &&
      client_.Holds(LogRule::kIdleLogNeedsNoTail))
    confirmed_ = 0;
  const bool many =
      unlogged_.size() >= client_.options().part_bytes / 2 || pieces_since_write_ >= Witness::kBlocks / 4;
  if (now_ns < next_beat_ns() && !many && leads()) return Status::Ok();
  if (!client_.Holds(LogRule::kWindowGatesOutput) && !leads()) return Status::Ok();
  if (client_.options().run_aside && window_end_ns_ > now_ns + client_.options().window_ns / 2) {
    BeginFlight(PrepareHeartbeat(HeadWithWantedWitnesses()), unlogged_.size(), [] {});
    return Status::Ok();
  }
  // A write that took longer than the window proves nothing about the present, so another one follows.
  const int64_t give_up_ns = client_.options().give_up_ns;
  for (int writes = 0; writes < 3; ++writes) {
    CAIRN_RETURN_IF_ERROR(WriteHead(PrepareHeartbeat(HeadWithWantedWitnesses()), give_up_ns));
    if (leads()) return Status::Ok();
  }
  return EndTerm("etcd answers too slowly; check its disks and the network");
}

ReplicatedLog::HeadWrite ReplicatedLog::PrepareWrite(proto::LogHead next,
                                                     std::optional<KvPair> record) const {
  next.set_beat(head_.beat() + 1);
  const std::string key = client_.keys().Head();
  KvTxn txn;
  if (client_.Holds(LogRule::kAppendIsFenced)) txn.compares.push_back({key, head_.SerializeAsString()});
  txn.puts.push_back({key, next.SerializeAsString()});
  if (record) txn.puts.push_back(*std::move(record));
  txn.else_reads.push_back(SingleKey(key));
  return {std::move(next), std::move(txn)};
}

Status ReplicatedLog::TakeOutcome(const HeadWrite& write, const Result<int64_t>& sent_ns) {
  if (!sent_ns.ok()) return EndTerm(sent_ns.status().message());
  unlogged_.erase(0, LogOffset(write.next.end()) - LogOffset(head_.end()));
  if (!SameWitnesses(head_.witnesses(), write.next.witnesses())) confirmed_ = 0;
  head_ = write.next;
  if (!head_.resigned()) OpenWindow(*sent_ns);
  return Status::Ok();
}

Result<int64_t> ReplicatedLog::SendUntilDecided(const KvTxn& txn, int64_t patience_ns) {
  const int64_t first_ns = clock_.NowNanos();
  for (int64_t attempt = 0;; ++attempt) {
    const int64_t sent_ns = clock_.NowNanos();
    const Result<KvReply> reply = client_.Txn(txn);
    if (reply.ok()) {
      if (reply->succeeded) return sent_ns;
      const std::vector<KvPair>& found = reply->reads[0];
      if (found.empty() || found[0].value != txn.puts[0].value)
        return Status(StatusCode::kFenced, "another master took over, or etcd's contents were replaced");
      ++client_.counters().found_committed;
      return first_ns;  // any of the attempts may be the one that was executed
    }
    const bool out_of_time = attempt > 0 && clock_.NowNanos() - first_ns >= patience_ns;
    if (out_of_time || reply.code() == StatusCode::kInvalidArgument ||
        !client_.Holds(LogRule::kAmbiguousIsResent))
      return reply.status();
    ++client_.counters().resends;
    if (attempt > 0)
      client_.options().sleep(std::min(attempt * 5 * kNanosPerMilli, client_.options().poll_ns));
  }
}

void ReplicatedLog::OpenWindow(int64_t sent_ns) {
  renewed_ns_ = client_.Holds(LogRule::kWindowFromSending) ? sent_ns : clock_.NowNanos();
  window_end_ns_ = renewed_ns_ + client_.options().window_ns;
}

Status ReplicatedLog::EndTerm(const std::string& reason) {
  window_end_ns_ = INT64_MIN;
  term_status_ = Status(StatusCode::kUnavailable, client_.options().name + " stopped leading: " + reason);
  return term_status_;
}

}  // namespace cairn::master
