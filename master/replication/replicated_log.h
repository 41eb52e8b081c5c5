// The leader's side of the log. A batch goes to every master's tail or to etcd, and only then to the local
// store. So it is durable when Append returns, and the store never holds anything that the next leader lacks.
//
//   Lead -> BeginTerm -> Append, ConfirmLeadership, ... -> Resign, or an error -> Lead -> ...
//
// Every write compares and replaces the head, and opens the window in which the leader may send output.
//
// Thread-safety: as MetadataLog.
#pragma once

#include <atomic>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "master/log/metadata_log.h"
#include "master/replication/log_client.h"
#include "master/replication/tail_sender.h"

namespace cairn::master {

class ReplicatedLog final : public MetadataLog {
 public:
  ReplicatedLog(LogClient* client, MetaStore* store, const Clock* clock)
      : client_(*client), store_(*store), clock_(*clock), tails_(client, clock) {}

  ~ReplicatedLog() override {
    tails_.Finish();
    AwaitFlight();
  }

  // This master won an election by writing `head`, with a request sent at `sent_ns`.
  void Lead(const proto::LogHead& head, int64_t sent_ns);
  Status Resign(const std::string& successor, const std::string& reason);

  // Ok during a term, and otherwise why the last one ended.
  const Status& term_status() const { return term_status_; }
  // An error of the store during Append, other than a full disk.
  const Status& store_status() const { return store_status_; }
  const proto::LogHead& head() const { return head_; }
  int64_t next_beat_ns() const { return renewed_ns_ + client_.options().beat_ns; }
  WitnessList& witness_list() { return tails_.list(); }
  bool UsesTails() const;

  const MetaStore& store() const override { return store_; }
  // Never returns kNoSpace: a full etcd or a full disk ends the term.
  Status Append(MetaTxn* batch, uint64_t last_index) override;
  // Not for a batch of several parts. Only this uses the tails.
  bool BeginAppend(const MetaTxn& batch, const std::function<void()>& decided) override;
  bool AppendIsDecided() const override;
  Status Sync() override { return Status::Ok(); }
  void RequestSync() override {}
  uint64_t committed_index() const override { return index_; }
  uint64_t durable_index() const override { return index_; }
  bool durable_on_commit() const override { return true; }
  bool replicated() const override { return true; }
  Status ConfirmLeadership() override;
  bool leads() const override { return clock_.NowNanos() < window_end_ns_; }
  void BeginTerm(MetaTxn* batch) override;
  bool tail_may_be_missing() const override { return tail_may_be_missing_; }
  void TailRecovered(MetaTxn* batch) override;

 private:
  // Replaces the head by `next`, and puts `record`.
  struct HeadWrite {
    proto::LogHead next;
    KvTxn txn;
  };
  // A write in another thread, which owns `sent_ns` until it has ended.
  struct Flight {
    HeadWrite write;
    std::function<void()> await;
    Result<int64_t> sent_ns = Status(StatusCode::kCancelled, "the master stops");
    int64_t took_ns = 0;
    std::atomic<bool> decided{false};
  };

  HeadWrite PrepareWrite(proto::LogHead next, std::optional<KvPair> record) const;
  // `rest` is the batch from this part on, and loses the part. The last part writes `last`, with that end.
  HeadWrite PreparePart(proto::LogHead last, const proto::LogPosition& end, uint32_t part,
                        std::string_view& rest) const;
  Status WriteBatch(std::string_view bytes);
  // Carries the pieces that etcd lacks, if there are any.
  HeadWrite PrepareHeartbeat(proto::LogHead next) const;
  // The head for a write that brings etcd up to date, which may therefore change the list.
  proto::LogHead HeadWithWantedWitnesses() const;
  std::string AfterUnlogged(const std::string& batch) const;
  // Whether etcd's head names a confirmed piece, whatever becomes of a write under way.
  bool HeadNamesAPiece() const;
  // Also records the store's position. An error ends the term.
  Status CommitToStore(MetaTxn* batch);
  bool FlightIsDecided() const { return flight_ == nullptr || flight_->decided; }
  // Retries for `patience_ns`. An error ends the term.
  Status WriteHead(const HeadWrite& write, int64_t patience_ns) {
    return TakeOutcome(write, SendUntilDecided(write.txn, patience_ns));
  }
  Status TakeOutcome(const HeadWrite& write, const Result<int64_t>& sent_ns);
  // A heartbeat has no `batch_bytes`.
  void BeginFlight(HeadWrite write, size_t batch_bytes, const std::function<void()>& decided);
  // Must precede every other write.
  void AwaitFlight();
  void CountAppend(size_t bytes, int64_t start_ns);
  // Any thread. Returns a time that is not later than the execution of `txn`, whose first put is the head.
  Result<int64_t> SendUntilDecided(const KvTxn& txn, int64_t patience_ns);
  void OpenWindow(int64_t sent_ns);
  Status EndTerm(const std::string& reason);

  LogClient& client_;
  MetaStore& store_;
  const Clock& clock_;
  TailSender tails_;

  Status term_status_{StatusCode::kUnavailable, "this master does not lead"};
  Status store_status_;
  proto::LogHead head_;
  std::shared_ptr<Flight> flight_;
  bool append_begun_ = false;
  std::string unlogged_;  // committed pieces beyond the head's end; at most one part
  size_t pieces_since_write_ = 0;
  uint64_t confirmed_ = 0;  // for LogHead.confirmed
  int64_t confirmed_ns_ = 0;
  uint64_t stored_sequence_ = 0;
  int64_t renewed_ns_ = 0;
  bool tail_may_be_missing_ = false;
  std::atomic<int64_t> window_end_ns_{INT64_MIN};
  std::atomic<uint64_t> index_{0};
};

}  // namespace cairn::master
