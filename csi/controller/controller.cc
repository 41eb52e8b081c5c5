#include "csi/controller/controller.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstdint>
#include <map>
#include <string_view>
#include <utility>

#include "cli/core/policy_text.h"
#include "common/escape.h"
#include "common/log.h"
#include "common/quantity.h"
#include "csi/rpc/capability.h"

namespace cairn::csi {
namespace {

constexpr std::string_view kOfKubernetes = "csi.storage.k8s.io/";

Status CheckCapabilities(const google::protobuf::RepeatedPtrField<v1::VolumeCapability>& capabilities) {
  for (const v1::VolumeCapability& each : capabilities) CAIRN_RETURN_IF_ERROR(BindFlagsOf(each).status());
  return capabilities.empty() ? Require({{"volume_capabilities", ""}}) : Status::Ok();
}

Result<uint64_t> WantedBytes(const v1::CapacityRange& range) {
  if (range.required_bytes() < 0 ||
      (range.limit_bytes() != 0 && range.limit_bytes() < range.required_bytes()))
    return Status(StatusCode::kInvalidArgument, "the size is negative, or above its limit");
  return static_cast<uint64_t>(range.required_bytes() != 0 ? range.required_bytes() : range.limit_bytes());
}

bool InRange(uint64_t bytes, const v1::CapacityRange& range) {
  return std::cmp_greater_equal(bytes, range.required_bytes()) &&
         (range.limit_bytes() == 0 || std::cmp_less_equal(bytes, range.limit_bytes()));
}

Status ReadParameter(const std::string& key, const std::string& value, Item* item, Order* order) {
  if (key.starts_with(kOfKubernetes)) {
    if (key.ends_with("/pvc/name")) order->owner += value;
    if (key.ends_with("/pvc/namespace")) order->owner.insert(0, value + "/");
  } else if (key == "volume") {
    item->volume = value;
  } else if (key == "inodes") {
    CAIRN_ASSIGN_OR_RETURN(order->inodes,
                           ParseCount(value, {.name = "inodes", .minimum = 3, .maximum = INT64_MAX}));
  } else {
    order->policy += (order->policy.empty() ? "" : ",") + key + "=" + value;
    return cli::ParsePolicy(order->policy, {}).status();
  }
  return Status::Ok();
}

}  // namespace

Controller::Controller(const Catalog* catalog, std::string volume, Server* server)
    : catalog_(*catalog), volume_(std::move(volume)) {
  using Rpc = v1::ControllerServiceCapability::RPC;
  v1::ControllerGetCapabilitiesResponse able;
  for (const Rpc::Type type :
       {Rpc::CREATE_DELETE_VOLUME, Rpc::CREATE_DELETE_SNAPSHOT, Rpc::CLONE_VOLUME, Rpc::EXPAND_VOLUME})
    able.add_capabilities()->mutable_rpc()->set_type(type);
  server->AddFixed<v1::ControllerGetCapabilitiesRequest>(able);
  server->Add(this, &Controller::CreateVolume);
  server->Add(this, &Controller::DeleteVolume);
  server->Add(this, &Controller::ValidateVolumeCapabilities);
  server->Add(this, &Controller::ControllerExpandVolume);
  server->Add(this, &Controller::CreateSnapshot);
  server->Add(this, &Controller::DeleteSnapshot);
}

Result<StoredItem> Controller::FindReady(const std::string& id, const std::string& shelf) const {
  CAIRN_ASSIGN_OR_RETURN(const Item item, ParseItemId(id, shelf));
  Result<StoredItem> stored = catalog_.Find(item);
  if (stored.ok() && !stored->ready)
    return Status(StatusCode::kUnavailable, item.Path() + " is not ready yet");
  return stored;
}

Result<StoredItem> Controller::FindOrBegin(const Item& item, Order order,
                                           const v1::CapacityRange& range) const {
  Result<StoredItem> present = catalog_.Find(item);
  if (present.code() != StatusCode::kNotFound) CAIRN_RETURN_IF_ERROR(present.status());
  if (present.ok() && (present->ready || !present->order.name.empty())) {
    if (present->order.Repeats(order) && InRange(present->order.bytes, range)) return present;
    return Status(StatusCode::kAlreadyExists,
                  item.Path() + " exists, with another size, source or parameters");
  }
  if (order.source.empty()) return catalog_.Begin(item, order);
  CAIRN_ASSIGN_OR_RETURN(const StoredItem source, FindReady(order.source, order.source_shelf));
  if (order.bytes == 0) order.bytes = source.order.bytes;
  if (order.bytes < source.order.bytes)
    return Status(StatusCode::kOverflow,
                  fmt::format("ask for at least the source's {} bytes", source.order.bytes));
  return catalog_.Begin(item, order);
}

Status Controller::Make(const Item& item, const Order& order, const v1::CapacityRange& range,
                        StoredItem* made) {
  return busy_.Run(item.Path(), [&]() -> Status {
    CAIRN_ASSIGN_OR_RETURN(*made, FindOrBegin(item, order, range));
    Status built = made->ready ? Status::Ok() : builder_.Build(*made);
    if (IsFinal(built.code())) CAIRN_RETURN_IF_ERROR(catalog_.Fail(*made));
    if (built.code() == StatusCode::kBusy && item.shelf == kSnapshots && made->order.cut_unix_seconds != 0 &&
        !std::exchange(made->order.reported, true))
      CAIRN_RETURN_IF_ERROR(catalog_.Store(*made));
    if (built.ok()) {
      builder_.Forget(made->item);
      CAIRN_LOG(Info, "{} is ready {}", item.Path(), EscapeLine(order.owner));
    }
    if (built.ok() || built.code() == StatusCode::kBusy)
      CAIRN_RETURN_IF_ERROR(catalog_.client().FsyncInode(made->item.inode));
    return built;
  });
}

Status Controller::Delete(const std::string& id, const std::string& shelf) {
  CAIRN_RETURN_IF_ERROR(Require({{"the id", id}}));
  const Result<Item> item = ParseItemId(id, shelf);
  if (!item.ok()) return Status::Ok();  // so a static volume keeps its files
  return busy_.Run(item->Path(), [&] {
    builder_.Forget(*item);
    return catalog_.Remove(*item);
  });
}

Status Controller::CreateVolume(const v1::CreateVolumeRequest& request, v1::CreateVolumeResponse* response) {
  CAIRN_RETURN_IF_ERROR(Require({{"name", request.name()}}));
  CAIRN_RETURN_IF_ERROR(CheckCapabilities(request.volume_capabilities()));
  const v1::VolumeContentSource& from = request.volume_content_source();
  Item item{volume_, kClaims, DirectoryNameFor(request.name())};
  Order order{request.name(), from.snapshot().snapshot_id() + from.volume().volume_id(),
              from.has_snapshot() ? kSnapshots : kClaims};
  if (request.has_volume_content_source())
    CAIRN_RETURN_IF_ERROR(Require({{"the source's id", order.source}}));
  for (const auto& [key, value] :
       std::map<std::string, std::string>(request.parameters().begin(), request.parameters().end()))
    CAIRN_RETURN_IF_ERROR(ReadParameter(key, value, &item, &order)
                              .WithContext("parameter " + QuoteInput(key) + " of the StorageClass"));
  if (!IsVolumeName(item.volume))
    return {StatusCode::kInvalidArgument,
            "the parameter volume is a name from `cairn volume list`, not " + QuoteInput(item.volume)};
  CAIRN_ASSIGN_OR_RETURN(order.bytes, WantedBytes(request.capacity_range()));
  StoredItem made;
  CAIRN_RETURN_IF_ERROR(Make(item, order, request.capacity_range(), &made));
  v1::Volume& volume = *response->mutable_volume();
  volume.set_volume_id(made.item.Id());
  volume.set_capacity_bytes(static_cast<int64_t>(made.order.bytes));
  if (!order.source.empty()) *volume.mutable_content_source() = from;
  return Status::Ok();
}

Status Controller::DeleteVolume(const v1::DeleteVolumeRequest& request,
                                v1::DeleteVolumeResponse* /*response*/) {
  return Delete(request.volume_id(), kClaims);
}

Status Controller::ValidateVolumeCapabilities(const v1::ValidateVolumeCapabilitiesRequest& request,
                                              v1::ValidateVolumeCapabilitiesResponse* response) {
  const std::string& id = request.volume_id();
  CAIRN_RETURN_IF_ERROR(Require({{"volume_id", id}}));
  Status possible = CheckCapabilities(request.volume_capabilities());
  if (request.volume_capabilities().empty()) return possible;
  CAIRN_RETURN_IF_ERROR(ParseStaticId(id).ok()
                            ? client::ResolvePath(catalog_.client(), {}, id, false).status()
                            : FindReady(id, kClaims).status());
  response->set_message(possible.message());
  if (possible.ok())
    *response->mutable_confirmed()->mutable_volume_capabilities() = request.volume_capabilities();
  return Status::Ok();
}

Status Controller::ControllerExpandVolume(const v1::ControllerExpandVolumeRequest& request,
                                          v1::ControllerExpandVolumeResponse* response) {
  CAIRN_ASSIGN_OR_RETURN(const uint64_t bytes, WantedBytes(request.capacity_range()));
  CAIRN_RETURN_IF_ERROR(
      Require({{"volume_id", request.volume_id()}, {"capacity_range", bytes == 0 ? "" : "given"}}));
  return busy_.Run(request.volume_id(), [&]() -> Status {
    CAIRN_ASSIGN_OR_RETURN(StoredItem stored, FindReady(request.volume_id(), kClaims));
    stored.order.bytes = std::max(stored.order.bytes, bytes);
    response->set_capacity_bytes(static_cast<int64_t>(stored.order.bytes));
    return catalog_.Limit(stored);
  });
}

Status Controller::CreateSnapshot(const v1::CreateSnapshotRequest& request,
                                  v1::CreateSnapshotResponse* response) {
  CAIRN_RETURN_IF_ERROR(
      Require({{"name", request.name()}, {"source_volume_id", request.source_volume_id()}}));
  for (const auto& parameter : request.parameters()) {
    if (!parameter.first.starts_with(kOfKubernetes))
      return {StatusCode::kInvalidArgument,
              "a VolumeSnapshotClass takes no parameters, such as " + QuoteInput(parameter.first)};
  }
  CAIRN_ASSIGN_OR_RETURN(const Item source, ParseItemId(request.source_volume_id(), kClaims));
  StoredItem made;
  Status built = Make({source.volume, kSnapshots, DirectoryNameFor(request.name())},
                      {request.name(), source.Id(), kClaims}, {}, &made);
  if (!built.ok() && (built.code() != StatusCode::kBusy || !made.order.reported)) return built;
  v1::Snapshot& snapshot = *response->mutable_snapshot();
  snapshot.set_snapshot_id(made.item.Id());
  snapshot.set_source_volume_id(source.Id());
  snapshot.set_size_bytes(static_cast<int64_t>(made.order.bytes));
  snapshot.mutable_creation_time()->set_seconds(made.order.cut_unix_seconds);
  snapshot.set_ready_to_use(built.ok());
  return Status::Ok();
}

Status Controller::DeleteSnapshot(const v1::DeleteSnapshotRequest& request,
                                  v1::DeleteSnapshotResponse* /*response*/) {
  return Delete(request.snapshot_id(), kSnapshots);
}

}  // namespace cairn::csi
