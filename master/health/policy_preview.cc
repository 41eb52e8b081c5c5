#include "master/health/policy_preview.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <utility>

#include "common/chunk_set.h"
#include "common/clock.h"
#include "master/servers/cold_placement.h"
#include "master/servers/commander.h"
#include "master/servers/copy_fit.h"
#include "master/servers/policy_fit.h"
#include "master/servers/spare_room.h"
#include "master/servers/spread.h"
#include "master/servers/usable_space.h"
#include "master/state/chunk_queries.h"
#include "master/state/chunks/chunk_families.h"
#include "master/state/chunks/chunk_files.h"
#include "master/state/chunks/governed_chunks.h"
#include "master/state/queries.h"
#include "master/state/state_machine.h"

namespace cairn::master {
namespace {

constexpr size_t kPreviewPage = 2000;

// Adds up what existing chunks need under the policies that `reader` shows.
class PolicyChangeCount {
 public:
  PolicyChangeCount(const MetaReader& before, const MetaReader& reader, const ServerRegistry& servers,
                    proto::PreviewPolicyResponse* response)
      : before_(before),
        reader_(reader),
        servers_(servers),
        response_(response),
        fit_(servers, {}, TraitsOfPolicies(reader).keeps_trash) {}

  void Run(InodeId top) {
    ChunkSet seen;
    for (GovernedChunks chunks(top); !chunks.done();) {
      for (const ChunkId chunk : chunks.NextPage(reader_, kPreviewPage)) {
        const auto record = ChunkRecordOf(reader_, chunk);
        if (!record || record->state() == proto::CHUNK_DELETING) continue;
        if (ChunkIsBelow(reader_, *record, top) && (top == kRootInode || seen.Insert(chunk)))
          Add(*record, BytesToCopy(chunk, *record, top));
      }
    }
    const CopyFit::Verdict verdict = fit_.Judge();
    if (response_->problems().empty() && verdict.missing_bytes != 0)
      response_->add_problems("the files do not fit: of their new copies, " + verdict.missing_room);
  }

 private:
  // Versions share their blocks on a new server too, if the oldest goes there.
  uint64_t BytesToCopy(ChunkId chunk, const proto::ChunkRecord& record, InodeId top) {
    const uint64_t whole = record.has_allocated_bytes() ? record.allocated_bytes() : record.length();
    const uint64_t family = record.lineage().family();
    if (family == 0 || IsCoded(record)) return whole;
    if (families_.Insert(ChunkId(family))) {
      const std::vector<ChunkId> versions = ChunksOfFamily(reader_, family);
      const auto oldest = versions.empty() ? std::nullopt : ChunkRecordOf(reader_, versions.front());
      if (!oldest || !ChunkIsBelow(reader_, *oldest, top)) return whole;
    }
    return std::min(whole, StoredBytesOf(reader_, chunk, record));
  }

  // At worst: only the server knows which disk has the copy.
  bool ChangesDisks(const proto::ChunkRecord& record, ServerId id, const std::string& storage_class) const {
    const ServerInfo* server = servers_.Find(id);
    if (server == nullptr || !server->mixed) return false;
    const auto was = PolicyOfChunk(before_, record);
    return was.ok() && std::ranges::any_of(server->disks, [&](const proto::DiskInfo& disk) {
             return HasTag(disk.storage_class(), was->storage_class()) &&
                    !HasTag(disk.storage_class(), storage_class);
           });
  }

  void Add(proto::ChunkRecord record, uint64_t bytes) {
    const ColdGoal goal = ColdGoalOf(reader_, record);
    record.set_aged(goal.due_seconds <= SystemClock::Get()->WallNanos() / kNanosPerSecond);
    const auto policy = PolicyOfChunk(reader_, record);
    if (!policy.ok() || AddCold(record, goal)) return;
    const PlacementRule rule = PlacementRule::Of(*policy);
    std::vector<ServerId> members(record.members().begin(), record.members().end());
    std::erase_if(members, [&](ServerId member) { return ChangesDisks(record, member, rule.storage_class); });
    members = fit_.Compliant(rule, std::move(members));
    const auto kept = std::min<uint32_t>(members.size(), policy->replicas());
    const uint32_t added = policy->replicas() - kept;
    const uint64_t dropped = record.members_size() - kept;
    response_->set_chunks(response_->chunks() + 1);
    if (added != 0 || dropped != 0 || record.write_quorum() != policy->write_quorum()) {
      response_->set_chunks_to_change(response_->chunks_to_change() + 1);
    }
    response_->set_bytes_to_copy(response_->bytes_to_copy() + added * bytes);
    response_->set_bytes_to_free(response_->bytes_to_free() + dropped * bytes);
    fit_.Add({.rule = rule, .keep = std::move(members), .copies = added}, {1, bytes});
  }

  // False if the chunk has replicas and keeps them for now.
  bool AddCold(const proto::ChunkRecord& record, const ColdGoal& goal) {
    if (!goal.wanted && !IsCoded(record)) return false;
    proto::ColdPreview& cold = *response_->mutable_cold();
    if (!goal.kept.empty() && record.state() != proto::CHUNK_OPEN)
      cold.set_kept_chunks(cold.kept_chunks() + 1);
    if (goal.code.data == 0 && !IsCoded(record)) return false;
    if (!IsCoded(record) && !response_->problems().empty() && !CheckColdFits(goal.policy, servers_).ok())
      return false;
    const uint64_t bytes = AllocatedBytes(record);
    const uint64_t before = IsCoded(record) ? BytesOfStripe(record.stripe()) : bytes * record.members_size();
    proto::Stripe planned;
    planned.set_data_fragments(goal.code.data);
    planned.set_parity_fragments(goal.code.parity);
    planned.set_length(record.length());
    planned.set_payload_bytes(bytes);
    const uint64_t after = goal.code.data == 0 ? bytes * goal.policy.replicas() : BytesOfStripe(planned);
    const auto saved = static_cast<int64_t>(before - after);
    if (!record.aged()) {
      cold.set_chunks_later(cold.chunks_later() + 1);
      cold.set_saved_bytes_later(cold.saved_bytes_later() + saved);
      return false;
    }
    response_->set_chunks(response_->chunks() + 1);
    if (goal.code == CodeOf(record.stripe())) return true;
    response_->set_chunks_to_change(response_->chunks_to_change() + 1);
    response_->set_bytes_to_copy(response_->bytes_to_copy() + after);
    response_->set_bytes_to_free(response_->bytes_to_free() + before);
    if (goal.code.data != 0) {
      cold.set_chunks_now(cold.chunks_now() + 1);
      cold.set_saved_bytes_now(cold.saved_bytes_now() + saved);
      return true;
    }
    const uint32_t replicas = goal.policy.replicas();
    fit_.Add({.rule = PlacementRule::Of(goal.policy), .copies = replicas},
             {1, (after - std::min(before, after)) / replicas});
    return true;
  }

  const MetaReader& before_;
  const MetaReader& reader_;
  const ServerRegistry& servers_;
  proto::PreviewPolicyResponse* const response_;
  CopyFit fit_;
  ChunkSet families_;
};

void PreviewColdPolicy(const MetaReader& reader, InodeId directory, const proto::PolicyStatus& use,
                       const ServerRegistry& servers, proto::PreviewPolicyResponse* response) {
  const proto::Policy& policy = use.policy();
  if (!policy.has_cold()) return;
  const auto warn = [&](const std::string& text) {
    response->mutable_cold()->add_warnings(use.path() + ": " + text);
  };
  if (!policy.cold().has_after_seconds()) warn("nothing becomes cold without cold_after");
  if (policy.cold().after_seconds() == 0) return;
  for (const Status& check : {CheckCode(policy), CheckColdFits(policy, servers)}) {
    if (!check.ok()) return response->add_problems(use.path() + ": " + check.message());
  }
  const ColdCode code = CodeOf(policy);
  if (code.data == 0 && policy.cold().storage_class().empty())
    warn("cold_after does nothing without cold_code, cold_compress or cold_class");
  if (code.data == 0) return;
  const uint64_t volume = InodeRecordOf(reader, directory).value_or(proto::InodeRecord()).volume();
  if (const auto objection = VolumeObjection(reader, volume, policy, /*in_snapshot=*/true);
      !objection.empty())
    warn(fmt::format(
        "data stays in replicas because {}; an administrator can set the code on the whole volume",
        objection));
  const Spread spread(servers);
  const Levels given_up = spread.Attainable(Spread::Pool::Of(policy), WarmForm(policy)) &
                          ~spread.Attainable(Spread::Pool::Of(OnColdClass(policy)), code.form());
  if (given_up != 0 && code.parity != 0)
    warn(
        fmt::format("replicas survive the loss of a whole {0}, and {1} does not: that takes {2} servers with "
                    "at most {3} in each {0}",
                    LevelName(given_up), code.Text(), code.fragments(), code.parity));
  if (code.form().losses() < WarmForm(policy).losses())
    warn(fmt::format("at {}, data survives fewer losses than with {} replicas", code.Text(),
                     policy.replicas()));
  if (const Status spare = CheckColdFits(policy, servers, 1); !spare.ok()) warn(spare.message());
  response->mutable_cold()->add_survives(
      fmt::format("{0}: {3}s that may be lost at once: {2} when coded as {1}, {4} with replicas", use.path(),
                  code.Text(), code.parity, policy.failure_domain(), policy.replicas() - 1));
}

}  // namespace

proto::PolicyStatus PolicyStatusOf(const MetaReader& reader, const ServerRegistry& servers,
                                   const PolicyUse& use) {
  const PolicyFit fit = FitOf(use.policy, servers);
  const ClusterSpace space = UsableSpace(servers, use.policy);
  proto::PolicyStatus status;
  status.set_path(PathOf(reader, use.directory));
  status.set_directories(use.directories);
  *status.mutable_policy() = use.policy;
  status.set_domains(fit.domains);
  status.set_writable_domains(fit.writable_domains);
  status.set_satisfiable(fit.satisfiable);
  status.set_writable(fit.writable);
  status.set_problem(fit.problem);
  status.set_usable_bytes(space.total_bytes);
  status.set_usable_free_bytes(space.free_bytes);
  return status;
}

Status PreviewPolicy(std::unique_ptr<MetaReader> snapshot, const ServerRegistry& servers,
                     const proto::PreviewPolicyRequest& request, proto::PreviewPolicyResponse* response) {
  const MetaReader& before = *snapshot;
  MetaTxn trial(std::move(snapshot));
  proto::LogCommand command;
  command.mutable_set_policy()->set_inode(request.inode());
  *command.mutable_set_policy()->mutable_policy() = request.policy();
  const ApplyResult result = StateMachine().Apply(command, 0, &trial);
  if (!result.ok()) return FromProto(result.reply.status());
  const InodeId top(request.inode());
  for (const PolicyUse& use : PoliciesBelow(trial, top)) {
    proto::PolicyStatus status = PolicyStatusOf(trial, servers, use);
    if (!status.satisfiable() || !status.writable()) {
      response->add_problems(status.path() + ": " + status.problem());
    }
    PreviewColdPolicy(trial, use.directory, status, servers, response);
    *response->add_policies() = std::move(status);
  }
  if (request.count_chunks()) PolicyChangeCount(before, trial, servers, response).Run(top);
  return trial.status();
}

std::vector<std::string> WritesStoppedBy(proto::ServerAction action, ServerId server,
                                         const MetaReader& reader, const ServerRegistry& servers) {
  const bool beside_maintenance = std::ranges::any_of(servers.all(), [&](const auto& entry) {
    return entry.first != server && entry.second.in_maintenance();
  });
  const bool leaves = action == proto::SERVER_DRAIN || action == proto::SERVER_REMOVE;
  if (action != proto::SERVER_MAINTENANCE && !(leaves && beside_maintenance)) return {};
  std::vector<std::string> stopped;
  for (const PolicyUse& use : PoliciesBelow(reader, kRootInode)) {
    const PolicyFit after = FitOf(use.policy, servers, server);
    if (after.writable || FitOf(use.policy, servers).writable_domains < use.policy.write_quorum()) continue;
    stopped.push_back("without " + ToString(server) + ", below " + PathOf(reader, use.directory) + " " +
                      after.problem);
  }
  return stopped;
}

}  // namespace cairn::master
