#include "master/health/policy_check.h"

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "master/cluster/repair_manager.h"
#include "master/core/core.h"
#include "master/health/chunk_policy.h"
#include "master/state/chunk_queries.h"
#include "master/state/queries.h"

namespace cairn::master {
namespace {

constexpr size_t kPolicyCheckPage = 250;
constexpr uint32_t kCatchUpStepMs = 500;
constexpr uint32_t kCatchUpLimitMs = 10'000;

bool MayCatchUp(const ChunkFacts& facts, const ServerRegistry& servers) {
  const auto up = [&](const MemberFacts& member) { return servers.IsUp(member.server); };
  return facts.members.size() >= facts.replicas && std::ranges::all_of(facts.members, up) &&
         PlacementViolation(facts, servers).empty();
}

void JudgeChunks(Core& core, InodeId top, const std::vector<ChunkId>& chunks,
                 proto::FsckPolicyResponse response, std::function<void(proto::FsckPolicyResponse)> done) {
  std::vector<ChunkId> lagging;
  for (const ChunkId chunk : chunks) {
    const auto record = ChunkRecordOf(core.txn(), chunk);
    if (!record || record->state() == proto::CHUNK_DELETING) continue;
    const InodeId inode(record->inode());
    if (top != kRootInode && !IsBelow(core.txn(), inode, top)) continue;
    const bool damaged = record->state() == proto::CHUNK_DAMAGED;
    const ChunkFacts facts = core.repair().FactsOf(chunk, *record);
    const std::string detail = damaged ? record->detail() : PolicyViolation(facts, core.servers());
    if (!damaged && detail.empty()) continue;
    if (!damaged && response.waited_ms() < kCatchUpLimitMs && MayCatchUp(facts, core.servers())) {
      lagging.push_back(chunk);
      continue;
    }
    proto::FsckProblem* problem = response.add_problems();
    problem->set_kind(damaged ? "damaged-chunk" : "below-policy");
    problem->set_inode(inode.value());
    problem->set_chunk(chunk.value());
    problem->set_path(PathOf(core.txn(), inode));
    problem->set_detail(ReadableName(detail) + " (cairn chunk explain " + std::to_string(chunk.value()) +
                        ")");
  }
  if (lagging.empty()) return done(std::move(response));
  response.set_waited_ms(response.waited_ms() + kCatchUpStepMs);
  core.timers().At(core.now() + kCatchUpStepMs * kNanosPerMilli,
                   [&core, top, lagging, response, done = std::move(done)] {
                     JudgeChunks(core, top, lagging, response, done);
                   });
}

}  // namespace

void CheckChunkPolicies(Core& core, const proto::FsckPolicyRequest& request,
                        std::function<void(proto::FsckPolicyResponse)> done) {
  const std::vector<ChunkId> page = AllChunks(core.txn(), ChunkId(request.after()), kPolicyCheckPage);
  proto::FsckPolicyResponse response;
  response.set_chunks_read(page.size());
  response.set_waited_ms(request.waited_ms());
  if (page.size() == kPolicyCheckPage) response.set_next(page.back().value());
  const InodeId top = request.inode() == 0 ? kRootInode : InodeId(request.inode());
  JudgeChunks(core, top, page, std::move(response), std::move(done));
}

}  // namespace cairn::master
