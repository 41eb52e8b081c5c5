#include "tests/cluster/load/name_history.h"

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <map>
#include <set>
#include <tuple>
#include <utility>

namespace cairn::cluster_test {
namespace {

constexpr uint64_t kNoFile = 0;
constexpr int kNothingToDo = 9;  // after the two steps of a rename of a file to itself
constexpr uint64_t kUnseenFiles = uint64_t{1} << 63;  // made by a call of unknown end, and never shown to anybody

// What one order of the calls so far leads to.
struct State {
  std::vector<uint64_t> names;         // the file behind each
  std::map<uint64_t, uint64_t> files;  // what each holds
  // Of the calls under way: how many steps have happened, and the file that the first one found.
  std::map<size_t, std::pair<int, uint64_t>> done;

  auto Key() const { return std::tie(names, files, done); }
  bool operator<(const State& other) const { return Key() < other.Key(); }
  uint64_t Links(uint64_t file) const { return static_cast<uint64_t>(std::count(names.begin(), names.end(), file)); }
};
using States = std::set<State>;

bool Expected(const NameCall& call) { return call.error == 0 || call.error == ENOENT || call.error == EEXIST; }
bool TwoSteps(const NameCall& call) {
  return call.error == 0 && (call.kind == NameCall::kStat || (call.kind == NameCall::kRead && call.value == NameCall::kZeros));
}
bool Done(const NameCall& call, int steps) { return steps == (TwoSteps(call) ? 2 : 1) || steps == kNothingToDo; }

class Checker {
 public:
  Checker(const std::vector<NameCall>& calls, int names) : calls_(calls) {
    State first;
    first.names.resize(static_cast<size_t>(names), kNoFile);
    states_.insert(first);
    std::set<uint64_t> made;
    for (const NameCall& call : calls) {
      if (call.kind == NameCall::kCreate && call.error == 0) made.insert(call.file);
      if (call.file != kNoFile) last_use_[call.file] = std::max(last_use_[call.file], Expected(call) ? call.end : INT64_MAX);
    }
    for (const auto& [file, end] : last_use_) {
      if (!made.contains(file)) nobodys_.push_back(file);
    }
  }

  std::string Run() {
    struct Event {
      int64_t time;
      bool end;
      size_t call;
    };
    std::vector<Event> events;
    for (size_t i = 0; i < calls_.size(); ++i) {
      events.push_back({calls_[i].begin, false, i});
      if (Expected(calls_[i])) events.push_back({calls_[i].end, true, i});
    }
    std::sort(events.begin(), events.end(),
              [](const Event& a, const Event& b) { return std::tie(a.time, a.end, a.call) < std::tie(b.time, b.end, b.call); });
    for (const Event& event : events) {
      if (!event.end) {
        under_way_.insert(event.call);
        continue;
      }
      States next = Explain(event.call);
      if (next.empty()) return Why(event.call);
      under_way_.erase(event.call);
      states_ = Forget(std::move(next), event);
      before_.push_back(event.call);
    }
    return {};
  }

 private:
  // Every state in which this call has happened, with as few of the others as that takes.
  States Explain(size_t call) const {
    States reached, seen = states_;
    std::vector<State> open(states_.begin(), states_.end());
    while (!open.empty()) {
      const State state = std::move(open.back());
      open.pop_back();
      const auto progress = state.done.find(call);
      if (progress != state.done.end() && Done(calls_[call], progress->second.first)) {
        reached.insert(state);
        continue;
      }
      for (const size_t other : under_way_) {
        for (State& next : Step(state, other)) {
          if (seen.insert(next).second) open.push_back(std::move(next));
        }
      }
    }
    return reached;
  }

  // The states to which the call's next step leads; none when it cannot happen here with this result.
  std::vector<State> Step(const State& state, size_t index) const {
    const NameCall& call = calls_[index];
    const auto progress = state.done.find(index);
    const int steps = progress == state.done.end() ? 0 : progress->second.first;
    if (Done(call, steps)) return {};
    State next = state;
    next.done[index] = {steps + 1, kNoFile};
    if (!Expected(call)) return Perhaps(std::move(next), call);
    std::vector<State> all;
    if (call.kind == NameCall::kRename && call.error == 0) {
      // The kernel looks up one name after the other, and has nothing to do if both lead to one file: so two renames of one file to
      // one name, at one time on two mounts, may both succeed (docs/reference/posix.md).
      State found = state;
      const uint64_t from = state.names[static_cast<size_t>(call.from)];
      if (steps == 0 && from != kNoFile) {
        found.done[index] = {2, from};
        all.push_back(std::move(found));
      } else if (steps == 2) {
        if (state.names[static_cast<size_t>(call.to)] != progress->second.second) return {};
        found.done[index] = {kNothingToDo, kNoFile};
        return {std::move(found)};
      }
    }
    if (Happens(call, steps, &next)) all.push_back(std::move(next));
    return all;
  }

  static bool Happens(const NameCall& call, int step, State* state) {
    const auto name = [&](int which) -> uint64_t& { return state->names[static_cast<size_t>(which)]; };
    const auto holds = [&] {
      const auto file = state->files.find(call.file);
      return file == state->files.end() ? 0 : file->second;
    };
    const auto attributes = [&] { return state->Links(call.file) == call.links && (holds() == 0) == (call.value == 0); };
    switch (call.kind) {
      case NameCall::kCreate:
        if (call.error == EEXIST) return name(call.to) != kNoFile;
        if (call.error != 0 || name(call.to) != kNoFile) return false;
        name(call.to) = call.file;
        state->files[call.file] = 0;
        return true;
      case NameCall::kOpen:
        return call.error == 0 ? name(call.from) == call.file : call.error == ENOENT && name(call.from) == kNoFile;
      case NameCall::kStat:
        if (call.error != 0) return call.error == ENOENT && name(call.from) == kNoFile;
        return step == 0 ? name(call.from) == call.file : attributes();
      case NameCall::kRename:
        if (call.error != 0) return call.error == ENOENT && name(call.from) == kNoFile;
        if (name(call.from) == kNoFile) return false;
        if (name(call.from) != name(call.to)) name(call.to) = std::exchange(name(call.from), kNoFile);
        return true;
      case NameCall::kLink:
        if (call.error == ENOENT) return state->Links(call.file) == 0;
        if (call.error == EEXIST) return name(call.to) != kNoFile;
        if (state->Links(call.file) == 0 || name(call.to) != kNoFile) return false;
        name(call.to) = call.file;
        return true;
      case NameCall::kUnlink:
        if (call.error != 0) return call.error == ENOENT && name(call.from) == kNoFile;
        return std::exchange(name(call.from), kNoFile) != kNoFile;
      case NameCall::kWrite:
        if (call.error != 0) return false;
        state->files[call.file] = call.value;
        return true;
      case NameCall::kRead:
        if (call.value == NameCall::kZeros) return (holds() == 0) == (step == 1);  // it was not empty, and then it was
        return call.error == 0 && holds() == call.value;
      case NameCall::kFstat:
        return call.error == 0 && attributes();
    }
    return false;
  }

  // It failed without saying what became of it, and this is the case that it was carried out.
  std::vector<State> Perhaps(State state, const NameCall& call) const {
    NameCall done = call;
    done.error = 0;
    if (call.kind != NameCall::kCreate) {
      const bool changes = call.kind == NameCall::kRename || call.kind == NameCall::kLink || call.kind == NameCall::kUnlink ||
                           call.kind == NameCall::kWrite;
      return changes && Happens(done, 0, &state) ? std::vector<State>{std::move(state)} : std::vector<State>{};
    }
    std::vector<State> all;
    std::vector<uint64_t> files = nobodys_;
    files.push_back(kUnseenFiles + static_cast<uint64_t>(call.begin));
    for (const uint64_t file : files) {
      State next = state;
      done.file = file;
      if (!state.files.contains(file) && Happens(done, 0, &next)) all.push_back(std::move(next));
    }
    return all;
  }

  // Takes out what cannot matter any more, so that equal states are equal.
  template <typename Event>
  States Forget(States states, const Event& event) const {
    States kept;
    for (const State& state : states) {
      State next = state;
      next.done.erase(event.call);
      std::erase_if(next.files, [&](const auto& file) {
        const auto last = last_use_.find(file.first);
        return state.Links(file.first) == 0 && (last == last_use_.end() || last->second <= event.time);
      });
      kept.insert(std::move(next));
    }
    return kept;
  }

  std::string Why(size_t call) const {
    std::string text = "no order explains: " + calls_[call].Text();
    std::set<std::string> possible;
    for (const State& state : states_) {
      std::string line;
      for (size_t i = 0; i < state.names.size(); ++i) line += " " + std::to_string(i) + "=" + std::to_string(state.names[i]);
      if (const auto file = state.files.find(calls_[call].file); file != state.files.end())
        line += "; " + std::to_string(file->first) + " holds " + std::to_string(file->second);
      possible.insert(line);
    }
    for (const std::string& line : possible) text += "\n  possible before it:" + line;
    for (const size_t other : under_way_) text += "\n  under way: " + calls_[other].Text();
    // What concerns its file or its names, and the last ones of all.
    const NameCall& it = calls_[call];
    const auto concerns = [&](const NameCall& other) {
      return it.file != 0 ? other.file == it.file : other.from == it.from || other.to == it.from || other.from == it.to || other.to == it.to;
    };
    std::vector<size_t> shown;
    for (size_t i = before_.size(); i-- > 0 && shown.size() < kShown;) {
      if (before_.size() - i < kShownOfAll || concerns(calls_[before_[i]])) shown.push_back(before_[i]);
    }
    for (auto before = shown.rbegin(); before != shown.rend(); ++before) text += "\n  before: " + calls_[*before].Text();
    return text;
  }

  static constexpr size_t kShown = 40;
  static constexpr size_t kShownOfAll = 12;
  const std::vector<NameCall>& calls_;
  std::map<uint64_t, int64_t> last_use_;
  std::vector<uint64_t> nobodys_;  // files that were seen and that no call is known to have made
  States states_;
  std::set<size_t> under_way_;
  std::vector<size_t> before_;
};

}  // namespace

std::string NameCall::Text() const {
  static constexpr const char* kKinds[] = {"create", "open", "stat", "rename", "link", "unlink", "write", "read", "fstat"};
  std::string text = by + " " + kKinds[kind] + "(";
  const bool named = kind == kOpen || kind == kStat || kind == kUnlink || kind == kRename;
  if (named) text += std::to_string(from);
  if (kind == kRename) text += ", ";
  if (kind == kRename || kind == kCreate || kind == kLink) text += std::to_string(to);
  text += ")";
  if (file != 0) text += " file " + std::to_string(file);
  if (kind == kWrite || kind == kRead) text += " value " + std::to_string(value);
  if ((kind == kStat || kind == kFstat) && error == 0)
    text += " links " + std::to_string(links) + (value == 0 ? " empty" : " not empty");
  text += error == 0 ? " ok" : std::string(" ") + std::strerror(error);
  return text + " [" + std::to_string(begin) + ", " + std::to_string(end) + "]";
}

std::string NameHistory::Check() const { return Checker(calls_, names_).Run(); }

}  // namespace cairn::cluster_test
