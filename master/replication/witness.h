// One master's synced tail of the log (docs/design/synced-tails.md). The pieces are also kept in memory, so a
// disk that hangs keeps nobody from taking over.
//
// Thread-safety: any thread. No lock is held during I/O, and no call waits for another's.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "common/mutex.h"
#include "master/replication/log_client.h"
#include "master/replication/tail_format.h"
#include "master/replication/tail_ports.h"

namespace cairn::master {

class Witness {
 public:
  static constexpr size_t kBlocks = 1024;

  // The tail's content after a log position.
  struct Pieces {
    uint64_t epoch = 0;
    std::string data;         // without a gap
    uint64_t newest_end = 0;  // of any piece of that epoch
  };

  // Reads the tail. A fault of the disk appears in Report.
  explicit Witness(TailDisk* disk, LogRules rules = {}, size_t blocks = kBlocks);

  // Returns when the piece is on disk.
  proto::TailReply Accept(const proto::TailRequest& request);
  // Call with each state that a standby reads, in that order.
  void Observe(const LogState& state);
  // This master has replaced the head by that of its own term.
  void Lead(const proto::LogHead& head);
  // Confirms nothing until the head differs from the one observed last.
  void Seal();
  // If `epoch` is 0, uses the latest epoch that has a piece at `position`.
  Pieces After(const proto::LogPosition& position, uint64_t epoch) const;
  // Makes a missing or faulty tail anew, or one of another layout, once `head` lists no witness.
  void Renew(const proto::LogHead& head, TailLayout layout);
  // On the thread that renews.
  void CheckFile();

  proto::TailReport Report() const;
  std::string secret() const;

 private:
  Status Reserve(const proto::TailRequest& request, TailRecord* record, std::string* blocks)
      CAIRN_REQUIRES(mu_);
  Status WriteBlocks(uint64_t serial, std::string_view blocks);
  Status CheckOpen(const proto::TailPiece& piece) const CAIRN_REQUIRES(mu_);

  TailDisk& disk_;
  const LogRules rules_;
  const size_t blocks_;
  mutable Mutex mu_;
  bool disk_busy_ CAIRN_GUARDED_BY(mu_) = false;
  uint64_t id_ CAIRN_GUARDED_BY(mu_) = 0;
  std::string problem_ CAIRN_GUARDED_BY(mu_);
  bool problem_seen_ CAIRN_GUARDED_BY(mu_) = false;  // by an earlier Renew
  TailContents contents_ CAIRN_GUARDED_BY(mu_);
  std::string secret_ CAIRN_GUARDED_BY(mu_);
  std::optional<std::string> seen_head_ CAIRN_GUARDED_BY(mu_);
  std::optional<proto::LogHead> open_for_ CAIRN_GUARDED_BY(mu_);  // none: sealed
};

bool ListsTail(const proto::LogHead& head, uint64_t id);

}  // namespace cairn::master
