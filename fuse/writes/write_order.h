// Restores the order of the pieces of one large write.
//
// With asynchronous direct I/O the kernel queues all pieces at once, and several threads read them. Appended
// out of order they would scramble the file, and a piece beyond the end would show other mounts a hole.
//
//   { WriteOrder::Reader reader(order); read(device); piece = reader.Received(node, offset); }
//   order.AwaitTurn(piece);   only where order matters
//   order.Done(piece);
//
// An earlier piece may still be inside another thread's read. That thread looks the same as an idle one, so
// AwaitTurn interrupts it with SIGRTMIN, which needs a handler without SA_RESTART.
//
// Thread-safety: any thread.
#pragma once

#include <pthread.h>

#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <vector>

#include "common/mutex.h"
#include "common/status.h"

namespace cairn::fuse {

class WriteOrder {
 public:
  struct Piece {
    uint64_t node = 0;
    uint64_t offset = 0;
    uint64_t ticket = 0;
    bool write_back = false;  // of mapped pages; takes no turn
  };

  class Reader {
   public:
    explicit Reader(WriteOrder& order);
    ~Reader();
    Reader(const Reader&) = delete;
    Reader& operator=(const Reader&) = delete;

    Piece Received(uint64_t node, uint64_t offset);
    Piece ReceivedWriteBack(uint64_t node);

   private:
    friend class WriteOrder;
    WriteOrder& order_;
    const pthread_t thread_ = pthread_self();
    uint64_t ticket_ = 0;
  };

  // False: AwaitTurn would return at once.
  bool MayFollowAnother(const Piece& piece);
  // Waits for the file's pieces at lower offsets. Fails with kInterrupted.
  Status AwaitTurn(const Piece& piece);
  void Done(const Piece& piece);
  // Waits for the write-back of the file's pages that the kernel has queued so far. `queued` tells whether
  // the device has unread requests.
  void AwaitWriteBack(uint64_t node, const std::function<bool()>& queued);

  // Once a piece of an append has failed, the next must fail too: it would take the missing piece's place.
  void NoteFailedAppend(const Piece& piece, uint64_t bytes, const Status& failure);
  Status CheckAppend(const Piece& piece);

  // Makes the reads of the device that are under way return.
  void InterruptReaders();

 private:
  struct FailedAppend {
    uint64_t next_offset = 0;
    Status failure;
    std::chrono::steady_clock::time_point until;
  };

  void InterruptEarlierReaders(const Piece& piece) const CAIRN_REQUIRES(mu_);
  bool HasEarlierReader(const Piece& piece) const CAIRN_REQUIRES(mu_);
  bool HasEarlierPiece(const Piece& piece) const CAIRN_REQUIRES(mu_);

  Mutex mu_;
  CondVar changed_;
  uint64_t tickets_ CAIRN_GUARDED_BY(mu_) = 0;
  // At most one entry per thread, oldest first.
  std::vector<const Reader*> readers_ CAIRN_GUARDED_BY(mu_);
  std::vector<Piece> pieces_ CAIRN_GUARDED_BY(mu_);
  std::map<uint64_t, FailedAppend> failed_ CAIRN_GUARDED_BY(mu_);  // by node; those of the last second
};

}  // namespace cairn::fuse
