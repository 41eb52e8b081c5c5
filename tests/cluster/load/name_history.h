// Decides whether the history of a few names and the files behind them is linearizable: whether calls that overlapped in time could have
// happened one after the other, as on one local file system.
//
//   NameHistory history(2);                        // two names
//   history.Add({.kind = kCreate, .to = 0, .file = 7, .begin = 1, .end = 2});
//   history.Add({.kind = kOpen, .from = 0, .error = ENOENT, .begin = 3, .end = 4});
//   history.Check()  ->  "no order explains: open(0) ENOENT ...", with what came before it
//
// The check goes through the calls in the order of their ends and keeps every state that is possible, moving a call that is under way
// only when one that ended needs it (just-in-time linearization; Lowe, Testing for Linearizability, 2017). It takes time that grows
// with the calls and, exponentially, with how many are under way at once: up to about eight.
//
// A call whose error is none that the file system's state explains (EIO, say) may have happened at any time after its begin, or never.
// Thread-safety: none.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

namespace cairn::cluster_test {

struct NameCall {
  enum Kind {
    kCreate,  // open(to, O_CREAT | O_EXCL): 0 and `file`, EEXIST
    kOpen,    // open(from): 0 and `file`, ENOENT
    kStat,    // stat(from): 0 and `file`, `links`, `value` (whether it is empty); ENOENT. Finds the file first, asks for the rest after that
    kRename,  // rename(from, to): 0, ENOENT
    kLink,    // linkat(an open `file`, to): 0, ENOENT (it has no name any more), EEXIST
    kUnlink,  // unlink(from): 0, ENOENT
    kWrite,   // all of an open `file` becomes `value`; 0: it is truncated to nothing
    kRead,    // an open `file` holds `value`
    kFstat,   // an open `file` has `links` and is empty or not
  };
  // Read where there are bytes that nobody wrote: right only while the file is truncated (docs/reference/posix.md).
  static constexpr uint64_t kZeros = UINT64_MAX;
  Kind kind = kOpen;
  int from = 0;
  int to = 0;
  uint64_t file = 0;   // its inode number
  uint64_t value = 0;  // written once each; 0: empty
  uint64_t links = 0;
  int error = 0;  // errno
  int64_t begin = 0;
  int64_t end = 0;
  std::string by;  // who called, for people

  std::string Text() const;
};

class NameHistory {
 public:
  // Precondition: none of the names exists at the beginning.
  explicit NameHistory(int names) : names_(names) {}

  void Add(NameCall call) { calls_.push_back(std::move(call)); }
  size_t size() const { return calls_.size(); }
  // Empty when it is linearizable; else the first call that no order explains, and what was around it, a line each.
  std::string Check() const;

 private:
  int names_;
  std::vector<NameCall> calls_;
};

}  // namespace cairn::cluster_test
