#include "tests/sim/service/grant_watch.h"

#include <fmt/format.h>

#include <algorithm>

#include "master/state/chunk_queries.h"

namespace cairn::sim::service {

GrantWatch::GrantWatch(Cluster* cluster) : cluster_(*cluster), world_(cluster->world) {
  cluster->gateway.to_client.emplace_back([this](Connection&, proto::MasterMessage& message) {
    if (message.has_hello_reply()) CheckGreeting(message.hello_reply());
    OnReply(message.reply());
    return true;
  });
  cluster->gateway.to_server.emplace_back([this](Connection&, proto::MasterToChunkserver& message) {
    for (const auto& command : message.command().chunks()) {
      if (command.has_fence()) fences_.emplace(command.chunk(), command.fence().epoch());
    }
    return true;
  });
  LookForever();
}

Excuse GrantWatch::WhyDiskIsNoWitness() const {
  return FirstExcuse(ExcuseIf(!cluster_.single, Excuse::kSeveralMasters),
                     ExcuseIf(cluster_.timeline.restored, Excuse::kRestored),
                     ExcuseIf(cluster_.options.focus == Focus::kStaleMaster, Excuse::kStaleMasters));
}

void GrantWatch::OnReply(const proto::Reply& reply) {
  const bool of_entry = reply.has_entry();
  const uint64_t file = (of_entry ? reply.entry().attr() : reply.layout().attr()).inode();
  for (const proto::Lease& lease : reply.leases()) {
    if (lease.inode() != file || !world_.cases.Judge(Checked::kGrants, WhyDiskIsNoWitness())) continue;
    CheckRevocationIsDurable(lease);
    for (const proto::ChunkLayout& layout : of_entry ? reply.entry().layout() : reply.layout().chunks()) {
      if (lease.mode() == proto::LEASE_WRITE) CheckConfigurationIsDurable(layout);
      if (lease.mode() == proto::LEASE_READ) CheckSealIsCurrent(layout);
    }
  }
}

void GrantWatch::LookForever() {
  if (WhyDiskIsNoWitness() != Excuse::kNone) return;
  world_.At(world_.now() + 100, [this] { LookForever(); });
  master::TestMaster* core = cluster_.masters.core();
  if (core == nullptr) return;
  for (const auto& [id, session] : core->sessions().all()) {
    if (session.expires_ns - cluster_.master_clock.NowNanos() > 200 * kNanosPerMilli) continue;
    for (const master::WriteLease& held : master::WriteLeasesOfSession(core->txn(), id))
      expiring_.emplace(held.inode, held.lease);
  }
}

void GrantWatch::CheckGreeting(const proto::HelloReply& hello) {
  if (hello.status().code() != 0 || !world_.cases.Judge(Checked::kGrants, WhyDiskIsNoWitness())) return;
  const Tick before = std::exchange(greeted_[SessionId(hello.session())], cluster_.timeline.Now());
  if (before != 0 && cluster_.timeline.MasterForgotSince(before) && !hello.forgot())
    world_.Fail(
        fmt::format("session {} is not told that the master lost the end of its log", hello.session()));
}

void GrantWatch::CheckRevocationIsDurable(const proto::Lease& lease) {
  const auto stored = master::WriteLeaseOf(*cluster_.single->disk().Latest(), InodeId(lease.inode()));
  if (!stored || stored->vanished || stored->lease.value() >= lease.number() ||
      !expiring_.contains({stored->inode, stored->lease}))
    return;
  const master::Session* holder = cluster_.masters.core()->sessions().Find(stored->session);
  if (holder != nullptr && !holder->courtesy) return;  // it came back, and returned the lease itself
  world_.Fail(
      fmt::format("inode {} is leased again, but a power failure would give it back to the lost session {}",
                  lease.inode(), stored->session.value()));
}

void GrantWatch::CheckConfigurationIsDurable(const proto::ChunkLayout& layout) {
  const ChunkId chunk(layout.chunk());
  const uint64_t epoch = layout.base().epoch();
  if (layout.has_sealed() || !fences_.contains({chunk, Epoch(epoch)})) return;
  const auto stored = master::ChunkRecordOf(*cluster_.single->disk().Latest(), chunk);
  if (stored && stored->epoch() < epoch)
    world_.Fail(fmt::format("a writer continues chunk {} from epoch {}, which is not on the master's disk",
                            layout.chunk(), epoch));
}

void GrantWatch::CheckSealIsCurrent(const proto::ChunkLayout& layout) {
  if (!layout.has_sealed()) return;
  const Stamp seal{Epoch(layout.sealed().epoch()), layout.sealed().seq()};
  const auto ahead = std::ranges::count_if(cluster_.servers, [&](const auto& server) {
    const StoredReplica* replica = server->disk().Find(ChunkId(layout.chunk()));
    return replica != nullptr && replica->state.accepted > seal && replica->state.accepted.seq > seal.seq;
  });
  if (ahead >= layout.write_quorum())
    world_.Fail(fmt::format("a reader gets chunk {} at {}, but a write quorum has more", layout.chunk(),
                            ToString(seal)));
}

}  // namespace cairn::sim::service
