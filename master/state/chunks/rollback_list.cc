#include "master/state/chunks/rollback_list.h"

#include <string>
#include <string_view>

#include "master/state/keys.h"
#include "master/state/queries.h"
#include "master/state/records.h"

namespace cairn::master {
namespace {

constexpr std::string_view kRolledBackPrefix = "rolled-back/";  // inode:8
constexpr std::string_view kRolledBackCount = "state/rolled-back";

}  // namespace

void SetRollbackListed(MetaTxn* txn, InodeId inode, bool listed) {
  const std::string key = keys::Key(kRolledBackPrefix, inode);
  if (txn->Get(Family::kMeta, key).has_value() == listed) return;
  const uint64_t count = CountRolledBackFiles(*txn);
  if (listed) {
    txn->Put(Family::kMeta, key, "");
    txn->Put(Family::kMeta, kRolledBackCount, keys::Key(count + 1));
  } else {
    txn->Delete(Family::kMeta, key);
    if (count > 0) txn->Put(Family::kMeta, kRolledBackCount, keys::Key(count - 1));
  }
}

void ForgetRollback(MetaTxn* txn, InodeId inode, proto::InodeRecord* file) {
  if (!file->has_rollback()) return;
  file->clear_rollback();
  SetRollbackListed(txn, inode, false);
}

uint64_t CountRolledBackFiles(const MetaReader& reader) {
  const auto stored = reader.Get(Family::kMeta, kRolledBackCount);
  return stored ? keys::NumberAt(*stored, 0) : 0;
}

RollbackPage RolledBackFiles(const MetaReader& reader, InodeId top, InodeId after) {
  RollbackPage page;
  if (CountRolledBackFiles(reader) == 0) return page;
  if (const auto file = InodeRecordOf(reader, top); !file || !IsDirectory(*file)) {
    if (file && file->has_rollback()) page.files.push_back({top, *file});
    return page;
  }
  const std::string from = keys::Key(kRolledBackPrefix, after.value() + 1);
  size_t seen = 0;
  for (auto it = reader.Scan(Family::kMeta, from, keys::After(kRolledBackPrefix)); it->Valid(); it->Next()) {
    const InodeId inode(keys::NumberAt(it->key(), kRolledBackPrefix.size()));
    if (top == kRootInode || CheckWithin(reader, inode, top).ok())
      page.files.push_back({inode, InodeRecordOf(reader, inode).value_or(proto::InodeRecord())});
    if (++seen < kRollbacksPage) continue;
    page.next = inode;
    break;
  }
  return page;
}

}  // namespace cairn::master
