#include "master/sessions/volume_gate.h"

#include <algorithm>
#include <utility>

#include "common/escape.h"
#include "master/runtime/round_clock.h"
#include "master/runtime/scheduler.h"
#include "master/sessions/lease_broker.h"
#include "master/sessions/session_registry.h"
#include "master/sessions/session_sender.h"
#include "master/state/queries.h"
#include "master/state/records.h"

namespace cairn::master {
namespace {

constexpr int kLeasesPerGateStep = 512;
constexpr int64_t kGatePollNanos = 2 * kNanosPerMilli;

}  // namespace

void VolumeGate::BarWriters(uint64_t volume) { volumes_[volume].writers_barred = true; }

void VolumeGate::AdmitWriters(uint64_t volume) {
  volumes_[volume].writers_barred = false;
  WakeHeld();
}

bool VolumeGate::Close(uint64_t volume, OperationId operation) {
  Volume& state = volumes_[volume];
  if (state.stage == Stage::kClosed) return true;
  if (deps_.sessions.InGrace(deps_.time.now())) {  // read leases are not known yet
    state.stage = Stage::kWanted;
    deps_.scheduler.WaitForGrace(operation);
    return false;
  }
  if (std::exchange(state.stage, Stage::kRecalling) != Stage::kRecalling) {
    for (const auto& [id, session] : deps_.sessions.all()) state.unvisited.push_back(id);
    state.unchecked = WrittenFiles(volume);
  }
  RecallSome(volume, state);
  while (!state.recalled.empty() && deps_.leases.Holders(state.recalled.back()).empty())
    state.recalled.pop_back();
  if (state.unvisited.empty() && state.unchecked.empty() && state.recalled.empty()) {
    state.unchecked = WrittenFiles(volume);
    if (state.unchecked.empty()) {
      state.stage = Stage::kClosed;
      return true;
    }
  }
  if (state.wake_ns <= deps_.time.now() || state.closer != operation) {
    state.closer = operation;
    state.wake_ns = deps_.time.clock().NowNanos() + kGatePollNanos;
    deps_.scheduler.WakeAt(state.wake_ns, operation);
  }
  return false;
}

void VolumeGate::RecallSome(uint64_t volume, Volume& state) {
  while (state.unchecked.empty() && !state.unvisited.empty()) {
    state.unchecked = deps_.leases.ReadLeases(state.unvisited.back());
    state.unvisited.pop_back();
  }
  for (int i = 0; i < kLeasesPerGateStep && !state.unchecked.empty(); ++i) {
    const InodeId inode = state.unchecked.back();
    state.unchecked.pop_back();
    if (!IsIn(volume, inode)) continue;
    deps_.broker.SendRecalls(
        deps_.leases.RecallOthers(inode, SessionId{}, LeaseMode::kNone, false, deps_.time.now()));
    state.recalled.push_back(inode);
  }
}

void VolumeGate::KeepClosed(uint64_t volume) { volumes_[volume].stage = Stage::kClosed; }

void VolumeGate::Open(uint64_t volume) {
  Volume& state = volumes_[volume];
  state = {.writers_barred = state.writers_barred};
  WakeHeld();
}

bool VolumeGate::IsClosing(uint64_t volume) const {
  const auto found = volumes_.find(volume);
  return found != volumes_.end() && found->second.stage != Stage::kOpen;
}

std::string VolumeGate::Obstacle(uint64_t volume) const {
  if (deps_.sessions.InGrace(deps_.time.now())) return "clients are reconnecting to the master";
  const auto found = volumes_.find(volume);
  if (found != volumes_.end() && !found->second.recalled.empty())
    return DescribeHolder(found->second.recalled.back());
  const std::vector<InodeId> written = WrittenFiles(volume);
  return written.empty() ? "leases are being recalled" : DescribeHolder(written.front());
}

bool VolumeGate::Holds(InodeId inode, LeaseMode gains) const {
  if (volumes_.empty() || !inode) return false;
  const auto record = LoadInode(deps_.meta, inode);
  const auto found = record.ok() ? volumes_.find(record->volume()) : volumes_.end();
  if (found == volumes_.end()) return false;
  const Volume& state = found->second;
  if (state.stage == Stage::kClosed) return true;
  // Other requests still pass: a client may need their answers before it can return a lease.
  if (state.stage == Stage::kRecalling) return gains != LeaseMode::kNone;
  return state.writers_barred && gains == LeaseMode::kWrite;
}

bool VolumeGate::Admit(InodeId inode, LeaseMode gains, OperationId operation) {
  if (!Holds(inode, gains)) return true;
  const Operation* asking = deps_.scheduler.FindOperation<Operation>(operation);
  if (asking != nullptr && asking->session && deps_.leases.Writer(inode) == asking->session) return true;
  held_.insert(operation);
  return false;
}

void VolumeGate::Tick() {
  std::set<SessionId> waiting;
  std::erase_if(held_, [&](OperationId id) {
    const Operation* operation = deps_.scheduler.FindOperation<Operation>(id);
    if (operation != nullptr && operation->session) waiting.insert(operation->session);
    return operation == nullptr;
  });
  for (const SessionId session : waiting) {
    proto::MasterMessage message;
    message.mutable_notice()->set_recall_advancing(true);
    deps_.to_sessions.Send(session, std::move(message));
  }
}

std::vector<InodeId> VolumeGate::WrittenFiles(uint64_t volume) const {
  std::vector<InodeId> files = deps_.leases.WrittenInodes();
  const std::vector<InodeId> recovering = deps_.recovering();
  files.insert(files.end(), recovering.begin(), recovering.end());
  std::erase_if(files, [&](InodeId file) { return !IsIn(volume, file); });
  std::ranges::sort(files);
  return files;
}

std::string VolumeGate::DescribeHolder(InodeId inode) const {
  const std::string path = EscapeLine(PathOf(deps_.meta, inode));
  if (const auto file = LoadInode(deps_.meta, inode); file.ok() && file->has_cut())
    return path + (file->cut().deleted() ? " is being deleted" : " is being truncated");
  for (const HeldLease& lease : deps_.leases.Holders(inode)) {
    const Session* session = deps_.sessions.Find(lease.session);
    if (session == nullptr) continue;
    return "session " + ToString(session->id) + " (" + EscapeLine(session->client_name) + ") " +
           (lease.mode == LeaseMode::kWrite ? "has not finished writing " : "still caches ") + path;
  }
  return path + " lost its writer and is being recovered";
}

bool VolumeGate::IsIn(uint64_t volume, InodeId inode) const {
  const auto record = LoadInode(deps_.meta, inode);
  return record.ok() && record->volume() == volume;
}

void VolumeGate::WakeHeld() {
  std::erase_if(volumes_, [](const auto& entry) {
    return !entry.second.writers_barred && entry.second.stage == Stage::kOpen;
  });
  for (const OperationId id : std::exchange(held_, {})) deps_.scheduler.Wake(id);
}

}  // namespace cairn::master
