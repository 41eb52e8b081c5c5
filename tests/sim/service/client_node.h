// A simulated client of the whole service: names and leases through the production LeaseCache and LeaseTerm, data with
// the production FileData (data_path.h), recalls that flush and seal first. Its application
// creates, writes, truncates, reads, fsyncs and removes a few files of one or several chunks, and checks what it sees (history.h).
//
//   client_node.cc      the application, its operations and what it writes
//   client_changes.cc   creates, removes, renames
//   client_truncate.cc  truncations
//   client_reads.cc     reads
//   client_sync.cc      fsync
//   client_files.cc     files under their leases: commits, recalls
//
// Thread-safety: none.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "tests/sim/server.h"
#include "tests/sim/service/data_path.h"
#include "tests/sim/service/history.h"
#include "tests/sim/service/open_file.h"
#include "tests/sim/service/session.h"

namespace cairn::sim::service {

inline constexpr uint64_t kRoot = 1;

class ClientNode final : public SessionUser {
 public:
  ClientNode(World* world, Network* network, Masters* master, History* history, const Clock* clock, NodeId node,
             std::vector<Server*> servers, ServiceRules service_rules);
  ~ClientNode() override { EndProcess(); }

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
  // A hung mount: its session lives on, and no recall is answered until that lapses or is lost.
  void Hang() { hung_ = true; }
  void BeOlder() { session_.BeOlder(); }
  // Members are left out of a chunk early, so that they are often asked back while it is written. Before Boot.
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
  void OnServers(const google::protobuf::RepeatedPtrField<proto::ServerAddress>& servers) override;
  void OnLeasesDropped() override;
  void OnSessionLost() override;
  void OnResumedAfterLapse() override;

 private:
  enum class Kind : uint8_t { kLookup, kCreate, kWrite, kRead, kFsync, kRemove, kRelease, kRename, kTruncate };
  enum class Phase : uint8_t { kResolve, kAct, kWait, kDone };
  struct Operation {
    Kind kind = Kind::kLookup;
    std::string name;
    Phase phase = Phase::kResolve;
    int64_t started = 0;
    InodeId inode;
    uint64_t number = 0;  // tells late answers from those of this operation
    uint64_t request = 0;
    int writes_left = 0;
    // kRead.
    std::optional<History::ReadMark> mark;
    // kTruncate: to so many cells.
    std::optional<uint64_t> cut;
    bool planned = false;  // one of TruncateInSteps
    // kFsync.
    std::optional<std::vector<uint64_t>> covers;  // what has to be on disk
    uint64_t attachment = 0;                      // of the file when its chunks were synced
    bool committing = false;
  };

  // client_node.cc
  void EndProcess();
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
  void Flush(OpenFile& file);
  std::pair<uint64_t, uint64_t> ChooseRange(const OpenFile& file);
  void DoRelease();
  bool Is(uint64_t operation) const { return op_ && op_->number == operation; }
  // Nobody else may hold a lease against the one used now.
  void UseLease(InodeId inode, client::LeaseKind kind);
  // The write lease is here and can be used; otherwise it is asked for, or waited for.
  bool HoldsWriteLease(OpenFile& file, std::optional<uint64_t> cell);

  // client_changes.cc
  void DoCreate();
  void DoRemove();
  void DoRename(const std::string& to);
  void CheckTombstones(InodeId inode) const;

  // client_truncate.cc
  void DoTruncate();
  void TruncateWithLease();
  void LogTruncation(OpenFile& file, uint64_t size, uint64_t seq, uint64_t number);
  void Truncate(OpenFile& file, uint64_t size);
  void Extend(OpenFile& file, uint64_t size);

  // client_reads.cc
  void DoRead();
  void AskAndRead();
  void ReadWhole(OpenFile& file);
  void ReadFinished(OpenFile& file, std::span<const std::byte> bytes);

  // client_sync.cc
  void DoFsync();
  void SyncChunks(OpenFile& file);
  void SyncMasterOnly(OpenFile& file);

  // client_files.cc
  OpenFile& FileOf(InodeId inode);
  // To the lease in the cache, with what is known of the file there; false: nothing is, or a call under the lease before has not returned.
  bool Attach(OpenFile& file);
  void Detach(OpenFile& file);
  // Runs `call`, which may block in file.data, on a fiber, and `then` with its result unless the process is gone. The result is
  // kLeaseLost if the file was detached meanwhile.
  using Then = std::function<void(const Status&)>;
  void CallData(OpenFile& file, std::function<Status()> call, Then then);
  void Acknowledge(OpenFile& file);
  void AcknowledgeClean();
  void TickFile(OpenFile& file);
  void SealIdle(OpenFile& file);
  void LowerLease(OpenFile& file);
  void TickRecall(OpenFile& file);
  void AnswerRecall(OpenFile& file, bool sealed);
  // Flushes and seals; the result is in file.closed when `then` runs. It does not run if the lease is lost.
  void CloseFile(OpenFile& file, std::function<void()> then);
  void LoseLease(OpenFile& file);
  void GiveUpLease(OpenFile& file);
  proto::InodeCommit CommitOf(OpenFile& file, const client::PendingCommit& pending);
  struct CommitOptions {
    proto::LeaseMode keep = proto::LEASE_WRITE;
    bool durable = false;
  };
  void SendCommit(OpenFile& file, const client::PendingCommit& pending, CommitOptions options, Then then);
  client::TimeSpec WallTime() const;

  World& world_;
  Masters& master_;
  History& history_;
  const Clock& clock_;
  const NodeId node_;
  const std::vector<Server*> servers_;
  const ServiceRules service_rules_;
  ClientSession session_;
  std::unique_ptr<DataPath> data_;  // null while the process is down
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
