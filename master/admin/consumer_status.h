// The consumers of record files, for `cairn status`, the metrics and the console.
//
// Thread-safety: as the reader given.
#pragma once

#include "master/store/meta_store.h"
#include "proto/cairn/admin.pb.h"

namespace cairn::master {

void AddConsumerStatus(const MetaReader& meta, proto::StatusResponse* status);

}  // namespace cairn::master
