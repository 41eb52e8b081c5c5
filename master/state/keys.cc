#include "master/state/keys.h"

#include <utility>

#include "common/check.h"

namespace cairn::master::keys {
namespace {

template <typename Int>
Int ReadBigEndian(std::string_view key, size_t offset) {
  CAIRN_CHECK(offset + sizeof(Int) <= key.size(), "a metadata key is too short");
  Int value = 0;
  for (size_t i = 0; i < sizeof(Int); ++i)
    value = static_cast<Int>(value << 8 | static_cast<uint8_t>(key[offset + i]));
  return value;
}

}  // namespace

uint64_t NumberAt(std::string_view key, size_t offset) { return ReadBigEndian<uint64_t>(key, offset); }
uint32_t SmallNumberAt(std::string_view key, size_t offset) { return ReadBigEndian<uint32_t>(key, offset); }

}  // namespace cairn::master::keys
