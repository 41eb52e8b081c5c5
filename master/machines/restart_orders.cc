#include "master/machines/restart_orders.h"

#include <algorithm>

#include "common/clock.h"

namespace cairn::master {
namespace {

constexpr int64_t kRestartOrderNanos = 10 * kNanosPerSecond;
constexpr size_t kMaxRestartAnswerBytes = 1200;
constexpr int kRestartAnswersPerReply = 32;  // a reply has 64 KiB

}  // namespace

bool RestartOrders::IsLive(int64_t now_ns) const {
  return !by_.empty() && now_ns - posted_ns_ < kRestartOrderNanos;
}

Status RestartOrders::Post(const std::string& by, const proto::MachineRequest& request, int64_t now_ns,
                           proto::MachineView* view) {
  if (IsLive(now_ns) && by != by_)
    return {StatusCode::kBusy, "`cairn machine restart` is running on " + by_ + "; wait for its end"};
  if (request.restart().id() != order_.id()) *this = {};
  order_ = request.restart();
  by_ = order_.id() == 0 ? "" : by;
  posted_ns_ = now_ns;
  for (const std::string& machine : request.heard()) unheard_.erase(machine);
  view->set_restart_taken(taken_);
  for (const auto& [machine, answer] : unheard_) {
    if (view->restart_answers_size() == kRestartAnswersPerReply) break;
    *view->add_restart_answers() = answer;
  }
  return Status::Ok();
}

void RestartOrders::Sync(const std::string& machine, const proto::MachineRequest& request, int64_t now_ns,
                         proto::MachineView* view) {
  const bool meant = order_.machine().empty() ? std::ranges::count(order_.skipped(), machine) == 0
                                              : order_.machine() == machine;
  if (by_.empty() || !meant || answered_.contains(machine)) return;
  if (request.has_restart_answer()) {
    const proto::RestartAnswer& answer = request.restart_answer();
    if (answer.order() != order_.id() || answer.ByteSizeLong() > kMaxRestartAnswerBytes) return;
    answered_.insert(machine);
    (unheard_[machine] = answer).set_machine(machine);
  } else if (request.takes_orders() && IsLive(now_ns) && !order_.held()) {
    taken_ = true;
    proto::RestartOrder& given = *view->mutable_restart();
    given.set_id(order_.id());
    given.set_part(order_.part());
    if (order_.has_older_than_ms())
      given.set_older_than_ms(order_.older_than_ms() + (now_ns - posted_ns_) / kNanosPerMilli);
  }
}

}  // namespace cairn::master
