#include "chunkserver/store/store_directory.h"

#include <algorithm>
#include <string>

#include "common/log.h"
#include "common/mount_identity.h"

namespace cairn::chunkserver {

Status StoreDirectory::Open() {
  const std::string& directory = options_.directory;
  if (directory.empty()) return {StatusCode::kInvalidArgument, "no data directory given"};
  if (options_.create_if_missing) CAIRN_RETURN_IF_ERROR(MakeDirectories(directory, env_));
  CAIRN_RETURN_IF_ERROR(InspectDirectory(directory, options_.create_if_missing, &fresh_));
  CAIRN_RETURN_IF_ERROR(lock_.Take(directory));
  // Another process may have made it a store since.
  CAIRN_RETURN_IF_ERROR(InspectDirectory(directory, options_.create_if_missing, &fresh_));
  CAIRN_RETURN_IF_ERROR(MakeDirectories(directory + "/segments", env_));
  if (fresh_) {
    identity_.disk = Uuid::Random();
    identity_.cluster = options_.cluster;
    identity_.server = options_.server;
    identity_.format_version = kStoreFormatVersion;
    return WriteIdentity(directory, identity_, env_);
  }
  return LoadIdentity();
}

Status StoreDirectory::OpenReadOnly(const Status& refusal) {
  CAIRN_RETURN_IF_ERROR(LoadIdentity());
  CAIRN_RETURN_IF_ERROR(lock_.Take(options_.directory, DirectoryLock::Use::kRead));
  opened_read_only_ = true;
  (void)health_.Fail(refusal);
  return Status::Ok();
}

Status StoreDirectory::LoadIdentity() {
  const std::string& directory = options_.directory;
  CAIRN_ASSIGN_OR_RETURN(identity_, ReadIdentity(directory));
  if (options_.cluster && identity_.cluster && identity_.cluster != options_.cluster) {
    return {StatusCode::kWrongCluster, "data directory " + directory + " belongs to cluster " +
                                           identity_.cluster.ToString() + ", not to " +
                                           options_.cluster.ToString()};
  }
  if (options_.server && identity_.server && identity_.server != options_.server) {
    return {StatusCode::kWrongCluster, "data directory " + directory + " belongs to chunkserver " +
                                           ToString(identity_.server) + ", not to " +
                                           ToString(options_.server)};
  }
  return Status::Ok();
}

Result<LastStop> StoreDirectory::BeginRun(Contents contents) {
  const Uuid boot = env_->BootId();
  CAIRN_ASSIGN_OR_RETURN(const std::string mount, MountIdentity(options_.directory));
  DiskState left;
  LastStop stop = LastStop::kClean;
  if (auto read = ReadState(options_.directory); read.ok()) {
    left = *read;
    const bool cache_kept = boot && left.boot == boot && (left.mount.empty() || left.mount == mount);
    if (!left.clean) stop = cache_kept ? LastStop::kProcessCrash : LastStop::kPowerLoss;
  } else if (read.code() == StatusCode::kNotFound || read.code() == StatusCode::kCorrupt) {
    // Without knowing how it was left, nothing that is not provably synced is trusted.
    if (!fresh_) stop = LastStop::kPowerLoss;
    if (!fresh_)
      CAIRN_LOG(Warning, "{}: {}; treated as a loss of power", options_.directory, read.status().message());
  } else {
    return read.status();
  }

  if (contents == Contents::kNoSegments) stop = LastStop::kClean;

  if (opened_read_only_) {
    const MutexLock lock(mu_);
    disk_state_ = left;
    // The file system may have dropped what was not synced, without a boot.
    return stop == LastStop::kClean ? stop : LastStop::kPowerLoss;
  }

  DiskState state;
  // If this run dies before the replay ends, the next one must still see the power cut.
  state.boot = stop == LastStop::kPowerLoss ? Uuid{} : boot;
  state.mount = mount;
  state.clean = false;
  lost_writes_ = (left.amnesic && !left.intact) ||
                 (stop == LastStop::kPowerLoss && options_.rules.Hold(StoreRule::kPowerLossIsTold));
  state.amnesic = left.amnesic || lost_writes_;
  state.rebuild_index = left.rebuild_index;
  state.scrub = left.scrub;
  state.segments = left.segments;
  amnesic_ = state.amnesic;
  CAIRN_RETURN_IF_ERROR(UpdateState([&](DiskState* saved) { *saved = state; }));
  return stop;
}

Status StoreDirectory::SetIdentity(Uuid cluster, Uuid server_uuid, ServerId server) {
  CAIRN_RETURN_IF_ERROR(CheckWritable());
  if (identity_.cluster && identity_.cluster != cluster) {
    return {StatusCode::kWrongCluster, "data directory " + options_.directory + " belongs to cluster " +
                                           identity_.cluster.ToString() + ", not to " + cluster.ToString()};
  }
  const bool changes_hands = (identity_.server && identity_.server != server) ||
                             (identity_.server_uuid && identity_.server_uuid != server_uuid);
  // An adopted disk needs an epoch floor, also after a crash right behind this call.
  if (changes_hands && !amnesic()) {
    return {StatusCode::kWrongCluster, "data directory " + options_.directory + " belongs to chunkserver " +
                                           ToString(identity_.server) + ", not to " + ToString(server)};
  }
  DiskIdentity next = identity_;
  next.cluster = cluster;
  next.server_uuid = server_uuid;
  next.server = server;
  if (format_raised_) next.format_version = kSharingFormatVersion;
  Status written = WriteIdentity(options_.directory, next, env_);
  if (written.code() == StatusCode::kNoSpace && spare_.Give())
    written = WriteIdentity(options_.directory, next, env_);
  CAIRN_RETURN_IF_ERROR(written);
  identity_ = next;
  return Status::Ok();
}

Status StoreDirectory::RequireSharingFormat() {
  if (format_raised_ || identity_.format_version >= kSharingFormatVersion) return Status::Ok();
  DiskIdentity next = identity_;
  next.format_version = kSharingFormatVersion;
  CAIRN_RETURN_IF_ERROR(WriteIdentity(options_.directory, next, env_));
  format_raised_ = true;
  return Status::Ok();
}

DiskState StoreDirectory::saved_state() const {
  const MutexLock lock(mu_);
  return disk_state_;
}

bool StoreDirectory::ListsSegments(std::span<const uint32_t> ascending) const {
  const MutexLock lock(mu_);
  return std::ranges::equal(ascending, disk_state_.segments);
}

Status StoreDirectory::UpdateState(const std::function<void(DiskState*)>& change) {
  const MutexLock lock(mu_);
  DiskState next = disk_state_;
  change(&next);
  next.intact = next.amnesic && !lost_writes_;
  Status written = WriteState(options_.directory, next, env_);
  if (written.code() == StatusCode::kNoSpace && spare_.Give())
    written = WriteState(options_.directory, next, env_);
  CAIRN_RETURN_IF_ERROR(written);
  disk_state_ = next;
  return Status::Ok();
}

ScrubRecord StoreDirectory::scrub_record() const {
  const MutexLock lock(mu_);
  return disk_state_.scrub;
}

Status StoreDirectory::SetScrubRecord(const ScrubRecord& record) {
  const MutexLock lock(mu_);
  disk_state_.scrub = record;  // also when the disk is full: it is written with what changes next
  return WriteState(options_.directory, disk_state_, env_);
}

Status StoreDirectory::SetAmnesic() {
  return UpdateState([this](DiskState* state) {
    state->amnesic = true;
    amnesic_ = true;
  });
}

Status StoreDirectory::ClearAmnesic() {
  // If the disk has failed meanwhile, it may have lost writes again, so the flag stays.
  CAIRN_RETURN_IF_ERROR(UpdateState([&](DiskState* state) {
    if (health_.failed()) return;
    state->amnesic = false;
    amnesic_ = false;
    lost_writes_ = false;
  }));
  return CheckWritable();
}

Status StoreDirectory::CheckWritable() const { return health_.failed() ? health_.failure() : Status::Ok(); }

// A disk that may have forgotten promises must not give new ones before the master's epoch floor stands in
// for them: a fenced writer could be confirmed again.
Status StoreDirectory::CheckTrusted() const {
  if (!amnesic()) return Status::Ok();
  return {StatusCode::kUnavailable, options_.directory +
                                        " may have lost what it confirmed before an unclean stop; it takes "
                                        "part again once the master was told"};
}

void StoreDirectory::OnDiskFailure(const Status& error) {
  CAIRN_LOG(Error, "{}: the disk failed: {}", options_.directory, error.message());
  NoteLostWrites();
  if (opened_read_only_) return;
  // The page cache may hold less than was acknowledged; the next start must know, if the disk still takes the
  // note.
  const Status saved = UpdateState([&](DiskState* state) {
    state->boot = Uuid{};
    state->amnesic = true;
    NoteLostWrites();
  });
  if (!saved.ok()) {
    CAIRN_LOG(Error, "{}: the failure could not be recorded: {}", options_.directory, saved.ToString());
    if (NamesErrno(saved.message(), EROFS)) (void)health_.Fail(saved);
  }
}

Status StoreDirectory::IndexError(const Status& error) {
  if (error.code() == StatusCode::kCorrupt) {
    health_.EndReads();
    {
      const MutexLock lock(mu_);
      disk_state_.rebuild_index = true;  // OnDiskFailure saves it
    }
    return health_.Fail({StatusCode::kIoError, error.message() + "; a restart builds the index again"});
  }
  return health_.Fail(error);
}

}  // namespace cairn::chunkserver
