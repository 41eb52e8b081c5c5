#include "chunkserver/control/proto_values.h"

#include <algorithm>

#include "common/escape.h"
#include "common/peer_errors.h"
#include "common/replication/lineage_proto.h"

namespace cairn::chunkserver {

Stamp FromProto(const proto::Stamp& stamp) { return {Epoch{stamp.epoch()}, stamp.seq()}; }

void ToProto(Stamp stamp, proto::Stamp* to) {
  to->set_epoch(stamp.epoch.value());
  to->set_seq(stamp.seq);
}

Status FromProto(const proto::StatusProto& status) { return DecodeStatus(status); }

void ToProto(const Status& status, proto::StatusProto* to) { EncodeStatus(status, to); }

void ToProto(const replication::ReplicaInfo& info, proto::ReplicaInfoProto* to) {
  to->set_chunk(info.chunk.value());
  to->set_promised(info.promised.value());
  ToProto(info.accepted, to->mutable_accepted());
  ToProto(info.durable, to->mutable_durable());
  to->set_length(info.length);
  to->set_sealed(info.sealed.value());
  to->set_tombstone(info.tombstone.value());
  to->set_amnesic(info.amnesic);
  if (info.floor) to->set_epoch_floor(info.floor->value());
  to->set_corrupt(info.corrupt);
  to->set_missed(info.missed);
  to->set_read_only(info.read_only);
  if (info.lineage.inode) StoreLineage(info.lineage, to->mutable_lineage());
}

void ToProto(const DiskStatus& disk, proto::DiskInfo* to) {
  if (disk.disk) to->set_disk_uuid(disk.disk.ToString());
  to->set_path(EncodeName(disk.path));
  to->set_file_system_id(disk.file_system_id);
  to->set_dedicated(disk.dedicated);
  to->set_former_server(disk.former_server.value());
  to->set_storage_class(EscapeInvalidUtf8(disk.storage_class));
  to->set_total_bytes(disk.usage.total_bytes);
  // Steady overwriting keeps the free space near the reserve. The disk is not full while writes can wait for dead space.
  const StoreUsage& usage = disk.usage;
  to->set_free_bytes(std::max(usage.free_bytes, std::min(usage.free_bytes + usage.reclaimable_bytes, 2 * usage.reserve_bytes)));
  to->set_hung_ms(disk.hung_ms);
  to->set_probe_us(disk.probe_us);
  to->set_sync_lag_ms(disk.sync_lag_ms);
  to->set_queued_writes(static_cast<uint32_t>(disk.queue.requests));
  to->set_quarantined_chunks(usage.quarantined_chunks);
  to->set_used_bytes(disk.usage.used_bytes);
  to->set_reserve_bytes(disk.usage.reserve_bytes);
  to->set_chunks(disk.usage.chunks);
  to->set_amnesic(disk.amnesic);
  to->set_intact(disk.amnesic && !disk.lost_writes);
  to->set_failed(!disk.failure.ok());
  to->set_read_only(disk.read_only);
  if (!disk.failure.ok()) to->set_problem(EscapeInvalidUtf8(disk.failure.message()));
  to->set_draining(disk.draining);
  to->set_drain_note(EscapeInvalidUtf8(disk.drain_note));
  proto::ScrubStatus* scrub = to->mutable_scrub();
  scrub->set_rate_bytes_per_s(disk.scrub_outlook.bytes_per_second);
  scrub->set_period_s(disk.scrub_outlook.period_s);
  scrub->set_left_s(disk.scrub_outlook.left_s);
  scrub->set_behind(disk.scrub_outlook.behind);
  if (disk.scrub.running) {
    scrub->set_started_unix_ms(disk.scrub.started_unix_ms);
    scrub->set_done_bytes(disk.scrub.bytes);
    scrub->set_total_bytes(std::max(disk.scrub.total_bytes, disk.scrub.bytes));
  }
  scrub->set_last_complete_unix_ms(disk.scrub.last_complete_unix_ms);
  scrub->set_bad_blocks(disk.scrub.bad_blocks);
}

}  // namespace cairn::chunkserver
