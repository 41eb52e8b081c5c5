#include "master/store/rocksdb_integrity.h"

#include <fmt/format.h>
#include <rocksdb/file_system.h>

#include "common/mark_file.h"
#include "common/rocksdb_log.h"
#include "common/rocksdb_result.h"
#include "master/store/rocksdb_internal.h"

namespace cairn::master {
namespace {

class FileSystemWithoutLinks final : public rocksdb::FileSystemWrapper {
 public:
  using FileSystemWrapper::FileSystemWrapper;

  const char* Name() const override { return "CairnNoLinks"; }
  rocksdb::IOStatus LinkFile(const std::string&, const std::string&, const rocksdb::IOOptions&,
                             rocksdb::IODebugContext*) override {
    return rocksdb::IOStatus::NotSupported();
  }
};

rocksdb::Options InspectionOptions(const std::string& directory) {
  rocksdb::Options options;
  options.wal_recovery_mode = rocksdb::WALRecoveryMode::kPointInTimeRecovery;
  options.info_log = std::make_shared<RocksdbLog>(directory);
  options.max_open_files = 100;
  return options;
}

}  // namespace

namespace internal {

std::string SyncedMarkPath(const std::string& directory) { return directory + "/SYNCED"; }

Status CheckSyncedMark(const std::string& directory) {
  const auto mark = MarkFile(SyncedMarkPath(directory)).Read(1);
  if (!mark) return Status::Ok();
  // Read-only, because a normal open throws the rest of a damaged log away. Only the default family is
  // opened: the records of the others are checked and counted, but not loaded.
  std::unique_ptr<rocksdb::DB> db;
  CAIRN_RETURN_IF_ERROR(
      ToStatus(rocksdb::DB::OpenForReadOnly(InspectionOptions(directory), directory, OpenedInto(db).get()),
               "open", directory));
  if (db->GetLatestSequenceNumber() >= mark->front()) return Status::Ok();
  return {
      StatusCode::kCorrupt,
      fmt::format("the metadata log in {} is damaged or incomplete: it can be read up to record {}, but {} "
                  "were on disk. Nothing was changed. Use an intact copy of the directory, restore a backup "
                  "(cairn-master --restore), or give up the later changes (cairn-master --accept-rollback). "
                  "If another master has an intact store, rename DATA/meta to DATA/meta.old instead and "
                  "restart this one",
                  directory, db->GetLatestSequenceNumber(), mark->front())};
}

std::unique_ptr<rocksdb::Env> NewEnvWithoutLinks(const std::shared_ptr<rocksdb::FileSystem>& base) {
  return rocksdb::NewCompositeEnv(std::make_shared<FileSystemWithoutLinks>(base));
}

}  // namespace internal

Status VerifyRocksdbStore(const std::string& directory) {
  const rocksdb::Options options = InspectionOptions(directory);
  std::vector<std::string> names;
  CAIRN_RETURN_IF_ERROR(
      internal::ToStatus(rocksdb::DB::ListColumnFamilies(options, directory, &names), "verify", directory));
  std::vector<rocksdb::ColumnFamilyDescriptor> families;
  families.reserve(names.size());
  for (const std::string& name : names) families.emplace_back(name, options);
  std::vector<rocksdb::ColumnFamilyHandle*> handles;
  std::unique_ptr<rocksdb::DB> db;
  CAIRN_RETURN_IF_ERROR(internal::ToStatus(
      rocksdb::DB::OpenForReadOnly(options, directory, families, &handles, OpenedInto(db).get()), "verify",
      directory));
  const rocksdb::Status verified = db->VerifyChecksum();
  for (auto* handle : handles) (void)db->DestroyColumnFamilyHandle(handle);
  return internal::ToStatus(verified, "verify", directory);
}

}  // namespace cairn::master
