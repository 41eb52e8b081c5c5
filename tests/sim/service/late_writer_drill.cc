#include "tests/sim/service/late_writer_drill.h"

#include <vector>

namespace cairn::sim::service {
namespace {

class LateWriterDrill {
 public:
  explicit LateWriterDrill(Cluster& cluster) : cluster_(cluster), world_(cluster.world) {}

  void Run(const Site& site) {
    cluster_.timeline.master_may_forget = true;
    Create(site);
    cluster_.RunFor(2'000);
    Read();
    const bool in_time = world_.Chance(300);
    const int64_t away_ms = in_time ? 1'500 : 8'000;
    const int64_t back_ms = world_.now() + away_ms;
    for (const auto& server : cluster_.servers) world_.Cut(writer_, server->node(), away_ms);
    cluster_.masters.StallDisk(world_.now() + 500);
    cluster_.Do("a write is buffered",
                [&](const App& app) { return app.client.Write(handle_, 0, newer_).status(); });
    if (!in_time) world_.Pause(writer_, back_ms - world_.now());
    if (!in_time) world_.Cut(writer_, kMaster, away_ms + world_.Between(0, 2'000));
    CutPowerOfMaster();
    if (!in_time) Read();  // after the grace period
    if (!in_time && world_.Chance(500)) RestartServers();
    if (back_ms > world_.now()) cluster_.RunFor(back_ms - world_.now());
    Judge(in_time);
  }

 private:
  void Create(const Site& site) {
    cluster_.Do("a file is made", [&](const App& app) -> Status {
      CAIRN_ASSIGN_OR_RETURN(
          const client::Created file,
          app.client.Create(app.caller, site.directory, "late", {}, {.write = true, .sync = true}));
      inode_ = file.entry.attr.inode;
      CAIRN_RETURN_IF_ERROR(app.client.Write(file.handle, 0, older_).status());
      CAIRN_ASSIGN_OR_RETURN(handle_, app.client.Open(app.caller, inode_, {.write = true}));
      return app.client.Close(file.handle);
    });
  }

  std::vector<std::byte> Read() {
    std::vector<std::byte> found(older_.size());
    const auto read = [&](const App& app) -> Status {
      CAIRN_ASSIGN_OR_RETURN(const client::Handle handle, app.client.Open(app.caller, inode_, {}));
      Status status = app.client.Read(handle, 0, found).status();
      CAIRN_RETURN_IF_ERROR(app.client.Close(handle));
      return status;
    };
    cluster_.Do("another client reads", read, cluster_.clients.front().get());
    return found;
  }

  void CutPowerOfMaster() {
    cluster_.kernel.network().PowerGone(kMaster);
    if (cluster_.single->LosePower()) cluster_.timeline.OnMasterForgot();
    cluster_.single->Boot();
  }

  void RestartServers() {
    cluster_.RunFor(500);
    for (const auto& server : cluster_.servers) {
      server->Crash();
      server->Boot();
    }
  }

  void Judge(bool in_time) {
    Status flushed;
    cluster_.Do("the writer closes", [&](const App& app) {
      flushed = app.client.Flush(handle_);
      (void)app.client.Close(handle_);  // it can only repeat the flush's outcome
      return Status::Ok();
    });
    world_.Mark(flushed.ok() ? "a late write was acknowledged" : "a late write was refused");
    if (in_time && !flushed.ok()) world_.Fail("a writer that kept its lease fails: " + flushed.ToString());
    if (!in_time && flushed.ok()) world_.Fail("a write is acknowledged behind a reader's lease");
    if (Read() != (in_time ? newer_ : older_)) world_.Fail("a reader does not get what was acknowledged");
  }

  Cluster& cluster_;
  World& world_;
  const NodeId writer_ = cluster_.clients.back()->node();
  const std::vector<std::byte> older_ = std::vector(4096, std::byte{1});
  const std::vector<std::byte> newer_ = std::vector(4096, std::byte{2});
  InodeId inode_;
  client::Handle handle_{};
};

}  // namespace

void RunLateWriterDrill(Cluster& cluster, const Site& site) { LateWriterDrill(cluster).Run(site); }

}  // namespace cairn::sim::service
