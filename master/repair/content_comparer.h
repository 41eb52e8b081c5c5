// Compares the content of a sealed chunk's replicas by digests, and has those repaired that a majority
// outvotes (docs/programming/quorum-reads.md).
//
//   the MiB that a reader named -> if it differs, all others -> outvoted replicas are marked -> repair
//
// The whole chunk is compared first because repair copies from any unmarked replica. One that is wrong
// elsewhere would pass its fault on, and the fault would then have the majority.
//
// Thread-safety: core thread only.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>

#include "common/ids.h"
#include "common/status.h"

namespace cairn::proto {
class ChunkCommand;
class StatusResponse;
}  // namespace cairn::proto

namespace cairn::master {

class Commander;
class EventLog;
class MetaReader;
class Reconfigurations;
class RepairManager;
class ReplicaAudit;
class RoundClock;
class ServerRegistry;
struct CoreOptions;

class ContentComparer {
 public:
  struct Deps {
    const CoreOptions& options;
    const RoundClock& time;
    const MetaReader& meta;
    EventLog& events;
    const ServerRegistry& servers;
    Commander& commander;
    const Reconfigurations& reconfigurations;
    ReplicaAudit& audit;
    const RepairManager& repair;
  };
  // The servers whose replicas are being repaired, or an error of compare.proto. Empty until the end.
  using Outcome = std::optional<Result<std::set<ServerId>>>;

  explicit ContentComparer(const Deps& deps) : deps_(deps) {}

  // `offset` is in the chunk. The comparison goes on if the caller drops the result.
  std::shared_ptr<const Outcome> Compare(ChunkId chunk, uint64_t offset);
  void FillStatus(proto::StatusResponse* status);

 private:
  struct Job;
  using JobRef = std::shared_ptr<Job>;
  using Step = void (ContentComparer::*)(const JobRef&);
  struct Dispute {
    uint64_t seq = 0;  // of the seal
    uint64_t window = 0;
  };

  Status Prepare(Job& job, uint64_t offset) const;
  void AskAll(const JobRef& job, const std::set<ServerId>& servers, proto::ChunkCommand command, Step next);
  void AskWindow(const JobRef& job);
  void OnWindow(const JobRef& job);
  void MarkOutvoted(const JobRef& job);
  void StartRepair(const JobRef& job);
  void Fail(const JobRef& job, const Status& status);
  void ForgetChangedChunks();

  const Deps deps_;
  std::set<ChunkId> running_;
  std::map<ChunkId, Dispute> disputes_;
  uint64_t outvoted_ = 0;
};

}  // namespace cairn::master
