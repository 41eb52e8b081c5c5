#include "master/sessions/inode_access.h"

#include <string>
#include <vector>

#include "master/log/batch_writer.h"
#include "master/sessions/lease_table.h"
#include "master/state/permissions.h"
#include "master/state/queries.h"
#include "master/state/records.h"
#include "master/state/state_machine.h"
#include "master/state/streams/staging.h"

namespace cairn::master {
namespace {

constexpr std::string_view kOpenRightsPrefix = "master/open-rights/";

uint32_t KeptOpenRights(const MetaReader& meta, SessionId session, InodeId inode) {
  const auto kept = meta.Get(Family::kMeta, keys::Key(kOpenRightsPrefix, session, inode));
  return kept && kept->size() == 1 ? static_cast<uint8_t>(kept->front()) : 0;
}

// As in NFS, the owner is not bound by a mode that they could change, and executing a file means reading it.
uint32_t DataRightsByMode(const proto::InodeRecord& record, const proto::Credentials& user) {
  if (user.uid() == record.uid()) return kMayRead | kMayWrite;
  const bool reads = CheckMode(record, user, kMayRead).ok() ||
                     (IsRegular(record) && CheckMode(record, user, kMayExecute).ok());
  return (reads ? kMayRead : 0) | (CheckMode(record, user, kMayWrite).ok() ? kMayWrite : 0);
}

Status CheckVolumeRight(const Rights& rights, InodeId inode, const proto::InodeRecord& record, Need need) {
  if (need == Need::kSee && (inode == kRootInode || rights.admin >= proto::ADMIN_VIEW)) return Status::Ok();
  const proto::VolumeAccess granted = rights.To(record.volume());
  if (granted == proto::ACCESS_NONE) {
    const std::string volume =
        inode == kRootInode ? "the root volume" : "the volume of inode " + ToString(inode);
    const char* advice = rights.admin == proto::ADMIN_NONE
                             ? "see `cairn volume grant`"
                             : "files need the level own, and policies the level operate";
    return {StatusCode::kAccessDenied,
            security::DescribeIdentity(rights.name) + " has no access to " + volume + "; " + advice};
  }
  if (granted == proto::ACCESS_READ && (need == Need::kChange || need == Need::kWriteData)) {
    return {StatusCode::kReadOnly,
            security::DescribeIdentity(rights.name) + " may only read this volume; see `cairn volume grant`"};
  }
  return Status::Ok();
}

// Whether the user may search every directory from `at` up to the root, or to one that it has a lease on.
bool SearchableFrom(const InodeAccess& access, InodeId at, int* steps_left) {
  while (at && --*steps_left > 0) {
    const auto directory = InodeRecordOf(access.meta, at);
    if (!directory || !CheckMode(*directory, *access.session.rights.pinned, kMayExecute).ok()) return false;
    if (at == kRootInode || access.leases.Find(at, access.session.id) != nullptr) return true;
    at = InodeId(directory->parent());
  }
  return false;
}

// Leases and holds are only given on what was reachable, so they count like an open descriptor.
bool ReachableByUser(const InodeAccess& access, InodeId inode, const proto::InodeRecord& record) {
  const SessionId session = access.session.id;
  if (inode == kRootInode || access.leases.Find(inode, session) != nullptr) return true;
  int steps_left = 2 * kMaxDepth;
  if (record.nlink() > 0 && SearchableFrom(access, InodeId(record.parent()), &steps_left)) return true;
  if (access.meta.Get(Family::kHolds, keys::Hold(inode, session))) return true;
  if (IsRoot(*access.session.rights.pinned) && IsStagedFile(access.meta, inode)) return true;
  const std::string prefix = keys::Inode(inode);
  for (auto it = access.meta.Scan(Family::kLinks, prefix, keys::After(prefix)); it->Valid(); it->Next()) {
    if (SearchableFrom(access, InodeId(keys::NumberAt(it->key(), 8)), &steps_left)) return true;
  }
  return false;
}

bool ModeAllowsUser(const InodeAccess& access, InodeId inode, const proto::InodeRecord& record, Need need) {
  if (need < Need::kOpen) return true;
  const uint32_t any_of =
      (need != Need::kWriteData ? kMayRead : 0) | (need != Need::kReadData ? kMayWrite : 0);
  const Session& session = access.session;
  return (DataRightsByMode(record, *session.rights.pinned) & any_of) != 0 ||
         (KeptOpenRights(access.meta, session.id, inode) & any_of) != 0;
}

}  // namespace

Status InodeAccess::Check(uint64_t number, Need need) const {
  const Rights& rights = session.rights;
  if (Unrestricted(rights)) return Status::Ok();
  const InodeId inode(number);
  CAIRN_ASSIGN_OR_RETURN(const proto::InodeRecord record, LoadInode(meta, inode));
  CAIRN_RETURN_IF_ERROR(CheckVolumeRight(rights, inode, record, need));
  if (!rights.pinned) return Status::Ok();
  const bool reachable = ReachableByUser(*this, inode, record);
  if (reachable && ModeAllowsUser(*this, inode, record, need)) return Status::Ok();
  if (!reachable && record.nlink() == 0)
    return {StatusCode::kStaleHandle, "inode " + ToString(inode) + " was deleted"};
  return {StatusCode::kAccessDenied, "permission denied for uid " + std::to_string(rights.pinned->uid()) +
                                         " (identity " + rights.name + ")"};
}

Status InodeAccess::CheckVolume(uint64_t inode, Need need) const {
  if (Unrestricted(session.rights)) return Status::Ok();
  CAIRN_ASSIGN_OR_RETURN(const proto::InodeRecord record, LoadInode(meta, InodeId(inode)));
  return CheckVolumeRight(session.rights, InodeId(inode), record, need);
}

Status InodeAccess::CheckVolumeIfPresent(uint64_t inode, Need need) const {
  const Status status = CheckVolume(inode, need);
  return status.code() == StatusCode::kStaleHandle ? Status::Ok() : status;
}

bool InodeAccess::ActsAsOwnerOf(uint64_t inode) const {
  if (!session.rights.pinned) return true;
  const auto record = InodeRecordOf(meta, InodeId(inode));
  return record && ActsAsOwner(*record, *session.rights.pinned);
}

void NoteOpenRights(BatchWriter& batch, const Session& session, InodeId inode, bool still_open) {
  if (!session.rights.pinned) return;
  const std::string key = keys::Key(kOpenRightsPrefix, session.id, inode);
  const uint32_t kept = KeptOpenRights(batch.reader(), session.id, inode);
  const auto record = still_open ? InodeRecordOf(batch.reader(), inode) : std::nullopt;
  const uint32_t rights = record ? kept | DataRightsByMode(*record, *session.rights.pinned) : 0;
  if (rights == kept) return;
  if (rights == 0) {
    batch.Delete(Family::kMeta, key);
  } else {
    batch.Put(Family::kMeta, key, std::string(1, static_cast<char>(rights)));
  }
}

bool ForgetOpenRights(BatchWriter& batch, SessionId session, size_t limit) {
  const std::string prefix = keys::Key(kOpenRightsPrefix, session);
  std::vector<std::string> kept;
  for (auto it = batch.reader().Scan(Family::kMeta, prefix, keys::After(prefix));
       it->Valid() && kept.size() < limit; it->Next())
    kept.emplace_back(it->key());
  for (const std::string& key : kept) batch.Delete(Family::kMeta, key);
  return kept.size() < limit;
}

}  // namespace cairn::master
