// Volumes: directories in "/" whose inode number is in every inode below them (docs/operations/volumes.md).
// The root volume has the id 0 and no record.
//
// Thread-safety: as the reader.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "common/ids.h"
#include "common/status.h"
#include "master/store/meta_store.h"
#include "proto/cairn/state.pb.h"
#include "proto/cairn/volumes.pb.h"

namespace cairn::master {

inline constexpr size_t kMaxVolumes = 1024;

std::string VolumeKey(uint64_t id);  // in Family::kMeta
std::optional<proto::VolumeRecord> VolumeById(const MetaReader& reader, uint64_t id);
// kNotFound, with a message for people.
Result<proto::VolumeRecord> VolumeByName(const MetaReader& reader, std::string_view name);
// Sorted by name.
std::vector<proto::VolumeRecord> AllVolumes(const MetaReader& reader);

// The volume that an inode with a name in `directory` has to be in; nullopt if that directory is lost.
std::optional<uint64_t> VolumeOfEntry(const MetaReader& reader, InodeId directory, InodeId inode);

inline bool IsVolumeRoot(InodeId inode, const proto::InodeRecord& record) {
  return record.volume() == inode.value();
}
// kBusy for a volume's root, as for a mount point.
Status CheckNotVolumeRoot(InodeId inode, const proto::InodeRecord& record);
// kCrossDevice unless both are in one volume.
Status CheckSameVolume(const proto::InodeRecord& one, const proto::InodeRecord& other);

}  // namespace cairn::master
