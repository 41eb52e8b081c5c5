#include "bench/full_size/jobs_hardware.h"

#include <algorithm>
#include <set>

#include "master/servers/commander.h"

namespace cairn::full_size {
namespace {

using chunkserver::CopyPace;
using chunkserver::CopyUrgency;

constexpr uint64_t kPieceBytes = 1 << 20;
constexpr int64_t kSeekNanos = 8 * kNanosPerMilli;
constexpr int kLeastPacedGroup = 16;  // as in the copier

int64_t DiskNanos(uint64_t bytes) { return static_cast<int64_t>(bytes * 5); }
int64_t LinkNanos(uint64_t bytes) { return static_cast<int64_t>(bytes * 4 / 5); }

}  // namespace

struct JobsHardware::Transfer {
  Server* target = nullptr;
  Disk* disk = nullptr;
  int paced_disk = CopyPace::kAnyDisk;
  CopyUrgency urgency = CopyUrgency::kSomebodyWaits;
  proto::Command command;
  Done done;
  uint64_t offset = 0;
  // The piece under way.
  CopyPace::Piece piece;
  int unread = 0;
  uint64_t bytes = 0;
};

JobsHardware::JobsHardware(uint32_t servers, double client_load)
    : client_load_(client_load), servers_(servers + 1) {
  for (uint32_t id = 1; id <= servers && client_load > 0; ++id) {
    for (Disk& disk : servers_[id].disks) ReadForClient(servers_[id], disk);
  }
}

void JobsHardware::Advance(int64_t nanos) {
  const int64_t until_ns = now_ns_ + nanos;
  while (!events_.empty() && events_.begin()->first <= until_ns) {
    const auto event = events_.extract(events_.begin());
    now_ns_ = event.key();
    event.mapped()();
  }
  now_ns_ = until_ns;
}

int64_t JobsHardware::Occupy(int64_t* free_ns, int64_t nanos) const {
  return *free_ns = std::max(*free_ns, now_ns_) + nanos;
}

int64_t JobsHardware::Access(Disk& disk, uint64_t bytes, bool append) const {
  const bool sequential = std::exchange(disk.appending, append) && append;
  return Occupy(&disk.free_ns, (sequential ? 0 : kSeekNanos) + DiskNanos(bytes));
}

JobsHardware::Disk& JobsHardware::DiskOf(uint32_t server, uint64_t chunk) {
  return servers_[server].disks[(chunk * (chunk + server) * 0x9e3779b97f4a7c15 >> 32) % kDisks];
}

void JobsHardware::ReadForClient(Server& server, Disk& disk) {
  server.pace.ClientServed(now_ns_);
  server.pace.CountTraffic(static_cast<uint32_t>(&disk - server.disks.data()), kPieceBytes);
  At(Access(disk, kPieceBytes, false), [this, &server, &disk] {
    ++server.reads;
    const double mean_ns = static_cast<double>(kSeekNanos + DiskNanos(kPieceBytes)) * (1 / client_load_ - 1);
    const auto pause_ns = static_cast<int64_t>(mean_ns * static_cast<double>(random_() % 2001) / 1000);
    At(Occupy(&server.out_free_ns, LinkNanos(kPieceBytes)) + pause_ns,
       [this, &server, &disk] { ReadForClient(server, disk); });
  });
}

void JobsHardware::Flush(uint32_t server, const proto::Command& command) {
  std::set<Disk*> disks;
  for (const proto::ChunkCommand& one : command.chunks()) {
    if (one.has_begin() || one.has_fence()) disks.insert(&DiskOf(server, one.chunk()));
  }
  for (Disk* disk : disks) Access(*disk, 0, false);
}

void JobsHardware::Copy(uint32_t target, const proto::Command& command, const Done& done) {
  const auto transfer = std::make_shared<Transfer>();
  transfer->target = &servers_[target];
  transfer->disk = &*std::ranges::min_element(transfer->target->disks, {}, &Disk::incoming);
  ++transfer->disk->incoming;
  transfer->command = command;
  transfer->done = done;
  const proto::SyncCommand& first = command.chunks(0).sync();
  const bool large = first.length() > master::kSmallChunkBytes;
  if (large) transfer->paced_disk = static_cast<int>(transfer->disk - transfer->target->disks.data());
  if (first.urgency() != proto::COPY_NOW && (large || command.chunks_size() >= kLeastPacedGroup))
    transfer->urgency =
        first.urgency() == proto::COPY_ENDANGERED ? CopyUrgency::kLastCopy : CopyUrgency::kBackground;
  CopyPiece(transfer);
}

void JobsHardware::CopyPiece(const std::shared_ptr<Transfer>& transfer) {
  const int64_t wait_ns =
      transfer->target->pace.Begin(transfer->urgency, transfer->paced_disk, now_ns_, &transfer->piece);
  if (wait_ns > 0) return At(now_ns_ + wait_ns, [this, transfer] { CopyPiece(transfer); });
  transfer->unread = transfer->command.chunks_size();
  transfer->bytes = 0;
  for (const proto::ChunkCommand& one : transfer->command.chunks()) {
    const uint32_t source = one.sync().sources(0).server();
    const uint64_t bytes = std::min(kPieceBytes, one.sync().length() - transfer->offset);
    transfer->bytes += bytes;
    At(Access(DiskOf(source, one.chunk()), bytes, false), [this, transfer, source, bytes] {
      const int64_t sent_ns = Occupy(&servers_[source].out_free_ns, LinkNanos(bytes));
      At(std::max(sent_ns, Occupy(&transfer->target->in_free_ns, LinkNanos(bytes))), [this, transfer] {
        if (--transfer->unread == 0) WritePiece(transfer);
      });
    });
  }
}

void JobsHardware::WritePiece(const std::shared_ptr<Transfer>& transfer) {
  if (transfer->paced_disk != CopyPace::kAnyDisk) transfer->target->pace.Arrived(transfer->piece, now_ns_);
  At(Access(*transfer->disk, transfer->bytes, true), [this, transfer] {
    transfer->target->pace.Ended(transfer->piece, now_ns_);
    transfer->offset += kPieceBytes;
    if (transfer->offset < transfer->command.chunks(0).sync().length()) return CopyPiece(transfer);
    --transfer->disk->incoming;
    At(Access(*transfer->disk, 0, false), transfer->done);
  });
}

}  // namespace cairn::full_size
