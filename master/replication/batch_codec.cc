#include "master/replication/batch_codec.h"

namespace cairn::master {

std::string EncodeBatch(const MetaTxn& batch, LogRules rules) {
  std::string out;
  out.reserve(batch.change_bytes() + batch.change_count() * 4);
  for (size_t number = 0; number < kFamilyCount; ++number) {
    const auto family = static_cast<Family>(number);
    for (const auto& [key, value] : batch.changes(family)) {
      if (IsMachineLocal(family, key) && rules.Hold(LogRule::kLocalKeysStayLocal)) continue;
      AppendChange({family, key, value}, &out);
    }
  }
  return out;
}

}  // namespace cairn::master
