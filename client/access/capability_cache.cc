#include "client/access/capability_cache.h"

#include <algorithm>
#include <utility>

namespace cairn::client {

void CapabilityCache::SetAsk(Ask ask) {
  const MutexLock lock(mu_);
  ask_ = std::move(ask);
}

void CapabilityCache::SetListener(std::function<void()> answered) {
  const MutexLock lock(mu_);
  listener_ = std::move(answered);
}

void CapabilityCache::Take(const Grant& grant) {
  const MutexLock lock(mu_);
  cluster_wide_.reset();
  for (const ChunkId chunk : grant.replaced) {
    young_.erase(chunk);
    old_.erase(chunk);
  }
  if (std::exchange(generation_, grant.generation) != grant.generation) {
    outdated_.clear();
    for (const auto& [chunk, entry] : old_) outdated_.push_back(chunk);
    for (const auto& [chunk, entry] : young_) outdated_.push_back(chunk);
    std::ranges::sort(outdated_);  // the newest chunks are the likeliest to be in use
  }
  for (const wire::Capability& capability : grant.granted) {
    if (capability.Has(wire::Right::kCluster)) {
      cluster_wide_ = capability;
    } else if (Entry* entry = Use(capability.chunk)) {
      if (entry->last.epoch && entry->last.epoch != capability.epoch) entry->earlier_epoch = entry->last;
      entry->last = capability;
    } else {
      Insert({.last = capability});
    }
  }
}

void CapabilityCache::OnAnswered(uint64_t ticket) {
  std::function<void()> listener;
  {
    const MutexLock lock(mu_);
    if (ticket != answered_ + 1 || batches_.empty()) return;  // of a request that was repeated
    answered_ = ticket;
    batches_.pop_front();
    outstanding_ = false;
    AskNext();
    listener = listener_;
  }
  if (listener) listener();
}

void CapabilityCache::OnUnanswered() {
  const MutexLock lock(mu_);
  outstanding_ = false;
}

void CapabilityCache::OnRenewed() {
  const MutexLock lock(mu_);
  for (; !outdated_.empty() && unasked_.size() < wire::kMaxCapabilitiesAsked; outdated_.pop_back())
    Enqueue(outdated_.back());
  AskNext();
}

std::optional<wire::Capability> CapabilityCache::cluster_wide() const {
  const MutexLock lock(mu_);
  return cluster_wide_;
}

std::vector<wire::Capability> CapabilityCache::Find(std::span<const wire::Need> needs) {
  std::vector<wire::Capability> found;
  const MutexLock lock(mu_);
  for (const wire::Need& need : needs) {
    const Entry* entry = Use(need.chunk);
    if (entry == nullptr) continue;
    if (entry->last.Covers(need)) {
      found.push_back(entry->last);
    } else if (entry->earlier_epoch && entry->earlier_epoch->Covers(need)) {
      found.push_back(*entry->earlier_epoch);
    }
  }
  return found;
}

std::optional<uint64_t> CapabilityCache::Want(std::span<const wire::Need> needs) {
  const MutexLock lock(mu_);
  if (unasked_.size() >= kMaxChunks / 4) return std::nullopt;
  uint64_t ticket = 0;
  for (const wire::Need& need : needs) ticket = std::max(ticket, Enqueue(need.chunk));
  AskNext();
  return ticket;
}

bool CapabilityCache::Answered(uint64_t ticket) const {
  const MutexLock lock(mu_);
  return ticket <= answered_;
}

CapabilityCache::Entry* CapabilityCache::Use(ChunkId chunk) {
  if (const auto found = young_.find(chunk); found != young_.end()) return &found->second;
  const auto node = old_.extract(chunk);
  return node ? &Insert(node.mapped()) : nullptr;
}

CapabilityCache::Entry& CapabilityCache::Insert(const Entry& entry) {
  if (young_.size() >= kMaxChunks / 2) old_ = std::exchange(young_, {});
  return young_[entry.last.chunk] = entry;
}

uint64_t CapabilityCache::Enqueue(ChunkId chunk) {
  if (const auto found = unasked_.find(chunk); found != unasked_.end()) return found->second;
  if (answered_ + batches_.size() == asked_ || batches_.back().size() == wire::kMaxCapabilitiesAsked)
    batches_.emplace_back();
  batches_.back().push_back(chunk);
  return unasked_[chunk] = answered_ + batches_.size();
}

void CapabilityCache::AskNext() {
  if (outstanding_ || batches_.empty() || !ask_) return;
  outstanding_ = true;
  asked_ = answered_ + 1;
  for (const ChunkId chunk : batches_.front()) unasked_.erase(chunk);
  ask_(asked_, batches_.front());
}

}  // namespace cairn::client
