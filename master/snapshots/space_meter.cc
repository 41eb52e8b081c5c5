#include "master/snapshots/space_meter.h"

#include <fmt/format.h>

#include <algorithm>
#include <vector>

#include "master/log/commit_pipeline.h"
#include "master/log/space_guard.h"
#include "master/runtime/options.h"
#include "master/runtime/round_clock.h"
#include "master/servers/commander.h"
#include "master/servers/server_registry.h"
#include "master/snapshots/snapshot_op.h"
#include "master/state/chunk_queries.h"
#include "master/state/chunks/chunk_families.h"
#include "master/state/chunks/chunk_refs.h"
#include "master/state/snapshots/snapshot_quota.h"
#include "master/state/snapshots/snapshots.h"
#include "master/state/tenants/volumes.h"

namespace cairn::master {
namespace {

constexpr int64_t kSpaceSurveyNanos = 10 * kNanosPerSecond;
constexpr int64_t kRestPerCount = 20;  // in multiples of its duration
constexpr size_t kMaxSharingCalls = 2;
constexpr size_t kMaxRoomQuestions = 4096;

struct FamilyMember {
  ChunkId chunk;
  proto::ChunkRecord record;
  HistoryCount::Holding holding;
};

// Takes out those on the server that has the most. Without such a server, all of them.
std::vector<FamilyMember> TakeLargestPart(const ServerRegistry& servers, std::vector<FamilyMember>* members,
                                          ServerId* server) {
  std::map<uint32_t, size_t> carried = {{0, 0}};
  for (const FamilyMember& member : *members) {
    for (const uint32_t carrier : member.record.carriers())
      carried[carrier] += servers.IsUp(ServerId(carrier)) ? 1 : 0;
  }
  *server =
      ServerId(std::ranges::max_element(carried, {}, [](const auto& each) { return each.second; })->first);
  std::vector<FamilyMember> part;
  for (FamilyMember& member : std::exchange(*members, {}))
    (!*server || std::ranges::contains(member.record.carriers(), server->value()) ? part : *members)
        .push_back(std::move(member));
  return part;
}

void CountInFull(const std::vector<FamilyMember>& members, SnapshotSpace* space) {
  for (const FamilyMember& member : members) {
    if (member.holding.counts) space->bytes += AllocatedBytes(member.record);
    space->unique_bytes[member.holding.only_by] += AllocatedBytes(member.record);
  }
}

}  // namespace

struct SpaceMeter::Count {
  HistoryCount history;
  int64_t began_ns = 0;
  uint64_t log_index = 0;
  size_t calls = 0;  // without an answer yet
  bool exact = true;
};

SpaceMeter::SpaceMeter(const SnapshotDeps& deps, const SharingDeps& sharing)
    : deps_(deps), sharing_(sharing), slices_(deps.time.clock(), sharing.timers, [this] { return Step(); }) {}

SpaceMeter::~SpaceMeter() = default;

void SpaceMeter::Tick() {
  const int64_t now_ns = deps_.time.now();
  if (!running_.empty()) slices_.Run();
  if (now_ns < next_survey_ns_ || deps_.sessions.InGrace(now_ns)) return;
  const bool first =
      std::exchange(next_survey_ns_, now_ns + kSpaceSurveyNanos) == 0;  // servers are still registering
  std::erase_if(finished_, [this](const auto& each) { return NewestSnapshot(deps_.meta, each.first) == 0; });
  if (first || !AnyVolumeHasSnapshots(deps_.meta)) return;
  std::vector<proto::VolumeRecord> volumes = AllVolumes(deps_.meta);
  volumes.emplace_back();
  for (const proto::VolumeRecord& volume : volumes) {
    if (const auto last = finished_.find(volume.id()); last != finished_.end()) {
      const bool current = last->second.exact && last->second.log_index == deps_.pipeline.log_index();
      if (current || now_ns - last->second.began_ns < kRestPerCount * last->second.took_ns) continue;
    }
    if (NewestSnapshot(deps_.meta, volume.id()) != 0) Start(volume.id());
  }
}

const SnapshotSpace* SpaceMeter::Measure(uint64_t volume, int64_t asked_ns) {
  const auto recent = [&] {
    const auto last = finished_.find(volume);
    if (last == finished_.end()) return false;
    const bool costly = last->second.exact && last->second.took_ns > kNanosPerSecond;
    return last->second.began_ns + (costly ? 10 * last->second.took_ns : 0) >= asked_ns;
  };
  if (!recent()) {
    Start(volume);
    slices_.Run();
  }
  return recent() ? Latest(volume) : nullptr;
}

const SnapshotSpace* SpaceMeter::Latest(uint64_t volume) const {
  const auto last = finished_.find(volume);
  return last == finished_.end() ? nullptr : &last->second.space;
}

Result<bool> SpaceMeter::HasRoom(uint64_t volume, const std::string& guid, Asker asker) {
  const SnapshotQuota quota = SnapshotQuotaOf(deps_.meta, volume);
  if (quota.bytes == 0 || (asker == Asker::kAdministrator && !quota.chosen) ||
      NewestSnapshot(deps_.meta, volume) == 0)
    return true;
  if (asked_ns_.size() >= kMaxRoomQuestions) asked_ns_.clear();
  const int64_t asked_ns = asked_ns_.try_emplace(guid, deps_.time.now()).first->second;
  const SnapshotSpace* space = Measure(volume, asked_ns);
  if (space == nullptr) return false;
  if (space->bytes >= quota.bytes && finished_.at(volume).began_ns < asked_ns) {
    Start(volume);  // snapshots may have been removed since
    return false;
  }
  asked_ns_.erase(guid);
  if (space->bytes < quota.bytes) return true;
  if (std::ranges::count(SnapshotsOf(deps_.meta, volume), proto::SNAPSHOT_REMOVING,
                         &proto::SnapshotRecord::state) != 0)
    return false;
  return Status(StatusCode::kQuotaExceeded,
                fmt::format("the snapshots of {} hold {} bytes, and may hold {}: remove some, or have the "
                            "limit raised with `cairn volume set --snapshot-quota`",
                            VolumePathOf(deps_.meta, volume), space->bytes, quota.bytes));
}

void SpaceMeter::Start(uint64_t volume) {
  if (running_.contains(volume)) return;
  running_[volume] = std::make_shared<Count>(
      Count{HistoryCount(deps_.meta, volume), deps_.time.now(), deps_.pipeline.log_index()});
}

bool SpaceMeter::Step() {
  for (size_t tried = 0; tried < running_.size(); ++tried) {
    auto next = running_.upper_bound(last_volume_);
    if (next == running_.end()) next = running_.begin();
    last_volume_ = next->first;
    Count& count = *next->second;
    if (count.history.Step()) return true;
    std::set<uint64_t>& families = count.history.families();
    if (count.calls >= (families.empty() ? 1 : kMaxSharingCalls)) continue;
    if (families.empty()) {
      Finish(last_volume_, count);
      running_.erase(next);
    } else {
      MeasureFamily(next->second, families.extract(families.begin()).value());
    }
    return true;
  }
  return false;
}

void SpaceMeter::MeasureFamily(const std::shared_ptr<Count>& count, uint64_t family) {
  std::vector<FamilyMember> members;
  for (const ChunkId chunk : ChunksOfFamily(deps_.meta, family)) {
    const auto record = LoadChunk(deps_.meta, chunk);
    if (record && !IsReleased(deps_.meta, chunk))
      members.push_back({chunk, *record, count->history.HoldingOf(chunk, *record)});
  }
  while (!members.empty()) {
    ServerId server;
    const std::vector<FamilyMember> part = TakeLargestPart(sharing_.servers, &members, &server);
    const auto take = [this, count, family, part](const CommandOutcome& outcome) {
      --count->calls;
      sharing_.timers.At(deps_.time.now(), [this] { slices_.Run(); });
      SnapshotSpace& space = count->history.space();
      const proto::Sharing& sharing = outcome.sharing;
      if (!outcome.status.ok() || sharing.added_bytes_size() != std::ssize(part) ||
          sharing.sole_bytes_size() != std::ssize(part)) {
        count->exact = false;
        return CountInFull(part, &space);
      }
      space.bytes += sharing.not_live_bytes();
      for (int i = 0; i < std::ssize(part); ++i) {
        space.unique_bytes[part[i].holding.only_by] += sharing.sole_bytes(i);
        if (deps_.space.MutationsAllowed().ok())
          deps_.pipeline.Write(
              [&](MetaTxn* txn) { NoteStoredBytes(txn, family, part[i].chunk, sharing.added_bytes(i)); });
      }
    };
    ++count->calls;
    if (!server) return take({});
    proto::ChunkCommand command;
    command.set_chunk(part.front().chunk.value());
    for (const FamilyMember& member : part) {
      proto::SharingCommand::Member* asked = command.mutable_sharing()->add_members();
      asked->set_chunk(member.chunk.value());
      asked->set_live(!member.holding.counts);
    }
    sharing_.commander.Send(server, std::move(command),
                            deps_.time.now() + sharing_.options.command_timeout_ms * kNanosPerMilli, take);
  }
}

void SpaceMeter::Finish(uint64_t volume, Count& count) {
  const uint64_t bytes = count.history.space().bytes;
  finished_[volume] = {std::move(count.history.space()), count.began_ns, deps_.time.now() - count.began_ns,
                       count.log_index, count.exact};
  if (NewestSnapshot(deps_.meta, volume) != 0 && deps_.space.MutationsAllowed().ok())
    deps_.pipeline.Write([&](MetaTxn* txn) { SaveSnapshotBytes(txn, volume, bytes); });
}

}  // namespace cairn::master
