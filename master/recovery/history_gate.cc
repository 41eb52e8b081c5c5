#include "master/recovery/history_gate.h"

#include <fmt/format.h>

#include <algorithm>
#include <ctime>

#include "common/clock.h"
#include "master/recovery/lineage.h"
#include "master/state/chunk_queries.h"
#include "master/state/state_machine.h"
#include "master/store/shared_keys.h"

namespace cairn::master {
namespace {

constexpr int64_t kWaitForAllNanos = 2 * kNanosPerSecond;  // a chunkserver that runs connects every second
constexpr int64_t kWaitForMostNanos = 10 * kNanosPerSecond;
constexpr int64_t kFailoverWaitForAllNanos = 250 * kNanosPerMilli;  // chunkservers probe every 50 ms then
constexpr int64_t kFailoverWaitForMostNanos = kNanosPerSecond;
constexpr size_t kMarksAtATime = 32;

std::string MarkTime(const proto::HistoryMark& mark) {
  const time_t seconds = mark.unix_seconds();
  tm parts{};
  char text[64];
  if (gmtime_r(&seconds, &parts) == nullptr || strftime(text, sizeof(text), "%F %T UTC", &parts) == 0)
    return "an unknown time";
  return text;
}

void ForgetConflict(BatchWriter& writer) {
  if (writer.reader().Get(Family::kMeta, kHistoryConflictKey))
    writer.Delete(Family::kMeta, kHistoryConflictKey);
}

}  // namespace

HistoryGate::HistoryGate(BatchWriter* writer, const ServerRegistry* servers, std::string cluster_id,
                         ServiceRules rules)
    : writer_(*writer),
      servers_(*servers),
      cluster_id_(std::move(cluster_id)),
      rules_(rules),
      run_(Uuid::Random().low) {}

void HistoryGate::Start(int64_t now_ns, Log log) {
  log_ = log;
  hold_until_ns_ = now_ns + kWaitForAllNanos;
  writer_.Write([this](MetaTxn* txn) { BeginRun(txn, run_, AppliedIndex(*txn)); });
  if (!Unheard().empty()) return;
  state_ = State::kConfirmed;
  ForgetConflict(writer_);
}

std::vector<ServerId> HistoryGate::Unheard() const {
  std::vector<ServerId> unheard;
  for (const auto& [id, server] : servers_.all()) {
    if (server.mode == proto::SERVER_REMOVED || heard_.contains(id)) continue;
    if (AbilitiesOf(writer_.reader(), id).features.Has(Feature::kHistoryMarks)) unheard.push_back(id);
  }
  return unheard;
}

std::string HistoryGate::Reason() const {
  if (state_ != State::kWaiting) return conflict_;
  if (!heard_.empty()) {
    return fmt::format(
        "the master waits up to 10 s for {} more chunkservers to confirm its metadata, and then goes on by "
        "itself; all show as down until then",
        Unheard().size());
  }
  return fmt::format(
      "the master waits for its chunkservers to confirm that its metadata is current ({} of {} have). Start "
      "them; "
      "if they are gone for good, remove them with `cairn server remove --force`",
      heard_.size(), heard_.size() + Unheard().size());
}

void HistoryGate::Examine(const proto::Register& request, int64_t now_ns) {
  if (request.cluster_id() != cluster_id_) {
    if (Uuid other; Uuid::Parse(request.cluster_id(), &other)) other_cluster_ = other;
    return;
  }
  const ServerId id(request.server());
  const ServerInfo* server = servers_.Find(id);
  const bool known = server != nullptr && server->uuid == request.server_uuid();
  if (known && server->mode == proto::SERVER_REMOVED) return;
  const proto::HistoryMark& mark = request.history();
  // Until it gets a mark of its own, a new server shows that of the disks which it has adopted.
  const auto covers = [&](const auto& sent) {
    return (sent.first == id || !sent_.contains(id)) && mark.log_index() <= sent.second.log_index;
  };
  const bool sent_here = mark.run() == run_ && std::ranges::any_of(sent_, covers);
  if (!request.has_history() || sent_here || ContainsPastMark(writer_.reader(), mark) ||
      !rules_.Hold(ServiceRule::kHistoryIsWitnessed)) {
    if (heard_.empty()) first_heard_ns_ = now_ns;
    if (known) heard_.insert(id);
    return;
  }
  writer_.Write([&](MetaTxn* txn) { NoteForeignMark(txn, mark); });
  if (state_.exchange(State::kConflict) == State::kConflict) return;
  const std::string witness = id ? ToString(id) : "the new chunkserver with --adopt";
  if (log_ == Log::kReplicated) {
    writer_.Put(Family::kMeta, kHistoryConflictKey, "");
    conflict_ = fmt::format(
        "the metadata in this master and in etcd is out of date: {} has seen metadata of {} (log index {}) "
        "that "
        "it does not contain. Nothing is served or erased. Run `cairn machine recover`. By hand: stop all "
        "masters, find the newest store with "
        "`cairn-master --data DIR --show-position`, and run `cairn-master --data DIR --etcd ... "
        "--recover-etcd` on it",
        witness, MarkTime(mark), mark.log_index());
    return;
  }
  conflict_ = fmt::format(
      "this master's metadata is out of date or a diverged copy: {0} has seen metadata of {1} (log index "
      "{2}) that it "
      "does not contain. Nothing is served or erased. Stop this master and start the one with the current "
      "data "
      "directory. If that is lost, run `cairn-master --data DIR --accept-rollback` and start again. If this "
      "is the "
      "right master and {0} was connected to a copy, stop {0}, restart the master and remove {0}",
      witness, MarkTime(mark), mark.log_index());
}

bool HistoryGate::Admit(Event& event, int64_t now_ns) {
  const auto* from_server = std::get_if<ServerMessageEvent>(&event);
  if (from_server != nullptr && from_server->message->has_register_())
    Examine(from_server->message->register_(), now_ns);
  if (open() || std::holds_alternative<CallEvent>(event)) return true;
  held_.push_back(std::move(event));
  return false;
}

void HistoryGate::Refuse(const Event& event) const {
  // kUnavailable makes peers of every release try again, and try the other masters that they know.
  if (const auto* client = std::get_if<SessionMessageEvent>(&event))
    client->channel->Close({StatusCode::kUnavailable, Reason()});
  if (const auto* server = std::get_if<ServerMessageEvent>(&event))
    server->channel->Close({StatusCode::kUnavailable, Reason()});
}

std::vector<Event> HistoryGate::Advance(int64_t now_ns) {
  if (state_ == State::kWaiting) {
    const size_t unheard = Unheard().size();
    const bool local = log_ == Log::kLocal;
    const int64_t most_at_ns = local ? hold_until_ns_ : first_heard_ns_ + kFailoverWaitForAllNanos;
    const int64_t some_at_ns = first_heard_ns_ + (local ? kWaitForMostNanos : kFailoverWaitForMostNanos);
    const bool most = heard_.size() > unheard && now_ns >= most_at_ns;
    const bool some = !heard_.empty() && now_ns >= some_at_ns;
    if (unheard == 0 || most || some) {
      state_ = State::kConfirmed;
      ForgetConflict(writer_);
      // Servers first, so that clients find them up.
      std::stable_partition(held_.begin(), held_.end(), [](const Event& event) {
        return std::holds_alternative<ServerMessageEvent>(event) ||
               std::holds_alternative<ServerClosedEvent>(event);
      });
      return std::exchange(held_, {});
    }
    if (now_ns < hold_until_ns_) return {};
  }
  for (const Event& event : std::exchange(held_, {})) Refuse(event);
  return {};
}

std::vector<std::pair<ServerId, proto::HistoryMark>> HistoryGate::DueMarks(uint64_t durable_index,
                                                                           int64_t wall_ns) {
  std::vector<std::pair<uint64_t, ServerId>> behind;
  for (const auto& [id, server] : servers_.all()) {
    // The first heartbeat shows that the registration was answered; nothing may come before that answer.
    if (!server.up || server.heard_ns == server.registered_ns) continue;
    const Sent& sent = sent_[id];
    if (sent.log_index == durable_index && sent.registered_ns == server.registered_ns) continue;
    if (AbilitiesOf(writer_.reader(), id).features.Has(Feature::kHistoryMarks))
      behind.emplace_back(sent.log_index, id);
  }
  if (behind.empty()) return {};
  std::sort(behind.begin(), behind.end());
  behind.resize(std::min(behind.size(), kMarksAtATime));

  const proto::IdLimits limits = ReservedIds(writer_.reader());
  proto::HistoryMark mark;
  mark.set_run(run_);
  mark.set_log_index(durable_index);
  mark.set_epochs_below(limits.epochs_below());
  mark.set_chunks_below(limits.chunks_below());
  mark.set_unix_seconds(wall_ns / kNanosPerSecond);
  std::vector<std::pair<ServerId, proto::HistoryMark>> marks;
  for (const auto& [index, id] : behind) {
    sent_[id] = {durable_index, servers_.Find(id)->registered_ns};
    marks.emplace_back(id, mark);
  }
  return marks;
}

}  // namespace cairn::master
