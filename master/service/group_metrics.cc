#include "master/service/group_metrics.h"

namespace cairn::master {
namespace {

using GroupSamples = std::vector<metrics::Sample>;
using GroupReader = std::function<GroupSamples(const proto::MasterGroupStatus&)>;

bool IsViewOfLeader(const proto::MasterGroupStatus& group) {
  return !group.has_etcd() || (!group.leader().empty() && group.leader() == group.answered_by());
}

template <typename Value>
GroupSamples SampleIf(bool reported, Value value) {
  if (!reported) return {};
  return {metrics::Sample{{}, static_cast<double>(value)}};
}

template <typename Read>
GroupReader PerMaster(Read read) {
  return [read](const proto::MasterGroupStatus& group) {
    GroupSamples samples;
    if (!group.has_etcd() || !IsViewOfLeader(group)) return samples;
    for (const proto::MasterStatus& master : group.masters()) {
      samples.push_back({{{"master", master.name()}}, static_cast<double>(read(master))});
    }
    return samples;
  };
}

template <typename Read>
GroupReader PerEtcdMember(Read read) {
  return [read](const proto::MasterGroupStatus& group) {
    GroupSamples samples;
    if (!IsViewOfLeader(group)) return samples;
    for (const proto::EtcdMemberStatus& member : group.etcd().members()) {
      samples.push_back({{{"member", member.address()}}, static_cast<double>(read(member))});
    }
    return samples;
  };
}

}  // namespace

GroupMetrics::GroupMetrics(metrics::Registry& registry,
                           const std::function<proto::MasterGroupStatus()>& source) {
  const auto gauge = [&](const char* name, const char* help, const GroupReader& read) {
    handles_.push_back(registry.AddGauge(name, help, [source, read] { return read(source()); }));
  };
  gauge("cairn_master_leader", "1: this master leads, as a single master always does",
        [](const auto& group) { return SampleIf(true, IsViewOfLeader(group)); });
  gauge("cairn_master_leader_epoch", "Grows with every change of leader",
        [](const auto& group) { return SampleIf(group.epoch() != 0, group.epoch()); });
  gauge("cairn_master_etcd_quorum", "1: this master reaches a quorum of etcd",
        [](const auto& group) { return SampleIf(group.has_etcd(), group.etcd().quorum()); });
  gauge("cairn_master_member_ready", "1: that master leads, or is a standby that can take over",
        PerMaster([](const auto& master) {
          return master.role() == "leader" || (master.role() == "standby" && master.unfit().empty());
        }));
  gauge("cairn_master_member_lag_entries", "Log entries that a master has not applied",
        PerMaster([](const auto& master) { return master.lag_entries(); }));
  gauge("cairn_master_member_lag_seconds", "For how long a master has been behind the log",
        PerMaster([](const auto& master) { return static_cast<double>(master.lag_ms()) / 1000; }));
  gauge("cairn_master_etcd_member_up", "1: that etcd member answers the leader",
        PerEtcdMember([](const auto& member) { return member.role() != "down"; }));
  gauge("cairn_master_etcd_database_bytes", "Size of an etcd member's database file",
        PerEtcdMember([](const auto& member) { return member.database_bytes(); }));
  gauge("cairn_master_etcd_quota_bytes",
        "The size at which etcd refuses writes, as --etcd-quota-mib gives it", [](const auto& group) {
          return SampleIf(group.has_etcd() && IsViewOfLeader(group), group.etcd().quota_bytes());
        });
}

}  // namespace cairn::master
