#include "master/copies/copy_keeper.h"

#include <algorithm>

#include "master/copies/change_journal.h"
#include "master/log/commit_pipeline.h"
#include "master/recovery/restore_report.h"
#include "master/runtime/options.h"
#include "master/servers/server_registry.h"
#include "master/store/feature_level.h"

namespace cairn::master {
namespace {

constexpr int64_t kLongestHolderAbsenceMs = 600'000;
constexpr int64_t kHolderAbsenceInGraces = 20;
// Commands; at most about 2 GB. A copy that is further behind begins again.
constexpr uint64_t kLongestJournal = 8'000'000;
constexpr int64_t kEarlierKeptSeconds = int64_t{24} * 3600;
// Per server, of the oldest and of the newest. After several restores in a row, those are the copies of the
// original, and those whose last changes the latest restores may have lost.
constexpr int kEarlierKeptAtEachEnd = 2;

uint64_t NewCopyId() { return Uuid::Random().low | 1; }

bool HasSettledCopy(const CopyHost& host) {
  return std::ranges::any_of(host.copies,
                             [](const auto& one) { return one.second.usable() && !one.second.leaving; });
}

bool IsSuperseded(const CopyHost& host, const KnownCopy& copy) {
  const auto rank = [](const KnownCopy& one) {
    return std::tuple(one.leaving, one.bytes - one.header.checkpoint_bytes(), one.header.copy());
  };
  return std::ranges::any_of(host.copies, [&](const auto& one) {
    const KnownCopy& other = one.second;
    if (&other == &copy || !other.usable() || !other.header.whole()) return false;
    return !copy.following() || rank(other) < rank(copy);
  });
}

}  // namespace

CopyKeeper::CopyKeeper(const CopySender::Deps& deps, const RestoreReport& restore_report)
    : deps_(deps),
      restore_report_(restore_report),
      trimming_(deps.time.clock(), deps.timers, [this] { return TrimStep(); }) {}

void CopyKeeper::Start() {
  table_.history = LoadCopyHistory(deps_.pipeline.reader());
  table_.newest_change = deps_.pipeline.log_index();
  started_ns_ = deps_.time.now();
  next_number_ = static_cast<uint64_t>(deps_.time.wall());  // unlike those of earlier terms
}

void CopyKeeper::BeforeAppend() {
  if (table_.history.history() == 0) return;
  const uint64_t log_index = deps_.pipeline.log_index();
  deps_.pipeline.Write([&](MetaTxn* batch) {
    if (NoteChanges(batch, log_index, next_number_++)) table_.newest_change = log_index;
  });
}

bool CopyKeeper::Wanted() const {
  return deps_.options.metadata_copies != 0 && FeatureLevel(deps_.pipeline.reader()) >= kCopiesFeatureLevel;
}

void CopyKeeper::SaveHistory() {
  deps_.pipeline.Write([this](MetaTxn* txn) { SaveCopyHistory(txn, table_.history); });
}

void CopyKeeper::SwitchHistory() {
  table_.history.set_history(Wanted() ? NewCopyId() : 0);
  table_.history.set_began_unix_seconds(deps_.time.wall() / kNanosPerSecond);
  table_.history.clear_holders();
  SaveHistory();
}

void CopyKeeper::Tick() {
  if (Wanted() != (table_.history.history() != 0)) return SwitchHistory();  // committed by the next tick
  if (table_.history.began_unix_seconds() == 0 && table_.history.restored_history() == 0) return;  // never on
  for (const auto& [id, server] : deps_.servers.all()) Watch(server);
  ChooseServers();
  for (const auto& [id, server] : deps_.servers.all()) {
    const CopyHost& host = table_.hosts[id];
    // Nothing may precede the reply to its registration.
    const bool greeted = server.up && (server.reported || server.heard_ns != server.registered_ns);
    if (host.busy || !greeted || deps_.time.now() < host.retry_ns) continue;
    if (host.listed_for_ns != server.registered_ns || deps_.time.now() >= host.next_listing_ns) {
      sender_.List(id);
      continue;
    }
    RemoveOneIfUnneeded(server);
    if (IsHolder(id)) BeginCopyIfNeeded(id);
  }
  sender_.Feed();
  const uint64_t log_index = deps_.pipeline.committed_index();
  trim_below_ = std::max(OldestNeededChange(), log_index - std::min(log_index, kLongestJournal));
  trimming_.Run();
}

void CopyKeeper::Watch(const ServerInfo& server) {
  const auto [entry, first] = table_.hosts.try_emplace(server.id);
  CopyHost& host = entry->second;
  if (server.mode == proto::SERVER_REMOVED && !host.busy) host = {};
  if (first || (server.up && host.problem.empty())) host.worked_ns = deps_.time.now();
  for (auto& [id, copy] : host.copies) {
    sender_.Classify(&copy);
    if (table_.IsCurrent(copy)) copy.current_unix_seconds = deps_.time.wall() / kNanosPerSecond;
  }
  // One that was replaced gets no piece by which it could show that it works again.
  if (!IsHolder(server.id) && deps_.time.now() > host.retry_ns + kLongestHolderAbsenceMs * kNanosPerMilli)
    host.problem.clear();
}

bool CopyKeeper::IsHolder(ServerId server) const {
  return std::ranges::count(table_.history.holders(), server.value()) != 0;
}

bool CopyKeeper::IsAwaited(ServerId server) const {
  const int64_t patience_ms =
      std::min(kLongestHolderAbsenceMs, kHolderAbsenceInGraces * deps_.options.repair_grace_ms);
  return IsHolder(server) &&
         deps_.time.now() - table_.hosts.at(server).worked_ns < patience_ms * kNanosPerMilli;
}

void CopyKeeper::ChooseServers() {
  using Has = HolderCandidate::Has;
  const auto fit = [this](ServerId id) { return sender_.Works(id) && table_.hosts[id].problem.empty(); };
  // Without any copy that follows, nobody is waited for. One that is up will be listed in a moment.
  const bool covered = std::ranges::any_of(table_.hosts, [&](const auto& one) {
    const CopyHost& host = one.second;
    return (fit(one.first) && HasSettledCopy(host)) ||
           (IsHolder(one.first) && deps_.servers.IsUp(one.first) && !host.listed_for_ns &&
            host.problem.empty());
  });
  std::vector<HolderCandidate> candidates;
  std::vector<HolderCandidate> unfit;
  for (const auto& [id, server] : deps_.servers.all()) {
    if (server.mode != proto::SERVER_IN_SERVICE) continue;
    const CopyHost& host = table_.hosts[id];
    HolderCandidate candidate{id, server.zone, server.rack, server.host_id};
    if (IsHolder(id)) candidate.has = HasSettledCopy(host) || !host.listed_for_ns ? Has::kCopy : Has::kPart;
    const bool awaited = covered && IsAwaited(id) && (candidate.has == Has::kCopy || host.problem.empty());
    if (fit(id) || awaited) {
      candidates.push_back(candidate);
    } else if (server.up || IsHolder(id)) {
      unfit.push_back(candidate);
    }
  }
  const size_t count = Wanted() ? deps_.options.metadata_copies : 0;
  std::vector<ServerId> holders = ChooseHolders(std::move(candidates), count);
  // If there is nobody else, these are tried again and again.
  for (const ServerId id : ChooseHolders(std::move(unfit), count - holders.size())) holders.push_back(id);
  std::ranges::sort(holders);
  if (std::ranges::equal(holders, table_.history.holders(), {}, &ServerId::value)) return;
  table_.history.clear_holders();
  for (const ServerId id : holders) table_.history.add_holders(id.value());
  SaveHistory();
  for (auto& [id, host] : table_.hosts) host.next_listing_ns = 0;  // which tells them the places
}

bool CopyKeeper::HoldersReady() const {
  if (table_.history.holders().empty()) return !Wanted();
  return std::ranges::all_of(table_.history.holders(), [this](uint32_t holder) {
    return HasSettledCopy(table_.hosts.at(ServerId(holder)));
  });
}

void CopyKeeper::BeginCopyIfNeeded(ServerId server) {
  CopyHost& host = table_.hosts[server];
  const auto serves = [this](const auto& one) {
    const KnownCopy& copy = one.second;
    const uint64_t checkpoint = copy.header.checkpoint_bytes();
    // It is written anew when its changes outgrow its checkpoint.
    const uint64_t longest = checkpoint + std::max<uint64_t>(checkpoint, deps_.options.copy_piece_bytes);
    return copy.following() && (!copy.complete() || (!copy.leaving && copy.bytes <= longest));
  };
  if (deps_.time.now() < host.next_copy_ns || std::ranges::any_of(host.copies, serves)) return;
  host.copies[NewCopyId()].position = {deps_.pipeline.committed_index(), CopyPosition::Key()};
}

void CopyKeeper::RemoveOneIfUnneeded(const ServerInfo& server) {
  const CopyHost& host = table_.hosts[server.id];
  const int64_t now_seconds = deps_.time.wall() / kNanosPerSecond;
  const bool all_wanted = static_cast<size_t>(table_.history.holders_size()) >= deps_.options.metadata_copies;
  for (const auto& [id, copy] : host.copies) {
    int older = 0;
    int newer = 0;
    for (const auto& [other_id, other] : host.copies) {
      if (other.kind != CopyKind::kEarlier || !other.complete()) continue;
      older += other.header.epochs_below() < copy.header.epochs_below() ? 1 : 0;
      newer += other.header.epochs_below() > copy.header.epochs_below() ? 1 : 0;
    }
    const int64_t since = std::max(table_.history.began_unix_seconds(), copy.header.unix_seconds());
    const bool recent = restore_report_.active() || now_seconds - since < kEarlierKeptSeconds;
    const CopyFacts facts{
        .kind = copy.kind,
        .complete = copy.complete(),
        .on_holder = IsHolder(server.id),
        .superseded = IsSuperseded(host, copy),
        .holders_ready = HoldersReady(),
        .all_wanted = all_wanted || server.mode != proto::SERVER_IN_SERVICE,
        .keep_earlier = Wanted() && recent && std::min(older, newer) < kEarlierKeptAtEachEnd};
    if (MayRemoveCopy(facts)) return sender_.Remove(server.id, id);
  }
}

uint64_t CopyKeeper::OldestNeededChange() const {
  uint64_t oldest = deps_.pipeline.committed_index();
  for (const auto& [server, host] : table_.hosts) {
    const bool awaited = IsAwaited(server);
    if (awaited && !host.listed_for_ns) return 0;
    if (!awaited && !sender_.Works(server)) continue;
    for (const auto& [id, copy] : host.copies) {
      if (copy.following()) oldest = std::min(oldest, copy.position.journal_from);
    }
  }
  return oldest;
}

bool CopyKeeper::TrimStep() {
  const uint64_t from = table_.history.journal_from();
  if (from >= trim_below_ || from > table_.newest_change) return false;
  deps_.pipeline.Write(
      [&](MetaTxn* txn) { table_.history.set_journal_from(TrimJournal(txn, from, trim_below_)); });
  SaveHistory();
  return table_.history.journal_from() < trim_below_;
}

bool CopyKeeper::Lacks(uint64_t log_index) const {
  return std::ranges::any_of(table_.history.holders(), [&](uint32_t holder) {
    const auto host = table_.hosts.find(ServerId(holder));
    if (!deps_.servers.IsUp(ServerId(holder))) return false;
    if (host == table_.hosts.end()) return true;
    if (!host->second.problem.empty()) return false;
    return !host->second.listed_for_ns || std::ranges::any_of(host->second.copies, [&](const auto& one) {
      const KnownCopy& copy = one.second;
      return copy.usable() && copy.whole_log_index < log_index && !table_.IsCurrent(copy);
    });
  });
}

bool CopyKeeper::AwaitsSuccessor(ServerId server) const {
  if (IsHolder(server)) return true;  // until the next tick
  const auto host = table_.hosts.find(server);
  if (host == table_.hosts.end() || !HasSettledCopy(host->second)) return false;
  return std::ranges::any_of(table_.history.holders(), [this](uint32_t holder) {
    const CopyHost& next = table_.hosts.at(ServerId(holder));
    return deps_.servers.IsUp(ServerId(holder)) && next.problem.empty() && !HasSettledCopy(next);
  });
}

bool CopyKeeper::AwaitsSuccessor(ServerId server, const std::string& disk) const {
  const auto host = table_.hosts.find(server);
  if (host == table_.hosts.end() || !IsHolder(server) || !host->second.problem.empty()) return false;
  if (!host->second.listed_for_ns) return true;
  bool here = false;
  for (const auto& [id, copy] : host->second.copies) {
    if (copy.usable() && copy.disk != disk) return false;
    here = here || copy.usable();
  }
  return here;
}

}  // namespace cairn::master
