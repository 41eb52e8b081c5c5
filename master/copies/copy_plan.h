// Which chunkservers keep copies of the metadata, and which copies may go.
//
// Thread-safety: pure functions.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string_view>
#include <vector>

#include "common/ids.h"

namespace cairn::master {

struct HolderCandidate {
  enum class Has : uint8_t { kNothing, kPart, kCopy };

  ServerId server;
  std::string_view zone;
  std::string_view rack;
  std::string_view host;
  Has has = Has::kNothing;
};

// Up to `count` servers, as far apart as possible. Among equals, those that have most stay, and then the
// lowest numbers, which are mostly on the machines where an administrator looks first.
std::vector<ServerId> ChooseHolders(std::vector<HolderCandidate> candidates, size_t count);

enum class CopyKind : uint8_t {
  kFollowing,  // it can be continued
  kStuck,      // of this history, but damaged, or too far behind
  kOtherKey,   // not encrypted with the key that the cluster has now
  kEarlier,    // of another history, or with changes that the master lacks
};

struct CopyFacts {
  CopyKind kind = CopyKind::kFollowing;
  bool complete = false;
  bool on_holder = false;
  bool superseded = false;     // a newer copy on its server is complete and follows
  bool holders_ready = false;  // there are holders, and each has such a copy
  bool all_wanted = false;     // they are as many as wanted, or its server is leaving
  bool keep_earlier = false;   // the administrator may still want the time before a restore
};

bool MayRemoveCopy(const CopyFacts& copy);

}  // namespace cairn::master
