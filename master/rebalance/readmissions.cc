#include "master/rebalance/readmissions.h"

#include <algorithm>
#include <utility>

#include "master/rebalance/move_group.h"
#include "master/rebalance/rebalance_scope.h"
#include "master/repair/copy_verdict.h"
#include "master/repair/replica_audit.h"
#include "master/runtime/options.h"
#include "master/runtime/round_clock.h"
#include "master/runtime/timers.h"
#include "master/state/chunk_queries.h"
#include "master/state/chunks/cold.h"
#include "master/state/records.h"

namespace cairn::master {
namespace {

constexpr size_t kMostWaitingReadmissions = 20'000;
constexpr size_t kMostFamilySources = 100'000;
constexpr int64_t kLeftoversNanos = 600 * kNanosPerSecond;  // from a master's start until all have reported

// Whether the chunk is placed no worse with its copy on `in` than on `out`.
bool IsPlacedAsWell(const PlacementServer& in, ServerId out, const ChunkFacts& chunk,
                    const std::vector<PlacementServer>& servers) {
  PlacementRequest request{.replicas = static_cast<uint32_t>(chunk.members.size()),
                           .write_quorum = 0,
                           .domain = chunk.domain,
                           .scatter_width = chunk.scatter_width};
  std::vector<const PlacementServer*> others;
  for (const PlacementServer& server : servers) {
    if (server.server == out || std::ranges::count(chunk.members, server.server, &MemberFacts::server) == 0)
      continue;
    if (FailureDomainKey(server, chunk.domain) == FailureDomainKey(in, chunk.domain)) return false;
    others.push_back(&server);
    request.keep.push_back(server.server);
  }
  const auto leaving = std::ranges::find(servers, out, &PlacementServer::server);
  if (leaving == servers.end() || Shared(in, others) > Shared(*leaving, others)) return false;
  if (chunk.data_fragments != 0) {
    const uint32_t parities = chunk.replicas - chunk.data_fragments;
    return (Crowded(in, others, parities) & ~Crowded(*leaving, others, parities)) == 0;
  }
  if (chunk.scatter_width == 0) return true;
  const auto placed = Place(request, servers, chunk.chunk.value());
  return placed.ok() && placed->back() == in.server;
}

}  // namespace

bool Readmissions::Offer(ServerId server, const replication::ReplicaInfo& copy) {
  if (waiting_.size() >= kMostWaitingReadmissions) return false;
  waiting_.push_back({server, copy});
  return true;
}

void Readmissions::Tick() {
  if (!leftovers_until_ns_) {
    const auto run = Load<proto::RebalanceRecord>(deps_.meta, Family::kMeta, keys::kRebalance);
    const bool moving = (run && run->state() == "running") || !FamilyMoves(deps_.meta).empty();
    leftovers_until_ns_ = deps_.time.now() + (moving ? kLeftoversNanos : 0);
  }
  ledger_.Expire(deps_.servers);
  if (running_ == 0 && ledger_.all_reported()) awaits_reports_ = false;
  StartSome();
}

void Readmissions::StartSome() {
  while (!waiting_.empty() && !awaits_reports_ && deps_.repair.settled() && !deps_.time.overloaded()) {
    const Offered offered = waiting_.front();
    const Outcome outcome = TryToStart(offered);
    if (outcome == Outcome::kLater) return;
    waiting_.pop_front();
    if (outcome == Outcome::kDeclined) deps_.audit.LookForSurplus(offered.copy.chunk, offered.server);
    if (deps_.timers.RoundIsSpent()) return;
  }
}

double Readmissions::Fullness(ServerId id, const std::string& storage_class, uint64_t less_bytes) const {
  uint64_t used = 0;
  uint64_t capacity = 0;
  for (const proto::DiskInfo& disk : deps_.servers.Find(id)->disks) {
    if (disk.failed() || !HasTag(disk.storage_class(), storage_class)) continue;
    used += disk.used_bytes();
    capacity += CapacityOf(disk);
  }
  return capacity == 0
             ? 1
             : static_cast<double>(used - std::min(used, less_bytes)) / static_cast<double>(capacity);
}

ServerId Readmissions::MemberToReplace(const Offered& offered, const proto::ChunkRecord& record,
                                       const ChunkFacts& facts) const {
  std::vector<PlacementServer> servers = deps_.servers.ForPlacement(facts.storage_class, facts.allowed);
  const auto in = std::ranges::find(servers, offered.server, &PlacementServer::server);
  if (in == servers.end() || !in->up || !in->accepting || !in->reachable || !in->in_class) return {};
  in->full = in->spills = false;  // it has the bytes
  const auto relative = family_sources_.find(facts.family);
  std::pair<bool, double> fullest(false, -1);
  ServerId out;
  for (const MemberFacts& member : facts.members) {
    if (StoredIdAt(facts.chunk, record, member.server) != offered.copy.chunk) continue;
    // Versions that share blocks free their room only together.
    const std::pair rank(relative != family_sources_.end() && relative->second == member.server,
                         Fullness(member.server, facts.storage_class, ledger_.Leaving(member.server)));
    if (rank <= fullest || !IsPlacedAsWell(*in, member.server, facts, servers)) continue;
    fullest = rank;
    out = member.server;
  }
  return out;
}

// The ledger may count again what the reports include. But among even servers every copy is such a close
// call.
bool Readmissions::AwaitsReports() {
  constexpr int64_t kBetweenWaitsNanos = 10 * kNanosPerSecond;
  if (deps_.time.now() < next_wait_ns_) return false;
  next_wait_ns_ = deps_.time.now() + kBetweenWaitsNanos;
  return awaits_reports_ = true;
}

Readmissions::Outcome Readmissions::TryToStart(const Offered& offered) {
  const ChunkId chunk = WholeChunkOf(offered.copy.chunk);
  const auto record = ChunkRecordOf(deps_.meta, chunk);
  if (!record || record->state() != proto::CHUNK_SEALED || IsMember(*record, offered.server))
    return Outcome::kDeclined;
  const CopyAge age = AgeOfCopy(offered.copy, *record, deps_.options.rules);
  if (age != CopyAge::kSame && age != CopyAge::kLikelySame) return Outcome::kDeclined;
  const ChunkFacts facts = deps_.repair.FactsOf(chunk, *record);
  if (facts.family != 0 && deps_.time.now() < *leftovers_until_ns_) return Outcome::kDeclined;
  const ServerId out = MemberToReplace(offered, *record, facts);
  if (!out) return Outcome::kDeclined;
  // Its own usage includes all that it has brought, so it loses copies only while it would be the fullest.
  const double own = Fullness(offered.server, facts.storage_class, ledger_.Leaving(offered.server));
  if (Fullness(out, facts.storage_class, ledger_.Leaving(out)) <= own) {
    if (Fullness(out, facts.storage_class, 0) > own && AwaitsReports()) return Outcome::kLater;
    ledger_.Begin(offered.server, offered.server, facts.bytes);
    ledger_.End(offered.server, offered.server, facts.bytes, deps_.time.now());
    return Outcome::kDeclined;
  }
  const auto done = [this, out, to = offered.server, bytes = facts.bytes](bool) {
    --running_;
    ledger_.End(out, to, bytes, deps_.time.now());
    if (std::exchange(armed_, true)) return;
    // At the end of the round, so that the slots of a whole batch form a batch again.
    deps_.timers.At(deps_.time.now(), [this] {
      armed_ = false;
      StartSome();
    });
  };
  const std::string reason = ToString(offered.server) + " has returned with a current copy";
  const RepairManager::MoveOptions options{
      .present = true, .same_bytes = age == CopyAge::kSame ? offered.copy.accepted : Stamp{}};
  const auto started = deps_.repair.Move(chunk, out, offered.server, reason, options, done);
  if (started == RepairManager::MoveStart::kNoPlace) return Outcome::kLater;
  if (started == RepairManager::MoveStart::kNotNow) return Outcome::kDeclined;
  ++running_;
  ledger_.Begin(out, offered.server, facts.bytes);
  if (family_sources_.size() >= kMostFamilySources) family_sources_.clear();
  if (facts.family != 0) family_sources_[facts.family] = out;
  return Outcome::kStarted;
}

}  // namespace cairn::master
