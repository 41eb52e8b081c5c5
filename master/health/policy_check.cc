#include "master/health/policy_check.h"

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "common/escape.h"
#include "master/repair/chunk_policy.h"
#include "master/repair/repair_manager.h"
#include "master/runtime/round_clock.h"
#include "master/runtime/timers.h"
#include "master/servers/server_registry.h"
#include "master/state/chunk_queries.h"
#include "master/state/chunks/chunk_files.h"
#include "master/state/chunks/chunk_refs.h"
#include "master/state/queries.h"
#include "master/store/meta_store.h"

namespace cairn::master {
namespace {

constexpr size_t kPolicyCheckPage = 250;
constexpr uint64_t kNewPolicyWalk = 1;
constexpr size_t kMostPolicyWalks = 16;
constexpr uint32_t kCatchUpStepMs = 500;
constexpr uint32_t kCatchUpLimitMs = 10'000;

bool MayCatchUp(const ChunkFacts& facts, const ServerRegistry& servers) {
  const auto up = [&](const MemberFacts& member) { return servers.IsUp(member.server); };
  return facts.members.size() >= facts.replicas && std::ranges::all_of(facts.members, up) &&
         PlacementViolation(facts, servers).empty();
}

void JudgeChunks(const PolicyChecker::Deps& deps, InodeId top, const std::vector<ChunkId>& chunks,
                 proto::FsckPolicyResponse response, std::function<void(proto::FsckPolicyResponse)> done) {
  std::vector<ChunkId> lagging;
  for (const ChunkId chunk : chunks) {
    const auto record = ChunkRecordOf(deps.meta, chunk);
    if (!record || record->state() == proto::CHUNK_DELETING) continue;
    const InodeId inode(record->inode());
    if (top != kRootInode && !ChunkIsBelow(deps.meta, *record, top)) continue;
    if (record->shared() && IsReleased(deps.meta, chunk)) continue;
    const bool damaged = record->state() == proto::CHUNK_DAMAGED;
    const ChunkFacts facts = deps.repair.FactsOf(chunk, *record);
    const std::string detail = damaged ? record->detail() : PolicyViolation(facts, deps.servers);
    if (!damaged && detail.empty()) continue;
    if (!damaged && response.waited_ms() < kCatchUpLimitMs && MayCatchUp(facts, deps.servers)) {
      lagging.push_back(chunk);
      continue;
    }
    proto::FsckProblem* problem = response.add_problems();
    problem->set_kind(damaged ? "damaged-chunk" : "below-policy");
    problem->set_inode(inode.value());
    problem->set_chunk(chunk.value());
    problem->set_path(PathOfChunk(deps.meta, *record));
    problem->set_detail(EscapeInvalidUtf8(detail) + " (cairn chunk explain " + std::to_string(chunk.value()) +
                        ")");
  }
  if (lagging.empty()) return done(std::move(response));
  response.set_waited_ms(response.waited_ms() + kCatchUpStepMs);
  deps.timers.At(deps.time.now() + kCatchUpStepMs * kNanosPerMilli,
                 [&deps, top, lagging, response, done = std::move(done)] {
                   JudgeChunks(deps, top, lagging, response, done);
                 });
}

}  // namespace

std::vector<ChunkId> PolicyChecker::NextPage(const proto::FsckPolicyRequest& request, InodeId top,
                                             proto::FsckPolicyResponse* response) {
  if (request.walk() == kNewPolicyWalk && top != kRootInode) walks_.emplace(kNewPolicyWalk, Walk{top});
  auto node = walks_.extract(request.walk());
  if (node.empty() || node.mapped().top != top) {
    ChunkCursor all({}, ChunkId(request.after()));
    std::vector<ChunkId> page = all.NextPage(deps_.meta, kPolicyCheckPage);
    if (!all.done()) response->set_next(all.position().value());
    return page;
  }
  Walk& walk = node.mapped();
  std::vector<ChunkId> page;
  for (const ChunkId chunk : walk.chunks.NextPage(deps_.meta, kPolicyCheckPage)) {
    if (walk.seen.Insert(chunk)) page.push_back(chunk);
  }
  if (walk.chunks.done()) return page;
  // By the clock, so that another leader's numbers differ.
  node.key() = last_walk_ = std::max(last_walk_ + 1, static_cast<uint64_t>(deps_.time.wall()));
  response->set_walk(last_walk_);
  if (walks_.size() >= kMostPolicyWalks) walks_.erase(walks_.begin());
  walks_.insert(std::move(node));
  return page;
}

void PolicyChecker::CheckChunkPolicies(const proto::FsckPolicyRequest& request,
                                       std::function<void(proto::FsckPolicyResponse)> done) {
  const InodeId top = request.inode() == 0 ? kRootInode : InodeId(request.inode());
  proto::FsckPolicyResponse response;
  const std::vector<ChunkId> page = NextPage(request, top, &response);
  response.set_chunks_read(page.size());
  response.set_waited_ms(request.waited_ms());
  JudgeChunks(deps_, top, page, std::move(response), std::move(done));
}

}  // namespace cairn::master
