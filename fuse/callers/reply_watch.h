// Waits for threads to finish the kernel code that follows a reply.
//
// A reply only wakes its caller, which applies it when it is next scheduled. FUSE does not report that, so
// the scheduler is asked: a thread has passed once it sleeps or has used some CPU time.
//
//   { const ReplyWatch::Pending pending = watch.Note(inode, thread); fuse_reply_...(); }
//   watch.Await(inode, other_thread);
//
// Threads hidden from /proc count as passed. The waits are bounded.
//
// Thread-safety: any thread.
#pragma once

#include <sys/types.h>

#include <atomic>
#include <chrono>
#include <cstdint>
#include <memory>
#include <unordered_map>

#include "common/ids.h"
#include "common/mutex.h"

namespace cairn::fuse {

// Whether a thread of the mount sleeps uninterruptibly, and not visibly on anything other than a page.
// `number` is its OwnNumberInProc.
bool MayBeBlockedOnPage(pid_t number);

class ReplyWatch {
 public:
  static constexpr std::chrono::seconds kLongestStall{
      1};  // of a blocked thread, which may be waiting for the caller
  static constexpr std::chrono::seconds kLongestStarvation{30};  // of a runnable one
  // Keep it until the reply is sent. Before that, a sleeping thread has not passed.
  using Pending = std::shared_ptr<const void>;

  // kRepeatedly: a thread may enter the code again without another request.
  enum class Passes : uint8_t { kOnce, kRepeatedly };

  ReplyWatch() = default;
  explicit ReplyWatch(Passes passes) : passes_(passes) {}

  // Replaces the thread's previous call. `pending` is what another watch returned for the same reply, if any.
  Pending Note(InodeId inode, pid_t thread, Pending pending = nullptr);
  void Remove(pid_t thread);
  // Waits for the calls noted so far, except that of `asking`. A caller that may hold a page locked must not
  // wait for threads that are blocked on one.
  enum class OnPage : uint8_t { kSkip, kWait };
  void Await(InodeId inode, pid_t asking, OnPage on_page = OnPage::kSkip);

 private:
  struct Call {
    InodeId inode;
    pid_t thread = 0;
    std::chrono::steady_clock::time_point noted;
    std::weak_ptr<const void> pending;
    std::atomic<bool> over{false};
    std::atomic<int64_t> cpu_ns{-1};  // at the last step
    std::atomic<int> cpu_steps{0};
  };
  enum class Progress : uint8_t { kUnderWay, kBlocked, kPassed };
  static Progress ProgressOf(Call& call);
  void RemoveExpired() CAIRN_REQUIRES(mu_);

  const Passes passes_ = Passes::kOnce;
  Mutex mu_;
  std::unordered_map<pid_t, std::shared_ptr<Call>> calls_ CAIRN_GUARDED_BY(mu_);
  size_t sweep_at_ CAIRN_GUARDED_BY(mu_) = 0;
};

}  // namespace cairn::fuse
