#include "master/health/policy_census.h"

#include <utility>

#include "master/state/keys.h"
#include "master/state/queries.h"

namespace cairn::master {

void PolicyCensus::Count(const MetaReader& reader, InodeId directory) {
  const auto record = InodeRecordOf(reader, directory);
  if (!record || record->nlink() == 0) return;  // nothing is written below a directory in the trash
  const auto policy = EffectivePolicy(reader, directory);
  if (!policy.ok()) return;
  const auto rules = std::make_tuple(
      policy->replicas(), policy->write_quorum(), policy->failure_domain(), policy->storage_class(),
      std::vector(policy->servers().begin(), policy->servers().end()), policy->cold().SerializeAsString());
  if (const auto known = index_.find(rules); known != index_.end()) {
    ++counted_[known->second].directories;
  } else if (counted_.size() < kMaxRules) {
    index_[rules] = counted_.size();
    counted_.push_back({.policy = *policy, .directory = directory, .directories = 1});
  }
}

bool PolicyCensus::Step(const MetaReader& reader) {
  const std::string from = std::exchange(next_key_, {});
  if (from.empty()) Count(reader, top_);
  size_t read = 0;
  for (auto it = reader.Scan(Family::kPolicies, from, ""); it->Valid(); it->Next()) {
    if (++read > kPage) {
      next_key_ = it->key();
      return false;
    }
    const InodeId directory(keys::NumberAt(it->key(), 0));
    if (directory != top_ && IsBelow(reader, directory, top_)) Count(reader, directory);
  }
  index_.clear();
  uses_ = std::exchange(counted_, {});
  return true;
}

std::vector<PolicyUse> PoliciesBelow(const MetaReader& reader, InodeId top) {
  PolicyCensus census(top);
  while (!census.Step(reader)) {
  }
  return census.uses();
}

}  // namespace cairn::master
