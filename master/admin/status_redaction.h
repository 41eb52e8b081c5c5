// The status as callers see it who are no administrators.
//
// Thread-safety: pure function.
#pragma once

#include "proto/cairn/admin.pb.h"

namespace cairn::master {

// Leaves out what may name files, volumes, clients or identities. Numbers and the health stay, and so does
// the verdict of `cairn status --check`. A new field with text is left out until it is listed as harmless.
void RemoveNames(proto::StatusResponse* status);

}  // namespace cairn::master
