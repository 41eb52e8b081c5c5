#include "common/replication/loss_advice.h"

#include <algorithm>

namespace cairn::replication {
namespace {

constexpr char kAcceptAdvice[] =
    "for what `cairn loss list` still names, run `cairn loss accept`, which cannot be undone";

std::string SomeServerNames(const std::vector<ServerId>& servers) {
  constexpr size_t kMostNames = 8;
  std::string names;
  for (size_t i = 0; i < std::min(servers.size(), kMostNames); ++i)
    names += (i == 0 ? "" : ", ") + ToString(servers[i]);
  if (servers.size() > kMostNames) names += " and " + std::to_string(servers.size() - kMostNames) + " more";
  return names;
}

std::string RemovalAdvice(const std::string& who_is, const std::string& name) {
  return "only if " + who_is + " gone for good, run `cairn server remove " + name +
         " --force --reason TEXT`, which often makes files readable again";
}

}  // namespace

std::vector<std::string> LossAdvice(const AbsentServers& absent) {
  if (absent.empty()) return {kAcceptAdvice};
  std::vector<ServerId> lacking = absent.without_disks;
  lacking.insert(lacking.end(), absent.short_of_disks.begin(), absent.short_of_disks.end());
  std::string first = absent.down.empty() ? "" : "start " + SomeServerNames(absent.down);
  if (!lacking.empty())
    first += (first.empty() ? "" : ", ") +
             ("bring back the failed or missing disks of " + SomeServerNames(lacking));
  std::vector<std::string> steps{first + ", or move the disks to another machine"};
  // A server that still has a disk answers for the others, so its removal would only cost replicas.
  std::vector<ServerId> silent = absent.down;
  silent.insert(silent.end(), absent.without_disks.begin(), absent.without_disks.end());
  if (silent.size() == 1) {
    steps.push_back(
        RemovalAdvice("the data of " + ToString(silent.front()) + " is", ToString(silent.front())));
  } else if (!silent.empty()) {
    steps.push_back(RemovalAdvice("the data of " + SomeServerNames(silent) + " is", "SERVER"));
  }
  steps.emplace_back(kAcceptAdvice);
  return steps;
}

std::vector<std::string> GeneralLossAdvice() {
  return {"start any missing servers, or move their disks to another machine",
          RemovalAdvice("a server is", "SERVER"), kAcceptAdvice};
}

}  // namespace cairn::replication
