#include "master/store/rocksdb_peek.h"

#include <rocksdb/db.h>

#include "common/rocksdb_log.h"
#include "common/rocksdb_result.h"
#include "master/store/feature_level.h"
#include "master/store/memory_store.h"
#include "master/store/meta_txn.h"
#include "master/store/rocksdb_integrity.h"
#include "master/store/rocksdb_internal.h"
#include "master/store/shared_keys.h"

namespace cairn::master {
namespace {

Result<std::unique_ptr<MetaStore>> CopyPeekedRecords(rocksdb::DB& db, rocksdb::ColumnFamilyHandle* meta,
                                                     const std::vector<std::string>& prefixes) {
  const std::string& directory = db.GetName();
  std::string format;
  std::string id;
  for (const auto& [key, value] : {std::pair{kFeatureLevelKey, &format}, std::pair{kStoreClusterKey, &id}}) {
    const rocksdb::Status read = db.Get({}, meta, std::string(key), value);
    if (!read.IsNotFound()) CAIRN_RETURN_IF_ERROR(internal::ToStatus(read, "read", directory));
  }
  if (!format.empty() && !ParseFeatureLevel(format))
    return Status(StatusCode::kVersionMismatch, directory + " is of a newer release; upgrade this machine");
  Uuid cluster;
  Uuid::Parse(id, &cluster);
  std::unique_ptr<MetaStore> records = NewMemoryStore(cluster);
  MetaTxn txn(records->Latest());
  const std::unique_ptr<rocksdb::Iterator> it(db.NewIterator({}, meta));
  for (const std::string& prefix : prefixes) {
    for (it->Seek(prefix); it->Valid() && it->key().starts_with(prefix); it->Next())
      txn.Put(Family::kMeta, it->key().ToString(), it->value().ToString());
    CAIRN_RETURN_IF_ERROR(internal::ToStatus(it->status(), "read", directory));
  }
  CAIRN_RETURN_IF_ERROR(records->Commit(&txn));
  return records;
}

}  // namespace

Result<PeekedStore> PeekIntoRocksdbStore(const std::string& directory,
                                         const std::vector<std::string>& prefixes) {
  rocksdb::Options options;
  options.wal_recovery_mode = rocksdb::WALRecoveryMode::kPointInTimeRecovery;
  options.info_log = std::make_shared<RocksdbLog>(directory);
  options.max_open_files = 100;
  const std::vector<rocksdb::ColumnFamilyDescriptor> families{
      {rocksdb::kDefaultColumnFamilyName, options}, {std::string(FamilyName(Family::kMeta)), options}};
  std::vector<rocksdb::ColumnFamilyHandle*> handles;
  std::unique_ptr<rocksdb::DB> db;
  const rocksdb::Status opened =
      rocksdb::DB::OpenForReadOnly(options, directory, families, &handles, OpenedInto(db).get());
  if (opened.IsPathNotFound() || opened.IsNotFound())
    return Status(StatusCode::kCorrupt, "a file is missing: " + opened.ToString());
  CAIRN_RETURN_IF_ERROR(internal::ToStatus(opened, "open", directory));
  auto records = CopyPeekedRecords(*db, handles.back(), prefixes);
  for (auto* handle : handles) (void)db->DestroyColumnFamilyHandle(handle);
  CAIRN_RETURN_IF_ERROR(records.status());
  return PeekedStore{*std::move(records), internal::CheckSyncedMark(directory)};
}

}  // namespace cairn::master
