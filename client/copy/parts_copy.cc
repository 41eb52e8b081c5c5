#include "client/copy/parts_copy.h"

#include <algorithm>

#include "client/write/chunk_state.h"
#include "client/write/stall_clock.h"

namespace cairn::client {
namespace {

constexpr size_t kMaxPieces = 64;    // asked for
constexpr size_t kMaxWritten = 512;  // and of those that are not on W replicas yet
// How long a copy waits for the replicas beyond the quorum.
constexpr int64_t kLastMemberNanos = 200 * kNanosPerMilli;

}  // namespace

PartsCopy::PartsCopy(const Request& request, const FileDataOptions& options, FileMonitor& monitor,
                     const FileShape& shape, const LeaseState& lease, ChunkTable& chunks,
                     WriteFailures& failures, Announcer& announcer, Flusher& flusher, FileWriter& writer,
                     CopyStager& stager)
    : options_(options),
      monitor_(monitor),
      shape_(shape),
      lease_(lease),
      chunks_(chunks),
      failures_(failures),
      announcer_(announcer),
      flusher_(flusher),
      writer_(writer),
      stager_(stager),
      request_(request),
      issued_to_(request.offset),
      written_to_(request.offset) {}

Result<uint64_t> PartsCopy::Run() {
  uint64_t end = request_.offset;
  for (const CopyPart& part : request_.parts) {
    if (end + part.length < end || end + part.length > kMaxFileBytes)
      return Status(StatusCode::kFileTooLarge, "the copy ends beyond the largest file size");
    end += part.length;
  }
  CAIRN_RETURN_IF_ERROR(writer_.PrepareGrowth(end));
  const uint64_t size = shape_.size();
  const uint64_t errors = failures_.last().number;
  Result<uint64_t> copied = CopyFrom(request_.offset);
  if (copied.code() != StatusCode::kLeaseLost || failures_.last().number != errors) return copied;
  // Others may replace what is written, so it is not repeated. Growth by a hole went with the lease.
  const uint64_t kept_to = std::min(written_to_, std::max(size, data_to_));
  if (kept_to > request_.offset) return kept_to - request_.offset;
  return copied;
}

Result<uint64_t> PartsCopy::CopyFrom(uint64_t offset) {
  const uint64_t attachment = lease_.attachment();
  const int64_t patience = PatienceNanos(options_);
  int64_t progress_ns = monitor_.Now();
  for (;;) {
    CAIRN_RETURN_IF_ERROR(lease_.CheckWritable());
    if (attachment != lease_.attachment()) return LeaseGivenBack();
    CAIRN_RETURN_IF_ERROR(failures_.CheckAll());
    const bool issued = Issue();
    CAIRN_ASSIGN_OR_RETURN(const bool written, WriteReady());
    if (issued || written) {
      progress_ns = monitor_.Now();
      continue;
    }
    const bool failed =
        !pieces_.empty() && pieces_.front().staged != nullptr &&
        (pieces_.front().staged->failed || !SharesQuorum(*pieces_.front().staged, /*hopeful=*/true));
    if (failed || (pieces_.empty() && (ended_ || part_ == request_.parts.size()))) break;
    if (monitor_.Now() - progress_ns >= patience)
      break;  // what is missing is the other way's to wait for, and to tell
    const bool awaits_last = agreed_ns_ != 0 && monitor_.Now() < agreed_ns_ + kLastMemberNanos;
    if (monitor_.Wait(awaits_last ? agreed_ns_ + kLastMemberNanos : monitor_.Now() + kNanosPerSecond))
      return Interrupted(offset);
  }
  const Status done = flusher_.WaitAllLogged();
  if (done.code() == StatusCode::kInterrupted) return Interrupted(offset);
  CAIRN_RETURN_IF_ERROR(done);
  return written_to_ - offset;
}

Result<uint64_t> PartsCopy::Interrupted(uint64_t offset) const {
  if (written_to_ > offset) return written_to_ - offset;  // like what write() buffered
  return Status(StatusCode::kInterrupted, "interrupted while copying");
}

bool PartsCopy::Room(uint64_t bytes) {
  while (!written_.empty() && chunks_.NumberDone(written_.front().index, written_.front().number)) {
    under_way_ -= written_.front().bytes;
    written_.pop_front();
  }
  return pieces_.size() < kMaxPieces && written_.size() < kMaxWritten &&
         (under_way_ == 0 || under_way_ + bytes <= kStageWindowBytes);
}

// Asks for as many pieces as there is room for. True: something was asked for.
bool PartsCopy::Issue() {
  bool any = false;
  while (part_ < request_.parts.size() && !ended_) {
    const CopyPart& part = request_.parts[part_];
    if (part.kind == CopyPart::kBytes) {
      ended_ = true;
      break;
    }
    uint64_t n = part.length - in_part_;
    if (part.kind == CopyPart::kHole) {
      if (pieces_.size() >= kMaxPieces) {
        ended_ = request_.mode.at_once;
        break;
      }
      pieces_.push_back({issued_to_, n, nullptr});
    } else {
      const uint64_t slot = std::min(kSlotBytes, shape_.chunk_bytes());
      n = std::min(n, slot - issued_to_ % slot);
      if (!Room(n)) {
        ended_ = request_.mode.at_once;
        break;
      }
      if (!announcer_.OpenForCopy(issued_to_ / shape_.chunk_bytes(), &ended_)) break;
      ChunkState& chunk = chunks_.Ensure(issued_to_ / shape_.chunk_bytes());
      pieces_.push_back({issued_to_, n,
                         stager_.Stage(chunk, part, in_part_, issued_to_ % shape_.chunk_bytes(),
                                       static_cast<uint32_t>(n))});
      under_way_ += n;
    }
    any = true;
    issued_to_ += n;
    in_part_ += n;
    if (in_part_ == part.length) {
      ++part_;
      in_part_ = 0;
    }
  }
  return any;
}

// The first mutation changes the source's version. Nothing can be staged after it, and a replica that is
// still staging would be dropped.
bool PartsCopy::AllStaged() {
  if (part_ < request_.parts.size() && !ended_) return false;
  bool answered = true;
  for (const Piece& piece : pieces_) {
    if (piece.staged == nullptr) continue;
    if (!piece.staged->agreed() && !piece.staged->failed) return false;
    answered = answered && piece.staged->answered();
  }
  if (agreed_ns_ == 0) agreed_ns_ = monitor_.Now();
  return answered || monitor_.Now() - agreed_ns_ >= kLastMemberNanos;
}

// Whether a quorum staged this piece and all earlier ones of its chunk. If the source changes, a member that
// missed any piece is dropped, so pieces with different quorums could leave none. `hopeful` also counts
// members that have yet to answer.
bool PartsCopy::SharesQuorum(const StagedPiece& piece, bool hopeful) const {
  const auto has = [hopeful](const StagedPiece& one, ServerId server) {
    const auto member = one.members.find(server);
    return member != one.members.end() && (member->second.state == StagedPiece::Member::kStaged ||
                                           (hopeful && member->second.state == StagedPiece::Member::kAsked));
  };
  ChunkState* const chunk = chunks_.FindById(piece.chunk);
  const auto missed_earlier_copy = [&](ServerId server) {
    if (chunk == nullptr || chunk->writer == nullptr) return false;
    if (!chunk->writer->is_live(server)) return true;
    const auto held = chunk->held_sends.find(server);
    return held != chunk->held_sends.end() && std::ranges::any_of(held->second, [&](const auto& send) {
             const auto staged = chunk->log.Keeps(send.seq) ? chunk->log.Submitted(send.seq).staged : nullptr;
             return staged != nullptr && !has(*staged, server);
           });
  };
  uint32_t complete = 0;
  for (const auto& member : piece.members) {
    if (missed_earlier_copy(member.first)) continue;
    complete += has(piece, member.first) && std::ranges::all_of(partly_staged_, [&](const auto& earlier) {
                  return earlier->chunk != piece.chunk || has(*earlier, member.first);
                });
  }
  return complete >= piece.quorum;
}

// A member that stages after the source has changed is dropped, so it gets a moment. Once one has missed
// that, the rest of the copy goes on at the quorum's pace.
bool PartsCopy::MayWrite(const StagedPiece& piece) {
  if (piece.failed || !piece.agreed() || !SharesQuorum(piece, /*hopeful=*/false)) return false;
  if (request_.mode.at_once || has_laggard_) return true;
  if (piece.answered()) {
    agreed_ns_ = 0;
    return true;
  }
  if (agreed_ns_ == 0) agreed_ns_ = monitor_.Now();
  has_laggard_ = monitor_.Now() - agreed_ns_ >= kLastMemberNanos;
  return has_laggard_;
}

// Writes the pieces at the front that are ready. True: there were some.
Result<bool> PartsCopy::WriteReady() {
  bool any = false;
  if (request_.mode.at_once && !AllStaged()) return false;
  while (!pieces_.empty()) {
    const Piece piece = pieces_.front();
    if (piece.staged != nullptr && !MayWrite(*piece.staged)) break;
    if (piece.staged == nullptr) {
      CAIRN_RETURN_IF_ERROR(writer_.WriteHole(piece.offset, piece.length, request_.now));
    } else {
      const uint64_t number = writer_.WriteStaged(piece.offset, piece.staged, request_.now);
      written_.push_back({piece.offset / shape_.chunk_bytes(), number, piece.length});
      data_to_ = piece.offset + piece.length;
      partly_staged_.push_back(piece.staged);
      std::erase_if(partly_staged_, [](const auto& staged) {
        return std::ranges::all_of(staged->members, [](const auto& member) {
          return member.second.state == StagedPiece::Member::kStaged;
        });
      });
    }
    pieces_.pop_front();
    written_to_ = piece.offset + piece.length;
    any = true;
  }
  return any;
}

}  // namespace cairn::client
