#include "master/copies/copy_sender.h"

#include <sys/resource.h>
#include <unistd.h>

#include <algorithm>
#include <utility>

#include "common/copies/copy_files.h"
#include "common/escape.h"
#include "common/log.h"
#include "master/access/access_state.h"
#include "master/access/seal.h"
#include "master/copies/piece_format.h"
#include "master/log/commit_pipeline.h"
#include "master/recovery/lineage.h"
#include "master/recovery/run_keys.h"
#include "master/runtime/options.h"
#include "master/runtime/term.h"
#include "master/servers/commander.h"
#include "master/servers/server_registry.h"

namespace cairn::master {
namespace {

// Between the pieces of a complete copy. As long as the grace of a delete, so that erasure rarely waits.
constexpr int64_t kPieceIntervalNanos = 2 * kNanosPerSecond;
// Copies that were whole this recently share their pieces, at the price of some repeated keys.
constexpr int64_t kInStepNanos = 10 * kNanosPerSecond;
constexpr int64_t kListingIntervalNanos = 10 * kNanosPerSecond;
constexpr int64_t kCopyCommandNanos = 30 * kNanosPerSecond;
constexpr int64_t kReadingPollNanos = 2 * kNanosPerMilli;
constexpr int64_t kFirstCopyPauseNanos = kNanosPerSecond;
constexpr int64_t kLongestCopyPauseNanos = 30 * kNanosPerSecond;
// Beginning a checkpoint again costs what it had sent.
constexpr int64_t kPausePerLostByteNanos = 100;
constexpr size_t kMaxPlacesBytes = 260;  // of a label

bool IsInMetadata(const MetaReader& meta, const proto::CopyPieceHeader& header, uint64_t log_index) {
  if (meta.Get(Family::kMeta, kCurrentRunKey) == keys::Key(header.run()))
    return header.log_index() <= log_index;
  proto::HistoryMark mark;
  mark.set_run(header.run());
  mark.set_log_index(header.log_index());
  mark.set_epochs_below(header.epochs_below());
  return ContainsPastMark(meta, mark);
}

}  // namespace

bool CopySender::Works(ServerId server) const {
  const ServerInfo* info = deps_.servers.Find(server);
  const auto host = table_.hosts.find(server);
  return info != nullptr && info->up && host != table_.hosts.end() &&
         host->second.listed_for_ns == info->registered_ns && deps_.time.now() >= host->second.retry_ns;
}

void CopySender::Classify(KnownCopy* copy) const {
  const std::string& key = deps_.access.cluster_key();
  const bool trimmed = copy->position.journal_from < table_.history.journal_from() &&
                       deps_.options.rules.Hold(ServiceRule::kCopiesCatchUp);
  if (copy->label.empty()) {
    if (trimmed) copy->kind = CopyKind::kStuck;
  } else if (!key.empty() && copy->header.key_id() != CopyKeyId(key)) {
    copy->kind = CopyKind::kOtherKey;
  } else if (copy->header.history() != table_.history.history()) {
    copy->kind = CopyKind::kEarlier;
  } else if (trimmed && copy->following()) {
    copy->kind = CopyKind::kStuck;
  }
}

std::vector<std::string> CopySender::Places() const {
  std::vector<std::string> places;
  size_t bytes = 0;
  for (const uint32_t holder : table_.history.holders()) {
    const ServerInfo* info = deps_.servers.Find(ServerId(holder));
    if (info == nullptr) continue;
    const std::string& address = info->address;
    std::string place =
        EscapeLine(info->host_name.empty() ? address.substr(0, address.rfind(':')) : info->host_name);
    if (std::ranges::count(places, place) != 0) continue;
    bytes += place.size() + 3;
    if (bytes <= kMaxPlacesBytes) places.push_back(std::move(place));
  }
  return places;
}

void CopySender::Send(ServerId server, proto::MetadataCopyCommand command,
                      std::function<void(const CommandOutcome&)> done) {
  table_.hosts[server].busy = true;
  proto::ChunkCommand wrapped;
  *wrapped.mutable_metadata_copy() = std::move(command);
  deps_.commander.Send(server, std::move(wrapped), deps_.time.now() + kCopyCommandNanos,
                       [this, server, done = std::move(done)](const CommandOutcome& outcome) {
                         table_.hosts[server].busy = false;
                         done(outcome);
                       });
}

void CopySender::NoteFailure(ServerId server, const Status& failure) {
  CopyHost& host = table_.hosts[server];
  host.next_listing_ns = 0;  // the command may have been carried out
  if (!deps_.servers.IsUp(server)) return;
  if (host.problem.empty())
    CAIRN_LOG(Warning, "the copy of the metadata on {}: {}", ToString(server), failure.message());
  host.problem = failure.message();
  host.pause_ns = std::clamp(2 * host.pause_ns, kFirstCopyPauseNanos, kLongestCopyPauseNanos);
  host.retry_ns = deps_.time.now() + host.pause_ns;
}

void CopySender::List(ServerId server) {
  proto::MetadataCopyCommand command;
  for (std::string& place : Places()) command.add_places(std::move(place));
  const int64_t registered_ns = deps_.servers.Find(server)->registered_ns;
  Send(server, std::move(command), [this, server, registered_ns](const CommandOutcome& outcome) {
    if (!outcome.status.ok()) return NoteFailure(server, outcome.status);
    proto::KeptCopies kept;
    if (!kept.ParseFromString(outcome.data))
      return NoteFailure(server, {StatusCode::kMalformed, "its list cannot be read"});
    table_.hosts[server].listed_for_ns = registered_ns;
    NoteListed(server, kept);
  });
}

void CopySender::NoteListed(ServerId server, const proto::KeptCopies& kept) {
  CopyHost& host = table_.hosts[server];
  // At the same moment for all, so that checkpoints which share their pieces pause together.
  host.next_listing_ns = (deps_.time.now() / kListingIntervalNanos + 1) * kListingIntervalNanos;
  std::map<uint64_t, KnownCopy> before = std::exchange(host.copies, {});
  for (const proto::KeptCopies::Copy& listed : kept.copies()) {
    KnownCopy& copy = host.copies[listed.copy()];
    if (const auto known = before.find(listed.copy());
        known != before.end() && !listed.label().empty() && known->second.label == listed.label()) {
      copy = std::move(known->second);
    } else if (!listed.label().empty() && copy.header.ParseFromString(listed.label())) {
      copy.bytes = listed.bytes();
      copy.label = listed.label();
      copy.position.journal_from = copy.header.journal_from();
      copy.whole_log_index = copy.header.whole() ? copy.header.log_index() : 0;
      copy.current_unix_seconds = copy.header.whole() ? copy.header.unix_seconds() : 0;
      // Where the scan of an unfinished one stood is a name, which labels must not show.
      if (!copy.complete()) copy.kind = CopyKind::kStuck;
      if (!IsInMetadata(deps_.pipeline.reader(), copy.header, deps_.pipeline.log_index()))
        copy.kind = CopyKind::kEarlier;
    } else {
      copy.kind = CopyKind::kStuck;
    }
    copy.disk = listed.disk();
    copy.leaving = listed.leaving();
    if (listed.damaged() && copy.following()) copy.kind = CopyKind::kStuck;
    if (listed.damaged()) copy.current_unix_seconds = 0;
    Classify(&copy);
    if (table_.IsCurrent(copy) && !copy.leaving) host.problem.clear();
  }
}

// A failure is not held against the server: a read-only disk keeps its copy, which the next listing shows.
void CopySender::Remove(ServerId server, uint64_t copy) {
  table_.hosts[server].copies.erase(copy);
  proto::MetadataCopyCommand command;
  command.set_kind(proto::MetadataCopyCommand::REMOVE);
  command.set_copy(copy);
  Send(server, std::move(command), [](const CommandOutcome&) {});
}

std::shared_ptr<CopySender::Piece> CopySender::Choose() const {
  struct Ready {
    ServerId server;
    uint64_t id;
    const KnownCopy* copy;
  };
  const int64_t now_ns = deps_.time.now();
  std::vector<Ready> ready;
  for (const auto& [server, host] : table_.hosts) {
    if (host.busy || now_ns >= host.next_listing_ns || !Works(server)) continue;
    for (const auto& [id, copy] : host.copies) {
      if (copy.following() && !table_.IsCurrent(copy)) ready.push_back({server, id, &copy});
    }
  }
  // What protects the cluster now goes before a checkpoint.
  std::ranges::stable_partition(ready, [](const Ready& one) { return one.copy->complete(); });
  const auto rests = [now_ns](const KnownCopy& copy, int64_t for_ns) {
    return copy.header.whole() && copy.read_ns && now_ns - *copy.read_ns < for_ns;
  };
  const auto first =
      std::ranges::find_if(ready, [&](const Ready& one) { return !rests(*one.copy, kPieceIntervalNanos); });
  if (first == ready.end()) return nullptr;

  auto piece = std::make_shared<Piece>();
  piece->from = first->copy->position;
  piece->read_ns = now_ns;
  const std::vector<std::string> places = Places();
  for (const auto& [server, id, copy] : ready) {
    const bool in_step = rests(*first->copy, kInStepNanos) && rests(*copy, kInStepNanos);
    if ((!in_step && copy->position != first->copy->position) ||
        std::ranges::count(piece->targets, server, &Target::server) != 0)
      continue;
    piece->from.journal_from = std::min(piece->from.journal_from, copy->position.journal_from);
    proto::CopyPieceHeader& header = piece->targets.emplace_back(Target{server, id, copy->bytes}).header;
    header.set_cluster(deps_.identity.cluster_id);
    header.set_history(table_.history.history());
    header.set_copy(id);
    if (!copy->label.empty()) header.set_previous(RawSha256(copy->label));
    header.set_key_id(CopyKeyId(deps_.access.cluster_key()));
    header.set_unix_seconds(deps_.time.wall() / kNanosPerSecond);
    header.set_checkpoint_bytes(copy->header.checkpoint_bytes());
    header.mutable_places()->Add(places.begin(), places.end());
  }
  return piece;
}

void CopySender::Feed() {
  if (reading_.valid()) return;
  // `security enable` may have come since the last tick.
  for (auto& [server, host] : table_.hosts) {
    for (auto& [id, copy] : host.copies) Classify(&copy);
  }
  const std::shared_ptr<Piece> piece = Choose();
  if (piece == nullptr) return;
  for (const Target& target : piece->targets) table_.hosts[target.server].busy = true;
  const auto read = std::make_shared<std::packaged_task<void()>>(
      [piece, &store = deps_.store, key = deps_.access.cluster_key(),
       bytes = deps_.options.copy_piece_bytes] { piece->status = Read(store, key, bytes, piece.get()); });
  reading_ = read->get_future();
  if (deps_.options.copy_thread && thread_ == nullptr) thread_ = std::make_unique<WorkerPool>("copies", 1, 1);
  const auto read_politely = [read] {
    setpriority(PRIO_PROCESS, static_cast<id_t>(gettid()), 5);  // clients come first where cores are few
    (*read)();
  };
  if (thread_ == nullptr || !thread_->TrySubmit(read_politely)) (*read)();
  AwaitReading(piece);
}

Status CopySender::Read(const MetaStore& store, const std::string& cluster_key, size_t max_bytes,
                        Piece* piece) {
  const uint64_t history = piece->targets.front().header.history();
  CAIRN_ASSIGN_OR_RETURN(const PieceContent content,
                         ReadPiece(*store.Snapshot(), history, piece->from, max_bytes));
  CAIRN_ASSIGN_OR_RETURN(const std::string compressed, CompressChanges(content.changes));
  piece->next = content.next;
  for (Target& target : piece->targets) {
    proto::CopyPieceHeader& header = target.header;
    header.MergeFrom(content.header);
    if (header.whole() && header.checkpoint_bytes() == 0)
      header.set_checkpoint_bytes(target.offset + compressed.size());
    target.label = header.SerializeAsString();
    CAIRN_ASSIGN_OR_RETURN(target.piece, SealPiece(header, target.label, compressed, cluster_key));
  }
  return Status::Ok();
}

void CopySender::AwaitReading(const std::shared_ptr<Piece>& piece) {
  if (reading_.wait_for(std::chrono::seconds(0)) != std::future_status::ready) {
    deps_.timers.At(deps_.time.now() + kReadingPollNanos, [this, piece] { AwaitReading(piece); });
    return;
  }
  reading_.get();
  // Later batches may share the snapshot's log index, so the next one must be durable.
  const bool durable = deps_.pipeline.durable_index() > piece->targets.front().header.log_index();
  if (durable || !piece->status.ok()) return Append(piece);
  const uint64_t later = deps_.pipeline.NextIndex();
  if (!deps_.options.rules.Hold(ServiceRule::kCopiesAreDurable)) return Append(piece);
  deps_.pipeline.WhenDurable(later, [this, piece] { Append(piece); });
}

void CopySender::Append(const std::shared_ptr<Piece>& piece) {
  // The journal may have been trimmed under the reader, and the key may have changed.
  const bool outdated = (piece->from.journal_from < table_.history.journal_from() &&
                         deps_.options.rules.Hold(ServiceRule::kCopiesCatchUp)) ||
                        piece->targets.front().header.key_id() != CopyKeyId(deps_.access.cluster_key()) ||
                        piece->status.code() == StatusCode::kTrimmed;
  for (Target& target : piece->targets) {
    table_.hosts[target.server].busy = false;
    if (outdated || !Works(target.server)) continue;
    if (!piece->status.ok()) {
      NoteFailure(target.server, piece->status.WithContext("the master cannot read its store"));
      continue;
    }
    proto::MetadataCopyCommand command;
    command.set_kind(proto::MetadataCopyCommand::APPEND);
    command.set_copy(target.copy);
    command.set_offset(target.offset);
    command.set_label(target.label);
    command.set_piece(target.piece);
    ++piece->unanswered;
    Send(target.server, std::move(command), [this, piece, &target](const CommandOutcome& outcome) {
      outcome.status.ok() ? NoteAppended(*piece, target) : NoteRefused(target, outcome);
      if (--piece->unanswered == 0) Feed();
    });
  }
}

void CopySender::NoteRefused(const Target& target, const CommandOutcome& outcome) {
  NoteFailure(target.server, outcome.status);
  CopyHost& host = table_.hosts[target.server];
  if (!outcome.answered || host.copies[target.copy].complete()) return;
  // A part is of no use, and may be what fills the disk.
  host.next_copy_ns = deps_.time.now() + static_cast<int64_t>(target.offset) * kPausePerLostByteNanos;
  if (host.copies.size() > 1) host.next_copy_ns += kLongestCopyPauseNanos;  // each failure delays the other
  Remove(target.server, target.copy);
}

void CopySender::NoteAppended(const Piece& piece, const Target& target) {
  CopyHost& host = table_.hosts[target.server];
  KnownCopy& copy = host.copies[target.copy];
  copy.bytes = target.offset + kCopyFrameBytes + target.piece.size();
  copy.label = target.label;
  copy.header = target.header;
  copy.position = piece.next;
  if (target.offset == 0) host.next_listing_ns = 0;  // which disk it went to
  if (!copy.header.whole()) return;
  copy.whole_log_index = copy.header.log_index();
  copy.current_unix_seconds = copy.header.unix_seconds();
  copy.read_ns = piece.read_ns;
  host.pause_ns = 0;
  if (!copy.leaving) host.problem.clear();
}

}  // namespace cairn::master
