// What applications were told, and whether it can be true: the promises of DESIGN sections 4 and 5 as programs see
// them, across all clients of the simulated service.
//
// A file is a row of cells (file_bytes.h), in any number of chunks. A write fills some of them and returns at once (write-behind); from
// then on every read, by whichever client, must show it or what was written over it, and a size that covers it: that is what "as if there
// were only one machine" means. It may be missing only if its writer died or lost its lease before it was on W replicas, or was told so by
// EIO, or if more was lost than is promised to survive. What is missing once never comes back; what was shown once never vanishes, in no
// chunk, whatever became of the others. Cells that nobody wrote are zeros, and a size is one that somebody gave the file. A truncation
// takes effect once, between its start and its answer.
// A name is a register: it leads to the file made last under it, until that is removed. One exception: who finds a file before its
// creator was answered may see it go when the master loses power in that moment; the create, asked again, then makes another one.
//
// Also watched: equal stamps mean equal content, one writer per epoch and chunk, stamps go back only by a loss of
// memory; and nobody uses a lease while another client holds one against it.
//
// Thread-safety: none.
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "tests/sim/checker.h"
#include "tests/sim/service/file_bytes.h"

namespace cairn::sim::service {

// As traces and failures call it.
std::string WriteName(uint64_t token);

inline std::string Name(InodeId inode) { return "inode " + std::to_string(inode.value()); }

class History final : public ReplicaObserver {
 public:
  explicit History(World* world) : world_(*world) {}

  // --- Disks ---
  void OnReplicaChanged(ServerId server, ChunkId chunk, const Replica* before, const Replica* after) override;
  void OnMutationApplied(ChunkId chunk, Epoch epoch, NodeId writer) override;
  void OnMemoryLoss(ServerId server) override;
  MutationTable& mutations() { return mutations_; }
  // Precondition: some replica has been at this stamp.
  Cells CellsAt(ChunkId chunk, Stamp stamp) const { return mutations_.CellsAfter(chunks_.at(chunk).at.at(stamp)); }

  // --- Files ---
  // One write, or its part in one chunk; `at` is its first cell in the file.
  void OnWritten(InodeId inode, uint64_t token, uint64_t at);
  // The file grew to `size` cells, and what is new reads as zeros. Only the size has to be kept: it is acknowledged when the master has it.
  void OnExtended(InodeId inode, uint64_t token, uint64_t size);
  // On W replicas; on W disks and in the master's log.
  void OnAcknowledged(InodeId inode, uint64_t token);
  void OnFsynced(InodeId inode, const std::vector<uint64_t>& tokens);
  // A flush that began right after this write has returned, and no truncation came between: a quorum must have applied the write itself.
  void OnFlushed(InodeId inode, uint64_t token, uint32_t write_quorum);
  // Its application heard an error for it.
  void OnToldLost(InodeId inode, uint64_t token);
  // The client died, lost its session or a lease: what it had not got to W replicas may be lost.
  void OnClientLost(NodeId client);
  void OnLeaseLost(InodeId inode, NodeId client);
  // The end of its log went with it; `kept` says whether an inode is on record, also later.
  void OnMasterPowerLoss(const std::function<bool(InodeId)>& kept);
  // It is up again and still waits for what clients bring back.
  void OnMasterForgetful() { forgetful_at_ = world_.now(); }

  // The file is cut to `size` cells, some time between these; without the latter perhaps never. Answers a number for them.
  size_t OnTruncateStart(InodeId inode, uint64_t size);
  void OnTruncated(InodeId inode, size_t truncation);
  void OnTruncateFailed(InodeId inode, size_t truncation);

  struct ReadMark {
    InodeId inode;
    int64_t start = 0;
    std::vector<bool> promised;  // of what was written before the read began: acknowledged or shown then
  };
  ReadMark OnReadStart(InodeId inode) const;
  // own: by the writer, who sees what is not acknowledged yet and may still be lost.
  void OnReadDone(const ReadMark& mark, const FileView& view, const std::string& who, bool own = false);
  // What has to be there after an fsync that begins now: all that a reader would be shown. Nothing, when some of it may be lost already.
  std::vector<uint64_t> Readable(InodeId inode) const;

  // --- Names ---
  // Answer a number for OnCreated/OnRemoved; without those the outcome stays open.
  // A rename is OnRemoveStart(from) with OnCreateStart(to, true), then OnRemoved of what it moved and of what it replaced, and OnCreated. The
  // name that it replaces leads somewhere all the time.
  size_t OnCreateStart(const std::string& name, bool moves = false);
  void OnCreated(const std::string& name, size_t attempt, InodeId inode);
  void OnCreateFailed(const std::string& name, size_t attempt);
  void OnRemoveStart(const std::string& name);
  // It was refused or done: from now on it removes nothing any more.
  void OnRemoveEnd(const std::string& name) { --removes_open_[name]; }
  void OnRemoved(const std::string& name, InodeId inode);
  // A lookup that began at `start` found `inode`, or nothing.
  void OnLookedUp(const std::string& name, int64_t start, InodeId inode, const std::string& who);

  bool MayLose() const;
  // Some server forgot what it had confirmed.
  bool MemoryLost() const { return memory_losses_ > 0; }
  // The master lost the end of its log a short while ago: it knows less than clients do.
  bool MasterForgot() const { return forgetful_at_ && world_.now() - *forgetful_at_ < 15'000; }

 private:
  // One write, in the order of the file; an extension fills no cells: first == end.
  struct Write {
    uint64_t token = 0;
    NodeId client = 0;
    uint64_t first = 0;
    uint64_t end = 0;
    bool acknowledged = false;
    bool fsynced = false;
    bool shown = false;
    bool excused = false;    // its writer was lost before it was acknowledged
    bool told_lost = false;  // an application heard EIO
    bool gone = false;
    uint64_t cut_at = UINT64_MAX;  // its cells from there on were missing in a read, because of a truncation
  };
  struct Truncation {
    uint64_t size = 0;
    int64_t began = 0;
    size_t covers = 0;  // what was written before it began
    std::optional<int64_t> done;
    // It cut off so many writes at least, as readers saw since `seen`, and fewer than `high`.
    size_t low = 0;
    size_t high = SIZE_MAX;
    int64_t seen = INT64_MAX;
  };
  struct File {
    std::vector<Write> writes;
    std::map<uint64_t, size_t> places;  // by token
    std::vector<Truncation> truncations;
  };
  // What a read showed in a cell: one more than the place of the write; 0: zeros.
  using Shown = std::vector<size_t>;
  struct Binding {
    InodeId inode;  // 0: not known (yet)
    int64_t create_start = 0;
    std::optional<int64_t> created;
    std::optional<int64_t> remove_start;
    std::optional<int64_t> removed;
    bool never = false;  // the create failed
    bool moves = false;  // by a rename
    std::set<size_t> makers;  // found by a lookup: made by one of these attempts
  };
  struct Chunk {
    std::map<Stamp, Content> at;
    std::map<Epoch, NodeId> writers;
  };
  void Fail(const std::string& why) { world_.Fail(why); }
  void LookAtTail();
  void Settle(const std::string& name, size_t attempt, InodeId inode);
  Write& WriteOf(InodeId inode, uint64_t token);
  bool LookAtShown(const ReadMark& mark, const FileView& view, const std::string& who, bool own, Shown* shown);
  bool LookAtMissing(const ReadMark& mark, size_t place, const FileView& view, const Shown& shown, const std::string& who);
  void LookAtSize(const ReadMark& mark, uint64_t size, const std::string& who);
  // Whether the cell of that write had been cut off for certain before `start`.
  static bool WasTruncated(const File& file, size_t place, uint64_t cell, int64_t start);
  // Whether a truncation can have cut it off; `settle`: it must have been one.
  static bool CutOff(File& file, size_t place, uint64_t cell, const Shown& shown, bool settle, int64_t now);

  World& world_;
  MutationTable mutations_;
  std::map<uint64_t, std::set<ServerId>> applied_by_;  // by the token of a write: who ever had it
  std::map<InodeId, File> files_;
  std::map<std::string, std::vector<Binding>> names_;
  std::map<std::string, int> removes_open_;
  // Files that were found before their creator had heard of them, and that the master lost with its power: nobody can bring them back.
  std::set<InodeId> forgotten_;
  std::function<bool(InodeId)> kept_ = [](InodeId) { return true; };
  std::map<ChunkId, Chunk> chunks_;
  int memory_losses_ = 0;
  std::optional<int64_t> master_lost_at_;
  std::optional<int64_t> forgetful_at_;
  std::optional<int64_t> client_lost_at_;
  bool tail_lost_ = false;
};

}  // namespace cairn::sim::service
