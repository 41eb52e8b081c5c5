#include "master/repair/last_copy_search.h"

#include <algorithm>

#include "master/repair/repair_stats.h"
#include "master/repair/replica_audit.h"
#include "master/runtime/round_clock.h"
#include "master/servers/server_registry.h"
#include "master/state/keys.h"
#include "master/state/queries.h"

namespace cairn::master {
namespace {

constexpr size_t kSearchKeysPerStep = 256;
constexpr size_t kSearchRecordsPerStep = 16;
// Above the audit's own limit, so that its questions in id order give way to these.
constexpr size_t kMostUrgentQuestions = 4000;
constexpr int64_t kAnswerPatienceNanos = 2 * kNanosPerSecond;

bool SurvivesOnlyOneLoss(const proto::Policy& own) {
  return own.replicas() == 1 || own.replicas() == 2 || own.cold().parity_fragments() == 1;
}

}  // namespace

void LastCopySearch::Tick() {
  std::map<ServerId, Suspect> suspects;
  for (const auto& [id, server] : deps_.servers.all()) {
    if (!server.up || deps_.audit.Unsure(id)) suspects[id] = server.up ? Suspect::kLostDisk : Suspect::kDown;
  }
  if (suspects == suspects_) return;
  const bool only_fewer = std::ranges::includes(suspects_, suspects);
  suspects_ = std::move(suspects);
  if (!only_fewer || !done()) Begin();
}

void LastCopySearch::Begin() {
  replicas_ = fragments_ = ListMerge();
  fragile_ = PolicyWalks();
  next_policy_.reset();
  uncongested_ns_ = deps_.time.now();
  std::vector<ServerId> holders;  // removed servers stay down for ever, with nothing
  for (const auto& [id, why] : suspects_) {
    if (!ChunkCursor(id).NextPage(deps_.meta, 1).empty()) holders.push_back(id);
  }
  if (holders.empty()) return;
  // The root's policy needs no walk, since the scans meet its chunks at once. But they take fragments last.
  next_policy_ = keys::After(keys::Inode(kRootInode));
  fragile_root_ = SurvivesOnlyOneLoss(OwnPolicy(deps_.meta, kRootInode).value_or(proto::Policy()));
  const bool second_loss = holders.size() > 1 || deps_.stats.Next(&RepairStats::Health::weakened, {});
  for (const ServerId id : holders) {
    if (second_loss) replicas_.AddReplicasOf(id);
    if (second_loss || fragile_root_) fragments_.AddFragmentsOf(id);
  }
}

bool LastCopySearch::Congested(ServerId server) const {
  return deps_.audit.Unanswered(server) >= kMostUrgentQuestions;
}

bool LastCopySearch::Step() {
  if (done()) return false;
  if (std::ranges::none_of(suspects_, [this](const auto& each) { return Congested(each.first); })) {
    uncongested_ns_ = deps_.time.now();
  } else if (deps_.time.now() - uncongested_ns_ < kAnswerPatienceNanos) {
    return false;  // but a server that hangs must not hold up the others' chunks
  }
  Merge(&replicas_, 2);
  Merge(&fragments_, fragile_root_ ? 1 : 2);
  if (next_policy_) {
    ReadPolicies();
  } else if (!fragile_.done()) {
    for (const ChunkId chunk : fragile_.NextPage(deps_.meta, kSearchRecordsPerStep)) Examine(chunk);
  }
  return !done();
}

void LastCopySearch::Merge(ListMerge* lists, size_t least_suspects) {
  for (size_t spent = 0; spent < kSearchKeysPerStep && !lists->done();) {
    const auto [chunk, suspects] = lists->Next(deps_.meta);
    const bool found =
        chunk && (suspects >= least_suspects || deps_.stats.Has(&RepairStats::Health::weakened, chunk));
    if (found) Examine(chunk);
    spent += found || !chunk ? kSearchKeysPerStep / kSearchRecordsPerStep : 1;
  }
}

void LastCopySearch::ReadPolicies() {
  const auto it = deps_.meta.Scan(Family::kPolicies, *next_policy_, "");
  for (size_t read = 0; it->Valid() && read < kSearchKeysPerStep; it->Next(), ++read) {
    proto::Policy own;
    if (own.ParseFromString(std::string(it->value())) && SurvivesOnlyOneLoss(own))
      fragile_.Add(InodeId(keys::NumberAt(it->key(), 0)));
  }
  next_policy_ = it->Valid() ? std::optional(std::string(it->key())) : std::nullopt;
}

void LastCopySearch::Examine(ChunkId chunk) {
  const auto record = ChunkRecordOf(deps_.meta, chunk);
  if (!record) return;
  bool lacks_copy = false;
  for (const uint32_t member : record->members()) {
    const ServerId server(member);
    if (!suspects_.contains(server)) continue;
    if (!deps_.servers.IsUp(server) || deps_.audit.Find(chunk, server) != nullptr) {
      lacks_copy = true;
    } else if (record->state() == proto::CHUNK_SEALED && !Congested(server)) {
      deps_.audit.Ask(chunk, server);  // only the server knows which disk had it
    }
  }
  if (lacks_copy) deps_.evaluate(chunk);
}

}  // namespace cairn::master
