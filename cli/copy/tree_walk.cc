#include "cli/copy/tree_walk.h"

#include <memory>
#include <thread>

#include "cli/copy/interruption.h"

namespace cairn::cli {

TreeWalk::TreeWalk(Options options)
    : options_(std::move(options)),
      threads_("copy", WorkerPool::OnDemand{static_cast<size_t>(options_.threads)}) {}

Status TreeWalk::Directory::List(Tree& tree, const std::string& path,
                                 const std::function<bool(const Listed&)>& excluded,
                                 const std::function<void(const std::string&, const Info&)>& take) {
  return tree.ForEach(path, [&](const Listed& entry) {
    if (!excluded || !excluded(entry))
      entry.status.ok() ? take(entry.name, entry.info) : walk_.options_.failed(entry.status);
    return walk_.options_.stopped() ? Status(StatusCode::kInterrupted, "interrupted") : Status::Ok();
  });
}

void TreeWalk::Directory::Do(Work work) {
  if (!walk_.Reserve(walk_.options_.threads + walk_.options_.queued)) return walk_.Attempt(work);
  ++holds_;
  walk_.Submit([this, work = std::move(work)]() mutable {
    walk_.Attempt(std::exchange(work, nullptr));
    walk_.Release(this);
  });
}

void TreeWalk::Run(Visit top) {
  const client::InterruptScope scope(CopyInterrupted);
  ended_ = {};
  const std::future<void> end = ended_.get_future();
  VisitAll(nullptr, std::move(top));
  options_.listed();
  end.wait();
}

void TreeWalk::VisitAll(Directory* parent, Visit first) {
  std::vector<std::pair<Directory*, Visit>> pending;
  pending.emplace_back(parent, std::move(first));
  while (!pending.empty()) {
    auto next = std::move(pending.back());
    pending.pop_back();
    if (options_.parallel_visits && !pending.empty() && Reserve(options_.threads)) {
      Submit([this, next = std::move(next)]() mutable { VisitAll(next.first, std::move(next.second)); });
      continue;
    }
    auto* const directory = new Directory(*this, next.first);
    Attempt([&] { return next.second(*directory); });
    directory->holds_ += directory->below_.size();
    for (auto& below = directory->below_; !below.empty(); below.pop_back())
      pending.emplace_back(directory, std::move(below.back()));
    Release(directory);
  }
}

bool TreeWalk::Reserve(int most) {
  if (++submitted_ <= most) return true;
  --submitted_;
  return false;
}

void TreeWalk::Submit(std::function<void()> task) {
  bool has_thread = threads_.Submit([this, task = std::move(task)] {
    const client::InterruptScope scope(CopyInterrupted);
    task();
    --submitted_;
  });
  for (; !has_thread; has_thread = threads_.RetryThread())
    std::this_thread::sleep_for(std::chrono::milliseconds(50));
}

void TreeWalk::Attempt(const Work& work) const {
  if (options_.stopped()) return;
  if (const Status status = work(); !status.ok()) options_.failed(status);
}

void TreeWalk::Release(Directory* directory) {
  while (directory != nullptr) {
    if (--directory->holds_ != 0) return;
    const std::unique_ptr<Directory> done(std::exchange(directory, directory->parent_));
    if (done->finally_) Attempt(done->finally_);
  }
  std::promise<void>(std::move(ended_)).set_value();  // the next Run may begin before this returns
}

}  // namespace cairn::cli
