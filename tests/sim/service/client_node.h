// A simulated client of the whole service: names and leases through the production LeaseCache and LeaseTerm, data with
// the production ChunkWriter and ReplicaReader, write-behind, recalls that flush and seal first. Its application
// creates, writes, truncates, reads, fsyncs and removes a few files of one or several chunks, and checks what it sees (history.h).
//
//   client_node.cc      the application, its operations and what it writes
//   client_changes.cc   creates, removes, renames
//   client_truncate.cc  truncations
//   client_reads.cc     reads
//   client_sync.cc      fsync
//   client_files.cc     files under their leases: write-behind, recalls
//   client_chunks.cc    the chunks of a file that it writes
//
// Thread-safety: none.
#pragma once

#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "common/replication/reader.h"
#include "common/replication/writer.h"
#include "tests/sim/server.h"
#include "tests/sim/service/history.h"
#include "tests/sim/service/open_file.h"
#include "tests/sim/service/session.h"

namespace cairn::sim::service {

inline constexpr uint64_t kRoot = 1;

class ClientNode final : public SessionUser {
 public:
  ClientNode(World* world, Network* network, MasterNode* master, History* history, const Clock* clock, NodeId node,
             std::vector<Server*> servers, replication::Rules rules, ServiceRules service_rules);

  NodeId node() const { return node_; }
  void Boot();
  void Crash();
  void LosePower() { Crash(); }
  // Beside its operations.
  void Unlink(const std::string& name, std::function<void(const Status&)> done);
  // No new operations.
  void set_quiet(bool quiet) { quiet_ = quiet; }
  // Seals and gives back every lease that it writes under; true once that is done.
  bool GiveEverythingBack();
  // A hung mount: its session lives on, and no recall is answered until that is lost.
  void Hang() { hung_ = true; }
  // From now on members that were left out of a chunk are asked back while it is written.
  void TakeMembersBack() { takes_back_ = true; }
  // From now on files are also renamed, over others, and truncated, also while they are written.
  void RenameAndTruncate() { renames_and_truncates_ = true; }
  // From now on files are truncated now and then.
  void TruncateFiles() { truncates_ = true; }
  // From now on a file is often written, truncated, written, synced and truncated less, without a pause in which its chunk would be sealed.
  // `logged` is told when the master has answered the second truncation.
  void TruncateInSteps(std::function<void()> logged) { second_truncation_logged_ = std::move(logged); }
  uint64_t finished_operations() const { return finished_; }
  uint64_t session_id() const { return session_.id(); }

  void OnRecall(const proto::RecallItem& item) override;
  void OnReconfigured(const proto::Reconfigured& notice) override;
  void OnLeasesDropped() override;
  void OnSessionLost() override;

 private:
  enum class Kind : uint8_t { kLookup, kCreate, kWrite, kRead, kFsync, kRemove, kRelease, kRename, kTruncate };
  enum class Phase : uint8_t { kResolve, kAct, kWait, kDone };
  struct ChunkRead {
    uint64_t index = 0;
    ChunkId chunk;
    Stamp want;
    bool exact = true;
    uint64_t length = 0;  // in cells: what lies behind it is not shown
    std::vector<ServerId> servers;
    Content tail;  // what is not there yet, by the writer
    std::unique_ptr<replication::ReplicaReader> reader;
    std::optional<Content> content;
  };
  struct Operation {
    Kind kind = Kind::kLookup;
    std::string name;
    Phase phase = Phase::kResolve;
    int64_t started = 0;
    InodeId inode;
    uint64_t number = 0;  // tells late answers from those of this operation
    uint64_t request = 0;
    int writes_left = 0;
    // kRead: of each chunk that is not a hole.
    std::optional<History::ReadMark> mark;
    std::vector<ChunkRead> reads;
    uint64_t read_round = 0;  // tells late answers from those to this attempt
    uint64_t size = 0;
    uint64_t chunk_cells = 0;
    uint64_t tenure = 0;  // of the lease under which it reads
    bool own = false;     // what it writes itself
    // kTruncate: to so many cells.
    std::optional<uint64_t> cut;
    bool planned = false;  // one of TruncateInSteps
    // kFsync.
    std::optional<std::vector<uint64_t>> covers;  // what has to be on disk
    bool committing = false;
  };

  // client_node.cc
  void TickForever();
  void StartOperation();
  void FollowPlan();
  void Step();
  void Finish();
  void Peek();
  void PeekName(const std::string& name);
  void PeekData();
  void Glance();
  void Resolve();
  void Act();
  void DoWrite();
  void WriteOnce(OpenFile& file);
  std::pair<uint64_t, uint64_t> ChooseRange(const OpenFile& file);
  void DoRelease();
  bool Is(uint64_t operation) const { return op_ && op_->number == operation; }
  // Nobody else may hold a lease against the one used now.
  void UseLease(InodeId inode, client::LeaseKind kind);
  // The write lease is here and can be used; otherwise it is asked for, or waited for.
  bool HoldsWriteLease(OpenFile& file, std::optional<uint64_t> cell);
  // Before the file grows: the chunk in which it ended when the lease came is cut when its place is known.
  bool KnowTail(OpenFile& file);

  // client_changes.cc
  void DoCreate();
  void DoRemove();
  void DoRename(const std::string& to);
  void CheckTombstones(InodeId inode) const;

  // client_truncate.cc
  void DoTruncate();
  void TruncateWithLease();
  bool TruncationSeq(OpenFile& file, uint64_t size, uint64_t* seq);
  void Truncate(OpenFile& file, uint64_t size);
  void Extend(OpenFile& file, uint64_t size);

  // client_reads.cc
  void DoRead();
  void ReadOwn(OpenFile& file);
  // nullopt: it has to wait. Without a content the read is to be done.
  static std::optional<ChunkRead> PlanOwn(const OpenChunk& chunk, uint64_t lease);
  void AskAndRead();
  void StartReads(uint64_t size, uint64_t chunk_cells, bool own);
  void PollReads(uint64_t operation, uint64_t round);
  void OnChunkRead(size_t which, ServerId carrier, const Answer& answer);
  void ReadFinished();

  // client_sync.cc
  void DoFsync();
  bool FlushChunks(OpenFile& file);
  void SendFlush(OpenFile& file, const OpenChunk& chunk, ServerId member);
  void SyncMasterOnly(OpenFile& file);
  static bool CommitIsRecoverable(const OpenFile& file);

  // client_files.cc
  OpenFile& FileOf(InodeId inode);
  // To the write lease in the cache, with what is known of the file there; false: nothing is.
  bool Attach(OpenFile& file);
  void TickFile(OpenFile& file);
  void SealIdle(OpenFile& file);
  void SendSeals(OpenFile& file);
  void LowerLease(OpenFile& file);
  void TickRecall(OpenFile& file);
  void AnswerRecall(OpenFile& file, bool sealed);
  bool CloseFile(OpenFile& file);
  void DropWriting(OpenFile& file);
  void LoseLease(OpenFile& file);
  void GiveUpLease(OpenFile& file);
  proto::InodeCommit TakeCommit(OpenFile& file);
  static std::vector<uint64_t> TakeExtensions(OpenFile& file);

  // client_chunks.cc
  OpenChunk* FindChunk(InodeId inode, uint64_t lease, ChunkId id);
  void InstallPlace(OpenFile& file, const client::ChunkPlace& place);
  void CutChunk(OpenFile& file, OpenChunk& chunk, const client::ChunkPlace& place);
  bool KnowPlaces(OpenFile& file, uint64_t first, uint64_t last);
  void Announce(OpenFile& file, uint64_t index);
  void SendAnnounce(OpenFile& file, uint64_t first, uint64_t count);
  void OnAnnounced(OpenFile& file, uint64_t shrinks, uint64_t first, uint64_t count, const Status& status,
                   const std::vector<client::ChunkPlace>& places);
  void Submit(OpenFile& file, OpenChunk& chunk);
  void Pump(OpenFile& file, OpenChunk& chunk);
  void SendMutation(OpenFile& file, OpenChunk& chunk, const replication::ChunkWriter::Send& send);
  void DropSilent(OpenChunk& chunk);
  void ReportTrouble(OpenFile& file, OpenChunk& chunk);
  void Replace(OpenFile& file, OpenChunk& chunk, const client::ChunkPlace& place);
  // True when it is not open; the seal is in file.seals.
  bool CloseChunk(OpenFile& file, OpenChunk& chunk, bool giving_back);
  void SendSeal(OpenFile& file, OpenChunk& chunk);
  void FinishSeal(OpenFile& file, OpenChunk& chunk);

  World& world_;
  MasterNode& master_;
  History& history_;
  const NodeId node_;
  const std::vector<Server*> servers_;
  const replication::Rules rules_;
  const ServiceRules service_rules_;
  ClientSession session_;
  bool quiet_ = false;
  bool hung_ = false;
  bool takes_back_ = false;
  bool names_mostly_ = false;
  bool renames_and_truncates_ = false;
  bool truncates_ = false;
  std::function<void()> second_truncation_logged_;
  std::vector<Kind> plan_;  // the next one last
  std::string planned_name_;
  std::map<InodeId, std::shared_ptr<OpenFile>> files_;
  std::map<InodeId, proto::RecallReply> answered_;
  std::unique_ptr<Operation> op_;
  uint64_t next_operation_ = 1;
  uint64_t next_number_ = 1;  // of what it writes
  uint64_t finished_ = 0;
};

}  // namespace cairn::sim::service
