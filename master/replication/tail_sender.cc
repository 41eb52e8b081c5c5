#include "master/replication/tail_sender.h"

#include <fmt/format.h>

#include <utility>
#include <vector>

#include "master/replication/log_position.h"
#include "master/replication/witness.h"

namespace cairn::master {

void TailSender::Begin(const proto::LogHead& head, size_t unlogged_bytes, std::string data,
                       const std::function<void()>& decided) {
  flight_ = std::make_shared<Flight>();
  flight_->witnesses = head.witnesses();
  flight_->request.set_secret(client_.options().witness->secret());
  flight_->request.set_logged(LogOffset(head.end()));
  proto::TailPiece& piece = *flight_->request.mutable_piece();
  piece.set_log_id(head.end().log_id());
  piece.set_epoch(head.epoch());
  piece.set_offset(LogOffset(head.end()) + unlogged_bytes);
  piece.set_data(std::move(data));
  std::vector<std::string> names;
  for (const proto::LogWitness& witness : head.witnesses()) names.push_back(witness.name());
  await_ = client_.options().tail_links->Call(
      std::move(names), flight_->request, list_.timeout_ns(),
      [this, flight = flight_, decided, start_ns = clock_.NowNanos()](const TailLinks::Replies& replies) {
        flight->outcome = Judge(flight->witnesses, replies);
        flight->took_ns = clock_.NowNanos() - start_ns;
        flight->decided = true;  // `this` may be gone from here on
        decided();
      });
}

Status TailSender::Judge(const Witnesses& witnesses, const TailLinks::Replies& replies) const {
  size_t spare = client_.Holds(LogRule::kAllWitnessesConfirm) ? 0 : (replies.size() - 1) / 2;
  for (size_t i = 0; i < replies.size(); ++i) {
    const proto::LogWitness& witness = witnesses[static_cast<int>(i)];
    if ((replies[i].ok() && replies[i]->tail() == witness.tail()) || spare-- > 0) continue;
    const std::string why = replies[i].ok() ? replies[i]->refusal() : replies[i].status().message();
    return {StatusCode::kUnavailable,
            fmt::format("master {}: {}", witness.name(), why.empty() ? "its tail is new" : why)};
  }
  return Status::Ok();
}

std::optional<std::string> TailSender::Finish() {
  if (!begun()) return std::nullopt;
  // The thread that woke this one may not have run since, so waiting for it would cost another sleep.
  if (const auto await = std::exchange(await_, nullptr); !decided()) await();
  const std::shared_ptr<Flight> flight = std::exchange(flight_, nullptr);
  list_.NotePiece(flight->took_ns, flight->outcome);
  ReplicationCounters& counters = client_.counters();
  counters.tail_nanos += static_cast<uint64_t>(flight->took_ns);
  ++(flight->outcome.ok() ? counters.tail_commits : counters.tail_fallbacks);
  if (!flight->outcome.ok()) return std::nullopt;
  return std::move(*flight->request.mutable_piece()->mutable_data());
}

}  // namespace cairn::master
