// Tombstones ahead of the unlinks that will need them. Whoever removes a tree removes its files one after the other, in the order of
// the listing or against it, and each unlink waits for tombstones of a write quorum. From the third one on the next files of the directory
// are prepared together, in one command per chunkserver, so that their unlinks find the tombstones there
// (docs/design/master.md).
//
//   an unlink was committed -> OnUnlinked: a window of the files behind it gets tombstones
//   the next unlink         -> Take: the tombstones are its own now; it is committed as any other delete
//   anybody else wants the file, or nobody came for two seconds -> the tombstones are taken back
//
// A tombstone of a file that stays does no harm: the bytes are there, are read, and still count. But an abort fences every epoch
// before it, so it has to come before a new writer gets his: InodeWaits::Available calls GiveWay for whatever is about to be used.
//
// Thread-safety: core thread only.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <unordered_map>
#include <vector>

#include "common/ids.h"
#include "proto/cairn/session.pb.h"

namespace cairn::master {

class DeleteProcedure;
class Deletes;
class EventQueue;
class MetaReader;
class Reconfigurations;
class RepairManager;
class RoundClock;
class Scheduler;
class Timers;
struct CoreOptions;

class DeleteAhead {
 public:
  struct Deps {
    const CoreOptions& options;
    const RoundClock& time;
    EventQueue& inbox;
    Timers& timers;
    Scheduler& scheduler;
    const MetaReader& meta;
    const Reconfigurations& reconfigurations;
    Deletes& deletes;
    const RepairManager& repair;
  };

  explicit DeleteAhead(const Deps& deps) : deps_(deps) {}

  // The session removed a file with its chunks, which had the number `entry` in its directory.
  void OnUnlinked(SessionId session, InodeId directory, uint64_t entry);
  // The session has sent the unlink of this file, behind others.
  void Expect(SessionId session, InodeId inode);
  // What is prepared and confirmed for the file; null: nothing.
  const DeleteProcedure* Ready(InodeId inode) const;
  // The tombstones of exactly these chunks (sorted) of the file; null: none are prepared.
  std::shared_ptr<DeleteProcedure> Take(InodeId inode, const std::vector<ChunkId>& chunks);
  // Takes back what is prepared for the file. True if there was something: epochs that were given out before are too low now.
  bool GiveWay(InodeId inode);
  size_t prepared() const { return prepared_.size(); }

 private:
  static constexpr size_t kFirstWindow = 8;
  struct Stream {
    InodeId directory;
    int64_t last_ns = 0;
    int run = 0;           // unlinks in a row; negative: what was prepared lately was not wanted
    uint64_t last_entry = 0;
    bool listed_order = true;
    uint64_t through = 0;  // the last number that was looked at
    size_t window = kFirstWindow;
    size_t waiting = 0;    // prepared and not taken
    bool due = false;      // Prepare is about to run
  };
  struct Prepared {
    std::shared_ptr<DeleteProcedure> procedure;
    SessionId session;
  };

  // The files of the next window.
  std::vector<InodeId> Next(Stream& stream);
  void Prepare(SessionId session, Stream& stream);
  void PrepareSoon(SessionId session);
  bool Start(SessionId session, InodeId inode);
  void Expire(const std::vector<std::pair<InodeId, std::weak_ptr<DeleteProcedure>>>& batch);
  void Forget(std::unordered_map<InodeId, Prepared>::iterator it);

  const Deps deps_;
  std::unordered_map<SessionId, Stream> streams_;
  std::unordered_map<InodeId, Prepared> prepared_;
};

}  // namespace cairn::master
