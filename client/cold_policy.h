// A cold policy as it travels.
//
// Thread-safety: pure functions.
#pragma once

#include "client/types.h"
#include "common/escape.h"
#include "proto/cairn/types.pb.h"

namespace cairn::client {

inline ColdPolicy ColdPolicyFrom(const proto::ColdPolicy& stored) {
  ColdPolicy cold{.parity_fragments = stored.parity_fragments()};
  if (stored.has_after_seconds()) cold.after_seconds = stored.after_seconds();
  if (stored.has_storage_class()) cold.storage_class = stored.storage_class();
  if (stored.has_data_fragments()) cold.data_fragments = stored.data_fragments();
  if (stored.has_compress()) cold.compress = stored.compress();
  return cold;
}

inline void StoreColdPolicy(const ColdPolicy& cold, proto::ColdPolicy* stored) {
  if (cold.after_seconds) stored->set_after_seconds(*cold.after_seconds);
  if (cold.storage_class) stored->set_storage_class(EscapeInvalidUtf8(*cold.storage_class));
  if (cold.data_fragments) stored->set_data_fragments(*cold.data_fragments);
  if (cold.data_fragments > 0U) stored->set_parity_fragments(cold.parity_fragments);
  if (cold.compress) stored->set_compress(*cold.compress);
}

}  // namespace cairn::client
