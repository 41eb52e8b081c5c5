#include "chunkserver/control/metadata_copies.h"

#include <unistd.h>

#include <algorithm>
#include <chrono>

#include "chunkserver/control/proto_values.h"
#include "common/log.h"

namespace cairn::chunkserver {
namespace {

constexpr std::chrono::seconds kLongestDiskWait(5);
// The master lists copies every ten seconds, so 35 GB are read in a day.
constexpr uint64_t kCheckedPerListingBytes = 4U << 20;
constexpr int64_t kCheckPauseNanos = 3600 * kNanosPerSecond;
// A full cluster needs its copies too, so they may use a part of the reserve.
constexpr uint64_t kCopiesPartOfReserve = 4;

uint64_t RoomForCopies(const DiskStatus& disk) {
  const uint64_t kept = disk.usage.reserve_bytes - disk.usage.reserve_bytes / kCopiesPartOfReserve;
  return disk.failure.ok() ? disk.usage.free_bytes - std::min(disk.usage.free_bytes, kept) : 0;
}

bool TakesNewCopy(const DiskStatus& disk) { return disk.failure.ok() && !disk.draining; }
bool HasRoomBesideReserve(const DiskStatus& disk) {
  return TakesNewCopy(disk) && disk.usage.free_bytes > 2 * disk.usage.reserve_bytes;
}

}  // namespace

proto::ChunkResult MetadataCopies::Run(const proto::MetadataCopyCommand& command) {
  proto::ChunkResult result;
  Status status;
  if (command.kind() == proto::MetadataCopyCommand::LIST) {
    result.set_data(List({command.places().begin(), command.places().end()}).SerializeAsString());
  } else if (command.kind() == proto::MetadataCopyCommand::APPEND) {
    status = Append(command);
  } else if (command.kind() == proto::MetadataCopyCommand::REMOVE) {
    status = Remove(command.copy());
  } else {
    status = {StatusCode::kNotSupported, "this chunkserver does not know the command; it may be too old"};
  }
  ToProto(status, result.mutable_status());
  return result;
}

std::vector<DiskStatus> MetadataCopies::Disks() const {
  std::vector<DiskStatus> disks = disks_();
  std::erase_if(disks, [](const DiskStatus& disk) {
    return disk.hung_ms != 0 || (!disk.failure.ok() && !disk.read_only);
  });
  return disks;
}

Status MetadataCopies::OnDisk(const DiskStatus& disk, const std::function<Status()>& work) {
  {
    const auto deadline = std::chrono::steady_clock::now() + kLongestDiskWait;
    const MutexLock lock(mu_);
    while (!busy_disks_.insert(disk.path).second) {
      if (!freed_.WaitFor(mu_, deadline - std::chrono::steady_clock::now()))
        return {StatusCode::kTimeout, disk.path + " does not answer"};
    }
  }
  Status status = work();
  const MutexLock lock(mu_);
  busy_disks_.erase(disk.path);
  freed_.NotifyAll();
  return status;
}

proto::KeptCopies MetadataCopies::List(const std::vector<std::string>& places) {
  proto::KeptCopies kept;
  const std::vector<DiskStatus> disks = Disks();
  const bool room_elsewhere = std::ranges::any_of(disks, HasRoomBesideReserve);
  for (const DiskStatus& disk : disks) {
    const bool crowded = room_elsewhere && disk.usage.free_bytes < disk.usage.reserve_bytes;
    const Status listed = OnDisk(disk, [&]() -> Status {
      CAIRN_ASSIGN_OR_RETURN(const std::vector<CopyFiles> copies, CopyFiles::On(disk.path));
      for (const CopyFiles& files : copies) {
        proto::KeptCopies::Copy* copy = kept.add_copies();
        const std::optional<CopyFiles::Label> label = files.ReadLabel();
        copy->set_copy(files.id());
        copy->set_disk(disk.path);
        copy->set_leaving(!TakesNewCopy(disk) || crowded);
        copy->set_damaged(!label || FindsDamage(files, label->bytes));
        if (!label) continue;
        copy->set_bytes(label->bytes);
        copy->set_label(label->text);
      }
      const bool news = !places.empty() && RoomForCopies(disk) != 0 && places != ReadCopyPlaces(disk.path);
      return news ? WriteCopyPlaces(disk.path, places) : Status::Ok();
    });
    if (!listed.ok()) CAIRN_LOG(Warning, "copies of the metadata: {}", listed.message());
  }
  return kept;
}

bool MetadataCopies::FindsDamage(const CopyFiles& copy, uint64_t bytes) {
  Check check;
  {
    const MutexLock lock(mu_);
    check = checks_[copy.path()];
  }
  if (check.damaged || clock_.NowNanos() < check.due_ns) return check.damaged;
  const uint64_t until = std::min(bytes, check.offset + kCheckedPerListingBytes);
  while (check.offset < until && !check.damaged) {
    const Result<std::string> piece = copy.ReadPiece(check.offset);
    if (piece.ok()) {
      check.offset += kCopyFrameBytes + piece->size();
      continue;
    }
    CAIRN_LOG(Warning, "the copy of the metadata in {}: {}", copy.path(), piece.status().message());
    if (piece.code() == StatusCode::kResourceExhausted) return false;
    check.damaged = true;
  }
  if (check.offset >= bytes) check = {.due_ns = clock_.NowNanos() + kCheckPauseNanos};
  const MutexLock lock(mu_);
  checks_[copy.path()] = check;
  return check.damaged;
}

Status MetadataCopies::Append(const proto::MetadataCopyCommand& command) {
  std::vector<DiskStatus> disks = Disks();
  if (command.offset() == 0) std::erase_if(disks, std::not_fn(TakesNewCopy));
  std::ranges::stable_sort(disks, std::greater(), RoomForCopies);
  for (const DiskStatus& disk : disks) {
    const CopyFiles files(disk.path, command.copy());
    if (command.offset() != 0 && access(files.path().c_str(), F_OK) != 0) continue;
    if (RoomForCopies(disk) < command.piece().size())
      return {StatusCode::kNoSpace, disk.path + (disk.failure.ok() ? " is full" : " is read-only")};
    return OnDisk(disk, [&]() -> Status {
      if (files.ReadLabel().value_or(CopyFiles::Label()).bytes != command.offset())
        return {StatusCode::kFailedPrecondition, files.path() + " has another length"};
      return files.Append(command.offset(), command.piece(), command.label());
    });
  }
  if (command.offset() != 0) return {StatusCode::kFailedPrecondition, "no working disk has that copy"};
  return {StatusCode::kNoSpace, "all its disks have failed, hang or are being drained"};
}

Status MetadataCopies::Remove(uint64_t copy) {
  for (const DiskStatus& disk : Disks()) {
    const CopyFiles files(disk.path, copy);
    if (access(files.path().c_str(), F_OK) != 0) continue;
    CAIRN_RETURN_IF_ERROR(OnDisk(disk, [&] { return files.Remove(); }));
    const MutexLock lock(mu_);
    checks_.erase(files.path());
  }
  return Status::Ok();
}

}  // namespace cairn::chunkserver
