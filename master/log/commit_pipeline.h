// The one path from a leader to its log. It owns the only writable transaction, applies commands to it,
// commits it as one batch per round, and only then releases the round's output:
//
//   Apply, Write, ... -> Commit: MetadataLog::Append, ConfirmLeadership -> the Outbox is released
//                                later, once the batch is durable -> WhenDurable calls run
//
// A reply that was sent therefore survives a crash of the process. One that must also survive a loss of power
// is put into the outbox by a WhenDurable call.
//
// With a replicated log, and with a local one under load, a round ends while its batch is in flight. Later
// rounds read through that batch and build the next; their output waits for both.
//
// Thread-safety: core thread only, except StopWaking(), committed_index() and durable_index().
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string_view>
#include <utility>
#include <vector>

#include "common/mutex.h"
#include "master/log/batch_writer.h"
#include "master/log/metadata_log.h"
#include "master/log/outbox.h"
#include "master/runtime/round_clock.h"
#include "master/runtime/timers.h"
#include "master/state/state_machine.h"
#include "master/store/meta_store.h"
#include "master/store/meta_txn.h"

namespace cairn::master {

class CommitPipeline final : public BatchWriter {
 public:
  // Calls into the layers above, in the order in which they happen. All must be set.
  struct Hooks {
    // A command was applied for the first time.
    std::function<void(uint64_t log_index, const proto::LogCommand&, const proto::Reply&)> applied;
    // Updates volatile state after a command. May apply further commands.
    std::function<void(const Effects&, const proto::LogCommand&)> effects;
    // A commit begins, even one with an empty batch.
    std::function<void()> before_commit;
    // The last chance to write to a batch that is not empty.
    std::function<void()> before_append;
    // The last chance to add to the outbox. Must not write.
    std::function<void()> before_release;
    // From any thread: a round is due.
    std::function<void()> wake;
  };

  CommitPipeline(MetadataLog& log, Outbox& outbox, const RoundClock& time, Timers& timers, Hooks hooks);

  ~CommitPipeline() override { StopWaking(); }
  // A batch in flight may outlive what `wake` calls.
  void StopWaking();

  // Begins the term, and initializes an empty store. Call once, before any write.
  // `slice_chunks`: for LogCommand.slice_chunks.
  void Start(uint32_t slice_chunks);
  void TailRecovered() { log_.TailRecovered(&txn_); }
  void OverlapLocalWrites(bool overlap) { overlap_local_ = overlap; }

  const MetaReader& reader() const override { return txn_; }
  void Write(const std::function<void(MetaTxn*)>& write) override { write(&txn_); }
  // Gives this round's plain writes a log index, so that the caller can wait until they are durable.
  uint64_t NextIndex() { return ++log_index_; }
  // Saves the lookup of a key that the caller knows to be absent.
  void NoteAbsent(Family family, std::string_view key) { txn_.NoteAbsent(family, key); }

  // Applies a command to the state machine and acts on its effects (leases, recoveries, deletions, repair).
  // Fills in the time and the slice.
  ApplyResult Apply(proto::LogCommand& command);
  ApplyResult Preview(proto::LogCommand& command);
  // As Apply, but nothing happens (nullopt) unless `accept` agrees to the outcome: one execution where a
  // preview needs two.
  std::optional<ApplyResult> ApplyIf(proto::LogCommand& command,
                                     const std::function<bool(const ApplyResult&)>& accept);
  // Replays a command that a power cut lost, with its original time and ids. It is refused unless `as_before`
  // finds the same outcome.
  ApplyResult ApplyAgain(const proto::LogCommand& command,
                         const std::function<bool(const proto::Reply&)>& as_before);
  // Replays a command that was refused: only the refusal is recorded.
  void RefuseAgain(const proto::LogCommand& command, proto::Reply refusal);
  // As Apply, but no hook runs: the caller dispatches the effects when it is safe to act on them.
  ApplyResult ApplyDeferred(proto::LogCommand& command);
  void DispatchEffects(const Effects& effects, const proto::LogCommand& command) {
    hooks_.effects(effects, command);
  }

  // Appends the batch and releases the outbox. If the log is full, both are kept for the next call and the
  // result is ok.
  Status Commit();
  // Also covers a batch that a full log refused: that is synced before its output is released.
  Status Sync();
  // Syncs this round's writes before its output is released. A failure ends the term.
  void SyncRound();
  // For the rare steps that cannot continue before the disk has their writes. False: see status().
  bool CommitAndSync();

  // Holds an administrator's answer until EndRound, and passes it the outcome of the round. Unlike the
  // outbox, it does not wait while the log is full: `cairn status` has to work then.
  void HoldAnswer(std::function<void(const Status&)> answer) { answers_.push_back(std::move(answer)); }
  // Fails the term if its leadership has run out and cannot be renewed. A leader that was frozen then handles
  // nothing, and so sends not even the refusals that bypass the outbox.
  void BeginRound();
  // Waits for the batch in flight, and releases its output. See status().
  void Land();
  bool MayLand() const { return in_flight_index_ && log_.AppendIsDecided(); }
  // As MetaTxn::uncommitted_reads.
  uint64_t uncommitted_reads() const { return txn_.uncommitted_reads(); }
  uint64_t keys_touched() const { return txn_.keys_touched(); }
  // For work outside rounds that may outlast the window. The next commit reports a failure.
  void KeepLeading() const { (void)log_.ConfirmLeadership(); }
  // Commits unless the term has failed, then releases those answers. An error ends the term.
  Status EndRound();
  // Unlike a replicated batch, it will not be durable yet when later output is released.
  bool local_write_in_flight() const { return in_flight_index_ && !log_.replicated(); }
  // When held answers are released, true only if the log is full.
  bool has_uncommitted() const { return !txn_.empty() || local_write_in_flight(); }

  // Runs `call` once `log_index` is on disk, and asks for the log to be synced right after this round's
  // commit.
  void WhenDurable(uint64_t log_index, std::function<void()> call);
  // The same without asking for a sync.
  void WhenEventuallyDurable(uint64_t log_index, std::function<void()> call) {
    when_durable_.emplace(log_index, std::move(call));
  }
  bool HasDurableCalls() const {
    return !when_durable_.empty() && when_durable_.begin()->first <= durable_index();
  }
  void RunDurable();

  // The index of the last command applied, which may not be committed yet.
  uint64_t log_index() const { return log_index_; }
  uint64_t committed_index() const { return log_.committed_index(); }
  uint64_t durable_index() const { return log_.durable_index(); }

  // Not ok after an I/O error: memory and log may differ, so the term cannot continue.
  const Status& status() const { return failed_; }
  void Fail(Status status) { failed_ = std::move(status); }

 private:
  struct Waker {
    Mutex mu;
    std::function<void()> wake CAIRN_GUARDED_BY(mu);
  };

  void FillIn(proto::LogCommand& command) const;
  // Sends the open batch if the log can take it without waiting.
  void TakeOff();
  // Makes a batch that a full disk refused, and its output, part of the open batch again.
  void TakeBack();
  Status CommitOrOverlap();

  MetadataLog& log_;
  Outbox& outbox_;
  const RoundClock& time_;
  Timers& timers_;
  const Hooks hooks_;

  StateMachine machine_;
  MetaTxn txn_;
  uint32_t slice_chunks_ = 0;
  uint64_t log_index_ = 0;
  const std::shared_ptr<Waker> waker_ = std::make_shared<Waker>();
  std::optional<uint64_t> in_flight_index_;
  int64_t took_off_ns_ = 0;
  bool sync_on_landing_ = false;  // sync_wanted_ of the batch in flight
  bool overlap_local_ = false;
  bool log_full_ = false;
  Status failed_;
  std::vector<std::function<void(const Status&)>> answers_;
  std::multimap<uint64_t, std::function<void()>> when_durable_;
  bool sync_owed_ = false;    // Sync was called while the batch was not committed
  bool sync_wanted_ = false;  // WhenDurable was called since the last request for a sync
};

}  // namespace cairn::master
