#include "master/sessions/session_volumes.h"

#include "common/features.h"
#include "master/log/commit_pipeline.h"
#include "master/runtime/round_clock.h"
#include "master/runtime/scheduler.h"
#include "master/sessions/session_registry.h"
#include "master/state/keys.h"
#include "master/state/queries.h"
#include "master/state/records.h"
#include "master/store/feature_level.h"

namespace cairn::master {

void SessionVolumes::Start() {
  for (const SessionEntry& entry : AllSessions(deps_.pipeline.reader())) {
    Session& session = *deps_.sessions.Find(entry.session);
    if (entry.record.volumes_known() && deps_.log.tail_may_be_missing()) {
      Store(session);  // the list may have lost its end
    } else if (entry.record.volumes_known()) {
      session.volumes.emplace(entry.record.volumes().begin(), entry.record.volumes().end());
    }
    if (!session.missing) continue;
    if (!session.volumes) awaited_everywhere_.insert(session.id);
    for (const uint64_t volume : session.volumes.value_or(std::set<uint64_t>()))
      awaited_[volume].insert(session.id);
  }
}

void SessionVolumes::OnOpened(Session& session) {
  // An older master would keep the list without adding to it.
  if (FeatureLevel(deps_.pipeline.reader()) < kSharingFeatureLevel) return;
  session.volumes.emplace();
  Store(session);
}

void SessionVolumes::OnReturned(const Session& session) {
  bool opened = awaited_everywhere_.erase(session.id) != 0 && awaited_everywhere_.empty();
  for (const uint64_t volume : session.volumes.value_or(std::set<uint64_t>())) {
    const auto users = awaited_.find(volume);
    if (users == awaited_.end() || users->second.erase(session.id) == 0 || !users->second.empty()) continue;
    awaited_.erase(users);
    opened = true;
  }
  if (opened) deps_.scheduler.WakeGraceWaiters();
}

bool SessionVolumes::NoteUse(Session& session, InodeId inode) {
  constexpr size_t kMaxListed = 64;
  if (!session.volumes || !deps_.has_volumes() || !deps_.rules.Hold(ServiceRule::kVolumeUseIsRecorded))
    return false;
  const auto record = InodeRecordOf(deps_.meta, inode);
  if (!record || record->volume() == 0 || !session.volumes->insert(record->volume()).second) return false;
  if (session.volumes->size() > kMaxListed) session.volumes.reset();
  Store(session);
  return true;
}

bool SessionVolumes::InGrace(InodeId inode) const {
  if (!deps_.sessions.InGrace(deps_.time.now())) return false;
  const auto record = InodeRecordOf(deps_.meta, inode);
  return !record || record->volume() == 0 || !awaited_everywhere_.empty() ||
         awaited_.contains(record->volume());
}

void SessionVolumes::Store(const Session& session) {
  const std::string key = keys::Session(session.id);
  auto record = Load<proto::SessionRecord>(deps_.pipeline.reader(), Family::kSessions, key);
  if (!record) return;
  record->set_volumes_known(session.volumes.has_value());
  record->clear_volumes();
  if (session.volumes) record->mutable_volumes()->Add(session.volumes->begin(), session.volumes->end());
  deps_.pipeline.Put(Family::kSessions, key, record->SerializeAsString());
}

}  // namespace cairn::master
