// The thread that sends the queue, a batch at a time:
//
//   1. The requests go out together. Each names the one before it, so the master applies a prefix.
//   2. The new files' bytes are handed to their ordinary handles, and all wait together for their write
//   quorums.
//   3. The changes are retired.
//
// A refusal that can pass, such as a missing quorum, is tried again. Any other discards the rest of the
// queue.
//
// Thread-safety: Start and Stop from the client's owner.
#pragma once

#include <atomic>
#include <span>
#include <thread>
#include <vector>

#include "client/behind/change_queue.h"
#include "client/behind/directory_leases.h"
#include "client/files/kernel_invalidator.h"
#include "client/files/lease_evictor.h"
#include "client/ops/attribute_writer.h"
#include "client/ops/namespace_ops.h"
#include "client/ops/open_ops.h"

namespace cairn::client {

class ChangeSender {
 public:
  struct Ports {
    ChangeQueue* queue;
    DirectoryLeases* leases;
    Session* session;
    LeaseCache* cache;
    OpenFileTable* files;
    HandleTable* handles;
    KernelInvalidator* kernel;
    LeaseEvictor* evictor;
    LookupOps* lookups;
    RenameSync* rename_sync;
    NamespaceOps* names;
    WriteOps* writes;
    AttributeWriter* attribute_writer;
    OpenOps* opens;
    ServiceRules rules;
  };

  explicit ChangeSender(const Ports& ports) : ports_(ports), queue_(*ports.queue) {}

  void Start();
  // Sends what the cluster takes before the shutdown gives up, and discards the rest.
  void Stop();

 private:
  using Batch = std::span<QueuedChange* const>;
  // A change's request on its way.
  struct Sent {
    QueuedChange* change = nullptr;
    Result<Session::Ticket> ticket;
    OpenFileTable::Leaving leaving;
    std::shared_ptr<OpenHandle> opened;
  };

  void Run();
  Status Send(Batch batch);
  // Requests that were applied leave their changes. Returns the first refusal.
  Status SendRequests(Batch batch);
  Sent Begin(QueuedChange& change, proto::Request request, uint64_t after);
  void Applied(Sent& sent, const proto::Reply& reply);
  Status Attach(QueuedChange& change);
  // Returns how many changes from the front have all their bytes confirmed.
  size_t Confirm(Batch batch, Status* failure);
  void Release(QueuedFile& file);
  // Repeats `attempt` while its failure can pass and the queue is not given up.
  Status Persist(const std::function<Status()>& attempt);
  void Discard(const Status& why);

  const Ports ports_;
  ChangeQueue& queue_;
  std::atomic<bool> stopping_{false};
  std::thread thread_;
};

}  // namespace cairn::client
