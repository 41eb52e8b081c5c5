#include "master/admin/admin_volumes.h"

#include <memory>
#include <string>

#include "master/access/access_records.h"
#include "master/log/commit_pipeline.h"
#include "master/log/event_log.h"
#include "master/log/id_allocator.h"
#include "master/log/space_guard.h"
#include "master/requests/volume_limits.h"
#include "master/runtime/conversions.h"
#include "master/runtime/round_clock.h"
#include "master/runtime/scheduler.h"
#include "master/servers/cold_placement.h"
#include "master/servers/policy_fit.h"
#include "master/sessions/lease_broker.h"
#include "master/sessions/lease_table.h"
#include "master/state/chunk_queries.h"
#include "master/state/chunks/clones.h"
#include "master/state/queries.h"
#include "master/state/records.h"
#include "master/state/snapshots/snapshot_quota.h"
#include "master/state/tenants/quotas.h"
#include "master/state/tenants/volumes.h"
#include "master/state/trash.h"

namespace cairn::master {
namespace {

constexpr size_t kOrphansPerStep = 256;
constexpr size_t kGranteesNamed = 10;
constexpr int64_t kReclaimPatienceNanos = 2 * kNanosPerSecond;

proto::VolumeInfo DescribeVolume(const VolumeAdmin::Deps& deps, const proto::VolumeRecord& volume) {
  const InodeId root(volume.id());
  proto::VolumeInfo info;
  info.set_id(volume.id());
  info.set_name(volume.name());
  info.set_requests_per_second(volume.requests_per_second());
  info.set_no_write_behind(volume.no_write_behind());
  info.set_bytes_per_second(volume.bytes_per_second());
  const proto::QuotaInfo quota = QuotaOf(deps.meta, root);
  info.set_used_bytes(quota.used_bytes());
  info.set_used_inodes(quota.used_inodes());
  info.set_quota_bytes(quota.limits().bytes());
  info.set_quota_inodes(quota.limits().inodes());
  info.set_snapshot_bytes(LoadSnapshotBytes(deps.meta, root.value()));
  info.set_snapshot_quota_bytes(SnapshotQuotaOf(deps.meta, root.value()).bytes);
  if (const auto policy = EffectivePolicy(deps.meta, root); policy.ok()) {
    info.set_replicas(policy->replicas());
    info.set_write_quorum(policy->write_quorum());
    *info.mutable_servers() = policy->servers();
  }
  if (const auto record = LoadInode(deps.meta, root); record.ok()) {
    info.set_uid(record->uid());
    info.set_gid(record->gid());
  }
  deps.limits.AddCounters(&info);
  return info;
}

std::string VolumeSettingsText(const proto::VolumeSettings& settings) {
  std::string text;
  const auto add = [&](bool given, const char* name, uint64_t value) {
    if (given) text += std::string(" ") + name + "=" + std::to_string(value);
  };
  add(settings.has_quota_bytes(), "quota_bytes", settings.quota_bytes());
  add(settings.has_quota_inodes(), "quota_inodes", settings.quota_inodes());
  add(settings.has_replicas(), "replicas", settings.replicas());
  add(settings.has_write_quorum(), "write_quorum", settings.write_quorum());
  add(settings.has_requests_per_second(), "requests_per_second", settings.requests_per_second());
  add(settings.has_bytes_per_second(), "bytes_per_second", settings.bytes_per_second());
  add(settings.has_write_behind(), "write_behind", settings.write_behind() ? 1 : 0);
  add(settings.has_uid(), "uid", settings.uid());
  add(settings.has_gid(), "gid", settings.gid());
  std::string servers;
  for (const uint32_t server : settings.servers().servers())
    servers += (servers.empty() ? "" : ",") + ToString(ServerId(server));
  if (settings.has_servers()) text += " servers=" + (servers.empty() ? "all" : servers);
  return text.empty() ? text : ":" + text;
}

std::string CrossedChunksWarning(const MetaReader& meta) {
  if (!meta.Scan(Family::kMeta, kCrossedChunkPrefix, keys::After(kCrossedChunkPrefix))->Valid()) return "";
  return "if this volume shares cloned files with another, their data may stay on that one's servers; "
         "replace such clones by copies";
}

// Empty if no valid identity or usable token has a grant for the volume.
std::string EndedGrantsWarning(const VolumeAdmin::Deps& deps, const std::string& name) {
  const auto volume = VolumeByName(deps.meta, name);
  if (!volume.ok()) return "";
  std::string names;
  size_t count = 0;
  const auto add = [&](const proto::AccessGrant& grant, const std::string& holder) {
    if (grant.volumes().contains(volume->id()) && ++count <= kGranteesNamed)
      names += (names.empty() ? "" : ", ") + holder;
  };
  for (const proto::IdentityRecord& identity : AllIdentities(deps.meta)) {
    if (!IsRevoked(identity)) add(identity.grant(), "identity " + identity.name());
  }
  for (const proto::TokenRecord& token : AllJoinTokens(deps.meta)) {
    if (token.uses_left() > 0 && deps.time.wall() / kNanosPerSecond < token.expires_unix_seconds())
      add(token.grant(), "token " + token.id());
  }
  if (count == 0) return "";
  if (count > kGranteesNamed) names += " and " + std::to_string(count - kGranteesNamed) + " more";
  return "the removed volume " + name + " was granted to " + names +
         ": unmount it on their machines, and revoke those that are no longer needed";
}

class ChangeVolumeOp final : public Operation {
 public:
  ChangeVolumeOp(const VolumeAdmin::Deps& deps, proto::VolumesRequest request, VolumeAdmin::Done done)
      : deps_(deps), request_(std::move(request)), done_(std::move(done)), started_ns_(deps.time.now()) {}

  Progress Step() override {
    // Missing sessions may hold leases, or bring back commands that take the name.
    if (deps_.sessions.InGrace(deps_.time.now())) {
      deps_.scheduler.WaitForGrace(id);
      return Progress::kWaiting;
    }
    if (const Status room = deps_.space.MutationsAllowed(); creates() && !room.ok()) return Refuse(room);
    proto::LogCommand command;
    *command.mutable_change_volume() = request_;
    if (creates()) command.set_new_inode(deps_.ids.NextInode().value());
    const ApplyResult preview = deps_.pipeline.Preview(command);
    if (!preview.ok()) return Refuse(FromProto(preview.reply.status()));
    if (removes()) {
      const Result<bool> none = HasNoOrphans();
      if (!none.ok()) return Refuse(none.status());
      if (!*none) return Progress::kWaiting;
    }
    return Recalled(preview.effects) ? Apply(command) : Progress::kWaiting;
  }

 private:
  bool creates() const { return request_.action() == proto::VolumesRequest::CREATE; }
  bool removes() const { return request_.action() == proto::VolumesRequest::REMOVE; }

  Progress Refuse(const Status& why) {
    proto::VolumesResponse response;
    *response.mutable_status() = ToProto(why);
    done_(std::move(response));
    return Progress::kFinished;
  }

  // Looks at a page of all orphans. A volume gains none while its root stays empty and unchanged.
  Result<bool> HasNoOrphans() {
    CAIRN_ASSIGN_OR_RETURN(const proto::VolumeRecord volume, VolumeByName(deps_.meta, request_.name()));
    CAIRN_ASSIGN_OR_RETURN(const proto::InodeRecord root, LoadInode(deps_.meta, InodeId(volume.id())));
    const std::pair version(volume.id(), root.generation());
    if (std::exchange(scanned_version_, version) != version) next_orphan_.clear();
    size_t seen = 0;
    for (auto it = deps_.meta.Scan(Family::kOrphans, std::string(next_orphan_), ""); it->Valid();
         it->Next()) {
      next_orphan_ = it->key();
      if (++seen > kOrphansPerStep) return LookAgainAfter(kNanosPerMilli);
      const InodeId orphan(keys::NumberAt(next_orphan_, 0));
      const auto record = LoadInode(deps_.meta, orphan);
      if (!record.ok() || record->volume() != volume.id()) continue;
      const std::string subject = "volume '" + volume.name() + "' has ";
      if (InTrash(deps_.meta, orphan)) {
        return Status(StatusCode::kNotEmpty,
                      subject +
                          "files in the trash: delete them for good with `cairn trash purge --all --below /" +
                          volume.name() + "`");
      }
      if (deps_.time.now() - started_ns_ < kReclaimPatienceNanos) return LookAgainAfter(kBusyNanos);
      const std::vector<SessionId> holders = HoldersOf(deps_.meta, orphan);
      if (holders.empty())
        return Status(StatusCode::kNotEmpty, subject + "files that are still being deleted: try again later");
      return Status(StatusCode::kNotEmpty, subject + "a deleted file that session " +
                                               std::to_string(holders.front().value()) +
                                               " holds open: close it, or use `cairn session evict`");
    }
    return true;
  }

  bool LookAgainAfter(int64_t nanos) {
    deps_.scheduler.WakeAt(deps_.time.now() + nanos, id);
    return false;
  }

  bool Recalled(const Effects& effects) {
    std::vector<InodeId> touched = effects.inodes;
    touched.insert(touched.end(), effects.directories.begin(), effects.directories.end());
    bool free = true;
    for (const InodeId inode : touched)
      free &= deps_.broker.OthersAtMost(inode, SessionId{}, LeaseMode::kNone, false, id);
    if (free) return true;
    // Waiting at all of them keeps a busy reader from getting one back while it returns the other.
    for (const InodeId inode : touched) deps_.scheduler.inodes().Wait(inode, id);
    return false;
  }

  Progress Apply(proto::LogCommand& command) {
    proto::VolumesResponse response;
    if (removes()) response.set_warning(EndedGrantsWarning(deps_, request_.name()));
    const ApplyResult result = deps_.pipeline.Apply(command);
    if (!result.ok()) return Refuse(FromProto(result.reply.status()));
    for (const InodeId inode : result.effects.directories) deps_.scheduler.WakeInode(inode);
    deps_.limits.Reload();
    deps_.changed();
    const std::string verb = creates() ? "created" : removes() ? "removed" : "changed";
    deps_.events.Add(Severity::kInfo, "volume." + verb,
                     "volume " + request_.name() + " was " + verb + VolumeSettingsText(request_.settings()),
                     {.by = request_.operator_()});
    if (const auto volume = VolumeByName(deps_.meta, request_.name()); volume.ok()) {
      *response.add_volumes() = DescribeVolume(deps_, *volume);
      if (const auto policy = EffectivePolicy(deps_.meta, InodeId(volume->id())); policy.ok()) {
        response.set_warning(FitOf(*policy, deps_.servers).problem);
        if (response.warning().empty() && policy->cold().after_seconds() != 0)
          response.set_warning(CheckColdFits(*policy, deps_.servers).message());
      }
      if (response.warning().empty() && !creates() && request_.settings().has_servers())
        response.set_warning(CrossedChunksWarning(deps_.meta));
    }
    // No session could bring this command back after a power cut, so none may build on it before the sync.
    deps_.pipeline.SyncRound();
    deps_.pipeline.WhenDurable(deps_.pipeline.log_index(), [done = done_, response] { done(response); });
    return Progress::kFinished;
  }

  const VolumeAdmin::Deps& deps_;
  const proto::VolumesRequest request_;
  const VolumeAdmin::Done done_;
  const int64_t started_ns_;
  std::pair<uint64_t, uint64_t> scanned_version_;  // inode and generation of the volume's root
  std::string next_orphan_;
};

}  // namespace

void VolumeAdmin::List(google::protobuf::RepeatedPtrField<proto::VolumeInfo>* volumes) const {
  if (!deps_.limits.has_volumes()) return;
  for (const proto::VolumeRecord& volume : AllVolumes(deps_.meta))
    volumes->Add(DescribeVolume(deps_, volume));
}

void VolumeAdmin::Answer(const proto::VolumesRequest& request, Done done) {
  if (request.action() != proto::VolumesRequest::LIST) {
    deps_.scheduler.StartOperation(std::make_unique<ChangeVolumeOp>(deps_, request, std::move(done)));
    return;
  }
  proto::VolumesResponse response;
  if (request.name().empty()) {
    List(response.mutable_volumes());
  } else if (const auto volume = VolumeByName(deps_.meta, request.name()); volume.ok()) {
    *response.add_volumes() = DescribeVolume(deps_, *volume);
  } else {
    *response.mutable_status() = ToProto(volume.status());
  }
  done(std::move(response));
}

}  // namespace cairn::master
