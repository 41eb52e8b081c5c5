// What was written under leases that a loss of power took from the log.
//
// A write lease on a sealed chunk counts at once, and is on disk up to 50 ms later. When the master loses power in between, and its holder
// is gone as well, the record still names the older seal, while W members have what the holder was told is written. Nobody may
// read or write on that seal until it is known that there is nothing behind it:
//
//   every commit notes up to where epochs were given out     .. 4711 | lost: 4712 .. 4760 | 8000: the next master begins here
//   after the grace period each server is asked what it accepted in the epochs [4712, 8000)        WrittenInRequest
//   a chunk is decided when R of its members have answered, and the configuration procedure has put on record what they have.
//   Members that may have forgotten something themselves count after the write timeout only: others may still come.
//
// That answer takes a scan of the server's index. Meanwhile it is asked about each chunk that a client waits for.
//
// The epochs are kept until every server has answered, over further restarts too. What servers report of themselves that is newer
// than the record (the log was lost, or a backup restored) is decided here as well. After a restore that may be servers that are no members
// on record, because the chunk was moved to them since: when R of them have come, they decide.
//
// Thread-safety: none; owned by the core thread.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <unordered_map>
#include <utility>
#include <vector>

#include "common/ids.h"
#include "common/replication/types.h"
#include "proto/cairn/cluster.pb.h"
#include "proto/cairn/state.pb.h"
#include "proto/cairn/types.pb.h"

namespace cairn::master {

class FormAdoption;
class Commander;
class CommitPipeline;
class ForkAdoption;
class IdAllocator;
class LeaseBroker;
class LeaseTable;
class MemberChooser;
class MetaReader;
class MetadataLog;
class Reconfigurations;
class RestoreReport;
class RoundClock;
class ServerRegistry;
class ServerSender;
class SessionRegistry;
struct CoreOptions;

class ForgottenWrites {
 public:
  struct Deps {
    const CoreOptions& options;
    const MetadataLog& log;
    const RoundClock& time;
    CommitPipeline& pipeline;
    const MetaReader& meta;
    const IdAllocator& ids;
    const ServerRegistry& servers;
    ServerSender& to_servers;
    const SessionRegistry& sessions;
    LeaseTable& leases;
    LeaseBroker& broker;
    RestoreReport& restore_report;
    MemberChooser& chooser;
    Reconfigurations& reconfigurations;
    Commander& commander;
    ForkAdoption& adoption;
    FormAdoption& forms;
  };

  explicit ForgottenWrites(const Deps& deps) : deps_(deps) {}

  // At the start, before any epoch is given out.
  void Start(bool may_have_been_lost);
  // Into the transaction of a round that is about to be committed.
  void NoteEpochs();

  void OnRegistered(ServerId server, bool is_new, bool answers);
  // Right before that, of one that joined after the backup that was restored: it is asked about all that it has.
  void OnJoinedSince(ServerId server);
  // Likewise: what it answered before did not cover these disks.
  void OnDisksAdopted(ServerId server) { answered_.erase(server); }
  void OnDown(ServerId server) { asked_.erase(server); }
  void OnAnswer(ServerId server, const proto::WrittenInReply& reply);
  // For servers of a version that cannot be asked: all that it has was looked at.
  void OnReported(ServerId server);
  // What a member has, from whatever it said. Ignored unless the record may have to follow it.
  void OnReplica(ServerId server, const replication::ReplicaInfo& info, const proto::ChunkRecord& record);
  void Tick();

  // Nothing can be undecided, as it is nearly always.
  bool None() const;
  // And no record is about to move forward, which a snapshot of it would forbid.
  bool Settled() const;
  // A restore ends all write leases. Chunks that its backup knows as open are recovered, and fence their writers. Those opened
  // later are sealed on record, so nobody would look for further writes to them.
  bool EndedByRestore(Epoch lease) const;
  bool EverybodyAnswered() const;
  bool AllUpAnswered();
  // One of these two, or there is nothing to ask.
  bool Heard(bool also_down) { return epochs_.empty() ? MayDecide() : also_down ? EverybodyAnswered() : AllUpAnswered(); }
  // Of the replicas that are ahead of the record.
  Stamp NewestReplica(ChunkId chunk) const;
  void ForgetReplicas(ChunkId chunk);
  // The highest mutation count of the chunk that is on record or was heard of.
  uint64_t HighestSeq(ChunkId chunk) const;
  // No write epoch of the chunk can have been lost with the end of the log or with a restore.
  bool KnowsLastEpoch(ChunkId chunk, const proto::ChunkRecord& record) const;
  // As in replication::ReconfigureInput.
  bool SealIsLast(ChunkId chunk, const proto::ChunkRecord& record) const;
  // Copies that are newer than the record are kept: it may have to follow them.
  bool MayGoBehind(ChunkId chunk, const proto::ChunkRecord& record) const;
  // After a restore the members on record may have nothing of a chunk any more, or something old. Nothing is decided about it before all servers
  // that are up said what they have; about one that would be given up as empty, not before the others on record did. Who did not, for people;
  // empty: nobody has to.
  std::string NotAsked(const proto::ChunkRecord& record, bool also_down);
  // Who is no member on record, and has what came after the backup that was restored.
  std::vector<ServerId> Outside(ChunkId chunk, const proto::ChunkRecord& record) const;
  // No server but a removed one can be missing from that list.
  bool OutsideIsComplete(ChunkId chunk) const { return EverybodyAnswered() && !partly_outside_.contains(chunk); }
  // These go on with it, as the members on record may be gone. Empty: there are too few servers.
  std::vector<ServerId> NextMembers(ChunkId chunk, const proto::ChunkRecord& record) const;
  // Why nobody can say yet whether the seal on record is the last one; nullopt: it is. since_ns: from when on it could have been decided, if
  // all members were up.
  struct Doubt {
    std::string reason;
    int64_t since_ns = 0;
    uint64_t log_index = 0;  // it is over when this is on disk; 0: when others have answered
  };
  std::optional<Doubt> About(ChunkId chunk);
  std::optional<Doubt> AboutForm(ChunkId chunk);  // that part of it: see FormAdoption
  std::optional<Doubt> About(const std::vector<ChunkId>& chunks);
  std::optional<Doubt> AboutSharing(const std::vector<ChunkId>& chunks);  // with a clone
  // The same for the chunks given, and for those that the size of the file depends on.
  using Layout = google::protobuf::RepeatedPtrField<proto::ChunkLayout>;
  std::optional<Doubt> About(InodeId inode, const Layout& shown = {});

 private:
  using Range = std::pair<uint64_t, uint64_t>;  // [first, second)
  struct Newer {
    std::map<ServerId, Stamp> accepted;
    InodeId inode;
    int64_t since_ns = 0;
    int64_t next_try_ns = 0;
  };
  const Range* RangeOf(Epoch epoch) const;  // nullptr: it is not a forgotten one
  // A seal is shown although `silent` members did not answer: that stands, whatever they bring, and over restarts.
  std::optional<Doubt> Decide(ChunkId chunk, const proto::ChunkRecord& record);
  // Whether the member is sure to have forgotten nothing of the chunk; nullopt while it has not answered.
  std::optional<bool> AnswerOf(ServerId server, ChunkId chunk);
  void AskAbout(ServerId server, ChunkId chunk);
  void Store();
  void AskAll();
  std::optional<Doubt> AboutForksOf(InodeId inode);
  bool MayDecide();
  int64_t DecidesSince();
  // Has the configuration procedure put on record what `ahead` has, once nobody reads the file from a cache any more.
  void Resolve(ChunkId chunk, const proto::ChunkRecord& record, ServerId ahead, Newer* newer);
  // A member that has more than the seal on record, or one of R outside; 0: none.
  ServerId Ahead(ChunkId chunk, const Newer& newer, const proto::ChunkRecord& record) const;

  const Deps deps_;
  std::vector<Range> epochs_;  // on record; in order
  uint64_t noted_ = UINT64_MAX;  // nothing yet
  int64_t decides_since_ns_ = 0;  // 0: not yet
  std::map<ServerId, int64_t> came_ns_;
  std::set<ServerId> asked_;     // on its present stream
  std::map<ServerId, bool> answered_;  // true: and has forgotten nothing itself
  std::map<std::pair<ServerId, ChunkId>, std::optional<bool>> answered_early_;  // as AnswerOf; bounded
  std::set<ServerId> unasked_;   // cannot be asked
  std::unordered_map<ChunkId, Newer> newer_;
  std::unordered_map<ChunkId, std::map<ServerId, Stamp>> outside_;  // bounded; also while they are too few
  bool outside_overflowed_ = false;
  std::set<ChunkId> partly_outside_;  // those of outside_ that came in after that, and may lack a server
  std::map<InodeId, ChunkId> resolving_;  // files whose readers were asked to give them back for that
  std::unordered_map<ChunkId, uint64_t> deciding_;  // the log index of the decision, until it is on disk
  std::deque<ChunkId> turn_;  // those of newer_, in the order in which Tick looks at them
};

}  // namespace cairn::master
