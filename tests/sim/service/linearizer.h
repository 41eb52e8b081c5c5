// Checks that overlapping calls are linearizable, by keeping every state of a model that some order of them
// explains. The cost is exponential in the number of open calls.
//
// Thread-safety: none.
#pragma once

#include <cstddef>
#include <functional>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

namespace cairn::sim::service {

class Linearizer {
 public:
  // Applies a call to a state, and returns its outcome.
  using Model = std::function<std::string(std::string& state)>;

  explicit Linearizer(const std::string& state) { orders_.insert({state, {}}); }

  size_t open_calls() const { return open_.size(); }
  const std::string& some_state() const { return orders_.begin()->first; }

  // The call may take effect from now on. One whose outcome stays unknown is never ended.
  int Begin(Model model) { return open_.emplace(++calls_, std::move(model)).first->first; }

  // It has taken effect by now.
  void Returned(int call) {
    for (std::vector<Order> work(orders_.begin(), orders_.end()); !work.empty();) {
      const Order order = std::move(work.back());
      work.pop_back();
      if (order.second.contains(call)) continue;
      for (const auto& [id, model] : open_) {
        if (order.second.contains(id)) continue;
        Order next = order;
        next.second[id] = model(next.first);
        if (orders_.insert(next).second) work.push_back(std::move(next));
      }
    }
    std::erase_if(orders_, [call](const Order& order) { return !order.second.contains(call); });
  }

  // Keeps the orders in which the call had this outcome, which is empty if it never took effect.
  // If there is none, or `outcome` is null, keeps all and returns the outcomes that were possible.
  std::set<std::string> End(int call, const std::string* outcome) {
    std::set<Order> fitting, others;
    std::set<std::string> possible;
    for (Order order : orders_) {
      const std::string& had = *possible.insert(order.second[call]).first;
      order.second.erase(call);
      (outcome != nullptr && had == *outcome ? fitting : others).insert(std::move(order));
    }
    open_.erase(call);
    if (!fitting.empty()) possible.clear();
    orders_ = std::move(fitting.empty() ? others : fitting);
    return possible;
  }

 private:
  // A state, and the outcomes of the open calls that led to it.
  using Order = std::pair<std::string, std::map<int, std::string>>;

  std::set<Order> orders_;
  std::map<int, Model> open_;
  int calls_ = 0;
};

}  // namespace cairn::sim::service
