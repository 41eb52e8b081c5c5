#include "bench/full_size/jobs_model.h"

#include <algorithm>
#include <map>

#include "bench/full_size/jobs_hardware.h"
#include "common/check.h"
#include "tests/master/fakes.h"

namespace cairn::full_size {
namespace {

constexpr uint64_t kLargeChunkBytes = 64 << 20;
constexpr uint64_t kDiskBytes = 16'000'000'000'000;
constexpr int64_t kStepNanos = 20 * kNanosPerMilli;
constexpr int kStepsPerSecond = kNanosPerSecond / kStepNanos;
constexpr int kBaselineSeconds = 4;
constexpr int kStalledSeconds = 300;

master::CoreOptions WithoutRepairGrace() {
  master::CoreOptions options = master::Harness::DefaultOptions();
  options.repair_grace_ms = 0;
  return options;
}

// The job concerns the last server.
class JobsModel {
 public:
  explicit JobsModel(const JobsModelOptions& options)
      : options_(options), hardware_(options.servers, options.client_load) {
    h_.on_register = [this](uint32_t server, proto::Register* request) {
      DescribeDisks(server, request->mutable_disks());
    };
    h_.on_heartbeat = [this](uint32_t server, proto::Heartbeat* heartbeat) {
      DescribeDisks(server, heartbeat->mutable_disks());
      heartbeat->set_serves_clients(options_.client_load > 0);
    };
  }

  JobsModelResult Run() {
    Populate();
    for (int i = 0; i < kBaselineSeconds * kStepsPerSecond; ++i) Step();
    std::vector<uint64_t> before{0};
    for (uint32_t server = 1; server <= up_; ++server) before.push_back(hardware_.client_reads(server));
    StartJob();
    AwaitJob();
    if (fills()) result_.needless_copies = result_.copies - h_.replicas(up_).all().size();
    result_.copies -= result_.needless_copies;
    result_.worst_client_speed = 1;
    for (uint32_t server = 1; server <= up_; ++server) {
      const auto reads = static_cast<double>(hardware_.client_reads(server) - before[server]);
      const double speed = before[server] == 0 ? 1
                                               : reads / result_.seconds * kBaselineSeconds /
                                                     static_cast<double>(before[server]);
      result_.client_speed += speed / up_;
      result_.worst_client_speed = std::min(result_.worst_client_speed, speed);
    }
    return result_;
  }

 private:
  bool fills() const { return options_.job == ModelledJob::kFill; }

  void DescribeDisks(uint32_t server, google::protobuf::RepeatedPtrField<proto::DiskInfo>* disks) {
    const bool last = server == options_.servers;
    uint64_t held = 0;
    for (const auto& [chunk, replica] : h_.replicas(server).all()) held += replica.state.length;
    const uint64_t gained = populated_ ? held - held_at_start_.try_emplace(server, held).first->second : 0;
    disks->Clear();
    for (uint64_t i = 0; i < JobsHardware::kDisks; ++i) {
      proto::DiskInfo* disk = disks->Add();
      disk->set_disk_uuid(Uuid{2 + i, server}.ToString());
      disk->set_path("/disk" + std::to_string(i));
      disk->set_total_bytes(kDiskBytes);
      disk->set_chunks(h_.replicas(server).all().size() / JobsHardware::kDisks);
      // So much that a new server has to take a replica of most chunks.
      disk->set_used_bytes(fills() ? ((last ? 0 : data_bytes_ * 3 / 4) + gained) / JobsHardware::kDisks : 0);
      // Placement follows free space, so the last server gets a replica of nearly every chunk.
      disk->set_free_bytes(populated_ || last ? kDiskBytes - disk->used_bytes() : kDiskBytes / 1000);
      disk->set_failed(last && i == 0 && disk_failed_);
    }
  }

  void Populate() {
    while (up_ < options_.servers - (fills() ? 1 : 0)) h_.StartServer(++up_).copies_slowly = true;
    h_.Advance(2000);
    for (uint64_t i = 0; i < options_.chunks;) {
      const auto client = h_.NewClient();  // it acknowledges no replies, so they pile up until it leaves
      client->Hello();
      for (const uint64_t end = std::min(options_.chunks, i + 500); i < end; ++i) {
        const uint64_t bytes = (i + 1) % options_.large_one_in == 0 ? kLargeChunkBytes : 16 << 10;
        h_.SealedFile(*client, std::to_string(i), bytes);
        data_bytes_ += bytes;
      }
      client->Goodbye();
      h_.ForgetClient(client.get());
    }
    populated_ = true;
    if (fills()) h_.StartServer(++up_).copies_slowly = true;
  }

  void StartJob() {
    master::Components& parts = h_.core().parts();
    switch (options_.job) {
      case ModelledJob::kRepairDisk:
        disk_failed_ = true;
        h_.replicas(up_).all().clear();
        return h_.server(up_).Heartbeat();
      case ModelledJob::kRepairServer:
        return h_.StopServer(up_--);
      case ModelledJob::kDrain:
        CAIRN_CHECK(
            parts.server_keeper.SetMode(ServerId(up_), proto::SERVER_DRAINING, 0, "", "", options_.chunks)
                .ok());
        return;
      case ModelledJob::kFill:
        proto::RebalanceRequest request;
        request.set_action(proto::REBALANCE_APPLY);
        request.set_threshold_percent(5.0 * static_cast<double>(data_bytes_) / kDiskBytes /
                                      JobsHardware::kDisks);
        const proto::RebalancePlan plan = master::PlanRebalance(
            parts.meta, parts.servers, {}, request.threshold_percent(), 0, parts.repair.copy_speed());
        result_.planned_seconds = static_cast<double>(plan.eta_seconds());
        CAIRN_CHECK(parts.rebalancer.Change(request, plan.bytes()).ok());
    }
  }

  void AwaitJob() {
    double halfway_seconds = 0;
    double promised_seconds = 0;
    for (double advanced_seconds = 0;
         !result_.finished && result_.seconds < advanced_seconds + kStalledSeconds;) {
      for (int i = 0; i < kStepsPerSecond / 2; ++i) Step();
      result_.seconds += 0.5;
      proto::StatusResponse status;
      h_.core().parts().status_admin.FillStatus(&status);
      const uint64_t copies = status.repaired_chunks() + status.moved_chunks();
      if (std::exchange(result_.copies, copies) != copies) advanced_seconds = result_.seconds;
      result_.finished = copies > 0 && status.jobs().empty();
      // A rebalancing then waits for reports, for a time that does not grow with its size.
      if (fills() && copies > 0 && status.rebalance().moves_running() == 0 &&
          status.rebalance().moved_bytes() >= status.rebalance().planned_bytes() / 100 * 99)
        result_.finished = true;
      for (const proto::JobProgress& job : status.jobs()) {
        if (halfway_seconds != 0 || job.kind() == "scan" || job.done() * 2 < job.total()) continue;
        halfway_seconds = result_.seconds;
        promised_seconds = static_cast<double>(job.seconds_left());
      }
    }
    result_.time_left_ratio = promised_seconds / (result_.seconds - halfway_seconds);
  }

  void Step() {
    h_.clock().Advance(kStepNanos);
    hardware_.Advance(kStepNanos);
    if (steps_++ % kStepsPerSecond == 0) {
      for (uint32_t server = 1; server <= up_; ++server) h_.server(server).Heartbeat();
    }
    h_.Settle();
    for (uint32_t server = 1; server <= up_; ++server) {
      for (const proto::Command& command : std::exchange(h_.server(server).commands, {})) {
        if (command.chunks(0).has_sync()) {
          hardware_.Copy(server, command, [this, server, command] { Answer(server, command); });
        } else {
          hardware_.Flush(server, command);
        }
      }
    }
  }

  void Answer(uint32_t server, const proto::Command& command) {
    auto answer = std::make_shared<proto::ChunkserverMessage>();
    answer->mutable_result()->set_number(command.number());
    for (const proto::ChunkCommand& one : command.chunks())
      *answer->mutable_result()->add_results() =
          h_.replicas(server).Execute(one, [this](uint32_t other) { return h_.ReplicasOf(other); });
    h_.core().inbox().Push(
        master::ServerMessageEvent{h_.server(server).shared_from_this(), std::move(answer)});
  }

  const JobsModelOptions options_;
  master::Harness h_{WithoutRepairGrace()};
  JobsHardware hardware_;
  JobsModelResult result_;
  std::map<uint32_t, uint64_t> held_at_start_;
  uint32_t up_ = 0;
  uint64_t data_bytes_ = 0;
  uint64_t steps_ = 0;
  bool populated_ = false;
  bool disk_failed_ = false;
};

}  // namespace

JobsModelResult RunJobsModel(const JobsModelOptions& options) { return JobsModel(options).Run(); }

}  // namespace cairn::full_size
