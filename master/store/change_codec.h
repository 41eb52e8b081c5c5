// Changes of the store as bytes, for the replicated log and for copies of the metadata.
//
//   change = family string string    a put of key and value; the family is one byte
//          | family+0x80 string      a delete
//   string = length byte*            the length is a little-endian base-128 varint
//
// Putting "k" = "vv" in family 1 and deleting "d" in family 2 is: 01 01 6b 02 76 76 82 01 64.
//
// Thread-safety: pure functions.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "master/store/meta_txn.h"

namespace cairn::master {

struct EncodedChange {
  Family family = Family::kMeta;
  std::string_view key;
  std::optional<std::string_view> value;  // null: a delete
};

// Such keys describe one machine and never leave it.
inline bool IsMachineLocal(Family family, std::string_view key) {
  return family == Family::kMeta && key.starts_with("local/");
}

void AppendChange(const EncodedChange& change, std::string* out);
// Takes the first change off `rest`, which must not be empty. Errors: kMalformed; kVersionMismatch for a
// family or a feature level that this program does not know.
Result<EncodedChange> TakeChange(std::string_view* rest);
// Adds all changes to `txn`, or none. Errors as for TakeChange.
Status DecodeBatch(std::string_view bytes, MetaTxn* txn);

}  // namespace cairn::master
