// The RecordStorage of a real file: a step is one stay inside the file's gate (client/files/open_file.h).
//
// Thread-safety: as RecordStorage.
#pragma once

#include <cstdint>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>

#include "client/ops/bandwidth_pacer.h"
#include "client/ops/write_ops.h"
#include "client/records/record_storage.h"
#include "common/service_rules.h"

namespace cairn::client {

class LeasedStorage final : public RecordStorage {
 public:
  // Of the client, which outlives the storage.
  struct Parts {
    Client* client;
    Session* session;
    LeaseCache* cache;
    MasterCalls* master;
    WrittenFileSet* written;
    HandleTable* handles;
    LeaseGate* gate;
    LeaseRunner* runner;
    BandwidthPacer* pacer;
    SyncOps* syncs;
    WriteOps* writes;
    const Clock* clock;
    ServiceRules rules;
  };

  // Takes over the open handle.
  LeasedStorage(const Parts& parts, Handle handle);
  ~LeasedStorage() override;
  LeasedStorage(const LeasedStorage&) = delete;
  LeasedStorage& operator=(const LeasedStorage&) = delete;

  uint64_t chunk_bytes() const override { return file_->chunk_bytes; }
  Status Pace(uint64_t read_bytes, uint64_t written_bytes) override;
  Result<uint64_t> FirstOffset() override;
  Status NoteTime(const TimeMark& mark) override;
  Status Step(LeaseFor purpose, uint64_t around, const Work& work) override;
  Result<std::string> Read(uint64_t offset, size_t length) override;
  Status Submit(uint64_t offset, std::string_view bytes) override;
  Status Confirm() override;
  Status SyncChunks() override;
  Status SyncFile() override;

  Handle handle() const { return handle_; }
  InodeId inode() const { return file_->inode; }
  // Extended attributes, outside steps. Empty if absent.
  Result<std::string> Attribute(std::string_view name);
  Result<std::optional<uint64_t>> OffsetIn(std::string_view name);

 private:
  Status RunInsideGate(LeaseFor purpose, const Work& work);
  // kLeaseLost if the data has left the step's lease, because `status` then says nothing about this step.
  Status UnderSameLease(Status status) const;

  const Parts parts_;
  const Handle handle_;
  const HandlePtr open_;
  const FilePtr file_;

  // Of the current step.
  HeldLease lease_;
  std::optional<WriteCredit> credit_;
  std::unique_lock<Mutex> order_;
};

}  // namespace cairn::client
