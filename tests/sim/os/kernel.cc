#include "tests/sim/os/kernel.h"

#include <utility>

#include "common/check.h"
#include "common/ids.h"

namespace cairn::sim {
namespace {

constexpr int kFirstDescriptor = 1 << 30;  // so that a call that is not simulated fails with EBADF

}  // namespace

uint32_t Descriptor::Events() const {
  if (connection != nullptr) return connection->Events();
  return counter > 0 || !backlog.empty() ? uint32_t{EPOLLIN} : 0;
}

Kernel::Kernel(World* world) : world_(*world), threads_(world), network_(world) {
  CAIRN_CHECK(instance_ == nullptr, "a process runs one simulation");
  instance_ = this;
}

Descriptor* Kernel::Find(int fd) {
  return fd < kFirstDescriptor ? nullptr : &instance_->descriptors_.at(fd - kFirstDescriptor);
}

int Kernel::Open(Descriptor descriptor) {
  descriptors_.push_back(std::move(descriptor));
  return kFirstDescriptor + static_cast<int>(descriptors_.size()) - 1;
}

void Kernel::Notify(Descriptor* descriptor) {
  threads_.WakeAll(descriptor);
  if (descriptor->watcher != nullptr) threads_.WakeAll(descriptor->watcher);
}

void Kernel::AddMachine(NodeId node, const NodeClock& clock) {
  machines_.emplace(node, Machine{clock}).first->second.files["/etc/machine-id"] = {NodeName(node),
                                                                                    NodeName(node)};
  NewBootId(node);
}

void Kernel::NewBootId(NodeId node) {
  machines_.at(node).files["/proc/sys/kernel/random/boot_id"].bytes = Uuid::Random().ToString();
}

void Kernel::Boot(NodeId node, std::function<void()> main) {
  world_.Trace(NodeName(node) + " starts");
  world_.Start(node);
  threads_.Start(node, std::move(main));
}

void Kernel::Kill(NodeId node) {
  world_.Trace(NodeName(node) + " is down");
  network_.Listen(node, nullptr);
  network_.ProcessGone(node);
  world_.Crash(node);
}

void Kernel::CutPower(NodeId node) {
  world_.Trace(NodeName(node) + " loses power");
  network_.PowerGone(node);
  Kill(node);
  for (auto& [path, file] : machines_.at(node).files) file.bytes = file.synced;
  NewBootId(node);
}

void Kernel::WipeDisk(NodeId node) {
  std::erase_if(machines_.at(node).files,
                [](const auto& file) { return file.first.starts_with(kDiskDirectory); });
}

}  // namespace cairn::sim
