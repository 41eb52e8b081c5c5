#include "master/state/transactions/parts_directories.h"

#include "common/escape.h"
#include "common/features.h"
#include "common/object_names.h"
#include "master/state/keys.h"
#include "master/state/queries.h"
#include "master/state/records.h"
#include "master/state/snapshots/snapshots.h"
#include "master/store/feature_level.h"
#include "proto/cairn/objects.pb.h"

namespace cairn::master {
namespace {

constexpr std::string_view kPartsIndexPrefix = "s3-parts/";  // volume's root:8 parent:8 name
constexpr int kPartsDirectoriesPerPage = 100;

bool HoldsParts(std::string_view name) { return name == kUploadsDirectory || IsPartsDirectory(name); }

std::string PartsIndexKey(const Directory& parent, std::string_view name) {
  return keys::Key(kPartsIndexPrefix, RootOfVolume(parent.record.volume()), parent.inode, name);
}

}  // namespace

void IndexPartsDirectory(Context& c, const Directory& parent, std::string_view name) {
  if (HoldsParts(name) && FeatureLevel(c.txn()) >= kPowerCutFeatureLevel)
    c.txn().Put(Family::kMeta, PartsIndexKey(parent, name), "");
}

void UnindexPartsDirectory(Context& c, const Directory& parent, std::string_view name) {
  if (HoldsParts(name)) c.txn().Delete(Family::kMeta, PartsIndexKey(parent, name));
}

proto::ObjectReply ListPartsDirectories(const MetaReader& reader, InodeId volume_root,
                                        const std::string& from) {
  proto::ObjectReply reply;
  const std::string prefix = keys::Key(kPartsIndexPrefix, volume_root);
  int seen = 0;
  for (auto it = reader.Scan(Family::kMeta, prefix + from, keys::After(prefix)); it->Valid(); it->Next()) {
    const std::string place(it->key().substr(prefix.size()));
    if (++seen > kPartsDirectoriesPerPage) {
      reply.set_next(place);
      break;
    }
    const auto dentry = LoadDentry(reader, InodeId(keys::NumberAt(place, 0)), place.substr(8));
    if (!dentry || dentry->type() != proto::DIRECTORY) continue;
    const InodeId inode(dentry->inode());
    const auto record = InodeRecordOf(reader, inode);
    const std::string path = DecodeName(PathOf(reader, inode));
    if (!record || !path.starts_with('/')) continue;
    proto::ObjectEntry* entry = reply.add_entries();
    entry->set_name(path);
    *entry->mutable_attr() = ToAttr(inode, *record);
  }
  return reply;
}

}  // namespace cairn::master
