#include "tests/sim/service/stale_master.h"

#include <algorithm>

namespace cairn::sim::service {

void StaleMaster::Act() {
  if (!master_.up()) return;
  if (copied_index_ == 0 || world_.Chance(100)) {
    copied_index_ = copy_.CopyDiskOf(master_);
    return;
  }
  // Partitions may leave the copy alone with any one server, and one that saw nothing newer cannot object.
  const auto saw_newer = [this](const auto& server) { return server->WitnessedLogIndex() > copied_index_; };
  if (std::ranges::all_of(cluster_.servers, saw_newer)) RunCopy();
}

void StaleMaster::RunCopy() {
  const uint64_t real_index = master_.core()->log_index();
  network_.ProcessGone(kMaster);
  master_.CrashProcess();
  copy_.Boot();
  if (world_.Chance(500)) {
    world_.CountFault("a clone of the master ran");
    while (copy_.core()->log_index() <= real_index) {  // so that its log is the longer one
      proto::LogCommand command;
      command.mutable_record_event()->mutable_event()->set_kind("clone");
      copy_.core()->Apply(command);
    }
    CAIRN_CHECK(copy_.core()->RunOnce(0).ok());
    copy_.CrashProcess();
    copy_.Boot();
  } else {
    world_.CountFault("a rolled-back master ran");
  }
  master_.SetStandIn(&copy_);
  world_.At(world_.now() + 200 + static_cast<int64_t>(world_.Random(8'000)), [this] {
    network_.ProcessGone(kMaster);
    copy_.CrashProcess();
    master_.SetStandIn(nullptr);
    master_.Boot();
  });
}

}  // namespace cairn::sim::service
