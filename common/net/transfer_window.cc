#include "common/net/transfer_window.h"

#include <algorithm>
#include <chrono>
#include <list>
#include <map>
#include <optional>
#include <utility>

#include "common/net/rate_window.h"

namespace cairn::net {

struct TransferWindow::State {
  static constexpr int64_t kPollNanos = 50 * kNanosPerMilli;

  struct Entry {
    ServerId server;  // none for a reservation
    uint64_t bytes = 0;
    RateWindow::Start start;
    bool counted = true;
  };
  struct InLine {
    const Waiting& waiting;
    CondVar turn;
    uint64_t due = 0;  // on the scale of admitted_bytes
  };

  // The last request may exceed the window, so that even the smallest one keeps two in flight.
  bool Open() const CAIRN_REQUIRES(mu) { return counted_bytes <= rate.bytes(); }

  uint64_t Add(ServerId server, uint64_t bytes, int64_t now_ns) CAIRN_REQUIRES(mu) {
    entries.emplace(next_id, Entry{server, bytes, rate.Begin(now_ns)});
    counted_bytes += bytes;
    return next_id++;
  }

  void End(uint64_t id, std::optional<int64_t> delivered_ns, uint64_t rated_bytes) CAIRN_EXCLUDES(mu) {
    const MutexLock lock(mu);
    const auto ended = entries.extract(id);
    if (!ended) return;
    const Entry& entry = ended.mapped();
    if (entry.counted) counted_bytes -= entry.bytes;
    if (delivered_ns) rate.OnDelivered(entry.start, std::min(entry.bytes, rated_bytes), *delivered_ns);
    last_delivered_ns = delivered_ns.value_or(last_delivered_ns);
    WakeFirst();
  }

  void WakeFirst() CAIRN_REQUIRES(mu) {
    if (line.empty() || !Open()) return;
    InLine& first = *line.front();
    if (first.waiting.wake) return first.waiting.wake(first.turn);
    first.turn.NotifyAll();
  }

  void Sleep(InLine& self) CAIRN_REQUIRES(mu) {
    if (self.waiting.sleep) return self.waiting.sleep(self.turn, mu, kPollNanos);
    self.turn.WaitFor(mu, std::chrono::nanoseconds(kPollNanos));
  }

  bool Idle(int64_t now_ns, const Progress& progress) const CAIRN_REQUIRES(mu) {
    return std::ranges::all_of(entries, [&](const auto& each) {
      const Entry& entry = each.second;
      const int64_t began_ns = entry.start.at_ns;
      return now_ns - began_ns >= kIdleNanos &&
             (!entry.server || now_ns - progress(entry.server, began_ns) >= kIdleNanos);
    });
  }

  bool TakeTurn(const InLine& self) CAIRN_REQUIRES(mu) {
    if (line.front() != &self) return false;
    if (Open()) return true;
    if (!Idle(self.waiting.clock.NowNanos(), self.waiting.progress)) return false;
    for (auto& [id, entry] : entries) entry.counted = false;
    counted_bytes = 0;
    return true;
  }

  mutable Mutex mu;
  RateWindow rate CAIRN_GUARDED_BY(mu);
  std::map<uint64_t, Entry> entries CAIRN_GUARDED_BY(mu);
  std::list<InLine*> line CAIRN_GUARDED_BY(mu);  // one per blocked thread
  uint64_t counted_bytes CAIRN_GUARDED_BY(mu) = 0;
  uint64_t admitted_bytes CAIRN_GUARDED_BY(mu) = 0;
  int64_t last_delivered_ns CAIRN_GUARDED_BY(mu) = 0;
  uint64_t next_id CAIRN_GUARDED_BY(mu) = 0;
};

TransferWindow::Transfer::Transfer(std::shared_ptr<State> state, uint64_t id)
    : state_(std::move(state)), id_(id) {}

TransferWindow::Transfer::~Transfer() { state_->End(id_, std::nullopt, 0); }

void TransferWindow::Transfer::Delivered(int64_t now_ns, uint64_t rated_bytes) {
  state_->End(id_, now_ns, rated_bytes);
}

TransferWindow::TransferWindow() : state_(std::make_shared<State>()) {}

bool TransferWindow::HasRoom() const {
  const MutexLock lock(state_->mu);
  return state_->line.empty() && state_->Open();
}

TransferWindow::Slot TransferWindow::TryAdmit(uint64_t bytes, int64_t now_ns) {
  const MutexLock lock(state_->mu);
  if (!state_->line.empty() || !state_->Open()) return nullptr;
  return std::make_shared<Transfer>(state_, state_->Add({}, bytes, now_ns));
}

TransferWindow::Slot TransferWindow::Admit(uint64_t bytes, const Waiting& waiting) {
  State& state = *state_;
  State::InLine self{.waiting = waiting};
  const MutexLock lock(state.mu);
  // Fair queueing: a request is due when it would end if all shared the link equally, so small ones go first.
  self.due = state.admitted_bytes + bytes * (state.line.size() + 1);
  const auto later = [&](const State::InLine* other) { return other->due > self.due; };
  const auto place = state.line.insert(std::ranges::find_if(state.line, later), &self);
  bool cancelled = false;
  while (!cancelled && !state.TakeTurn(self)) {
    state.Sleep(self);
    state.mu.unlock();
    cancelled = waiting.cancelled();
    state.mu.lock();
  }
  state.line.erase(place);
  state.admitted_bytes += bytes;
  const uint64_t id = cancelled ? 0 : state.Add({}, bytes, waiting.clock.NowNanos());
  state.WakeFirst();
  return cancelled ? nullptr : std::make_shared<Transfer>(state_, id);
}

TransferWindow::Slot TransferWindow::Begin(ServerId server, uint64_t bytes, int64_t now_ns) {
  const MutexLock lock(state_->mu);
  return std::make_shared<Transfer>(state_, state_->Add(server, bytes, now_ns));
}

bool TransferWindow::Idle(int64_t now_ns, const Progress& progress) const {
  const MutexLock lock(state_->mu);
  return state_->Idle(now_ns, progress);
}

int64_t TransferWindow::delivered_ns() const {
  const MutexLock lock(state_->mu);
  return state_->last_delivered_ns;
}

}  // namespace cairn::net
