// History: names. Each is a register; a rename is a removal of one name and a creation under another one in a single step.
#include <algorithm>

#include "tests/sim/service/history.h"

namespace cairn::sim::service {

size_t History::OnCreateStart(const std::string& name, bool moves) {
  names_[name].push_back({.create_start = world_.now(), .moves = moves});
  if (removes_open_[name] > 0) names_[name].back().remove_start = world_.now();
  return names_[name].size() - 1;
}

// What lookups had found before the answer came was made by this attempt, or by another one that is open.
void History::Settle(const std::string& name, size_t attempt, InodeId inode) {
  for (Binding& found : names_[name]) {
    if (found.makers.erase(attempt) == 0) continue;
    if (found.inode == inode) {  // one place for what becomes of it
      names_[name][attempt].removed = found.removed;
      found = {.create_start = found.create_start, .never = true};
    } else if (found.makers.empty() && found.inode) {
      Fail("name " + name + ": it led to " + Name(found.inode) + ", which none of those who made something there had made");
    }
  }
}

void History::OnCreated(const std::string& name, size_t attempt, InodeId inode) {
  Binding& made = names_[name][attempt];
  made.inode = inode;
  made.created = world_.now();
  forgotten_.erase(inode);  // the answer was under way; its client brings it back
  Settle(name, attempt, inode);
}

void History::OnCreateFailed(const std::string& name, size_t attempt) {
  names_[name][attempt].never = true;
  Settle(name, attempt, InodeId{});
}

void History::OnRemoveStart(const std::string& name) {
  ++removes_open_[name];
  for (Binding& binding : names_[name]) {
    if (!binding.remove_start) binding.remove_start = world_.now();
  }
}

void History::OnRemoved(const std::string& name, InodeId inode) {
  // Of those that it was there for the first one: it may have come back, and that have been answered before.
  bool before = false;
  bool may_have_come_back = false;
  Binding* first = nullptr;
  for (Binding& binding : names_[name]) {
    if (binding.moves && !binding.inode && !binding.never) may_have_come_back = true;
    if (binding.inode != inode) continue;
    before = before || binding.removed;
    const auto since = [](const Binding& each) { return each.created.value_or(each.create_start); };
    if (!binding.removed && (first == nullptr || since(binding) < since(*first))) first = &binding;
  }
  if (first != nullptr) {
    first->removed = world_.now();
  } else if (before && !may_have_come_back && !MayLose()) {
    Fail("name " + name + ": " + Name(inode) + " was removed twice");
  }
}

void History::OnMasterPowerLoss(const std::function<bool(InodeId)>& kept) {
  forgetful_at_ = master_lost_at_ = world_.now();
  kept_ = kept;
  for (auto& [name, bindings] : names_) {
    for (Binding& binding : bindings) {
      if (!binding.inode || binding.created) continue;
      const bool moved = !binding.makers.empty() && std::any_of(binding.makers.begin(), binding.makers.end(),
                                                                [&all = bindings](size_t maker) { return all[maker].moves; });
      if (kept(binding.inode) && !moved) continue;
      // The request is sent again, and makes another one, or moves what the name leads to then.
      if (!kept(binding.inode)) forgotten_.insert(binding.inode);
      binding.inode = {};
      binding.never = true;
      binding.makers.clear();
      world_.Mark("a file was forgotten that its creator had not heard of");
    }
  }
  LookAtTail();
}

void History::OnLookedUp(const std::string& name, int64_t start, InodeId inode, const std::string& who) {
  std::vector<Binding>& bindings = names_[name];
  if (!inode) {
    for (const Binding& binding : bindings) {
      if (!binding.created || *binding.created > start || binding.remove_start || MayLose()) continue;
      return Fail("promise 7: " + who + " does not find name " + name + ", which leads to " + Name(binding.inode));
    }
    return;
  }
  if (forgotten_.contains(inode)) return;  // in a cache that has not heard of it yet
  bool removed = false;
  for (const Binding& binding : bindings) {
    if (binding.inode != inode) continue;
    if (!binding.removed || *binding.removed >= start) return;
    removed = true;
  }
  if (removed && MayLose()) return;  // the removal may be lost, whether or not a rename to that name is under way
  // Made by somebody whose answer did not arrive. What was removed can only have been moved back.
  Binding found{.inode = inode, .create_start = start};
  for (size_t i = 0; i < bindings.size(); ++i) {
    const Binding& attempt = bindings[i];
    if (attempt.inode || attempt.never || (removed && !attempt.moves)) continue;
    found.makers.insert(i);
    if (attempt.remove_start) found.remove_start = attempt.remove_start;
  }
  if (found.makers.empty()) {
    return Fail(removed ? "promise 5: " + who + " finds " + Name(inode) + " under name " + name + ", which was removed"
                        : "promise 7: " + who + " finds " + Name(inode) + " under name " + name + ", made by nobody");
  }
  if (MasterForgot()) {
    if (!kept_(inode)) forgotten_.insert(inode);  // found before the power went, and told to nobody until now
    return;
  }
  bindings.push_back(std::move(found));
}

}  // namespace cairn::sim::service
