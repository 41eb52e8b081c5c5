#include "master/sessions/holder_questions.h"

#include <algorithm>

#include "master/runtime/round_clock.h"
#include "master/runtime/scheduler.h"

namespace cairn::master {
namespace {

// For all holders together. A client waits for the end of a close for up to 100 ms.
constexpr int64_t kLongestInquiryNanos = 200 * kNanosPerMilli;

}  // namespace

HolderQuestions::Next HolderQuestions::Consider(InodeId inode, SessionId holder, OperationId operation,
                                                Inquiry* inquiry) {
  const int64_t now = time_.now();
  if (!inquiry->asked.empty() && now >= inquiry->deadline_ns) return Next::kRefuse;
  std::deque<Question>& open = unanswered_[holder];
  if (std::ranges::count(inquiry->asked, holder) != 0)
    return std::ranges::count(open, operation, &Question::operation) != 0 ? Next::kWait : Next::kRefuse;
  if (!open.empty() && now >= open.front().deadline_ns) return Next::kRefuse;
  if (inquiry->asked.empty()) {
    inquiry->deadline_ns = now + kLongestInquiryNanos;
    scheduler_.WakeAt(inquiry->deadline_ns, operation);
  }
  inquiry->asked.push_back(holder);
  open.push_back({inode, operation, now + kLongestInquiryNanos});
  return Next::kAsk;
}

void HolderQuestions::OnAnswer(InodeId inode, SessionId holder) {
  const auto open = unanswered_.find(holder);
  if (open == unanswered_.end()) return;
  const auto question = std::ranges::find(open->second, inode, &Question::inode);
  if (question == open->second.end()) return;
  scheduler_.Wake(question->operation);
  open->second.erase(question);
}

}  // namespace cairn::master
