// After a metadata restore, takes up the conversions that the backup does not know. Otherwise the records
// would name copies that were erased, and the real ones would pass for surplus.
//
// The highest stamp wins. A verified stripe with k fragments goes on record as it is. For replicas, only
// the form and the members change, and ForgottenWrites then recovers them like any that are ahead.
//
// Thread-safety: core thread only.
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "common/replication/types.h"
#include "master/state/records.h"

namespace cairn::master {

class Commander;
class CommitPipeline;
struct CoreOptions;
class Deletes;
class EventLog;
class ForgottenWrites;
class IdAllocator;
class LeaseBroker;
class LeaseTable;
class MemberChooser;
class RestoreReport;
class RoundClock;
class Scheduler;
class ServerRegistry;

class FormAdoption {
 public:
  struct Deps {
    const CoreOptions& options;
    const RoundClock& time;
    Scheduler& scheduler;
    CommitPipeline& pipeline;
    const MetaReader& meta;
    IdAllocator& ids;
    EventLog& events;
    const ServerRegistry& servers;
    Commander& commander;
    LeaseTable& leases;
    LeaseBroker& broker;
    RestoreReport& report;
    MemberChooser& chooser;
    ForgottenWrites& forgotten;
    Deletes& deletes;
    // The replica audit, which lies above this folder.
    std::function<void(ChunkId, const proto::ChunkRecord& before)> form_changed;
    std::function<void(InodeId)> note_if_gone;
  };

  explicit FormAdoption(Deps deps) : deps_(std::move(deps)) {}

  // Any copy that a server has, under its stored id. `record` may be null.
  void OnCopy(ServerId server, const replication::ReplicaInfo& info, const proto::ChunkRecord* record);
  void OnErasing(ServerId server, ChunkId stored);
  void Tick();

  // When a conversion of the chunk became pending. Until it is decided, the chunk is not read, recovered or
  // erased.
  std::optional<int64_t> PendingSince(ChunkId chunk) const;
  // Something is pending that needs no operator.
  bool busy() const { return busy_ != 0; }
  bool empty() const { return found_.empty(); }

  // Makes a coded chunk one of replicas again, with these among its members.
  Status AdoptReplicas(ChunkId chunk, const proto::ChunkRecord& record, std::vector<ServerId> holders);

 private:
  enum class State : uint8_t { kUseless, kBusy, kHeld };
  struct Header {
    std::optional<proto::Stripe> stripe;
    size_t failures = 0;
    int64_t ask_ns = 0;
  };
  struct Found {
    std::map<std::pair<ServerId, ChunkId>, replication::ReplicaInfo> copies;
    std::map<Stamp, Header> headers;
    State state = State::kUseless;
    int64_t news_ns = 0;
  };

  void SetState(Found& found, State state);
  State Decide(ChunkId chunk, Found& found);
  // nullopt: too little is left of that stripe.
  std::optional<State> TryStripe(ChunkId chunk, const proto::ChunkRecord& record, Found& found, Stamp stamp,
                                 bool has_more_writes);
  State TryReplicas(ChunkId chunk, const proto::ChunkRecord& record, const Found& found);
  State AdoptStripe(ChunkId chunk, const proto::ChunkRecord& record, const proto::ChangeFormCmd& change);
  void AskForHeader(ChunkId chunk, Stamp stamp, const std::vector<ServerId>& holders, Header& header);
  // Recalls the leases on its files. False while any is left.
  bool TakeFiles(ChunkId chunk, const proto::ChunkRecord& record);
  void OnAdopted(ChunkId chunk, const proto::ChunkRecord& before);
  void CorrectReport();

  const Deps deps_;
  std::map<ChunkId, Found> found_;  // no larger than the servers' answers
  size_t busy_ = 0;
  ChunkId cursor_;
  std::set<InodeId> misreported_;  // may be listed as gone
};

}  // namespace cairn::master
