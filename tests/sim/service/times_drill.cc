#include "tests/sim/service/times_drill.h"

#include <fmt/format.h>

#include <vector>

namespace cairn::sim::service {
namespace {

class TimesDrill {
 public:
  explicit TimesDrill(Cluster& cluster) : cluster_(cluster), world_(cluster.world) {}

  void Run(const Site& site) {
    const bool power_cut = world_.Chance(300);
    const bool overwritten = world_.Chance(300);
    cluster_.Do("a file is copied with its times", [&](const App& app) -> Status {
      Kernel::Get()->machine().wall_skew_ns = (world_.Chance(500) ? 100 : -100) * kNanosPerSecond;
      CAIRN_RETURN_IF_ERROR(Copy(app, site));
      if (overwritten) CAIRN_RETURN_IF_ERROR(Overwrite(app));
      world_.At(world_.now(), [&] {
        for (const auto& server : cluster_.servers) power_cut ? server->LosePower() : server->Crash();
        if (overwritten) RestartWriter();
      });
      return Status::Ok();
    });
    cluster_.RunFor(4'000);  // for the write-back
    if (!overwritten) RestartWriter();
    for (const auto& server : cluster_.servers) server->Boot();
    cluster_.RunFor(20'000);
    cluster_.Do("the file is read", [&](const App& app) { return Judge(app, overwritten); });
  }

 private:
  static constexpr size_t kBytes = 4000;  // no whole cells, which would name their writer
  static constexpr client::TimeSpec kCopiedTime{1'577'836'800, 7};

  void RestartWriter() {
    cluster_.clients.back()->Crash();
    cluster_.clients.back()->Boot();
  }

  Status Copy(const App& app, const Site& site) {
    CAIRN_ASSIGN_OR_RETURN(const client::Created file,
                           app.client.Create(app.caller, site.directory, "timed", {}, {.write = true}));
    inode_ = file.entry.attr.inode;
    CAIRN_RETURN_IF_ERROR(app.client.Write(file.handle, 0, copied_).status());
    CAIRN_ASSIGN_OR_RETURN(const client::Entry written, app.client.GetAttr(app.caller, inode_));
    const client::TimeSpec created = file.entry.attr.btime;
    if (written.attr.mtime < created || written.attr.mtime.seconds > created.seconds + 50)
      world_.Fail(fmt::format("times: a file that was created at {} is written at {}", created.seconds,
                              written.attr.mtime.seconds));
    CAIRN_RETURN_IF_ERROR(app.client.SetAttr(app.caller, inode_, {.mtime = kCopiedTime}).status());
    return app.client.Close(file.handle);
  }

  // After the times were committed, and under the same lease.
  Status Overwrite(const App& app) {
    CAIRN_RETURN_IF_ERROR(app.client.SyncEverything());
    CAIRN_ASSIGN_OR_RETURN(const client::Handle handle, app.client.Open(app.caller, inode_, {.write = true}));
    CAIRN_RETURN_IF_ERROR(app.client.Write(handle, 0, std::vector(kBytes, std::byte{2})).status());
    return app.client.Close(handle);
  }

  Status Judge(const App& app, bool overwritten) {
    std::vector<std::byte> found(kBytes);
    CAIRN_ASSIGN_OR_RETURN(const client::Handle handle, app.client.Open(app.caller, inode_, {}));
    const Status read = app.client.Read(handle, 0, found).status();
    CAIRN_RETURN_IF_ERROR(app.client.Close(handle));
    CAIRN_RETURN_IF_ERROR(read);
    CAIRN_ASSIGN_OR_RETURN(const client::Entry entry, app.client.GetAttr(app.caller, inode_));
    const bool same = found == copied_;
    world_.Mark(same ? "a closed file outlived its writer" : "a closed file changed after its times");
    if (!world_.cases.Judge(Checked::kTimes, ExcuseIf(same && overwritten, Excuse::kLostWriteLeftTime)))
      return Status::Ok();
    if (same != (entry.attr.mtime == kCopiedTime))
      world_.Fail(fmt::format("times: a closed file's content is {}, and its mtime is {}",
                              same ? "unchanged" : "another", entry.attr.mtime.seconds));
    return Status::Ok();
  }

  Cluster& cluster_;
  World& world_;
  const std::vector<std::byte> copied_ = std::vector(kBytes, std::byte{1});
  InodeId inode_;
};

}  // namespace

void RunTimesDrill(Cluster& cluster, const Site& site) { TimesDrill(cluster).Run(site); }

}  // namespace cairn::sim::service
