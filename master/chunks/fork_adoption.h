// After a metadata restore, gives files the forks that were made for them since the backup. The chunk that
// the backup names may be gone with its last snapshot, and then the fork has the only copy of its bytes.
//
//   1. ForgottenWrites asks every server what it accepted since the backup, and passes on unknown forks.
//   2. When all servers that are up have answered, each slot takes its newest fork, if a read quorum of
//      that was seen or no server is missing. Readers and writers of the file wait until then. Forks
//      that a snapshot restore took back do not count.
//   3. The configuration procedure fences the fork and completes its replicas.
//
// A single replica may be stale or left over, hence the quorum. A fork that was taken back would mix two
// versions of the file; chunkservers keep those ranges of ids. A fork that was never written replaces nothing
// newer, since it may have failed and its source been written afterwards. A restore forgets the forks that
// were unfinished in the backup, because on record they would be erased.
//
// Thread-safety: core thread only.
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <utility>

#include "common/replication/types.h"
#include "master/state/records.h"
#include "proto/cairn/log.pb.h"

namespace cairn::master {

class CommitPipeline;
class ForgottenWrites;
class LeaseBroker;
class LeaseTable;
class MemberChooser;
class Reconfigurations;
class RestoreReport;
class RoundClock;
class Scheduler;
struct CoreOptions;

class ForkAdoption {
 public:
  struct Deps {
    const CoreOptions& options;
    const RoundClock& time;
    Scheduler& scheduler;
    CommitPipeline& pipeline;
    const MetaReader& meta;
    LeaseTable& leases;
    LeaseBroker& broker;
    RestoreReport& report;
    MemberChooser& chooser;
    ForgottenWrites& forgotten;
    Reconfigurations& reconfigurations;
    // The replica audit, which lies above this folder.
    std::function<void(ChunkId, ServerId)> query;
    std::function<void(InodeId)> note_if_gone;
  };

  explicit ForkAdoption(Deps deps) : deps_(std::move(deps)) {}

  void OnUnknownReplica(ServerId server, const replication::ReplicaInfo& info);
  void Tick();

  bool empty() const { return files_.empty(); }
  // Adopted chunks whose writers may still add to what the record says, and since when.
  const std::map<ChunkId, int64_t>& unfenced() const { return unfenced_; }
  // The file is about to change.
  bool Pending(InodeId inode) const;

 private:
  using Holders = std::map<ServerId, replication::ReplicaInfo>;
  using Forks = std::map<ChunkId, Holders>;
  struct File {
    std::map<uint64_t, Forks> slots;
    uint64_t next_slot = 0;
    bool adopted = false;         // something, in this pass over the slots
    bool awaits_servers = false;  // and is served as the backup has it
  };

  void OnUnknownFragment(ServerId server, replication::ReplicaInfo info);
  // Goes on with the file's slots, and counts `slots_left` down.
  void Settle(InodeId inode, File& file, size_t* slots_left);
  // The fork that the slot should have, if any.
  const Holders* Choose(InodeId inode, uint64_t index, const Forks& forks) const;
  // False: too few of its servers have answered.
  bool Adopt(const Holders& holders);
  proto::AdoptChunkCmd CommandFor(const Holders& holders, const proto::Policy& policy) const;

  const Deps deps_;
  std::map<InodeId, File> files_;  // no larger than the servers' answers
  InodeId cursor_;
  std::map<ChunkId, int64_t> unfenced_;
};

}  // namespace cairn::master
