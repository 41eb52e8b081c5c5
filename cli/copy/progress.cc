#include "cli/copy/progress.h"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <ostream>
#include <vector>

#include "cli/core/context.h"
#include "cli/core/format.h"
#include "common/clock.h"
#include "common/terminal.h"

namespace cairn::cli {

Progress::Progress(const Context& context, bool quiet, std::string what)
    : out_(*context.err),
      quiet_(quiet),
      terminal_(context.err_is_terminal),
      interval_ms_(terminal_ ? 200 : context.progress_line_ms),
      what_(std::move(what)),
      start_ns_(SystemClock::Get()->NowNanos()),
      thread_([this] { Loop(); }) {}

Progress::~Progress() { Finish(); }

double Progress::Seconds() const {
  return static_cast<double>(SystemClock::Get()->NowNanos() - start_ns_) /
         static_cast<double>(kNanosPerSecond);
}

void Progress::Loop() {
  if (quiet_) return;
  std::unique_lock lock(mu_);
  while (!wake_.wait_for(lock, std::chrono::milliseconds(interval_ms_), [this] { return stop_; })) {
    TakeSample();
    if (terminal_ && Seconds() < 1.0) continue;
    if (terminal_) out_ << EraseLine;
    out_ << Line(false) << (terminal_ ? "" : "\n") << std::flush;
    printed_ = true;
  }
}

void Progress::Interject(const std::function<void()>& print) {
  const std::lock_guard lock(mu_);
  if (terminal_ && printed_ && !stop_) out_ << EraseLine << std::flush;
  print();
}

void Progress::Finish() {
  {
    std::lock_guard lock(mu_);
    if (stop_) return;
    stop_ = true;
  }
  wake_.notify_all();
  thread_.join();
  if (printed_ && terminal_) out_ << EraseLine;
  if (printed_) out_ << Line(true) << "\n" << std::flush;
}

// A kept part or a hole is passed much faster than the rest is sent, so the rate is that of the last ten seconds, or of the time
// since the skipping has ended.
void Progress::TakeSample() {
  const Sample now{Seconds(), bytes_, skipped_bytes_};
  samples_.push_back(now);
  while (samples_.size() > 2 && samples_[1].seconds < now.seconds - 10) samples_.pop_front();
  const auto sending = std::ranges::find(samples_, now.skipped_bytes, &Sample::skipped_bytes);
  if (sending->seconds <= now.seconds - 1 && sending->bytes < now.bytes) samples_.erase(samples_.begin(), sending);
}

double Progress::RecentRate() const {
  return static_cast<double>(samples_.back().bytes - samples_.front().bytes) /
         std::max(samples_.back().seconds - samples_.front().seconds, 0.001);
}

std::string Progress::Line(bool last) const {
  const double seconds = std::max(Seconds(), 0.001);
  const uint64_t bytes = bytes_, expected = std::max<uint64_t>(expected_bytes_, bytes);
  const double rate = last ? static_cast<double>(bytes) / seconds : RecentRate();
  const std::string files = fmt::format("{} {} files, ", what_, files_.load());
  const std::string amount = fmt::format("{} at {}/s", HumanBytes(bytes), HumanBytes(static_cast<uint64_t>(rate)));
  if (last) return files + amount + ", in " + HumanDuration(static_cast<int64_t>(seconds));
  std::vector<std::string> forms = {files + amount, amount};  // the longest first
  if (!complete_ && !unknown_) {
    forms.insert(forms.begin(), forms[0] + fmt::format(" (found so far: {} files, {})", expected_files_.load(), HumanBytes(expected)));
  } else if (complete_ && expected != 0) {
    const double share = static_cast<double>(bytes) / static_cast<double>(expected);
    std::string end = fmt::format("{:.0f} %", share * 100);
    if (rate > 0) end += ", " + HumanDuration(static_cast<int64_t>(static_cast<double>(expected - bytes) / rate)) + " left";
    forms = {forms[0] + ", " + end, amount + ", " + end, end};
    constexpr size_t kWidth = 24;
    const auto filled = static_cast<size_t>(share * kWidth);
    if (terminal_) forms.insert(forms.begin(), "[" + std::string(filled, '#') + std::string(kWidth - filled, '.') + "] " + forms[0]);
  }
  const size_t width = terminal_ ? ErrorLineWidth() : SIZE_MAX;
  const auto fitting = std::ranges::find_if(forms, [&](const std::string& form) { return form.size() <= width; });
  return fitting != forms.end() ? *fitting : forms.back().substr(0, width);
}

}  // namespace cairn::cli
