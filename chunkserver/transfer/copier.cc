#include "chunkserver/transfer/copier.h"

#include <openssl/evp.h>

#include <algorithm>
#include <deque>
#include <future>
#include <map>
#include <memory>
#include <optional>
#include <utility>

#include "chunkserver/transfer/block_digests.h"
#include "chunkserver/transfer/block_salvage.h"
#include "common/checksum.h"
#include "common/wire/messages.h"

namespace cairn::chunkserver {
namespace {

using replication::ReplicaInfo;
using wire::Digest;
using wire::kDigestRangeBytes;

// Digests asked for in one request: 64 ranges are 4 MiB. The source serves clients between them.
constexpr uint64_t kRangesPerRequest = 64;
// Own digests are computed in such steps, too; a shutdown is noticed between them.
constexpr uint64_t kOwnRangesPerStep = 64;
// Fewer small chunks cost what a client's write of them does, and do not rest.
constexpr size_t kMinPacedGroup = 16;
constexpr size_t kMaxFailureText = 2000;
// A relative that has just arrived changes its stamp when its move is activated.
constexpr int kBorrowingAttempts = 3;
// A copy that takes so long does not rest as long, and then not at all.
constexpr int64_t kOverdueNanos = 120 * kNanosPerSecond;
constexpr int64_t kPressingNanos = 240 * kNanosPerSecond;

Digest DigestOfZeros() {
  const std::vector<uint8_t> zeros(kDigestRangeBytes);
  uint8_t full[EVP_MAX_MD_SIZE];
  unsigned int bytes = 0;
  CAIRN_CHECK(EVP_Digest(zeros.data(), zeros.size(), full, &bytes, EVP_sha256(), nullptr) == 1, "no SHA-256");
  Digest digest;
  std::copy_n(full, digest.size(), digest.begin());
  return digest;
}

struct Reply {
  Status status;
  wire::Bytes meta;
  net::SharedBytes data;
};

}  // namespace

// One sync: what it found out so far.
class Copier::Run {
 public:
  // Sources that did not answer. The runs of a group share them, so that a timeout is waited for once.
  using SilentSources = std::map<ServerId, Status>;

  Run(Copier* copier, const SyncTask& task, const std::atomic<bool>& replaced, SilentSources* silent = nullptr)
      : copier_(copier),
        silent_(silent),
        task_(task),
        replaced_(replaced),
        started_ns_(copier->clock_->NowNanos()),
        limiter_(task.rate_bytes_per_second, copier->clock_) {}

  // Call first. An intact replica stays its own basis.
  bool FindLender() {
    if (!task_.lineage.family) return false;
    if (ReplicaInfo own; copier_->disks_->Query(task_.chunk, &own).ok() && own.length != 0 && !own.corrupt) return false;
    lender_ = copier_->disks_->PlaceWithRelative(task_.chunk, task_.lineage.family, IsLocalFork() ? task_.fork_of->chunk : ChunkId{})
                  .value_or(ReplicaInfo{});
    if (IsLocalFork() && (lender_.accepted != task_.fork_of->stamp || lender_.length != task_.length)) lender_ = {};
    return static_cast<bool>(lender_.chunk);
  }

  SyncOutcome Execute() {
    if (task_.work) return ExecuteWork();
    if (Start() && Copy()) outcome_.status = Here(copier_->disks_->SyncFinish(task_.chunk, task_.base, &outcome_.info));
    return End();
  }

  // The steps of a sync. Each returns whether it goes on; End follows in any case.
  bool Start() {
    outcome_.status = Check();
    if (outcome_.status.ok()) outcome_.status = Here(copier_->disks_->SyncStart(task_.chunk, task_.epoch, task_.base, task_.length));
    started_ = outcome_.status.ok();
    if (!started_) return false;
    return Note(copier_->disks_->SyncPrepare(task_.chunk, {task_.lineage, lender_.chunk, lender_.accepted, /*zeros_are_holes=*/!IsLocalFork()}));
  }
  // Asks for all of a small chunk where digests could save nothing.
  void Prefetch() {
    if (task_.fork_of) return;
    if (task_.length == 0 || !HasNoBytes() || !copier_->limiter_.Take(task_.length)) return;
    limiter_.Reserve(task_.length);
    whole_ = Read({0, task_.length}, source_);
  }
  bool Copy() {
    if (!outcome_.status.ok() || HasSameBytes()) return outcome_.status.ok();
    outcome_.status = IsLocalFork() ? CopyFork() : whole_.valid() ? CopyWhole() : CopyDifferences();
    if (outcome_.status.ok()) AwaitOwnRate();
    return outcome_.status.ok();
  }
  bool Install() { return Note(copier_->disks_->SyncInstall(task_.chunk, task_.base)); }
  bool Note(Status of_own_disk) {
    outcome_.status = Here(std::move(of_own_disk));
    return outcome_.status.ok();
  }
  SyncOutcome End() {
    if (started_ && !outcome_.status.ok()) copier_->disks_->SyncAbandon(task_.chunk);
    // What the replica is now, for the master's decision. An unknown chunk leaves the empty state.
    if (!outcome_.status.ok() || !outcome_.info.chunk) (void)copier_->disks_->Query(task_.chunk, &outcome_.info);
    return outcome_;
  }
  const SyncTask& task() const { return task_; }

 private:
  struct Piece {
    uint64_t offset;
    uint64_t length;
    size_t attempts = 0;  // sources that failed to give it
  };
  // One step of work that goes on beside clients (copy_pace.h).
  class Turn {
   public:
    Turn(const Copier* copier, const CopyPace::Piece& piece) : copier_(copier), piece_(piece) {}
    ~Turn() {
      if (copier_ != nullptr) copier_->options_.pace->Ended(piece_, copier_->clock_->NowNanos());
    }
    Turn(Turn&& other) noexcept : copier_(std::exchange(other.copier_, nullptr)), piece_(other.piece_) {}
    Turn& operator=(Turn&&) = delete;

    void Arrived() const { copier_->options_.pace->Arrived(piece_, copier_->clock_->NowNanos()); }

   private:
    const Copier* copier_;
    CopyPace::Piece piece_;
  };
  struct Fetch {
    std::optional<Turn> turn;
    Piece piece;
    size_t source;
    std::future<Reply> reply;
  };

  SyncOutcome ExecuteWork() {
    std::optional<Turn> turn;
    Note(task_.work([&](uint64_t bytes) {
      turn.reset();
      copier_->NoteAdvance(task_.chunk);
      return limiter_.Take(bytes) && copier_->limiter_.Take(bytes) && WaitForTurn(&turn) ? Status::Ok() : Cancelled();
    }));
    turn.reset();
    if (outcome_.status.ok()) AwaitOwnRate();
    return outcome_;
  }

  // The last piece is paid for too, or chunks of one piece would have no limit.
  void AwaitOwnRate() {
    const int64_t paid_ns = limiter_.Reserve(0).begin_ns;
    for (int64_t left_ns = 0; !Over() && (left_ns = paid_ns - copier_->clock_->NowNanos()) > 0;) {
      copier_->NoteAdvance(task_.chunk);
      copier_->limiter_.Sleep(std::min(left_ns, kNanosPerSecond / 5));
    }
  }

  bool HasSameBytes() const {
    ReplicaInfo own;
    return task_.same_bytes != Stamp{} && !lender_.chunk && copier_->disks_->Query(task_.chunk, &own).ok() &&
           own.accepted == task_.same_bytes && own.length == task_.length && !own.corrupt;
  }

  Status Check() const {
    if (!task_.chunk || !task_.base.epoch || task_.epoch < task_.base.epoch) {
      return Status(StatusCode::kInvalidArgument,
                    "a sync names no chunk, no base, or an epoch below its base");
    }
    if (task_.sources.empty() && !task_.fork_of && task_.length > 0) {
      return Status(StatusCode::kInvalidArgument,
                    "a sync of chunk " + ToString(task_.chunk) + " names no source");
    }
    return Status::Ok();
  }

  // Notes whether this server's own disk says no. A protocol's refusal (a higher promise) says nothing against the disk.
  Status Here(Status status) {
    outcome_.refused_here = status.code() == StatusCode::kNoSpace || status.code() == StatusCode::kIoError ||
                            (!status.ok() && !copier_->disks_->CheckResponsive(task_.chunk).ok());
    return status;
  }

  bool IsLocalFork() const { return task_.fork_of && task_.sources.empty(); }
  // What the sources are asked for.
  LocalSource Wanted() const { return task_.fork_of.value_or(LocalSource{task_.chunk, task_.base}); }
  // Whose bytes the shadow begins with.
  ChunkId Basis() const { return lender_.chunk ? lender_.chunk : task_.chunk; }

  bool HasNoBytes() const {
    ReplicaInfo own;
    const Status known = copier_->disks_->Query(task_.chunk, &own);
    return known.ok() ? own.length == 0 : known.code() == StatusCode::kUnknownChunk;
  }

  Status CopyFork() {
    if (lender_.chunk) return Status::Ok();
    return Here(CopyLocally(*copier_->disks_, *task_.fork_of, task_.chunk, task_.length, [this] {
      copier_->NoteAdvance(task_.chunk);
      return Over() ? Cancelled() : Status::Ok();
    }));
  }

  Status CopyWhole() {
    const Reply reply = Await(std::move(whole_));
    if (Over()) return Cancelled();
    const Result<wire::ReadReply> read = Verify({0, task_.length}, reply);
    if (!read.ok()) {
      NoteFailure(source_, read.status());
      NextSource(source_);
    }
    if (!read.ok() || read->chunk_length != task_.length) return CopyDifferences();
    outcome_.bytes_transferred += reply.data.size();
    std::deque<Piece> pieces;
    for (uint64_t at = 0; at < task_.length; at += kDigestRangeBytes) {
      const auto range = reply.data.bytes.subspan(at, std::min<uint64_t>(kDigestRangeBytes, task_.length - at));
      const bool hole = std::all_of(range.begin(), range.end(), [](std::byte b) { return b == std::byte{0}; });
      if (!hole) AddRange(at / kDigestRangeBytes, &pieces);
    }
    for (const Piece& piece : pieces) {
      const auto checksums = std::span(read->checksums).subspan(piece.offset / kBlockBytes, BlocksTouched(0, piece.length));
      CAIRN_RETURN_IF_ERROR(
          Here(copier_->disks_->SyncWrite(task_.chunk, piece.offset, reply.data.bytes.subspan(piece.offset, piece.length), checksums)));
    }
    return Status::Ok();
  }

  // No source has all of the piece: each block comes from whoever has it intact, this replica included.
  Status Salvage(const Piece& piece) {
    BlockSalvage salvage(task_.chunk, piece.offset, piece.length);
    salvage.TakeFrom([&](uint64_t offset, uint32_t length) {
      return copier_->disks_->Read({task_.chunk, task_.base, /*exact=*/true, offset, length}, /*verify=*/false);
    });
    for (size_t source = 0; source < task_.sources.size(); ++source) {
      salvage.TakeFrom([&](uint64_t offset, uint32_t length) -> Result<ReadData> {
        if (Over() || !copier_->limiter_.Take(length)) return Cancelled();
        const Reply reply = Await(Read({offset, length}, source));
        CAIRN_ASSIGN_OR_RETURN(wire::ReadReply read, DecodeRead({offset, length}, reply));
        outcome_.bytes_transferred += reply.data.size();
        return ReadData{.offset = read.offset, .checksums = std::move(read.checksums), .data = reply.data};
      });
    }
    if (Over()) return Cancelled();
    if (!salvage.complete()) {
      ReplicaInfo own;
      CAIRN_RETURN_IF_ERROR(copier_->disks_->Query(task_.chunk, &own));
      // Only a replica at the base can go without a block: its own one still fails the checksum.
      if (lender_.chunk || own.accepted != task_.base || own.length != task_.length || own.missed) return NoSource();
      lost_offset_ = piece.offset;
    }
    for (const BlockSalvage::Part& part : salvage.FoundParts()) {
      CAIRN_RETURN_IF_ERROR(Here(copier_->disks_->SyncWrite(task_.chunk, part.offset, part.data, part.checksums)));
    }
    return Status::Ok();
  }

  // The source answers from its index, whereas digests would make it read the chunk twice. nullopt: use digests after all.
  Result<std::optional<std::deque<Piece>>> StoredPieces() {
    std::optional<std::deque<Piece>> pieces;
    if (task_.length <= kSmallBytes || lender_.chunk || !HasNoBytes()) return pieces;
    Reply reply;
    for (size_t attempt = 0;; ++attempt, NextSource(source_)) {
      if (attempt == task_.sources.size()) return NoSource();
      reply = Await(Ask(wire::MessageType::kExtents, wire::Encode(wire::ExtentsRequest{Wanted().chunk, Wanted().stamp}), source_));
      if (reply.status.code() != StatusCode::kTimeout) break;
      NoteFailure(source_, reply.status);
    }
    if (!reply.status.ok()) return pieces;
    const Result<wire::ExtentsReply> stored = wire::DecodeExtentsReply(reply.meta);
    if (!stored.ok() || !stored->status.ok() || stored->chunk_length != task_.length || stored->complete_to != task_.length) return pieces;
    pieces.emplace();
    uint64_t next = 0;
    for (const wire::DataRange& range : stored->ranges) {
      const uint64_t end = std::min(task_.length, range.offset + range.length);
      for (next = std::max(next, range.offset / kDigestRangeBytes); next * kDigestRangeBytes < end; ++next) AddRange(next, &*pieces);
    }
    if (copier_->disks_->SyncRoom(task_.chunk, outcome_.bytes_differing, task_.urgency).ok()) return pieces;
    outcome_.bytes_differing = 0;  // digests also find stored zeros, which need no room
    pieces.reset();
    return pieces;
  }

  Result<std::deque<Piece>> DifferingPieces() {
    CAIRN_ASSIGN_OR_RETURN(auto stored, StoredPieces());
    if (stored) return *std::move(stored);
    const uint64_t ranges = (task_.length + kDigestRangeBytes - 1) / kDigestRangeBytes;
    CAIRN_ASSIGN_OR_RETURN(const std::vector<Digest> own, OwnDigests(ranges));
    std::deque<Piece> pieces;
    for (uint64_t first = 0; first < ranges; first += kRangesPerRequest) {
      const uint64_t count = std::min(kRangesPerRequest, ranges - first);
      CAIRN_ASSIGN_OR_RETURN(const std::vector<Digest> theirs, SourceDigests(first, count));
      for (uint64_t i = 0; i < count; ++i) {
        // A range with a bad block has the empty digest, which equals nothing, not even itself.
        const bool same = own[first + i] == theirs[i] && theirs[i] != Digest{};
        if (!same) AddRange(first + i, &pieces);
      }
    }
    return lender_.chunk && task_.block_digests ? NarrowToBlocks(pieces) : pieces;
  }

  // After a failure the remaining pieces stay whole, and fetching them deals with it.
  std::deque<Piece> NarrowToBlocks(const std::deque<Piece>& pieces) {
    std::deque<Piece> narrow;
    Result<wire::DigestsReply> theirs = wire::DigestsReply{};
    outcome_.bytes_differing = 0;
    for (const Piece& piece : pieces) {
      std::vector<Digest> own;
      if (std::optional<Turn> turn; theirs.ok() && WaitForTurn(&turn)) {
        wire::DigestsRequest request = RangesAround(piece);
        request.of_blocks = true;
        theirs = Decode(Await(Ask(wire::MessageType::kDigests, wire::Encode(request), source_)));
        if (auto lent = BlockDigests(*copier_->disks_, {lender_.chunk, Stamp{}, request.offset, request.length}); lent.ok()) own = *std::move(lent);
      }
      for (const auto [offset, length] : DifferingBlocks({piece.offset, piece.length}, own, theirs.ok() ? theirs->digests : std::vector<Digest>())) {
        narrow.push_back({offset, length});
        outcome_.bytes_differing += length;
      }
    }
    return narrow;
  }

  wire::DigestsRequest RangesAround(const Piece& piece) const {
    const uint64_t begin = piece.offset / kDigestRangeBytes * kDigestRangeBytes;
    const uint64_t end = (piece.offset + piece.length + kDigestRangeBytes - 1) / kDigestRangeBytes * kDigestRangeBytes;
    return {Wanted().chunk, Wanted().stamp, begin, end - begin};
  }

  Status CopyDifferences() {
    CAIRN_ASSIGN_OR_RETURN(std::deque<Piece> pieces, DifferingPieces());
    // A disk that fills up in the middle would have cost the transfer, and every attempt after it again.
    CAIRN_RETURN_IF_ERROR(Here(copier_->disks_->SyncRoom(task_.chunk, outcome_.bytes_differing, task_.urgency)));
    CAIRN_RETURN_IF_ERROR(FetchPieces(std::move(pieces)));
    if (!lost_offset_) return Status::Ok();
    // The blocks that were mended are kept, so that accepting the loss costs only the others.
    CAIRN_RETURN_IF_ERROR(Here(copier_->disks_->SyncInstall(task_.chunk, task_.base)));
    CAIRN_RETURN_IF_ERROR(Here(copier_->disks_->MarkCorrupt(task_.chunk, *lost_offset_)));
    return NoSource();
  }

  // How long to wait for a turn; 0: it is there (none is needed without a pace).
  int64_t TakeTurn(std::optional<Turn>* turn) const {
    CopyPace* const pace = copier_->options_.pace;
    if (pace == nullptr || task_.length <= kSmallBytes) return 0;
    const int64_t now = copier_->clock_->NowNanos();
    CopyPace::Piece piece;
    const int64_t wait = pace->Begin(UrgencyAt(now), copier_->disks_->Locate(task_.chunk), now, &piece);
    if (wait == 0) turn->emplace(copier_, piece);
    return wait;
  }
  // Sources do not rest. With one read at a time, the master bounds their load by the number of copies.
  size_t ReadsAtOnce() const {
    const CopyPace* const pace = copier_->options_.pace;
    const int64_t now = copier_->clock_->NowNanos();
    return pace != nullptr && pace->Busy(now) && UrgencyAt(now) != CopyUrgency::kSomebodyWaits ? 1 : copier_->options_.window;
  }
  // An older master gives a copy up after ten minutes, and the next one starts from nothing: one of a large chunk has to end before that,
  // however busy the server is.
  CopyUrgency UrgencyAt(int64_t now) const {
    if (now - started_ns_ > kPressingNanos) return CopyUrgency::kSomebodyWaits;
    if (task_.urgency == CopyUrgency::kBackground && now - started_ns_ > kOverdueNanos) return CopyUrgency::kLastCopy;
    return task_.urgency;
  }
  bool Over() const { return replaced_.load() || copier_->limiter_.stopped(); }
  // False when the server stops.
  bool WaitForTurn(std::optional<Turn>* turn) const {
    for (int64_t wait = TakeTurn(turn); wait != 0; wait = TakeTurn(turn)) {
      if (!copier_->limiter_.Sleep(wait) || Over()) return false;
    }
    return !Over();
  }

  void AddRange(uint64_t range, std::deque<Piece>* pieces) {
    const uint64_t offset = range * kDigestRangeBytes;
    const uint64_t length = std::min<uint64_t>(kDigestRangeBytes, task_.length - offset);
    outcome_.bytes_differing += length;
    if (!pieces->empty() && pieces->back().offset + pieces->back().length == offset &&
        pieces->back().length + length <= copier_->options_.piece_bytes) {
      pieces->back().length += length;
    } else {
      pieces->push_back({offset, length});
    }
  }

  // Digests of the present bytes; ranges beyond them, and all of an absent replica, are zeros.
  Result<std::vector<Digest>> OwnDigests(uint64_t ranges) {
    static const Digest zeros = DigestOfZeros();
    std::vector<Digest> digests(ranges, zeros);
    ReplicaInfo info;
    const Status known = copier_->disks_->Query(Basis(), &info);
    if (lender_.chunk) info.accepted = {};  // its epoch may change; the store notices if its bytes do
    if (known.code() == StatusCode::kUnknownChunk && !lender_.chunk) return digests;
    CAIRN_RETURN_IF_ERROR(Here(known));
    const uint64_t present = std::min(ranges, (info.length + kDigestRangeBytes - 1) / kDigestRangeBytes);
    for (uint64_t first = 0; first < present; first += kOwnRangesPerStep) {
      std::optional<Turn> turn;
      if (!WaitForTurn(&turn)) return Cancelled();
      const uint64_t count = std::min(kOwnRangesPerStep, present - first);
      copier_->NoteAdvance(task_.chunk);
      if (OwnRanges(info.accepted, first, count, &digests)) continue;
      for (uint64_t range = first; range < first + count; ++range) {
        if (!OwnRanges(info.accepted, range, 1, &digests)) digests[range] = Digest{};
      }
    }
    return digests;
  }

  bool OwnRanges(Stamp at, uint64_t first, uint64_t count, std::vector<Digest>* digests) const {
    uint64_t chunk_length = 0;
    const Result<std::vector<Digest>> found = copier_->disks_->Digests(
        {Basis(), at, first * kDigestRangeBytes, count * kDigestRangeBytes}, &chunk_length);
    if (!found.ok()) return false;
    for (uint64_t i = 0; i < std::min<uint64_t>(count, found->size()); ++i)
      (*digests)[first + i] = (*found)[i];
    return true;
  }

  Result<std::vector<Digest>> SourceDigests(uint64_t first, uint64_t count) {
    const wire::DigestsRequest request{Wanted().chunk, Wanted().stamp, first * kDigestRangeBytes,
                                       count * kDigestRangeBytes};
    std::optional<Turn> turn;
    if (!WaitForTurn(&turn)) return Cancelled();
    for (size_t attempt = 0; attempt < task_.sources.size(); ++attempt, NextSource(source_)) {
      const Reply reply = Await(Ask(wire::MessageType::kDigests, wire::Encode(request), source_));
      Result<wire::DigestsReply> digests = Decode(reply);
      if (!digests.ok()) {
        NoteFailure(source_, digests.status());
        continue;
      }
      if (digests->digests.size() != count || digests->chunk_length != task_.length) {
        NoteFailure(source_, Status(StatusCode::kMalformed,
                                    "it answered with " + std::to_string(digests->digests.size()) +
                                        " digests of a chunk of " + std::to_string(digests->chunk_length) +
                                        " bytes, not " + std::to_string(count) + " of " +
                                        std::to_string(task_.length)));
        continue;
      }
      return std::move(digests->digests);
    }
    return NoSource();
  }

  static Result<wire::DigestsReply> Decode(const Reply& reply) {
    CAIRN_RETURN_IF_ERROR(reply.status);
    CAIRN_ASSIGN_OR_RETURN(wire::DigestsReply digests, wire::DecodeDigestsReply(reply.meta));
    CAIRN_RETURN_IF_ERROR(digests.status);
    return digests;
  }

  // Keeps `window` reads under way and writes them in order.
  Status FetchPieces(std::deque<Piece> pieces) {
    std::deque<Fetch> under_way;
    bool paid = false;  // the next piece, by the limits on bytes: nobody else's turn is held up for that
    while (!pieces.empty() || !under_way.empty()) {
      while (!pieces.empty() && under_way.size() < ReadsAtOnce()) {
        if (!under_way.empty() && !copier_->window_.HasRoom()) break;
        const Piece piece = pieces.front();
        if (!paid && (!limiter_.Take(piece.length) || !copier_->limiter_.Take(piece.length))) return Cancelled();
        paid = true;
        std::optional<Turn> turn;
        if (under_way.empty()) {
          if (!WaitForTurn(&turn)) return Cancelled();
        } else if (TakeTurn(&turn) != 0) {
          break;  // what is under way ends first
        }
        paid = false;
        pieces.pop_front();
        under_way.push_back({std::move(turn), piece, source_, Read(piece, source_)});
      }
      Fetch fetch = std::move(under_way.front());
      under_way.pop_front();
      const Reply reply = Await(std::move(fetch.reply));
      if (Over()) return Cancelled();
      const Result<wire::ReadReply> read = Verify(fetch.piece, reply);
      if (!read.ok()) {
        if (read.code() == StatusCode::kCorrupt) HaveSourceCheck(fetch.piece, fetch.source);
        NoteFailure(fetch.source, read.status());
        NextSource(fetch.source);
        if (++fetch.piece.attempts < task_.sources.size()) {
          pieces.push_front(fetch.piece);
        } else {
          CAIRN_RETURN_IF_ERROR(met_damage_ ? Salvage(fetch.piece) : NoSource());
        }
        continue;
      }
      if (fetch.turn) fetch.turn->Arrived();
      outcome_.bytes_transferred += reply.data.size();
      CAIRN_RETURN_IF_ERROR(
          Here(copier_->disks_->SyncWrite(task_.chunk, read->offset, reply.data.bytes, read->checksums)));
    }
    return Status::Ok();
  }

  // A source verifies its blocks for digests, not for reads. It then marks and reports the damage.
  void HaveSourceCheck(const Piece& piece, size_t source) {
    Await(Ask(wire::MessageType::kDigests, wire::Encode(RangesAround(piece)), source));
  }

  wire::Bytes ReadMeta(const Piece& piece) const {
    return wire::Encode(wire::ReadRequest{Wanted().chunk, Wanted().stamp, /*exact=*/true, piece.offset,
                                          static_cast<uint32_t>(piece.length)});
  }

  Result<wire::ReadReply> DecodeRead(const Piece& piece, const Reply& reply) const {
    CAIRN_RETURN_IF_ERROR(reply.status);
    CAIRN_ASSIGN_OR_RETURN(wire::ReadReply read, wire::DecodeReadReply(reply.meta));
    CAIRN_RETURN_IF_ERROR(read.status);
    if (read.stamp != Wanted().stamp || read.offset != piece.offset || reply.data.size() < piece.length ||
        read.checksums.size() != BlocksTouched(read.offset, reply.data.size())) {
      return Status(StatusCode::kMalformed, "it answered a read with other bytes than those asked for");
    }
    if (task_.fork_of) ConvertChecksums(task_.fork_of->chunk, task_.chunk, read.offset / kBlockBytes, read.checksums);
    return read;
  }

  Result<wire::ReadReply> Verify(const Piece& piece, const Reply& reply) const {
    CAIRN_ASSIGN_OR_RETURN(wire::ReadReply read, DecodeRead(piece, reply));
    const int64_t bad = FirstBadBlockOf(read, reply.data.bytes);
    if (bad >= 0) {
      return Status(StatusCode::kCorrupt,
                    "block " + std::to_string(piece.offset / kBlockBytes + static_cast<uint64_t>(bad)) +
                        " of its replica does not match its checksum");
    }
    return read;
  }

  // A read ends at a block boundary or at the chunk's end, where the stored checksum is that of the padded
  // block.
  int64_t FirstBadBlockOf(const wire::ReadReply& read, std::span<const std::byte> data) const {
    for (size_t i = 0; i < read.checksums.size(); ++i) {
      const auto block =
          data.subspan(i * kBlockBytes, std::min<size_t>(kBlockBytes, data.size() - i * kBlockBytes));
      if (BlockChecksum(task_.chunk, read.offset / kBlockBytes + i, block) != read.checksums[i]) {
        return static_cast<int64_t>(i);
      }
    }
    return -1;
  }

  // Waits for room in the window. A cancelled sync asks all the same, and ends with the answer.
  std::future<Reply> Read(const Piece& piece, size_t source) {
    const auto progress = [this](ServerId server, int64_t called_ns) { return copier_->peers_->ProgressNanos(server, called_ns); };
    net::TransferWindow& window = copier_->window_;
    const auto turn = window.Admit(piece.length, {.clock = *copier_->clock_, .progress = progress, .cancelled = [this] { return Over(); }});
    return Ask(wire::MessageType::kRead, ReadMeta(piece), source,
               window.Begin(task_.sources[source].server, piece.length, copier_->clock_->NowNanos()));
  }

  Reply Await(std::future<Reply> asked) {
    Reply reply = asked.get();
    if (reply.status.ok()) copier_->NoteAdvance(task_.chunk);
    return reply;
  }

  std::future<Reply> Ask(wire::MessageType type, wire::Bytes meta, size_t source, const net::TransferWindow::Slot& slot = nullptr) {
    auto promise = std::make_shared<std::promise<Reply>>();
    std::future<Reply> future = promise->get_future();
    if (silent_ != nullptr && silent_->contains(task_.sources[source].server)) {
      promise->set_value({.status = silent_->at(task_.sources[source].server)});
      return future;
    }
    const int64_t deadline =
        copier_->clock_->NowNanos() + copier_->options_.request_timeout_ms * kNanosPerMilli;
    // Tiny chunks are cheaper on one connection, where their requests and answers share packets.
    const bool bulk = type == wire::MessageType::kRead && task_.length > kDigestRangeBytes;
    (copier_->peers_->*(bulk ? &net::DataClient::CallBulk : &net::DataClient::Call))(
        task_.sources[source], type, net::SharedBytes::Own(std::move(meta)), {}, deadline,
        [promise, slot, clock = copier_->clock_](Status status, std::span<const std::byte> reply_meta, net::SharedBytes data) {
          if (slot && !data.empty()) slot->Delivered(clock->NowNanos());
          promise->set_value({std::move(status), {reply_meta.begin(), reply_meta.end()}, std::move(data)});
        });
    return future;
  }

  // `failed` did not work; others may have gone on to the next one already.
  void NextSource(size_t failed) {
    if (source_ == failed) source_ = (failed + 1) % task_.sources.size();
  }
  void NoteFailure(size_t source, const Status& why) {
    last_code_ = why.code();
    met_damage_ = met_damage_ || last_code_ == StatusCode::kCorrupt;
    const bool silent = last_code_ == StatusCode::kTimeout || last_code_ == StatusCode::kUnavailable;
    if (silent && silent_ != nullptr) silent_->emplace(task_.sources[source].server, why);
    if (failures_.size() > kMaxFailureText) return;
    if (!failures_.empty()) failures_ += "; ";
    failures_ += ToString(task_.sources[source].server) + ": " + why.message();
  }
  Status NoSource() const {
    const StatusCode code = last_code_ == StatusCode::kOk ? StatusCode::kUnavailable : last_code_;
    return Status(code, "no source could give chunk " + ToString(task_.chunk) + " at " +
                            ToString(task_.base) + " (" + failures_ + ")");
  }
  Status Cancelled() const {
    return Status(StatusCode::kCancelled, replaced_.load() ? "the copy was ordered again" : "the chunkserver is shutting down");
  }

  Copier* const copier_;
  SilentSources* const silent_;  // may be null
  const SyncTask& task_;
  const std::atomic<bool>& replaced_;
  const int64_t started_ns_;
  RateLimiter limiter_;
  SyncOutcome outcome_;
  ReplicaInfo lender_;  // without a chunk: none
  size_t source_ = 0;
  bool started_ = false;
  bool met_damage_ = false;
  std::optional<uint64_t> lost_offset_;  // of a piece with a block that nobody has
  std::future<Reply> whole_;  // valid after Prefetch asked
  std::string failures_;
  StatusCode last_code_ = StatusCode::kOk;
};

Copier::Copier(DiskSet* disks, net::DataClient* peers, const Clock* clock, CopierOptions options)
    : disks_(disks),
      peers_(peers),
      clock_(clock),
      options_(options),
      limiter_(options.rate_bytes_per_second, clock) {
  CAIRN_CHECK(options_.piece_bytes % kDigestRangeBytes == 0 && options_.piece_bytes > 0 &&
                  options_.piece_bytes <= wire::kMaxTransferBytes && options_.window > 0,
              "copier options");
}

SyncOutcome Copier::Sync(const SyncTask& task) {
  std::atomic<bool> replaced{false};
  // Relatives that arrive together would each be stored in full. A copy that a client waits for takes that risk.
  const bool awaited = task.urgency == CopyUrgency::kSomebodyWaits && task.rate_bytes_per_second == 0;
  const ChunkId turn = awaited ? ChunkId{} : task.lineage.family;
  {
    std::unique_lock lock(mu_);
    for (auto earlier = running_.find(task.chunk); earlier != running_.end(); earlier = running_.find(task.chunk)) {
      earlier->second->store(true);
      ended_.wait(lock);
    }
    running_.emplace(task.chunk, &replaced);
    while (turn && !replaced && !families_.TryTake(turn, task.chunk)) {
      advancing_.insert(task.chunk);
      ended_.wait_for(lock, std::chrono::milliseconds(200));
    }
  }
  SyncOutcome outcome;
  for (int attempt = 0;; ++attempt) {
    Run run(this, task, replaced);
    const bool borrows = attempt < kBorrowingAttempts && run.FindLender();  // then safety before space
    outcome = run.Execute();
    const StatusCode code = outcome.status.code();
    if (!borrows || (code != StatusCode::kStaleReplica && code != StatusCode::kCorrupt && code != StatusCode::kUnknownChunk)) break;
  }
  std::lock_guard lock(mu_);
  if (turn) families_.Leave(turn, task.chunk);
  running_.erase(task.chunk);
  advancing_.erase(task.chunk);
  ended_.notify_all();
  return outcome;
}

void Copier::RunTogether(std::span<Run* const> runs) {
  for (Run* run : runs) {
    if (run->Start()) run->Prefetch();
  }
  std::vector<Run*> installed;
  std::vector<ChunkId> chunks;
  for (Run* run : runs) {
    if (!run->Copy() || !run->Install()) continue;
    installed.push_back(run);
    chunks.push_back(run->task().chunk);
  }
  const std::vector<Status> flushed = disks_->FlushAndWait(chunks);
  for (size_t i = 0; i < installed.size(); ++i) installed[i]->Note(flushed[i]);
}

std::vector<SyncOutcome> Copier::SyncGroup(std::span<const SyncTask> tasks) {
  bool paced = options_.pace != nullptr && tasks.size() >= kMinPacedGroup;
  CopyPace::Piece piece;
  while (paced) {
    const int64_t wait_ns = options_.pace->Begin(tasks.front().urgency, CopyPace::kAnyDisk, clock_->NowNanos(), &piece);
    if (wait_ns == 0) break;
    paced = limiter_.Sleep(wait_ns);
  }
  Run::SilentSources silent;
  std::vector<std::atomic<bool>> replaced(tasks.size());
  std::vector<std::optional<Run>> runs(tasks.size());
  std::vector<Run*> together;
  for (size_t i = 0; i < tasks.size(); ++i) {
    std::lock_guard lock(mu_);
    if (tasks[i].length > kSmallBytes || !running_.emplace(tasks[i].chunk, &replaced[i]).second) continue;
    together.push_back(&runs[i].emplace(this, tasks[i], replaced[i], &silent));
  }
  RunTogether(together);
  if (paced) options_.pace->Ended(piece, clock_->NowNanos());
  std::vector<SyncOutcome> outcomes(tasks.size());
  for (size_t i = 0; i < tasks.size(); ++i) {
    if (!runs[i]) continue;
    outcomes[i] = runs[i]->End();
    std::lock_guard lock(mu_);
    running_.erase(tasks[i].chunk);
    advancing_.erase(tasks[i].chunk);
    ended_.notify_all();
  }
  // Last, because waiting for an earlier sync of a chunk while holding other chunks could deadlock.
  for (size_t i = 0; i < tasks.size(); ++i) {
    if (!runs[i]) outcomes[i] = Sync(tasks[i]);
  }
  return outcomes;
}

void Copier::NoteAdvance(ChunkId chunk) {
  std::lock_guard lock(mu_);
  advancing_.insert(chunk);
}

std::vector<ChunkId> Copier::TakeAdvancing() {
  std::lock_guard lock(mu_);
  std::vector<ChunkId> chunks(advancing_.begin(), advancing_.end());
  advancing_.clear();
  return chunks;
}

void Copier::Stop() { limiter_.Stop(); }

}  // namespace cairn::chunkserver
