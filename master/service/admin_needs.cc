#include "master/service/admin_needs.h"

#include <functional>
#include <map>
#include <utility>

#include "proto/cairn/masters.pb.h"

namespace cairn::master {
namespace {

constexpr AdminNeed kAnyIdentity{.level = proto::ADMIN_NONE, .changes = false};
constexpr AdminNeed kToView{.level = proto::ADMIN_VIEW, .changes = false};
constexpr AdminNeed kToOperate{.level = proto::ADMIN_OPERATE};
constexpr AdminNeed kToOwn{};
// As a change, it is not open to strangers even in an open cluster.
constexpr AdminNeed kToLogIn{.level = proto::ADMIN_VIEW};

using NeedTable =
    std::map<const google::protobuf::Descriptor*, std::function<AdminNeed(const google::protobuf::Message&)>>;

template <typename Request>
NeedTable::value_type Always(AdminNeed need) {
  return {Request::descriptor(), [need](const google::protobuf::Message&) { return need; }};
}

template <typename Request>
NeedTable::value_type Depending(AdminNeed (*need)(const Request&)) {
  return {Request::descriptor(), [need](const google::protobuf::Message& request) {
            return need(static_cast<const Request&>(request));
          }};
}

NeedTable MakeNeedTable() {
  return {
      Always<proto::StatusRequest>(kAnyIdentity),
      Always<proto::ListMastersRequest>(kAnyIdentity),
      Always<proto::ActivityRequest>(kAnyIdentity),

      Always<proto::BrowseRequest>(kToView),
      Always<proto::EventsRequest>(kToView),
      Always<proto::ExplainChunkRequest>(kToView),
      Always<proto::FsckPolicyRequest>(kToView),
      Always<proto::FsckReplicasRequest>(kToView),
      Always<proto::LocksRequest>(kToView),
      Always<proto::LossesRequest>(kToView),
      Always<proto::PreviewPolicyRequest>(kToView),
      Always<proto::ServerChunksRequest>(kToView),
      Always<proto::SessionsRequest>(kToView),
      Always<proto::SurveyRequest>(kToView),
      Always<proto::WhatIfRequest>(kToView),

      Always<proto::BreakLocksRequest>(kToOperate),
      Always<proto::DigestRequest>(kToOperate),
      Always<proto::EvictSessionRequest>(kToOperate),
      Always<proto::HandoverRequest>(kToOperate),
      Always<proto::LogLevelRequest>(kToOperate),
      Always<proto::RemoveMasterRequest>(kToOperate),
      Always<proto::SetServerRequest>(kToOperate),
      Depending<proto::ChangeDiskRequest>([](const auto& r) { return r.preview() ? kToView : kToOperate; }),
      Depending<proto::ChangeServerRequest>([](const auto& r) { return r.preview() ? kToView : kToOperate; }),
      Depending<proto::InspectRequest>([](const auto& r) { return r.with_log() ? kToOperate : kToView; }),
      Depending<proto::SettingsRequest>(
          [](const auto& r) { return r.name().empty() ? kToView : kToOperate; }),
      Depending<proto::QuotasRequest>(
          [](const auto& r) { return r.action() == proto::QuotasRequest::LIST ? kToView : kToOperate; }),
      Depending<proto::RebalanceRequest>([](const auto& r) {
        return r.action() == proto::REBALANCE_STATUS || r.action() == proto::REBALANCE_PLAN ? kToView
                                                                                            : kToOperate;
      }),

      Always<proto::AcceptLossRequest>(kToOwn),
      Always<proto::BackupRequest>(kToOwn),
      Depending<proto::ConsoleLoginRequest>(
          [](const auto& r) { return r.code().empty() ? kToLogIn : kToOwn; }),
      Depending<proto::FeatureLevelRequest>([](const auto& r) { return r.raise() ? kToOwn : kToView; }),
      Depending<proto::FsckRequest>([](const auto& r) {
        return r.mode() == proto::FSCK_CHECK || r.mode() == proto::FSCK_PREVIEW ? kToView : kToOwn;
      }),
      Depending<proto::QuarantineRequest>([](const auto& r) {
        return r.action() == proto::QUARANTINE_LIST || r.action() == proto::QUARANTINE_LIST_HELD ? kToView
                                                                                                 : kToOwn;
      }),
      Depending<proto::RollbacksRequest>([](const auto& r) { return r.dismiss() ? kToOperate : kToView; }),
      Depending<proto::RestoreChangesRequest>([](const auto& r) { return r.dismiss() ? kToOwn : kToView; }),
      Depending<proto::SecurityRequest>([](const auto& r) {
        using Request = proto::SecurityRequest;
        return r.action() == Request::STATUS || r.action() == Request::LIST_IDENTITIES ||
                       r.action() == Request::LIST_S3_KEYS || r.action() == Request::LIST_PUBLIC ||
                       r.action() == Request::LIST_MACHINES
                   ? kToView
                   : kToOwn;
      }),
      Depending<proto::SnapshotsRequest>([](const auto& r) {
        if (r.action() == proto::SnapshotsRequest::LIST) return kToView;
        return r.action() == proto::SnapshotsRequest::CREATE ? kToOperate : kToOwn;
      }),
      Depending<proto::TrashRequest>(
          [](const auto& r) { return r.action() == proto::TRASH_LIST ? kToView : kToOwn; }),
      Depending<proto::VolumesRequest>(
          [](const auto& r) { return r.action() == proto::VolumesRequest::LIST ? kToView : kToOwn; }),
  };
}

}  // namespace

AdminNeed AdminNeedOf(const google::protobuf::Message& request) {
  static const NeedTable table = MakeNeedTable();
  const auto found = table.find(request.GetDescriptor());
  return found == table.end() ? kToOwn : found->second(request);
}

}  // namespace cairn::master
