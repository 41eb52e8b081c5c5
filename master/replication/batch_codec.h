// A write batch as the replicated log carries it.
//
//   batch  = change*
//   change = family string string    a put of key and value; the family is one byte
//          | family+0x80 string      a delete
//   string = length byte*            the length is a little-endian base-128 varint
//
// Putting "k" = "vv" in family 1 and deleting "d" in family 2 is: 01 01 6b 02 76 76 82 01 64.
//
// Thread-safety: pure functions.
#pragma once

#include <string>
#include <string_view>

#include "master/replication/options.h"
#include "master/store/meta_txn.h"

namespace cairn::master {

// Such keys describe one machine and never enter the log.
inline bool IsMachineLocal(Family family, std::string_view key) {
  return family == Family::kMeta && key.starts_with("local/");
}

std::string EncodeBatch(const MetaTxn& batch, LogRules rules = {});

// Adds all changes to `txn`, or none. Errors: kMalformed; kVersionMismatch for a family or a feature level
// that this program does not know.
Status DecodeBatch(std::string_view bytes, MetaTxn* txn);

}  // namespace cairn::master
