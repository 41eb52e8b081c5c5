// What the status says of the copies of the metadata.
//
// Thread-safety: core thread only.
#pragma once

#include "proto/cairn/admin.pb.h"

namespace cairn::master {

class CopyKeeper;

// `restored`: a restore has not been confirmed yet.
void AddCopyStatus(const CopyKeeper& keeper, bool restored, proto::StatusResponse* response);

}  // namespace cairn::master
