#include "fuse/writes/loss_marks.h"

#include <utility>

#include "proto/cairn/handover.pb.h"

namespace cairn::fuse {
namespace {

constexpr int kEveryDescriptor = -2;
constexpr size_t kMostListeners = 4096;  // further ones are told again

}  // namespace

void LossMarks::Advance(int64_t loss_ns) {
  if (loss_ns <= loss_ns_) return;
  *this = {};
  loss_ns_ = loss_ns;
}

void LossMarks::Remember(const Listener& listener) {
  if (told_.size() < kMostListeners) told_.insert(listener);
}

bool LossMarks::Concerns(const Process& process) const {
  return process.started_ns <= loss_ns_ &&
         !told_.contains({process.id, process.started_ns, kEveryDescriptor});
}

bool LossMarks::TellsWrite(int64_t loss_ns) {
  Advance(loss_ns);
  return !std::exchange(write_told_, true);
}

bool LossMarks::TellsSync(int64_t loss_ns, const Process& process) {
  Advance(loss_ns);
  if (std::exchange(sync_told_, true) && !Concerns(process)) return false;
  write_told_ = true;
  Remember({process.id, process.started_ns, kEveryDescriptor});
  return true;
}

bool LossMarks::TellsClose(int64_t loss_ns, const Process& process, const Close& close, int64_t now_ns) {
  Advance(loss_ns);
  if (!Concerns(process)) return false;
  if (process.hidden() && hidden_until_ns_ == 0) hidden_until_ns_ = now_ns + kHiddenClosesNanos;
  if (process.hidden() && now_ns >= hidden_until_ns_) return false;
  const Listener listener{process.id,
                          process.hidden() ? static_cast<int64_t>(close.owner) : process.started_ns,
                          close.descriptor};
  if (told_.contains(listener)) return false;
  if (close.descriptor != Close::kUnseen) Remember(listener);
  return true;
}

void LossMarks::Export(proto::KernelHandover_LossMarks* record) const {
  record->set_loss_ns(loss_ns_);
  record->set_write_told(write_told_);
  record->set_sync_told(sync_told_);
  record->set_hidden_until_ns(hidden_until_ns_);
  for (const auto& [process, started_ns, descriptor] : told_) {
    proto::KernelHandover::LossMarks::Listener* told = record->add_told();
    told->set_process(process);
    told->set_started_ns(started_ns);
    told->set_fd(descriptor);
  }
}

void LossMarks::Import(const proto::KernelHandover_LossMarks& record) {
  loss_ns_ = record.loss_ns();
  write_told_ = record.write_told();
  sync_told_ = record.sync_told();
  hidden_until_ns_ = record.hidden_until_ns();
  for (const auto& told : record.told()) told_.emplace(told.process(), told.started_ns(), told.fd());
}

}  // namespace cairn::fuse
