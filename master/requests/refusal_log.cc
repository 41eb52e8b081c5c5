#include "master/requests/refusal_log.h"

namespace cairn::master {
namespace {

constexpr size_t kMaxRefusals = 4096;

}  // namespace

void RefusalLog::RememberRefusal(InodeId inode, const Status& status) {
  if (!refusals_.contains(inode)) refusal_order_.push_back(inode);
  refusals_[inode] = status.ToString();
  while (refusal_order_.size() > kMaxRefusals) {
    refusals_.erase(refusal_order_.front());
    refusal_order_.pop_front();
  }
}

std::optional<std::string> RefusalLog::RefusalOf(InodeId inode) const {
  auto it = refusals_.find(inode);
  if (it == refusals_.end()) return std::nullopt;
  return it->second;
}

}  // namespace cairn::master
