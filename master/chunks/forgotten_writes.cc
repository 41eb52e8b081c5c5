#include "master/chunks/forgotten_writes.h"

#include <algorithm>

#include "common/log.h"
#include "master/chunks/form_adoption.h"
#include "master/chunks/next_members.h"
#include "master/chunks/reconfigurations.h"
#include "master/chunks/reconfigure_op.h"
#include "master/log/commit_pipeline.h"
#include "master/log/id_allocator.h"
#include "master/log/metadata_log.h"
#include "master/chunks/fork_adoption.h"
#include "master/recovery/restore_report.h"
#include "master/runtime/options.h"
#include "master/runtime/round_clock.h"
#include "master/servers/commander.h"
#include "master/servers/server_registry.h"
#include "master/servers/server_sender.h"
#include "master/sessions/lease_broker.h"
#include "master/sessions/lease_table.h"
#include "master/sessions/session_registry.h"
#include "master/state/chunk_queries.h"
#include "master/state/chunks/chunk_files.h"
#include "master/state/chunks/cold.h"
#include "master/state/keys.h"
#include "master/state/queries.h"
#include "master/store/meta_store.h"

namespace cairn::master {
namespace {

constexpr std::string_view kNotedName = "master/epochs_given";
constexpr std::string_view kRangesName = "master/forgotten_epochs";
constexpr size_t kMaxRanges = 64;  // beyond it the oldest become one
constexpr size_t kPerTick = 500;
constexpr int64_t kTryAgainNanos = kNanosPerSecond;
constexpr size_t kSizeChunks = 4;
// Of a loss of power it is no more than was given out since the last commit, and what had been reserved. A longer range is that of a
// restored backup, or several in one, and covers what was on disk.
constexpr uint64_t kLongestLoss = 1 << 26;
constexpr size_t kMaxOutside = 1'000'000;
constexpr size_t kMaxEarlyAnswers = 100'000;

bool IsRestored(const std::pair<uint64_t, uint64_t>& epochs) { return epochs.second - epochs.first > kLongestLoss; }

// A move that was under way while the backup was made came to its end under an epoch that the backup knows already.
uint64_t LowestPendingEpoch(const MetaReader& reader) {
  constexpr size_t kAtATime = 1000;
  uint64_t lowest = UINT64_MAX;
  for (auto page = ReconfiguringChunks(reader, {}, kAtATime); !page.empty(); page = ReconfiguringChunks(reader, page.back(), kAtATime)) {
    for (const ChunkId chunk : page) {
      if (const auto record = ChunkRecordOf(reader, chunk)) lowest = std::min(lowest, record->pending_epoch());
    }
  }
  return lowest;
}

}  // namespace

void ForgottenWrites::Start(bool may_have_been_lost) {
  if (const auto stored = deps_.meta.Get(Family::kMeta, kRangesName)) {
    for (size_t at = 0; at + 16 <= stored->size(); at += 16)
      epochs_.emplace_back(keys::NumberAt(*stored, at), keys::NumberAt(*stored, at + 8));
  }
  if (!may_have_been_lost) return;
  const auto noted = deps_.meta.Get(Family::kMeta, kNotedName);
  if (!noted) return;  // new, or of a version that noted nothing: it would be any epoch
  Range lost{keys::NumberAt(*noted, 0), deps_.ids.epochs_below().value()};
  if (lost.first >= lost.second) return;
  if (IsRestored(lost)) lost.first = std::min(lost.first, LowestPendingEpoch(deps_.meta));
  epochs_.push_back(lost);
  while (epochs_.size() > kMaxRanges) {
    epochs_[1].first = epochs_[0].first;
    epochs_.erase(epochs_.begin());
  }
  Store();
}

void ForgottenWrites::Store() {
  if (epochs_.empty()) return deps_.pipeline.Delete(Family::kMeta, kRangesName);
  std::string text;
  for (const Range& range : epochs_) text += keys::Key(range.first, range.second);
  deps_.pipeline.Put(Family::kMeta, kRangesName, text);
}

void ForgottenWrites::NoteEpochs() {
  const uint64_t given = deps_.ids.epochs_below().value();
  if (std::exchange(noted_, given) != given) deps_.pipeline.Put(Family::kMeta, kNotedName, keys::Key(given));
}

const ForgottenWrites::Range* ForgottenWrites::RangeOf(Epoch epoch) const {
  const auto range = std::find_if(epochs_.begin(), epochs_.end(), [value = epoch.value()](const Range& each) {
    return each.first <= value && value < each.second;
  });
  return range == epochs_.end() ? nullptr : &*range;
}

bool ForgottenWrites::EndedByRestore(Epoch lease) const {
  return std::ranges::any_of(epochs_, [&](const Range& range) { return IsRestored(range) && lease.value() < range.second; });
}

void ForgottenWrites::OnJoinedSince(ServerId server) {
  if (std::none_of(epochs_.begin(), epochs_.end(), IsRestored)) {
    if (epochs_.empty()) {  // nobody else has to say anything more
      for (const auto& [id, known] : deps_.servers.all()) answered_.try_emplace(id, true);
      epochs_.emplace_back(0, deps_.ids.epochs_below().value());
    }
    epochs_.front().first = 1;
    Store();
  }
  answered_.erase(server);
}

void ForgottenWrites::OnRegistered(ServerId server, bool is_new, bool answers) {
  asked_.erase(server);
  came_ns_[server] = deps_.time.now();
  if (is_new) answered_[server] = true;  // it has nothing
  if (answers) {
    unasked_.erase(server);
  } else {
    unasked_.insert(server);
  }
  AskAll();
}

// Not before everybody is back or gone: until then holders of forgotten leases go on writing, or bring them back.
bool ForgottenWrites::MayDecide() {
  if (deps_.sessions.InGrace(deps_.time.now())) return false;
  if (decides_since_ns_ == 0) decides_since_ns_ = deps_.time.now();
  return true;
}

int64_t ForgottenWrites::DecidesSince() { return MayDecide() ? decides_since_ns_ : deps_.time.now(); }

void ForgottenWrites::AskAll() {
  if (epochs_.empty() || !MayDecide()) return;
  for (const auto& [id, server] : deps_.servers.all()) {
    if (!server.up || answered_.contains(id) || unasked_.contains(id) || !asked_.insert(id).second) continue;
    proto::MasterToChunkserver message;
    for (const Range& range : epochs_) {
      proto::EpochRange* epochs = message.mutable_written_in()->add_epochs();
      epochs->set_first(range.first);
      epochs->set_below(range.second);
    }
    deps_.to_servers.SendToServer(id, std::move(message));
  }
}

void ForgottenWrites::OnAnswer(ServerId server, const proto::WrittenInReply& reply) {
  for (const proto::ReplicaInfoProto& replica : reply.replicas()) {
    const replication::ReplicaInfo info = FromProto(replica);
    const auto record = ChunkRecordOf(deps_.meta, WholeChunkOf(info.chunk));
    if (record) {
      OnReplica(server, info, *record);
    } else {
      deps_.forms.OnCopy(server, info, nullptr);
      deps_.adoption.OnUnknownReplica(server, info);
    }
  }
  if (reply.last() && asked_.contains(server)) answered_[server] = !reply.uncertain();
}

std::optional<bool> ForgottenWrites::AnswerOf(ServerId server, ChunkId chunk) {
  if (const auto answer = answered_.find(server); answer != answered_.end()) return answer->second;
  // After a restore the chunk may be on any server, and only their complete answers tell.
  if (!asked_.contains(server) || std::ranges::any_of(epochs_, IsRestored)) return std::nullopt;
  if (answered_early_.size() >= kMaxEarlyAnswers) answered_early_.clear();
  const auto [early, first] = answered_early_.try_emplace({server, chunk});
  if (first) AskAbout(server, chunk);
  return early->second;
}

void ForgottenWrites::AskAbout(ServerId server, ChunkId chunk) {
  const auto take = [this, server, chunk](const CommandOutcome& outcome) {
    if (!outcome.answered) answered_early_.erase({server, chunk});
    const auto record = ChunkRecordOf(deps_.meta, chunk);
    if (!outcome.status.ok() || !outcome.has_info || !record || epochs_.empty()) return;
    replication::ReplicaInfo info = outcome.info;
    info.chunk = chunk;
    OnReplica(server, info, *record);
    // As WrittenInReply.uncertain. A replica's promise is at least the floor of its disk.
    const Epoch first(epochs_.front().first);
    const bool forgetful = info.promised > first || (info.amnesic && (!info.floor || *info.floor > first));
    answered_early_[{server, chunk}] =
        !forgetful && std::ranges::none_of(deps_.servers.Find(server)->disks, &proto::DiskInfo::failed);
  };
  proto::ChunkCommand command;
  command.set_chunk(chunk.value());
  command.mutable_query();
  deps_.commander.Send(server, std::move(command), deps_.time.now() + deps_.options.command_timeout_ms * kNanosPerMilli, take);
}

void ForgottenWrites::OnReported(ServerId server) {
  if (unasked_.contains(server)) answered_[server] = true;
}

void ForgottenWrites::OnReplica(ServerId server, const replication::ReplicaInfo& info, const proto::ChunkRecord& record) {
  if (IsFragment(info.chunk) || IsCoded(record)) return deps_.forms.OnCopy(server, info, &record);
  deps_.restore_report.OnReplica(info, record);
  // The end of an open chunk's lease may still come back, with a seal that is older than what is here.
  const bool sealed = record.state() == proto::CHUNK_SEALED;
  const Range* range = RangeOf(info.accepted.epoch);
  if (sealed ? info.accepted <= FromProto(record.sealed()) : range == nullptr) return;
  if (range != nullptr && IsRestored(*range) && !IsMember(record, server)) {
    if (!outside_.contains(info.chunk)) {
      outside_overflowed_ |= outside_.size() >= kMaxOutside;
      if (outside_.size() >= kMaxOutside) return;
      if (outside_overflowed_) partly_outside_.insert(info.chunk);
    }
    outside_[info.chunk][server] = info.accepted;
    const std::vector<ServerId> outside = Outside(info.chunk, record);
    ReconfigureOp* procedure = deps_.reconfigurations.Running(info.chunk);
    if (procedure != nullptr && std::find(outside.begin(), outside.end(), server) != outside.end()) procedure->AskToo(server);
    if (sealed && outside.size() < ReadQuorumOf(record)) return;  // of an open one it has to be known after a restart, too
  }
  const auto [newer, inserted] = newer_.try_emplace(info.chunk);
  newer->second.accepted[server] = info.accepted;
  if (!inserted) return;
  newer->second.inode = InodeId(record.inode());
  newer->second.since_ns = deps_.time.now();
  turn_.push_back(info.chunk);
}

std::vector<ServerId> ForgottenWrites::Outside(ChunkId chunk, const proto::ChunkRecord& record) const {
  std::vector<ServerId> servers;
  const auto found = outside_.find(chunk);
  if (found == outside_.end()) return servers;
  const Stamp sealed = FromProto(record.sealed());
  for (const auto& [server, accepted] : found->second) {
    if (accepted > sealed && accepted.seq >= sealed.seq && !IsMember(record, server)) servers.push_back(server);
  }
  return servers;
}

std::vector<ServerId> ForgottenWrites::NextMembers(ChunkId chunk, const proto::ChunkRecord& record) const {
  std::vector<ServerId> holders;
  if (const auto newer = newer_.find(chunk); newer != newer_.end()) {
    for (const auto& [server, stamp] : newer->second.accepted) {
      if (IsMember(record, server) && stamp > FromProto(record.sealed())) holders.push_back(server);
    }
  }
  const std::vector<ServerId> outside = Outside(chunk, record);
  holders.insert(holders.end(), outside.begin(), outside.end());
  std::erase_if(holders, [&](ServerId server) { return !deps_.servers.IsUp(server); });
  if (holders.size() > record.replicas()) holders.resize(record.replicas());
  return deps_.chooser.MembersAround(record, std::move(holders));
}

bool ForgottenWrites::KnowsLastEpoch(ChunkId chunk, const proto::ChunkRecord& record) const {
  if (deps_.log.tail_may_be_missing() || !Outside(chunk, record).empty()) return false;
  if (const auto newer = newer_.find(chunk); newer != newer_.end()) {
    // An interrupted repair leaves the sealed bytes under a newer epoch. Anything else is a write.
    const auto written = [&](const auto& has) { return has.second > FromProto(record.sealed()) && has.second.seq != record.sealed().seq(); };
    if (std::ranges::any_of(newer->second.accepted, written)) return false;
  }
  if (epochs_.empty() || std::max(record.epoch(), record.decided_below()) >= epochs_.back().second) return true;
  const bool plain = record.state() == proto::CHUNK_SEALED && record.pending_epoch() == 0 && !newer_.contains(chunk);
  if (!plain || std::ranges::any_of(epochs_, IsRestored)) return false;
  const auto certain = [this](uint32_t member) {
    const auto answer = answered_.find(ServerId(member));
    return answer != answered_.end() && answer->second;
  };
  return std::ranges::count_if(record.members(), certain) >= static_cast<std::ptrdiff_t>(ReadQuorumOf(record));
}

bool ForgottenWrites::SealIsLast(ChunkId chunk, const proto::ChunkRecord& record) const {
  const bool closed = record.sealed().epoch() != 0 && record.writer_lease() == 0 && record.state() != proto::CHUNK_OPEN;
  return closed && KnowsLastEpoch(chunk, record) && deps_.options.rules.Hold(ServiceRule::kLastCopyIsEnough);
}

std::string ForgottenWrites::NotAsked(const proto::ChunkRecord& record, bool also_down) {
  const auto may_be_behind = [&](const Range& each) { return IsRestored(each) && record.epoch() < each.second; };
  if (std::none_of(epochs_.begin(), epochs_.end(), may_be_behind)) return {};
  std::string first;
  size_t silent = 0;
  for (const auto& [id, server] : deps_.servers.all()) {
    if (server.mode == proto::SERVER_REMOVED || answered_.contains(id) || (!server.up && !also_down)) continue;
    if (++silent == 1) first = deps_.servers.Describe(id);
  }
  if (silent == 0) return {};
  return "a backup was restored, and " + first + (silent == 1 ? "" : " and " + std::to_string(silent - 1) + " more") +
         " did not say yet whether the chunk was moved there since";
}

ServerId ForgottenWrites::Ahead(ChunkId chunk, const Newer& newer, const proto::ChunkRecord& record) const {
  for (uint32_t member : record.members()) {
    const auto it = newer.accepted.find(ServerId(member));
    if (it != newer.accepted.end() && it->second > FromProto(record.sealed())) return it->first;
  }
  const std::vector<ServerId> outside = Outside(chunk, record);
  return outside.size() >= ReadQuorumOf(record) ? outside.front() : ServerId{};
}

std::optional<ForgottenWrites::Doubt> ForgottenWrites::About(ChunkId chunk) {
  if (None() || !deps_.options.rules.Hold(ServiceRule::kForgottenIsAskedFor)) return std::nullopt;
  const auto record = ChunkRecordOf(deps_.meta, chunk);
  for (const InodeId file : record && !deps_.adoption.empty() ? LiveFilesOfChunk(deps_.meta, *record) : std::vector<InodeId>()) {
    if (auto doubt = AboutForksOf(file)) return doubt;
  }
  if (!record || record->state() != proto::CHUNK_SEALED) return std::nullopt;  // whoever ends its lease or its recovery sees to it
  if (auto doubt = AboutForm(chunk)) return doubt;
  if (IsCoded(*record)) {  // its warming would be on disk before any write
    const std::string silent = NotAsked(*record, /*also_down=*/false);
    return silent.empty() ? std::nullopt : std::optional(Doubt{silent, DecidesSince()});
  }
  if (const auto newer = newer_.find(chunk); newer != newer_.end()) {
    if (const ServerId ahead = Ahead(chunk, newer->second, *record)) {
      Resolve(chunk, *record, ahead, &newer->second);  // before its turn
      const ReconfigureOp* procedure = deps_.reconfigurations.Running(chunk);
      return Doubt{ToString(ahead) + " has more of chunk " + ToString(chunk) + " than is on record" +
                       (procedure == nullptr ? "" : "; " + procedure->WaitReason()),
                   std::max(newer->second.since_ns, DecidesSince())};
    }
  }
  // What came after all those epochs was begun on a seal that was decided.
  if (epochs_.empty() || record->sealed().epoch() >= epochs_.back().second) return std::nullopt;
  if (record->decided_below() >= epochs_.back().second) return Decide(chunk, *record);
  // It may have put what was written behind the seal under an epoch that nobody is asked about.
  if (record->pending_epoch() != 0) {
    const ReconfigureOp* procedure = deps_.reconfigurations.Running(chunk);
    return Doubt{"chunk " + ToString(chunk) + " is being recovered" + (procedure == nullptr ? "" : ": " + procedure->WaitReason()), deps_.time.now()};  // not its fault that the question is old
  }
  uint32_t heard = 0;
  uint32_t certain = 0;
  int64_t since_ns = DecidesSince();
  std::string silent;
  for (uint32_t member : record->members()) {
    const ServerId id(member);
    const ServerInfo* server = deps_.servers.Find(id);
    if (const auto answer = AnswerOf(id, chunk)) {
      ++heard;
      if (*answer) {
        ++certain;
      } else {
        since_ns = std::max(since_ns, came_ns_[id]);
      }
    } else if (server != nullptr && server->mode != proto::SERVER_REMOVED) {
      silent += (silent.empty() ? "" : ", ") + deps_.servers.Describe(id);
      if (server->up) since_ns = std::max(since_ns, came_ns_[id]);
    }
  }
  const uint32_t needed = ReadQuorumOf(*record);
  if (silent.empty() && certain == heard) return std::nullopt;
  const bool waited_enough = deps_.time.now() - since_ns >= deps_.options.write_timeout_ms * kNanosPerMilli;
  if (certain >= needed || (heard >= needed && waited_enough)) return Decide(chunk, *record);
  const std::string cause = std::ranges::any_of(epochs_, IsRestored) ? "a backup was restored" : "the master lost power";
  return Doubt{cause + ", and " + silent + " did not say yet whether chunk " + ToString(chunk) +
                   " has writes that the master does not know; start it or move its disks, and only if it is gone for good run `cairn server remove --force`",
               since_ns};
}

std::optional<ForgottenWrites::Doubt> ForgottenWrites::Decide(ChunkId chunk, const proto::ChunkRecord& record) {
  const uint64_t below = epochs_.back().second;
  if (record.decided_below() < below) {
    // What a restored backup does not know of was acknowledged, and is taken whenever it comes.
    const auto restored = [&](const Range& each) {
      return each.second > record.sealed().epoch() && IsRestored(each);
    };
    if (std::any_of(epochs_.begin(), epochs_.end(), restored)) return std::nullopt;
    proto::LogCommand command;
    command.mutable_decide_seal()->set_chunk(chunk.value());
    command.mutable_decide_seal()->set_below(below);
    deps_.pipeline.Apply(command);
    deciding_[chunk] = deps_.pipeline.log_index();
  }
  const auto deciding = deciding_.find(chunk);
  if (deciding == deciding_.end()) return std::nullopt;
  if (deps_.pipeline.durable_index() >= deciding->second) {
    deciding_.erase(deciding);
    return std::nullopt;
  }
  return Doubt{"the decision about chunk " + ToString(chunk) + " is not on the master's disk yet", deps_.time.now(), deciding->second};
}

std::optional<ForgottenWrites::Doubt> ForgottenWrites::About(const std::vector<ChunkId>& chunks) {
  std::optional<Doubt> deciding;  // all at once, so that they are on disk together
  for (ChunkId chunk : chunks) {
    std::optional<Doubt> doubt = About(chunk);
    if (!doubt) continue;
    if (doubt->log_index == 0) return doubt;
    if (!deciding || doubt->log_index > deciding->log_index) deciding = std::move(doubt);
  }
  return deciding;
}

std::optional<ForgottenWrites::Doubt> ForgottenWrites::About(InodeId inode, const Layout& shown) {
  if (None()) return std::nullopt;
  if (auto doubt = AboutForksOf(inode)) return doubt;
  std::vector<ChunkId> chunks;
  if (const auto resolving = resolving_.find(inode); resolving != resolving_.end()) chunks.push_back(resolving->second);
  for (const proto::ChunkLayout& chunk : shown) chunks.push_back(ChunkId(chunk.chunk()));
  const auto record = InodeRecordOf(deps_.meta, inode);
  if (record && record->type() == proto::REGULAR && record->chunk_bytes() != 0) {
    const uint64_t last = record->size() == 0 ? 0 : (record->size() - 1) / record->chunk_bytes();
    for (const ChunkAt& at : ChunksOfInode(deps_.meta, inode, last, kSizeChunks)) chunks.push_back(at.chunk);
  }
  return About(chunks);
}

std::optional<ForgottenWrites::Doubt> ForgottenWrites::AboutForksOf(InodeId inode) {
  if (!deps_.adoption.Pending(inode)) return std::nullopt;
  int64_t since_ns = DecidesSince();
  for (const auto& [server, came_ns] : came_ns_) since_ns = std::max(since_ns, came_ns);
  return Doubt{"a backup was restored, and the file is about to get the chunks that were written since", since_ns};
}

uint64_t ForgottenWrites::HighestSeq(ChunkId chunk) const {
  uint64_t seq = ChunkRecordOf(deps_.meta, chunk).value_or(proto::ChunkRecord()).sealed().seq();
  if (const auto newer = newer_.find(chunk); newer != newer_.end()) {
    for (const auto& [server, stamp] : newer->second.accepted) seq = std::max(seq, stamp.seq);
  }
  return seq;
}

bool ForgottenWrites::AllUpAnswered() {
  return MayDecide() && std::ranges::all_of(deps_.servers.all(), [&](const auto& server) { return !server.second.up || answered_.contains(server.first); });
}

bool ForgottenWrites::None() const { return epochs_.empty() && newer_.empty() && !deps_.forms.busy(); }

bool ForgottenWrites::MayGoBehind(ChunkId chunk, const proto::ChunkRecord& record) const {
  // What a forgotten move left has a newer epoch, but no write that the members lack.
  const auto written = [&](const auto& copy) { return copy.second.seq != record.sealed().seq(); };
  return !None() || (outside_.contains(chunk) && std::ranges::any_of(outside_.at(chunk), written));
}

Stamp ForgottenWrites::NewestReplica(ChunkId chunk) const {
  Stamp newest;
  const auto take = [&](const std::map<ServerId, Stamp>& replicas) {
    for (const auto& [server, stamp] : replicas) newest = std::max(newest, stamp);
  };
  if (newer_.contains(chunk)) take(newer_.at(chunk).accepted);
  if (outside_.contains(chunk)) take(outside_.at(chunk));
  return newest;
}

void ForgottenWrites::ForgetReplicas(ChunkId chunk) {
  if (newer_.contains(chunk)) newer_.at(chunk).accepted.clear();
  outside_.erase(chunk);
  partly_outside_.erase(chunk);
}

std::optional<ForgottenWrites::Doubt> ForgottenWrites::AboutForm(ChunkId chunk) {
  const auto since_ns = deps_.forms.PendingSince(chunk);
  if (!since_ns) return std::nullopt;
  return Doubt{"a backup was restored, and chunk " + ToString(chunk) + " was converted to or from erasure coding since; see `cairn status`",
               std::max(*since_ns, DecidesSince())};
}

bool ForgottenWrites::Settled() const { return None() && deps_.adoption.unfenced().empty(); }

std::optional<ForgottenWrites::Doubt> ForgottenWrites::AboutSharing(const std::vector<ChunkId>& chunks) {
  const auto& unfenced = deps_.adoption.unfenced();
  for (const ChunkId chunk : chunks) {
    if (const auto found = unfenced.find(chunk); found != unfenced.end())
      return Doubt{"a backup was restored, and chunk " + ToString(chunk) + " is being recovered", found->second};
  }
  return About(chunks);
}

bool ForgottenWrites::EverybodyAnswered() const {
  const auto& servers = deps_.servers.all();
  return std::all_of(servers.begin(), servers.end(), [&](const auto& server) {
    return server.second.mode == proto::SERVER_REMOVED || answered_.contains(server.first);
  });
}

void ForgottenWrites::Tick() {
  if (None() || !MayDecide()) return;
  AskAll();
  std::erase_if(deciding_, [&](const auto& each) { return each.second <= deps_.pipeline.durable_index(); });
  for (size_t i = std::min(turn_.size(), kPerTick); i > 0; --i) {
    const ChunkId chunk = turn_.front();
    turn_.pop_front();
    Newer& newer = newer_.at(chunk);
    const auto record = ChunkRecordOf(deps_.meta, chunk);
    const bool sealed = record && record->state() == proto::CHUNK_SEALED;
    const ServerId ahead = sealed ? Ahead(chunk, newer, *record) : ServerId{};
    if (!record || record->state() == proto::CHUNK_DELETING || (sealed && !ahead)) {
      resolving_.erase(newer.inode);
      newer_.erase(chunk);
      outside_.erase(chunk);
      partly_outside_.erase(chunk);
      continue;
    }
    turn_.push_back(chunk);
    if (sealed) Resolve(chunk, *record, ahead, &newer);
  }
  // Not before all of it is on record: the next master would show the older seals.
  if (epochs_.empty() || !newer_.empty() || !deps_.adoption.empty() || deps_.forms.busy() || !EverybodyAnswered()) return;
  epochs_.clear();
  deciding_.clear();
  answered_early_.clear();
  Store();
  CAIRN_LOG(Info, "all chunkservers have reported the writes that the master may have forgotten");
}

void ForgottenWrites::Resolve(ChunkId chunk, const proto::ChunkRecord& record, ServerId ahead, Newer* newer) {
  if (!MayDecide() || deps_.time.now() < newer->next_try_ns || deps_.reconfigurations.Running(chunk) != nullptr) return;
  // Also who was given it before this came to light: the file changes. Not its writer, whose flush may wait for this very chunk.
  const InodeId inode(record.inode());
  const SessionId writer = deps_.leases.Writer(inode);
  if (newer->inode != inode) resolving_.erase(std::exchange(newer->inode, inode));  // a shared chunk changes hands
  resolving_[inode] = chunk;  // nobody is given it anew meanwhile
  deps_.broker.SendRecalls(deps_.leases.RecallOthers(inode, writer, LeaseMode::kNone, false, deps_.time.now()));
  if (deps_.leases.OthersHoldMore(inode, writer, LeaseMode::kNone)) return;
  newer->next_try_ns = deps_.time.now() + kTryAgainNanos;
  const Stamp accepted = IsMember(record, ahead) ? newer->accepted.at(ahead) : outside_.at(chunk).at(ahead);
  ReconfigureRequest request;
  request.chunk = chunk;
  request.purpose = replication::ReconfigurePurpose::kRepair;
  request.reason = ToString(ahead) + " has " + ToString(accepted) + ", newer than the record" +
                   (accepted.epoch.value() < record.decided_below() ? ", which was recovered without that server" : "");
  deps_.reconfigurations.Start(std::move(request), nullptr);
}

}  // namespace cairn::master
