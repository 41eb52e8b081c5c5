#include "master/chunks/form_adoption.h"

#include <algorithm>

#include "master/chunks/altered_chunks.h"
#include "master/chunks/delete_procedure.h"
#include "master/chunks/forgotten_writes.h"
#include "master/chunks/next_members.h"
#include "master/log/commit_pipeline.h"
#include "master/log/event_log.h"
#include "master/log/id_allocator.h"
#include "master/recovery/restore_report.h"
#include "master/runtime/options.h"
#include "master/runtime/round_clock.h"
#include "master/runtime/scheduler.h"
#include "master/servers/cold_placement.h"
#include "master/servers/commander.h"
#include "master/servers/server_registry.h"
#include "master/sessions/lease_broker.h"
#include "master/sessions/lease_table.h"
#include "master/state/chunks/adoption.h"
#include "master/state/chunks/chunk_files.h"
#include "master/state/chunks/chunk_refs.h"
#include "master/state/lost_disks.h"
#include "master/state/snapshots/shown_reader.h"

namespace cairn::master {
namespace {

constexpr size_t kFormsPerTick = 200;
// Reports of the other holders may be on their way.
constexpr int64_t kMoreCopiesNanos = kNanosPerSecond;

bool PrecedesRestore(const MetaReader& meta, Epoch epoch) { return LostDiskSince(meta, ServerId{}, epoch); }

bool IsLaterForm(const MetaReader& meta, const replication::ReplicaInfo& info,
                 const proto::ChunkRecord* record) {
  if (IsFragment(info.chunk) ? !IsVerified(info.accepted) : record == nullptr || !IsCoded(*record))
    return false;
  if (record == nullptr)
    return SlotMayAdopt(meta, WholeChunkOf(info.chunk), info.lineage.inode, info.lineage.index);
  const Epoch configured(record->epoch());
  return record->state() != proto::CHUNK_DELETING && info.accepted > FromProto(record->sealed()) &&
         PrecedesRestore(meta, info.accepted.epoch) &&
         (info.accepted.epoch > configured || !PrecedesRestore(meta, configured));
}

}  // namespace

void FormAdoption::OnCopy(ServerId server, const replication::ReplicaInfo& info,
                          const proto::ChunkRecord* record) {
  if (!IsLaterForm(deps_.meta, info, record) || !deps_.options.rules.Hold(ServiceRule::kFormsAreAdopted))
    return;
  Found& found = found_[WholeChunkOf(info.chunk)];
  if (!found.copies.insert_or_assign({server, info.chunk}, info).second) return;
  found.news_ns = deps_.time.now();
  SetState(found, State::kBusy);
}

void FormAdoption::OnErasing(ServerId server, ChunkId stored) {
  if (const auto found = found_.find(WholeChunkOf(stored)); found != found_.end())
    found->second.copies.erase({server, stored});
}

std::optional<int64_t> FormAdoption::PendingSince(ChunkId chunk) const {
  const auto found = found_.find(chunk);
  if (found == found_.end() || found->second.state == State::kUseless) return std::nullopt;
  return found->second.news_ns;
}

void FormAdoption::SetState(Found& found, State state) {
  if (std::exchange(found.state, state) == State::kBusy) --busy_;
  if (state == State::kBusy) ++busy_;
}

void FormAdoption::Tick() {
  if (!busy()) CorrectReport();
  if (found_.empty() || !deps_.forgotten.Heard(/*also_down=*/false)) return;
  for (size_t left = std::min(found_.size(), kFormsPerTick); left > 0; --left) {
    auto next = found_.upper_bound(cursor_);
    if (next == found_.end()) next = found_.begin();
    cursor_ = next->first;
    deps_.pipeline.KeepLeading();
    SetState(next->second, Decide(cursor_, next->second));
    if (next->second.copies.empty()) found_.erase(next);
  }
}

FormAdoption::State FormAdoption::Decide(ChunkId chunk, Found& found) {
  const auto record = ChunkRecordOf(deps_.meta, chunk);
  std::erase_if(found.copies, [&](const auto& copy) {
    return !IsLaterForm(deps_.meta, copy.second, record ? &*record : nullptr);
  });
  if (found.copies.empty()) return State::kUseless;
  if (!record) return State::kHeld;  // for ForkAdoption
  // It was opened after the restore. Only its recovery can tell whether that writer found replicas.
  if (record->state() == proto::CHUNK_OPEN && !PrecedesRestore(deps_.meta, Epoch(record->epoch())))
    return State::kUseless;

  std::set<Stamp, std::greater<>> stripes;
  Stamp replicas = std::max(FromProto(record->sealed()), deps_.forgotten.NewestReplica(chunk));
  for (const auto& [place, info] : found.copies) {
    if (IsFragment(info.chunk)) {
      stripes.insert(info.accepted);
    } else {
      replicas = std::max(replicas, info.accepted);
    }
  }
  for (const Stamp stamp : stripes) {
    if (stamp < replicas && stamp.seq != replicas.seq) break;
    if (const auto state = TryStripe(chunk, *record, found, stamp, stamp.seq != replicas.seq)) return *state;
  }
  return TryReplicas(chunk, *record, found);
}

std::optional<FormAdoption::State> FormAdoption::TryStripe(ChunkId chunk, const proto::ChunkRecord& record,
                                                           Found& found, Stamp stamp, bool has_more_writes) {
  std::vector<ServerId> holders(kMaxFragments);
  size_t count = 0;
  for (const auto& [place, info] : found.copies) {
    if (!IsFragment(info.chunk) || info.accepted != stamp || holders[PositionOf(info.chunk)] ||
        std::ranges::contains(holders, place.first))
      continue;
    holders[PositionOf(info.chunk)] = place.first;
    ++count;
  }
  Header& header = found.headers[stamp];
  if (!header.stripe) AskForHeader(chunk, stamp, holders, header);
  if (!header.stripe && header.failures <= count) return State::kBusy;
  const ColdCode code = CodeOf(header.stripe.value_or(proto::Stripe()));
  if (count < code.fragments() && deps_.time.now() < found.news_ns + kMoreCopiesNanos) return State::kBusy;
  if (!header.stripe || count < code.data) {
    const bool may_come = !header.stripe || !deps_.forgotten.Heard(/*also_down=*/true);
    return has_more_writes && may_come && !record.has_loss() ? std::optional(State::kHeld) : std::nullopt;
  }
  holders.resize(code.fragments());
  proto::ChangeFormCmd change = FormChange(proto::ChangeFormCmd::ADOPT_STRIPE, chunk, record, holders);
  *change.mutable_stamp() = ToProto(stamp);
  *change.mutable_stripe() = *header.stripe;
  return AdoptStripe(chunk, record, change);
}

void FormAdoption::AskForHeader(ChunkId chunk, Stamp stamp, const std::vector<ServerId>& holders,
                                Header& header) {
  if (deps_.time.now() < header.ask_ns) return;
  std::vector<ServerId> asked = holders;
  std::erase(asked, ServerId{});
  header.ask_ns = INT64_MAX;
  const auto answered = [this, chunk, stamp](const CommandOutcome& outcome) {
    if (!found_.contains(chunk)) return;
    Header& told = found_.at(chunk).headers[stamp];
    told.ask_ns = deps_.time.now() + kNanosPerSecond;
    if (proto::Stripe stripe;
        outcome.status.ok() && stripe.ParseFromString(outcome.data) && stripe.data_fragments() != 0) {
      told.stripe = std::move(stripe);
    } else {
      ++told.failures;
    }
  };
  deps_.commander.Send(asked[header.failures % asked.size()],
                       ColdOrder(proto::ColdCommand::DESCRIBE, {},
                                 StripeLayoutAt(chunk, stamp, holders, deps_.servers), {}, proto::COPY_NOW),
                       deps_.time.now() + deps_.options.command_timeout_ms * kNanosPerMilli, answered);
}

FormAdoption::State FormAdoption::AdoptStripe(ChunkId chunk, const proto::ChunkRecord& record,
                                              const proto::ChangeFormCmd& change) {
  const bool other_bytes = change.stamp().seq() != record.sealed().seq();
  const bool alters_shared = other_bytes && record.writer_lease() == 0 && IsFrozen(deps_.meta, record);
  deps_.report.OnReplica({.accepted = FromProto(change.stamp()), .length = change.stripe().length()}, record);
  if (alters_shared && !record.has_loss()) {
    if (record.detail() != kOverwrittenDetail) HoldOverwrittenChunk(deps_.pipeline, chunk, record);
    return State::kHeld;
  }
  if (!TakeFiles(chunk, record)) return State::kBusy;
  if (!LogFormChange(deps_.pipeline, change).ok())
    return State::kHeld;  // until the feature level is raised again
  if (alters_shared) {
    deps_.broker.RecallFilesOf(chunk, record);
    RenewGuidsOfSnapshots(deps_.pipeline, deps_.events, chunk, record, deps_.ids.NextEpoch());
  }
  deps_.forgotten.ForgetReplicas(chunk);
  OnAdopted(chunk, record);
  return State::kUseless;
}

FormAdoption::State FormAdoption::TryReplicas(ChunkId chunk, const proto::ChunkRecord& record,
                                              const Found& found) {
  std::vector<ServerId> holders;
  bool written = false;
  for (const auto& [place, info] : found.copies) {
    const bool same = info.accepted.seq == record.sealed().seq();
    if (IsFragment(info.chunk) || (same && info.corrupt)) continue;
    holders.push_back(place.first);
    written |= !same;
  }
  const auto policy = PolicyOfChunk(deps_.meta, record);
  if (holders.empty() || !policy.ok()) return State::kUseless;
  if (holders.size() < policy->replicas() && deps_.time.now() < found.news_ns + kMoreCopiesNanos)
    return State::kBusy;
  const size_t needed = std::max(policy->write_quorum(), policy->replicas() - policy->write_quorum() + 1);
  if (holders.size() < needed && !deps_.forgotten.Heard(/*also_down=*/true) && !record.has_loss())
    return written ? State::kHeld : State::kUseless;
  std::ranges::stable_sort(holders, std::greater<>(),
                           [&](ServerId server) { return found.copies.at({server, chunk}).accepted; });
  if (!TakeFiles(chunk, record) || !AdoptReplicas(chunk, record, holders).ok()) return State::kBusy;
  const proto::ChunkRecord now = ChunkRecordOf(deps_.meta, chunk).value_or(record);
  for (const ServerId holder : holders)
    deps_.forgotten.OnReplica(holder, found.copies.at({holder, chunk}), now);
  return State::kUseless;
}

Status FormAdoption::AdoptReplicas(ChunkId chunk, const proto::ChunkRecord& record,
                                   std::vector<ServerId> holders) {
  CAIRN_ASSIGN_OR_RETURN(const proto::Policy policy, PolicyOfChunk(deps_.meta, record));
  proto::ChunkRecord wanted = record;
  wanted.clear_members();
  wanted.set_replicas(policy.replicas());
  wanted.set_write_quorum(1);
  holders.resize(std::min<size_t>(holders.size(), policy.replicas()));
  CAIRN_RETURN_IF_ERROR(
      LogFormChange(deps_.pipeline, FormChange(proto::ChangeFormCmd::ADOPT_REPLICAS, chunk, record,
                                               deps_.chooser.MembersAround(wanted, holders))));
  OnAdopted(chunk, record);
  return Status::Ok();
}

bool FormAdoption::TakeFiles(ChunkId chunk, const proto::ChunkRecord& record) {
  bool taken = !deps_.deletes.Concerns(chunk);
  for (const InodeId file : LiveFilesOfChunk(deps_.meta, record)) {
    // The flush of a writer may be waiting for this chunk to be opened.
    const SessionId spared = record.writer_lease() == 0 ? deps_.leases.Writer(file) : SessionId{};
    deps_.broker.SendRecalls(
        deps_.leases.RecallOthers(file, spared, LeaseMode::kNone, false, deps_.time.now()));
    taken &= !deps_.leases.OthersHoldMore(file, spared, LeaseMode::kNone);
  }
  return taken;
}

void FormAdoption::OnAdopted(ChunkId chunk, const proto::ChunkRecord& before) {
  deps_.form_changed(chunk, before);
  AnyFileOfChunk(deps_.meta, chunk, before, [this](InodeId file) {
    deps_.scheduler.WakeInode(file);
    misreported_.insert(file);
    return false;
  });
}

void FormAdoption::CorrectReport() {
  for (size_t left = kFormsPerTick; left > 0 && !misreported_.empty(); --left) {
    const InodeId file = misreported_.extract(misreported_.begin()).value();
    if (deps_.report.WithdrawGone(file)) deps_.note_if_gone(file);
  }
}

}  // namespace cairn::master
