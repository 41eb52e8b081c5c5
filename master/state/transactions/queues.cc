#include "master/state/transactions/queues.h"

#include "common/queue_attributes.h"
#include "master/state/keys.h"
#include "master/store/feature_level.h"

namespace cairn::master {
namespace {

constexpr std::string_view kQueueIndexPrefix = "queue/";

}  // namespace

std::map<std::string, uint64_t> ConsumersOf(const MetaReader& reader, InodeId inode) {
  std::map<std::string, uint64_t> consumers;
  const std::string prefix = keys::Xattr(inode, kQueueConsumerPrefix);
  for (auto it = reader.Scan(Family::kXattrs, prefix, KeyAfter(prefix)); it->Valid(); it->Next()) {
    const std::string_view name = it->key().substr(prefix.size());
    if (CheckConsumerName(name).ok()) consumers.emplace(name, ParseQueueOffset(it->value()).value_or(0));
  }
  return consumers;
}

uint64_t QueueStartOf(const MetaReader& reader, InodeId inode) {
  return ParseQueueOffset(reader.Get(Family::kXattrs, keys::Xattr(inode, kQueueStartXattr)).value_or(""))
      .value_or(0);
}

std::vector<InodeId> FilesWithConsumers(const MetaReader& reader, size_t limit) {
  std::vector<InodeId> files;
  for (auto it = reader.Scan(Family::kMeta, kQueueIndexPrefix, KeyAfter(kQueueIndexPrefix));
       it->Valid() && files.size() < limit; it->Next())
    files.emplace_back(keys::NumberAt(it->key().substr(kQueueIndexPrefix.size()), 0));
  return files;
}

void IndexConsumers(MetaTxn* txn, InodeId inode, std::string_view name) {
  if (!name.starts_with(kQueueConsumerPrefix) || !HasSharing(*txn)) return;
  const std::string key = std::string(kQueueIndexPrefix) + keys::Inode(inode);
  const std::string prefix = keys::Xattr(inode, kQueueConsumerPrefix);
  if (!txn->Scan(Family::kXattrs, prefix, KeyAfter(prefix))->Valid()) {
    txn->Delete(Family::kMeta, key);
  } else if (!txn->Get(Family::kMeta, key)) {
    txn->Put(Family::kMeta, key, "");
  }
}

void ClampQueueOffsets(MetaTxn* txn, InodeId inode, uint64_t size) {
  if (QueueStartOf(*txn, inode) > size)
    txn->Put(Family::kXattrs, keys::Xattr(inode, kQueueStartXattr), std::to_string(size));
  for (const auto& [name, offset] : ConsumersOf(*txn, inode)) {
    if (offset > size)
      txn->Put(Family::kXattrs, keys::Xattr(inode, ConsumerXattr(name)), std::to_string(size));
  }
}

}  // namespace cairn::master
