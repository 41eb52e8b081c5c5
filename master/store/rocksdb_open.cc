#include <fcntl.h>
#include <rocksdb/cache.h>
#include <rocksdb/convenience.h>
#include <rocksdb/filter_policy.h>
#include <rocksdb/slice_transform.h>
#include <rocksdb/table.h>
#include <rocksdb/write_batch.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <set>
#include <system_error>
#include <utility>
#include <vector>

#include "common/durable_files.h"
#include "common/rocksdb_env.h"
#include "common/rocksdb_log.h"
#include "common/rocksdb_result.h"
#include "master/store/feature_level.h"
#include "master/store/rocksdb_integrity.h"
#include "master/store/rocksdb_internal.h"
#include "master/store/shared_keys.h"

namespace cairn::master {
namespace internal {

OpenDatabase::~OpenDatabase() {
  if (db == nullptr) return;
  guard->AllowWaiting(false);
  for (auto* family : families) {
    if (family != nullptr) db->DestroyColumnFamilyHandle(family);
  }
  if (default_family != nullptr) db->DestroyColumnFamilyHandle(default_family);
  // Nothing to do about an error here: what was committed is in the log.
  (void)db->Close();
}

Status ToStatus(const rocksdb::Status& status, std::string_view what, const std::string& directory) {
  if (status.ok()) return Status::Ok();
  const std::string text =
      std::string(what) + " the metadata store in " + directory + ": " + status.ToString();
  if (status.IsNoSpace()) {
    return {StatusCode::kNoSpace, text + "; free space on that file system: the master goes on by itself"};
  }
  if (status.IsCorruption()) {
    return {StatusCode::kCorrupt,
            text + "; the metadata is damaged: keep the directory for analysis and restore a backup, or, if another master has an intact "
                   "store, rename DATA/meta to DATA/meta.old and restart this one"};
  }
  // RocksDB has no codes for these. Its text is "ACTION: PATH: REASON", and the path may contain any word.
  const std::string_view said = status.getState() != nullptr ? status.getState() : "";
  if (said.starts_with("While lock file") || said.starts_with("lock hold by current process")) {
    return {StatusCode::kBusy, text + "; another process uses this directory: stop it first"};
  }
  if (said.ends_with("Permission denied")) {
    return {StatusCode::kAccessDenied, text + "; start the master as the owner of the directory"};
  }
  return {StatusCode::kIoError, text};
}

}  // namespace internal

namespace {

namespace fs = std::filesystem;
using internal::OpenDatabase;
using internal::ToStatus;

rocksdb::ColumnFamilyOptions FamilyOptions(const RocksdbStoreOptions& options,
                                           const std::shared_ptr<rocksdb::Cache>& cache) {
  rocksdb::BlockBasedTableOptions table;
  table.block_cache = cache;
  table.block_size = 4096;
  table.format_version = 5;
  table.checksum = rocksdb::kXXH3;
  table.filter_policy.reset(rocksdb::NewBloomFilterPolicy(10));
  table.optimize_filters_for_memory = true;
  // Partitioned, with the top level pinned: an index or filter larger than the cache then costs one block per
  // access. With whole blocks a point read was measured at 580 us instead of 2.8 us.
  table.index_type = rocksdb::BlockBasedTableOptions::kTwoLevelIndexSearch;
  table.partition_filters = true;
  table.metadata_block_size = 4096;
  table.cache_index_and_filter_blocks = true;
  table.cache_index_and_filter_blocks_with_high_priority = true;
  table.pin_top_level_index_and_filter = true;
  table.metadata_cache_options.top_level_index_pinning = rocksdb::PinningTier::kAll;
  table.metadata_cache_options.unpartitioned_pinning = rocksdb::PinningTier::kFlushedAndSimilar;

  rocksdb::ColumnFamilyOptions family;
  family.table_factory.reset(rocksdb::NewBlockBasedTableFactory(table));
  // The sum over all families is bounded by db_write_buffer_size; a small arena keeps eighteen of them cheap.
  family.write_buffer_size = options.write_buffer_bytes / 2;
  family.arena_block_size = 64 << 10;
  // Most keys follow the one inserted last with the same first bytes, and are looked for from there. Seven bytes tell apart the runs
  // that one command takes turns at: a directory's inode from that of its new file, the counters from the applied index. One hint of 250
  // bytes for each prefix, which 256 inodes or chunks share; changes all over a large namespace pay one each, and fill the tables sooner.
  family.memtable_insert_with_hint_prefix_extractor.reset(rocksdb::NewCappedPrefixTransform(7));
  family.level_compaction_dynamic_level_bytes = true;
  family.target_file_size_base = 32 << 20;
  family.max_bytes_for_level_base = 128 << 20;
  family.compression = rocksdb::kNoCompression;
  const auto supported = rocksdb::GetSupportedCompressions();
  if (std::find(supported.begin(), supported.end(), rocksdb::kLZ4Compression) != supported.end()) {
    family.compression = rocksdb::kLZ4Compression;
  }
  return family;
}

// Families whose keys are soon deleted again, and that are scanned from their first key.
bool HasShortLivedKeys(Family family) {
  return family == Family::kWriteLeases || family == Family::kSessions || family == Family::kSessionRefs ||
         family == Family::kResults || family == Family::kChunkLists || family == Family::kOrphans ||
         family == Family::kHolds || family == Family::kTrash;
}

rocksdb::DBOptions DatabaseOptions(const RocksdbStoreOptions& options) {
  rocksdb::DBOptions db;
  db.create_if_missing = true;
  db.create_missing_column_families = true;
  db.paranoid_checks = true;
  // A torn tail of the log is what a crash leaves; nothing behind the first bad record may be applied.
  db.wal_recovery_mode = rocksdb::WALRecoveryMode::kPointInTimeRecovery;
  // All families are flushed together: otherwise one of them could be ahead of a log that lost its tail.
  db.atomic_flush = true;
  db.db_write_buffer_size = options.write_buffer_bytes;
  db.max_total_wal_size = options.write_buffer_bytes * 4;
  db.max_background_jobs = 2;
  db.max_open_files = options.max_open_files;
  db.bytes_per_sync = 1 << 20;
  db.wal_bytes_per_sync = 1 << 20;
  db.info_log = std::make_shared<RocksdbLog>(options.directory);
  db.stats_dump_period_sec = 0;
  db.stats_persist_period_sec = 0;
  db.avoid_unnecessary_blocking_io = true;
  db.max_bgerror_resume_count = 0;
  return db;
}

enum class DirectoryState { kNew, kDatabase };

// Tells a metadata directory, or what a crash left of the creation of one, from anything else.
Result<DirectoryState> InspectDirectory(const RocksdbStoreOptions& options) {
  const fs::path directory = options.directory;
  std::error_code error;
  const fs::file_status status = fs::status(directory, error);
  if (status.type() == fs::file_type::not_found) {
    if (!options.create_if_missing) {
      return Status(StatusCode::kFailedPrecondition,
                    "no metadata store: " + options.directory + " does not exist");
    }
    const Status made = MakeDirectoriesDurably(options.directory);
    if (!made.ok()) return made.WithContext("create the metadata directory");
    return DirectoryState::kNew;
  }
  if (error) return ErrnoStatus(error.value(), "look at the metadata directory " + options.directory);
  if (status.type() != fs::file_type::directory) {
    return Status(StatusCode::kFailedPrecondition,
                  "the metadata store needs a directory, but " + options.directory + " is none");
  }
  if (fs::exists(directory / "CURRENT", error)) return DirectoryState::kDatabase;
  auto it = fs::directory_iterator(directory, error);
  if (error) return ErrnoStatus(error.value(), "read the metadata directory " + options.directory);
  for (const fs::directory_entry& entry : it) {
    const std::string name = entry.path().filename();
    const std::string extension = entry.path().extension();
    if (extension == ".sst" || extension == ".log") {
      return Status(StatusCode::kCorrupt,
                    "the metadata store in " + options.directory + " is damaged: it has " + name +
                        " but no file CURRENT; keep the directory for analysis and restore a backup, or, if another master has an "
                        "intact store, rename DATA/meta to DATA/meta.old and restart this one");
    }
    const bool left_by_creation = name == "LOCK" || name == "IDENTITY" || name == "lost+found" ||
                                  name.starts_with("LOG") || name.starts_with("MANIFEST-") ||
                                  name.starts_with("OPTIONS-") || extension == ".dbtmp";
    if (!left_by_creation) {
      return Status(StatusCode::kFailedPrecondition,
                    options.directory + " is not empty and no metadata store (it has " + name +
                        "): give an empty directory, or the right one");
    }
  }
  if (!options.create_if_missing) {
    return Status(StatusCode::kFailedPrecondition, "no metadata store in " + options.directory);
  }
  return DirectoryState::kNew;
}

// A database that has none of our families is either one whose creation was interrupted (empty) or somebody
// else's.
Status CheckForeign(const RocksdbStoreOptions& options, const std::vector<std::string>& names) {
  bool ours = false;
  for (const std::string& name : names) ours = ours || name == FamilyName(Family::kMeta);
  std::set<std::string_view> known = {rocksdb::kDefaultColumnFamilyName};
  for (size_t i = 0; i < kFamilyCount; ++i) known.insert(FamilyName(static_cast<Family>(i)));
  for (const std::string& name : names) {
    if (known.contains(name)) continue;
    if (ours) {
      return {StatusCode::kVersionMismatch,
              "the metadata store in " + options.directory + " has a family '" + name +
                  "' that this version does not know: start the version that wrote it"};
    }
    return {StatusCode::kFailedPrecondition,
            options.directory +
                " holds a database that is no metadata store: give an empty directory, or the right one"};
  }
  if (ours) return Status::Ok();
  rocksdb::Options read_options;
  read_options.wal_recovery_mode = rocksdb::WALRecoveryMode::kPointInTimeRecovery;
  std::unique_ptr<rocksdb::DB> db;
  CAIRN_RETURN_IF_ERROR(ToStatus(
      rocksdb::DB::OpenForReadOnly(read_options, options.directory, OpenedInto(db).get()), "open", options.directory));
  const std::unique_ptr<rocksdb::Iterator> it(db->NewIterator(rocksdb::ReadOptions()));
  it->SeekToFirst();
  if (it->Valid()) {
    return {StatusCode::kFailedPrecondition,
            options.directory +
                " holds a database that is no metadata store: give an empty directory, or the right one"};
  }
  return Status::Ok();
}

// Reads format and cluster, or writes them into a new store.
Result<Uuid> CheckIdentity(const RocksdbStoreOptions& options, const OpenDatabase& database) {
  rocksdb::ColumnFamilyHandle* meta = database.families[static_cast<size_t>(Family::kMeta)];
  std::string format;
  std::string cluster_text;
  const auto get = [&](std::string_view key, std::string* value) {
    return database.db->Get(rocksdb::ReadOptions(), meta, rocksdb::Slice(key.data(), key.size()), value);
  };
  const rocksdb::Status found_format = get(kFeatureLevelKey, &format);
  const rocksdb::Status found_cluster = get(kStoreClusterKey, &cluster_text);
  if (found_format.IsNotFound() && found_cluster.IsNotFound()) {
    const Uuid cluster = options.cluster ? options.cluster : Uuid::Random();
    rocksdb::WriteBatch batch;
    (void)batch.Put(meta, rocksdb::Slice(kFeatureLevelKey.data(), kFeatureLevelKey.size()),
                    std::to_string(kMaxFeatureLevel));
    (void)batch.Put(meta, rocksdb::Slice(kStoreClusterKey.data(), kStoreClusterKey.size()),
                    cluster.ToString());
    rocksdb::WriteOptions write;
    write.sync = true;
    CAIRN_RETURN_IF_ERROR(ToStatus(database.db->Write(write, &batch), "create", options.directory));
    return cluster;
  }
  CAIRN_RETURN_IF_ERROR(ToStatus(found_format, "read the format of", options.directory));
  CAIRN_RETURN_IF_ERROR(ToStatus(found_cluster, "read the cluster of", options.directory));
  if (!ParseFeatureLevel(format)) {
    return Status(StatusCode::kVersionMismatch, "the metadata store in " + options.directory +
                                                    " has format " + format + ", this version reads up to format " +
                                                    std::to_string(kMaxFeatureLevel) + ": its feature level was raised by a newer release; start that one");
  }
  Uuid cluster;
  if (!Uuid::Parse(cluster_text, &cluster)) {
    return Status(StatusCode::kCorrupt,
                  "the metadata store in " + options.directory + " has no valid cluster id");
  }
  if (options.cluster && options.cluster != cluster) {
    return Status(StatusCode::kWrongCluster, "the metadata store in " + options.directory +
                                                 " belongs to cluster " + cluster.ToString() + ", not to " +
                                                 options.cluster.ToString());
  }
  return cluster;
}

// RocksDB would create directories and log files before it finds the lock taken.
Status CheckWritable(const std::string& directory) {
  const int fd = ::open((directory + "/LOCK").c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0644);
  if (fd < 0) return ErrnoStatus(errno, "open the lock of the metadata store in " + directory);
  ::close(fd);
  return Status::Ok();
}

}  // namespace

Result<std::unique_ptr<MetaStore>> OpenRocksdbStore(const RocksdbStoreOptions& options) {
  CAIRN_ASSIGN_OR_RETURN(const DirectoryState state, InspectDirectory(options));
  CAIRN_RETURN_IF_ERROR(CheckWritable(options.directory));
  OpenDatabase database;
  database.guard = std::make_shared<internal::FullDiskGuard>(options.directory);
  database.log_space = std::make_shared<internal::LogSpace>(database.guard->Wrap(RetryingRocksdbEnv()->GetFileSystem()), options.directory,
                                                            options.write_buffer_bytes / 2);
  database.env = internal::NewEnvWithoutLinks(database.log_space);
  rocksdb::DBOptions db_options = DatabaseOptions(options);
  db_options.env = database.env.get();
  db_options.listeners.push_back(database.guard);
  if (state == DirectoryState::kDatabase) {
    std::vector<std::string> names;
    CAIRN_RETURN_IF_ERROR(ToStatus(rocksdb::DB::ListColumnFamilies(db_options, options.directory, &names),
                                   "open", options.directory));
    CAIRN_RETURN_IF_ERROR(CheckForeign(options, names));
    if (!options.accept_short_log) CAIRN_RETURN_IF_ERROR(internal::CheckSyncedMark(options.directory));
  }

  const auto cache =
      rocksdb::NewLRUCache(options.cache_bytes, /*num_shard_bits=*/4, /*strict_capacity_limit=*/false,
                           /*high_pri_pool_ratio=*/0.5);
  const rocksdb::ColumnFamilyOptions family_options = FamilyOptions(options, cache);
  std::vector<rocksdb::ColumnFamilyDescriptor> descriptors = {
      {rocksdb::kDefaultColumnFamilyName, family_options}};
  for (size_t i = 0; i < kFamilyCount; ++i) {
    descriptors.emplace_back(std::string(FamilyName(static_cast<Family>(i))), family_options);
    // RocksDB moves a table that overlaps no other to the last level unread, tombstones included, and every new
    // leader would step over one for each file ever written. A change of compression forces a real compaction.
    if (HasShortLivedKeys(static_cast<Family>(i)))
      descriptors.back().options.compression_per_level = {rocksdb::kNoCompression, family_options.compression};
    if (static_cast<Family>(i) != Family::kDentries) continue;
    // Each create looks for a name that is not there.
    descriptors.back().options.memtable_whole_key_filtering = true;
    descriptors.back().options.memtable_prefix_bloom_size_ratio = 0.01;
  }
  std::vector<rocksdb::ColumnFamilyHandle*> handles;
  CAIRN_RETURN_IF_ERROR(ToStatus(
      rocksdb::DB::Open(db_options, options.directory, descriptors, &handles, OpenedInto(database.db).get()),
      "open", options.directory));
  database.default_family = handles[0];
  std::copy(handles.begin() + 1, handles.end(), database.families.begin());
  CAIRN_ASSIGN_OR_RETURN(const Uuid cluster, CheckIdentity(options, database));
  database.guard->AllowWaiting(true);
  return internal::NewRocksdbStore(std::move(database), cluster, options.directory);
}

}  // namespace cairn::master
