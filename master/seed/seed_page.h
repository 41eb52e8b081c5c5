// The records in one piece of a seed stream. A piece is an encoded page followed by the CRC32C of all pages
// so far, which also reveals pieces that are missing, repeated or out of order (docs/reference/formats.md).
//
// Thread-safety: pure functions.
#pragma once

#include <cstddef>
#include <span>
#include <string>
#include <vector>

#include "common/ids.h"
#include "common/status.h"
#include "master/store/meta_store.h"

namespace cairn::master {

struct SeedPage {
  struct Record {
    Family family = Family::kMeta;
    std::string key;
    std::string value;
  };
  static constexpr size_t kRecordOverheadBytes = 9;

  Uuid cluster;
  bool last = false;
  std::vector<Record> records;
};

std::vector<std::byte> EncodeSeedPage(const SeedPage& page);
// Errors: kMalformed.
Result<SeedPage> DecodeSeedPage(std::span<const std::byte> bytes);

}  // namespace cairn::master
