#include "master/state/streams/mirrors.h"

#include <algorithm>
#include <string>
#include <string_view>

#include "master/state/records.h"

namespace cairn::master {
namespace {

// Short enough to need no allocation: every request reads it.
std::string ReadOnlyVolumeKey(uint64_t volume) { return keys::Key(std::string_view("ro/"), volume); }
std::string MirrorsKey(uint64_t volume) { return keys::Key(std::string_view("mirrors/"), volume); }

}  // namespace

bool IsReadOnlyVolume(const MetaReader& reader, uint64_t volume) {
  return reader.Get(Family::kMeta, ReadOnlyVolumeKey(volume)).has_value();
}

void SetReadOnlyVolume(MetaTxn* txn, uint64_t volume, bool read_only) {
  if (read_only) {
    txn->Put(Family::kMeta, ReadOnlyVolumeKey(volume), "1");
  } else {
    txn->Delete(Family::kMeta, ReadOnlyVolumeKey(volume));
  }
}

proto::MirrorRecord LoadMirrors(const MetaReader& reader, uint64_t volume) {
  return Load<proto::MirrorRecord>(reader, Family::kMeta, MirrorsKey(volume)).value_or(proto::MirrorRecord());
}

void SaveMirrors(MetaTxn* txn, uint64_t volume, const proto::MirrorRecord& record) {
  Save(txn, Family::kMeta, MirrorsKey(volume), record);
}

bool IsMirrorSnapshot(const MetaReader& reader, uint64_t volume, std::string_view name) {
  const proto::MirrorRecord record = LoadMirrors(reader, volume);
  return std::ranges::any_of(
      record.ends(), [name](const auto& end) { return name.starts_with("mirror-" + end.link().id() + "-"); });
}

void DeleteMirrors(MetaTxn* txn, uint64_t volume) {
  SetReadOnlyVolume(txn, volume, false);
  txn->Delete(Family::kMeta, MirrorsKey(volume));
}

}  // namespace cairn::master
