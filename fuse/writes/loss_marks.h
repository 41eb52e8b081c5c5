// Decides which calls on one open file report that it has lost data. A report counts only if the program that
// lost the data can have seen it:
//
// - The kernel turns the error of a later piece of a write into a short count. So a write's report is only a
//   courtesy, given once so that a logger can go on.
// - Each process that has inherited the file sends its own close, and nobody sees the result of one that dup2
//   makes. So each descriptor's close fails once in each process that was running at the time of the loss.
// - A sync fails once, and once in each of those processes. Its process then hears no more of that loss.
//
// A loss is named by its time, which is later for each loss of a file.
//
// Thread-safety: none.
#pragma once

#include <cstdint>
#include <set>
#include <tuple>

#include "common/clock.h"
#include "fuse/callers/calling_process.h"

namespace cairn::proto {
class KernelHandover_LossMarks;
}

namespace cairn::fuse {

class LossMarks {
 public:
  // Hidden processes cannot be dated. They are told for this long after the first one.
  static constexpr int64_t kHiddenClosesNanos = 60 * kNanosPerSecond;
  struct Close {
    static constexpr int kUnknown = -1;  // the call is hidden, so its process is told once
    static constexpr int kUnseen = -3;   // nobody gets the result

    int descriptor = kUnknown;
    uint64_t owner = 0;  // the kernel's name for the process's table of descriptors
  };

  // Each returns whether the call is to fail.
  bool TellsWrite(int64_t loss_ns);
  bool TellsSync(int64_t loss_ns, const Process& process);
  bool TellsClose(int64_t loss_ns, const Process& process, const Close& close, int64_t now_ns);

  bool Synced(int64_t loss_ns) const { return sync_told_ && loss_ns <= loss_ns_; }

  void Export(proto::KernelHandover_LossMarks* record) const;
  void Import(const proto::KernelHandover_LossMarks& record);

 private:
  using Listener =
      std::tuple<pid_t, int64_t, int>;  // a process's id, its start or Close::owner, a descriptor

  void Advance(int64_t loss_ns);
  void Remember(const Listener& listener);
  // It may have lost data, and no sync has told it.
  bool Concerns(const Process& process) const;

  int64_t loss_ns_ = 0;  // the members below are about this one
  bool write_told_ = false;
  bool sync_told_ = false;
  int64_t hidden_until_ns_ = 0;
  std::set<Listener> told_;
};

}  // namespace cairn::fuse
