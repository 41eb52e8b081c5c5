#include "master/state/tenants/volumes.h"

#include <algorithm>
#include <utility>

#include "common/escape.h"
#include "master/state/records.h"

namespace cairn::master {
namespace {

constexpr std::string_view kVolumePrefix = "volumes/";

}  // namespace

std::string VolumeKey(uint64_t id) { return keys::Key(kVolumePrefix, id); }

std::optional<proto::VolumeRecord> VolumeById(const MetaReader& reader, uint64_t id) {
  return Load<proto::VolumeRecord>(reader, Family::kMeta, VolumeKey(id));
}

Result<proto::VolumeRecord> VolumeByName(const MetaReader& reader, std::string_view name) {
  if (const auto dentry = LoadDentry(reader, kRootInode, name)) {
    if (auto volume = VolumeById(reader, dentry->inode())) return *std::move(volume);
  }
  return Status(StatusCode::kNotFound,
                "there is no volume '" + EncodeName(name) + "'; see `cairn volume list`");
}

std::vector<proto::VolumeRecord> AllVolumes(const MetaReader& reader) {
  std::vector<proto::VolumeRecord> volumes;
  for (auto it = reader.Scan(Family::kMeta, kVolumePrefix, keys::After(kVolumePrefix)); it->Valid();
       it->Next()) {
    CAIRN_CHECK(volumes.emplace_back().ParseFromString(std::string(it->value())),
                "a stored volume cannot be parsed");
  }
  std::ranges::sort(volumes, {}, &proto::VolumeRecord::name);
  return volumes;
}

std::optional<uint64_t> VolumeOfEntry(const MetaReader& reader, InodeId directory, InodeId inode) {
  if (directory == kRootInode) return VolumeById(reader, inode.value()) ? inode.value() : 0;
  const auto record = LoadInode(reader, directory);
  return record.ok() ? std::optional(record->volume()) : std::nullopt;
}

Status CheckNotVolumeRoot(InodeId inode, const proto::InodeRecord& record) {
  if (!IsVolumeRoot(inode, record)) return Status::Ok();
  return {
      StatusCode::kBusy,
      "'" + record.name() + "' is a volume: only `cairn volume remove` removes it, and it cannot be renamed"};
}

Status CheckSameVolume(const proto::InodeRecord& one, const proto::InodeRecord& other) {
  if (one.volume() == other.volume()) return Status::Ok();
  return {StatusCode::kCrossDevice,
          "the destination is in another volume: choose one in the same volume, or copy"};
}

}  // namespace cairn::master
