#include "client/write/laggard_pacer.h"

#include <algorithm>
#include <string>

namespace cairn::client {
namespace {

// Sending pauses for replicas that lag but advance: at first for up to a tenth of the write timeout, then for
// a quarter of the time. Unused time is saved, up to twice the first limit.
constexpr int64_t kPaceFirstPart = 10;
constexpr int64_t kPaceShare = 4;
// A replica that is silent for this fraction of the write timeout (78 ms of 10 s) counts as stalled. A longer
// wait would be noticeable.
constexpr int64_t kStandstillPart = 128;
// Chunks that one step looks at. A laggard is behind in most of them.
constexpr size_t kLaggardSample = 16;

}  // namespace

LaggardPacer::LaggardPacer(const FileDataOptions& options, const ServerDirectory& servers,
                           Transport& transport, FileMonitor& monitor, ChunkTable& chunks,
                           WriteBudget& budget, Membership& membership)
    : options_(options),
      servers_(servers),
      transport_(transport),
      monitor_(monitor),
      chunks_(chunks),
      budget_(budget),
      membership_(membership) {}

bool LaggardPacer::Paced(const SharedWindow::Share& share) {
  const int64_t now = monitor_.Now();
  const int64_t timeout = PatienceNanos(options_);
  const int64_t first = timeout / kPaceFirstPart;
  if (pace_earned_ns_ == 0) {
    pace_earned_ns_ = now;
    pace_allowance_ns_ = first;
  }
  // Connections do not share a full link equally. Pausing early gives all of it to the member that fell
  // behind.
  // A writer that does not fill its window has no full link, and a lag that has grown large has another
  // cause.
  const bool fills_window = paced_since_ns_ != 0 || budget_.in_flight_bytes() >= share.window_bytes / 2;
  const bool slow_link = share.window_bytes < options_.window_bytes && fills_window &&
                         budget_.retained_bytes() <= options_.laggard_bytes / 4;
  const bool behind =
      std::max(budget_.retained_bytes(), budget_.client_retained_bytes()) > options_.laggard_bytes / 2 ||
      (slow_link && budget_.retained_bytes() > share.dirty_bytes);
  const bool wanted = behind && flushes_ == 0 && LaggardGoesOn(now - timeout / kStandstillPart, slow_link);
  if (wanted && paced_since_ns_ == 0) {
    pace_allowance_ns_ = std::min(2 * first, pace_allowance_ns_ + (now - pace_earned_ns_) / kPaceShare);
    pace_earned_ns_ = paced_since_ns_ = now;
  }
  if (wanted && now - paced_since_ns_ < pace_allowance_ns_) return true;
  if (paced_since_ns_ != 0) {
    pace_allowance_ns_ = std::max<int64_t>(0, pace_allowance_ns_ - (now - paced_since_ns_));
    pace_earned_ns_ = now;
    paced_since_ns_ = 0;
  }
  return false;
}

// A healthy member may be a window behind, so that much is never held against a file.
bool LaggardPacer::KeepsTooMuch() const {
  if (budget_.retained_bytes() > options_.laggard_bytes) return true;
  return budget_.client_retained_bytes() > ClientLimitBytes() &&
         budget_.retained_bytes() > budget_.share().window_bytes;
}

void LaggardPacer::DropLaggards() {
  for (uint64_t next = 0; KeepsTooMuch();) {
    const auto index = chunks_.retaining().lower_bound(next);
    if (index == chunks_.retaining().end()) return;
    ChunkState& chunk = chunks_.at(*index);
    next = chunk.index + 1;
    if (chunk.writer == nullptr) continue;
    const uint64_t kept = chunk.log.done_bytes();
    for (ServerId server : chunk.place.config.members) {
      if (!chunk.writer->is_live(server)) continue;
      if (chunk.writer->acked_seq(server).value_or(0) >= chunk.writer->done_seq()) continue;
      chunk.writer->OnError(
          server, Status(StatusCode::kResourceExhausted,
                         "too slow: " + std::to_string(kept >> 20) + " MiB behind the write quorum"));
    }
    budget_.FreeThrough(chunk, chunk.writer->released_seq());
    membership_.ReportDrops(chunk);
  }
}

bool LaggardPacer::QueueIsFull(ServerId server) const {
  const uint64_t queued = transport_.Outstanding(server).bytes;
  return queued > ClientLimitBytes() && queued - ClientLimitBytes() > budget_.client_dirty_bytes();
}

void LaggardPacer::LeaveOutSlow(ChunkState& chunk) {
  const Laggards& laggards = servers_.laggards();
  const int64_t now = monitor_.Now();
  for (ServerId server : chunk.place.config.members) {
    // Small files never reach the limits of one file, but their bytes pile up in the queue of a frozen
    // server.
    const bool piled_up = chunk.writer->never_begun() && QueueIsFull(server);
    if ((!piled_up && !laggards.Slow(server, now)) || !chunk.writer->is_live(server)) continue;
    if (chunk.writer->live_members() <= chunk.place.config.write_quorum) return;
    const bool owes =
        chunk.writer->acked_seq(server).value_or(0) < chunk.writer->last_seq() || chunk.writer->never_begun();
    const uint64_t unconfirmed =
        std::max(transport_.Outstanding(server).bytes, chunk.writer->behind_bytes(server));
    if (!owes || unconfirmed <= laggards.ShareOf(server, options_.laggard_bytes, now)) continue;
    chunk.writer->OnError(
        server, Status(StatusCode::kResourceExhausted,
                       "too slow: " + std::to_string(unconfirmed >> 20) + " MiB are on their way to it"));
    budget_.FreeThrough(chunk, chunk.writer->released_seq());
    membership_.ReportDrops(chunk);
  }
}

// Whether some member that is behind the quorum answered since `since_ns`. A connection that is broken does
// not count: what that member lacks may have to be sent again from the start.
bool LaggardPacer::LaggardGoesOn(int64_t since_ns, bool slow_link) const {
  const Laggards& laggards = servers_.laggards();
  const int64_t now = monitor_.Now();
  size_t seen = 0;
  for (uint64_t index : chunks_.retaining()) {
    if (++seen > kLaggardSample) break;
    const ChunkState& chunk = chunks_.at(index);
    if (chunk.writer == nullptr) continue;
    for (ServerId server : chunk.place.config.members) {
      if (!chunk.writer->is_live(server) || chunk.broken.contains(server) || laggards.Slow(server, now))
        continue;
      if (chunk.writer->acked_seq(server).value_or(0) >= chunk.writer->done_seq()) continue;
      if (membership_.AnsweredSince(server, since_ns)) return true;
      if (slow_link && membership_.MovedNanos(chunk, server, now) > since_ns) return true;
    }
  }
  return false;
}

}  // namespace cairn::client
