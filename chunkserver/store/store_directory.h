// A data directory's small files (LOCK, IDENTITY, STATE, SPARE), and whether its disk can be trusted.
//
// Thread-safety: any thread, after Open and BeginRun.
#pragma once

#include <atomic>
#include <functional>

#include "chunkserver/store/disk_files.h"
#include "chunkserver/store/disk_health.h"
#include "chunkserver/store/spare_space.h"
#include "chunkserver/store/store_locks.h"

namespace cairn::chunkserver {

enum class LastStop : uint8_t { kClean, kProcessCrash, kPowerLoss };

class StoreDirectory {
 public:
  explicit StoreDirectory(const StoreOptions& options)
      : options_(options),
        env_(options.env != nullptr ? options.env : StoreEnv::System()),
        health_([this](const Status& error) { OnDiskFailure(error); }) {}

  // Locks the directory, and checks its identity or gives it one.
  Status Open();
  // Instead of Open, after that met `refusal` from a read-only file system. Nothing is written from here on.
  Status OpenReadOnly(const Status& refusal);
  // Records that the store is in use. Returns how the previous run ended.
  enum class Contents : uint8_t { kNoSegments, kSegments };
  Result<LastStop> BeginRun(Contents contents);

  const StoreOptions& options() const { return options_; }
  StoreEnv* env() const { return env_; }
  const DirectoryLock& lock_file() const { return lock_; }
  SpareSpace& spare() { return spare_; }
  const DiskIdentity& identity() const { return identity_; }
  Status SetIdentity(Uuid cluster, Uuid server_uuid, ServerId server) CAIRN_REQUIRES(write_lock);
  // Call before a record with a lineage is written.
  Status RequireSharingFormat() CAIRN_REQUIRES(write_lock);

  // The file STATE.
  DiskState saved_state() const;
  bool ListsSegments(std::span<const uint32_t> ascending) const;  // exactly these
  Status UpdateState(const std::function<void(DiskState*)>& change);
  ScrubRecord scrub_record() const;
  Status SetScrubRecord(const ScrubRecord& record);

  bool amnesic() const { return amnesic_.load(std::memory_order_acquire); }
  bool lost_writes() const { return lost_writes_; }
  void NoteLostWrites() { amnesic_ = lost_writes_ = true; }  // in memory only
  Status SetAmnesic();
  Status ClearAmnesic();
  Status CheckTrusted() const;

  DiskHealth& health() { return health_; }
  Status CheckWritable() const;
  // Fails the disk. If the index is damaged, the next start rebuilds it.
  Status IndexError(const Status& error);

 private:
  Status LoadIdentity();
  void OnDiskFailure(const Status& error);

  const StoreOptions options_;
  StoreEnv* const env_;
  DiskHealth health_;
  DirectoryLock lock_;
  SpareSpace spare_;
  bool opened_read_only_ = false;
  bool fresh_ = false;                                       // Open found no store here
  DiskIdentity identity_;                                    // after Open, changed only by SetIdentity
  bool format_raised_ CAIRN_GUARDED_BY(write_lock) = false;  // since Open
  std::atomic<bool> amnesic_{false};
  std::atomic<bool> lost_writes_{false};  // why it is amnesic, unless only SetAmnesic made it so

  mutable Mutex mu_;
  DiskState disk_state_ CAIRN_GUARDED_BY(mu_);
};

}  // namespace cairn::chunkserver
