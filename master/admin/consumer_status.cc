#include "master/admin/consumer_status.h"

#include <string>

#include "common/queue_attributes.h"
#include "master/state/queries.h"
#include "master/state/records.h"
#include "master/state/transactions/queues.h"

namespace cairn::master {

void AddConsumerStatus(const MetaReader& meta, proto::StatusResponse* status) {
  constexpr int kMaxListed = 1000;
  const std::vector<InodeId> files = FilesWithConsumers(meta, kMaxListed + 1);
  status->set_more_consumers(files.size() > kMaxListed);
  for (const InodeId inode : files) {
    const Result<proto::InodeRecord> record = LoadInode(meta, inode);
    if (!record.ok() || record->nlink() == 0) continue;
    const std::string path = PathOf(meta, inode);
    const uint64_t start = QueueStartOf(meta, inode);
    for (const auto& [name, offset] : ConsumersOf(meta, inode)) {
      if (status->consumers_size() == kMaxListed) return status->set_more_consumers(true);
      proto::ConsumerStatus& shown = *status->add_consumers();
      shown.set_path(path);
      shown.set_name(name);
      shown.set_offset(offset);
      shown.set_lag_bytes(QueueLagBytes(offset, record->size()));
      shown.set_trimmed(offset < start);
    }
  }
}

}  // namespace cairn::master
