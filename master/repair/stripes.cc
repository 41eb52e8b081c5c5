#include "master/repair/stripes.h"

#include <algorithm>

#include "master/chunks/altered_chunks.h"
#include "master/chunks/chunk_evidence.h"
#include "master/chunks/delete_procedure.h"
#include "master/chunks/form_adoption.h"
#include "master/log/commit_pipeline.h"
#include "master/repair/replica_audit.h"
#include "master/servers/cold_placement.h"
#include "master/servers/server_registry.h"
#include "master/servers/spread.h"

namespace cairn::master {

ServerId Stripes::SpareOf(ChunkId chunk, const proto::ChunkRecord& record, int position) const {
  for (const auto& [server, stamp] : deps_.evidence.Spares(FragmentId(chunk, position))) {
    if (stamp == FromProto(record.sealed()) && server.value() != record.holders(position) &&
        deps_.servers.IsUp(server))
      return server;
  }
  return {};
}

proto::StripeLayout Stripes::Locate(ChunkId chunk) const {
  const proto::ChunkRecord record =
      ChunkRecordOf(deps_.pipeline.reader(), chunk).value_or(proto::ChunkRecord());
  std::vector<ServerId> holders;
  std::vector<int> damaged;
  for (int position = 0; position < record.holders_size(); ++position) {
    const ServerId holder(record.holders(position));
    const bool good = deps_.servers.IsUp(holder) && deps_.audit.Find(chunk, holder) == nullptr;
    const ServerId spare = good ? ServerId{} : SpareOf(chunk, record, position);
    holders.push_back(spare ? spare : holder);
    if (!good && !spare) damaged.push_back(position);
  }
  proto::StripeLayout layout = StripeLayoutAt(chunk, FromProto(record.sealed()), holders, deps_.servers);
  for (const int position : damaged) layout.mutable_sources(position)->set_doubtful(true);
  if (IsCoded(record)) *layout.mutable_stripe() = record.stripe();
  return layout;
}

void Stripes::AddFacts(const proto::ChunkRecord& record, ChunkFacts* facts) const {
  facts->data_fragments = MembersToRead(record);
  facts->replicas = record.replicas();
  facts->write_quorum =
      std::min(facts->replicas, facts->data_fragments + std::max(1U, facts->wanted_quorum) - 1);
  facts->wanted_quorum = 0;
  facts->recovering = record.state() != proto::CHUNK_SEALED || deps_.forms.PendingSince(facts->chunk);
  facts->attainable = deps_.spread.Attainable({facts->storage_class, facts->allowed, facts->domain},
                                              CodeOf(record.stripe()).form());
  facts->spares.clear();
  for (int position = 0; position < record.holders_size(); ++position) {
    const ServerId spare = SpareOf(facts->chunk, record, position);
    facts->fragments.push_back({ServerId(record.holders(position)), spare});
    if (spare) facts->spares.push_back(spare);
  }
}

void Stripes::ForgetSpares(ChunkId chunk, const proto::ChunkRecord& record) const {
  for (int position = 0; position < record.holders_size(); ++position)
    deps_.evidence.Forget(FragmentId(chunk, position));
}

void Stripes::Record(ChunkId chunk, Stamp stamp, const RepairPlan& plan,
                     const std::function<void(bool)>& done) const {
  const ChunkId fragment = FragmentId(chunk, plan.position);
  const auto fail = [&] {
    deps_.audit.LookForSurplus(fragment, plan.target);
    done(false);
  };
  const auto record = ChunkRecordOf(deps_.pipeline.reader(), chunk);
  if (!record || !IsCoded(*record) || FromProto(record->sealed()) != stamp || deps_.deletes.Concerns(chunk))
    return fail();
  std::vector<ServerId> holders(record->holders().begin(), record->holders().end());
  const ServerId former = std::exchange(holders.at(plan.position), plan.target);
  proto::ChangeFormCmd change = FormChange(proto::ChangeFormCmd::PLACE, chunk, *record, holders);
  change.clear_carriers();
  for (const ServerId holder : holders) {
    if (holder == plan.target || (std::ranges::contains(record->carriers(), holder.value()) &&
                                  deps_.audit.Find(chunk, holder) == nullptr))
      change.add_carriers(holder.value());
  }
  if (!LogFormChange(deps_.pipeline, change).ok()) return fail();
  for (const ServerId server : {former, plan.target}) deps_.audit.Clear(chunk, server);
  deps_.audit.Discard(fragment, former);
  deps_.pipeline.WhenDurable(deps_.pipeline.log_index(), [done] { done(true); });
}

}  // namespace cairn::master
