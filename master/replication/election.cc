#include "master/replication/election.h"

namespace cairn::master {

void Election::Observe(const LogState& state) {
  if (state.head.bytes == seen_head_) return;
  seen_head_ = state.head.bytes;
  seen_ns_ = clock_.NowNanos();
}

int64_t Election::WindowToWait(const LogState& state) const {
  const ReplicationOptions& options = client_.options();
  // This process need not wait for itself: it has stepped down, or never learned that it won.
  if (state.head->epoch() == 0 || state.head->resigned() || state.term->instance() == options.instance)
    return 0;
  const int64_t window_ns = state.term.bytes ? state.term->window_ms() * kNanosPerMilli : options.window_ns;
  if (!client_.Holds(LogRule::kWaitOutWindow)) return window_ns / 4;
  return window_ns + (client_.Holds(LogRule::kDriftMargin) ? window_ns / 100 * options.drift_percent : 0);
}

int64_t Election::DueNanos(const LogState& state) const {
  const ReplicationOptions& options = client_.options();
  int64_t due_ns = seen_ns_ + WindowToWait(state);
  if (state.head->resigned() && state.head->successor() != options.name) {
    if (!state.head->successor().empty()) due_ns += options.head_start_ns;
    if (state.term->instance() == options.instance) due_ns += options.head_start_ns;
  }
  return due_ns;
}

Result<std::optional<proto::LogHead>> Election::Campaign(const LogState& state) {
  const ReplicationOptions& options = client_.options();
  std::optional<proto::LogHead> head(std::in_place);
  *head->mutable_end() = state.head->end();
  head->set_epoch(state.head->epoch() + 1);
  proto::LogTerm term;
  term.set_log_id(head->end().log_id());
  term.set_epoch(head->epoch());
  term.set_leader(options.name);
  term.set_address(options.address);
  term.set_instance(options.instance);
  term.set_window_ms(static_cast<uint32_t>((options.window_ns + kNanosPerMilli - 1) / kNanosPerMilli));

  const LogKeys& keys = client_.keys();
  KvTxn txn{.compares = {{keys.Head(), state.head.bytes}},
            .puts = {{keys.Head(), head->SerializeAsString()}, {keys.Term(), term.SerializeAsString()}}};
  if (client_.Holds(LogRule::kOrphansAreDeleted)) txn.deletes = {keys.Records(head->end().sequence() + 1)};
  CAIRN_ASSIGN_OR_RETURN(const KvReply reply, client_.Txn(txn));
  ++(reply.succeeded ? client_.counters().elections_won : client_.counters().elections_lost);
  if (!reply.succeeded) head.reset();
  return head;
}

}  // namespace cairn::master
