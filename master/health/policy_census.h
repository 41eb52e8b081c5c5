// The distinct placement rules (N, W, failure domain, storage class, servers) that directories have in
// effect.
//
// Any number of directories may have a policy, so they are read a page at a time. With up to kPage of them
// every Step is a complete pass.
//
// Thread-safety: none.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <tuple>
#include <vector>

#include "common/ids.h"
#include "master/store/meta_store.h"
#include "proto/cairn/types.pb.h"

namespace cairn::master {

struct PolicyUse {
  proto::Policy policy;      // in effect at `directory`
  InodeId directory;         // the top directory if it has these rules, or else the oldest that does
  uint64_t directories = 0;  // that have a policy of their own with these rules
};

class PolicyCensus {
 public:
  static constexpr size_t kPage = 128;
  static constexpr size_t kMaxRules = 256;

  // Covers `top` and the directories below it.
  explicit PolicyCensus(InodeId top = kRootInode) : top_(top) {}

  // Reads one page. True: a pass has ended.
  bool Step(const MetaReader& reader);
  // Of the last complete pass; the top directory comes first. Rules beyond kMaxRules are left out.
  const std::vector<PolicyUse>& uses() const { return uses_; }

 private:
  void Count(const MetaReader& reader, InodeId directory);

  InodeId top_;
  std::string next_key_;  // empty: a new pass
  std::map<std::tuple<uint32_t, uint32_t, std::string, std::string, std::vector<uint32_t>, std::string>,
           size_t>
      index_;  // into counted_
  std::vector<PolicyUse> counted_;
  std::vector<PolicyUse> uses_;
};

// One complete pass; not for the core thread.
std::vector<PolicyUse> PoliciesBelow(const MetaReader& reader, InodeId top);

}  // namespace cairn::master
