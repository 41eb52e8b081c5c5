// The log of a single master: the write-ahead log of its own store.
//
// Batches are synced some time after their commit (log_syncer.h), so a loss of power can take the last ones.
// So can an unmount. The log detects both by the machine's boot id and the identity of the mounted file
// system; clients then replay what they kept (sessions/log_tail.h).
//
// Thread-safety: as MetadataLog; PublishDurable may be called from any thread.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <utility>

#include "master/log/metadata_log.h"
#include "master/store/meta_store.h"
#include "master/store/meta_txn.h"

namespace cairn::master {

// The key of the boot id under which the log was last known to be complete.
inline constexpr std::string_view kTailBootKey = "master/tail_boot";
// Its value after a clean stop. Everything was synced, so a reboot loses nothing.
inline constexpr std::string_view kStoppedWhole = "stopped whole";
// In a restored backup: what came after it is missing, however the log is synced.
inline constexpr std::string_view kRestored = "restored";
// Beside a boot id: the MountIdentity of the store. Absent if an older version wrote that boot id.
inline constexpr std::string_view kTailMountKey = "master/tail_mount";

class LocalLog final : public MetadataLog {
 public:
  struct Options {
    bool sync_always = false;  // every Append waits for the disk
    std::string boot_id;       // empty: unknown, so every unclean stop counts as a loss of power
    std::string mount_id;      // MountIdentity of the store
  };
  // Starts `write` on another thread, and returns a function that waits for its end.
  using Writer = std::function<std::function<void()>(std::function<void()> write)>;

  // `store` must be initialized or empty, and outlive the log.
  LocalLog(MetaStore* store, Options options) : store_(*store), options_(std::move(options)) {}

  const MetaStore& store() const override { return store_; }
  Status Append(MetaTxn* batch, uint64_t last_index) override;
  bool BeginAppend(const MetaTxn& batch, const std::function<void()>& decided) override;
  bool AppendIsDecided() const override;
  Status Sync() override;
  void RequestSync() override;
  uint64_t committed_index() const override { return committed_index_.load(std::memory_order_acquire); }
  uint64_t durable_index() const override { return durable_index_.load(std::memory_order_acquire); }
  bool durable_on_commit() const override { return options_.sync_always; }
  void BeginTerm(MetaTxn* batch) override;
  bool tail_may_be_missing() const override { return tail_may_be_missing_; }
  void TailRecovered(MetaTxn* batch) override;

  // Sets what RequestSync calls when there is something to sync.
  void SetSyncRequest(std::function<void()> request) { request_sync_ = std::move(request); }
  // Enables BeginAppend. The writer must be idle at Close and at the start of a term.
  void SetWriter(Writer writer) { writer_ = std::move(writer); }
  // Reports a sync of the store that did not go through Sync.
  void PublishDurable(uint64_t log_index);
  // After the last round: records a clean stop and syncs.
  Status Close();

 private:
  struct Flight;

  // On the core thread or the writer's.
  Status Write(MetaTxn* batch);
  void NoteWhole(MetaTxn* batch) const;

  MetaStore& store_;
  const Options options_;
  std::function<void()> request_sync_;
  Writer writer_;
  std::shared_ptr<Flight> flight_;
  std::function<void()> await_flight_;
  bool tail_may_be_missing_ = true;
  std::atomic<uint64_t> committed_index_{0};
  std::atomic<uint64_t> durable_index_{0};
};

}  // namespace cairn::master
