// The Handover of a ClientImpl, and its reverse.
//
// Thread-safety: one thread.
#pragma once

#include <atomic>

#include "client/handover.h"

namespace cairn::client {

class ClientImpl;

class ClientHandover final : public Handover {
 public:
  explicit ClientHandover(ClientImpl* client) : client_(*client) {}

  void WriteBackMappedPages() override;
  void WithdrawLockWaits() override;
  Status Settle() override;
  bool Freeze(proto::ClientHandover* record) override;
  void Thaw() override;

  // Before the session starts, and after the data path is built.
  void Inherit(const proto::ClientHandover& record, const GroupMap* groups);

 private:
  bool Idle() const;
  void ExportHandles(proto::ClientHandover* record) const;

  ClientImpl& client_;
  std::atomic<bool> sealing_{false};
  uint64_t settled_recalls_ = 0;
};

}  // namespace cairn::client
