// A write batch as the replicated log carries it: its changes (master/store/change_codec.h), one after the
// other, without those that are local to a machine.
//
// Thread-safety: pure functions.
#pragma once

#include <string>

#include "master/replication/options.h"
#include "master/store/change_codec.h"

namespace cairn::master {

std::string EncodeBatch(const MetaTxn& batch, LogRules rules = {});

}  // namespace cairn::master
