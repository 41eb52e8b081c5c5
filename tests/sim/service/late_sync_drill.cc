#include "tests/sim/service/late_sync_drill.h"

#include <fmt/format.h>

#include <optional>
#include <vector>

namespace cairn::sim::service {
namespace {

class LateSyncDrill {
 public:
  explicit LateSyncDrill(Cluster& cluster) : cluster_(cluster), world_(cluster.world) {}

  void Run(const Site& site) {
    Create(site);
    cluster_.Do("a write is flushed", [&](const App& app) { return Write(app, newer_); });
    if (Perhaps("closed")) cluster_.Do("the writer closes", [&](const App& app) { return Close(app); });
    if (Perhaps("recalled")) Read();
    if (Perhaps("idle")) cluster_.RunFor(world_.Between(500, 3'000));
    CutPower(Perhaps("long") ? 15'000 : 500);
    if (Perhaps("frozen")) {
      world_.Pause(cluster_.clients.back()->node(), 25'000);
      Read();
    }
    if (Perhaps("continued")) LetOtherWrite();
    if (Perhaps("late")) cluster_.RunFor(20'000);
    Judge(Sync());
  }

 private:
  static constexpr size_t kBytes = 4000;  // no whole cells, which would name their writer

  bool Perhaps(const std::string& step) {
    const bool chosen = world_.Chance(400);
    if (chosen) story_ += " " + step;
    return chosen;
  }

  void Create(const Site& site) {
    cluster_.Do("a file is made", [&](const App& app) -> Status {
      CAIRN_ASSIGN_OR_RETURN(const client::Created file,
                             app.client.Create(app.caller, site.directory, "late", {}, {.write = true}));
      inode_ = file.entry.attr.inode;
      handle_ = file.handle;
      if (Perhaps("new")) return Status::Ok();
      CAIRN_RETURN_IF_ERROR(Write(app, older_));
      return app.client.Fsync(file.handle, false);
    });
    if (Perhaps("sealed")) Read();
  }

  Result<client::Handle> Open(const App& app) {
    if (!handle_) {
      CAIRN_ASSIGN_OR_RETURN(handle_, app.client.Open(app.caller, inode_, {.write = true}));
    }
    return *handle_;
  }

  Status Close(const App& app) {
    const std::optional<client::Handle> handle = std::exchange(handle_, std::nullopt);
    return handle ? app.client.Close(*handle) : Status::Ok();
  }

  Status Write(const App& app, const std::vector<std::byte>& bytes) {
    CAIRN_ASSIGN_OR_RETURN(const client::Handle handle, Open(app));
    CAIRN_RETURN_IF_ERROR(app.client.Write(handle, 0, bytes).status());
    return app.client.Flush(handle);
  }

  Status Fsync(const App& app) {
    CAIRN_ASSIGN_OR_RETURN(const client::Handle handle, Open(app));
    return app.client.Fsync(handle, false);
  }

  void AsOther(const std::string& goal, const client::OpenFlags& flags,
               const std::function<Status(const App&, client::Handle)>& use) {
    const auto work = [&](const App& app) -> Status {
      CAIRN_ASSIGN_OR_RETURN(const client::Handle handle, app.client.Open(app.caller, inode_, flags));
      Status status = use(app, handle);
      CAIRN_RETURN_IF_ERROR(app.client.Close(handle));
      return status;
    };
    cluster_.Do(goal, work, cluster_.clients.front().get());
  }

  std::vector<std::byte> Read() {
    std::vector<std::byte> found(kBytes);
    AsOther("another client reads", {.direct = true}, [&](const App& app, client::Handle handle) {
      return app.client.Read(handle, 0, found).status();
    });
    return found;
  }

  // The chunk's count of mutations passes that of the lost write.
  void LetOtherWrite() {
    for (int i = 0; i < 3; ++i) {
      AsOther("another client writes", {.write = true, .sync = true},
              [&](const App& app, client::Handle handle) {
                return app.client.Write(handle, kBytes, older_).status();
              });
    }
  }

  void CutPower(int64_t for_ms) {
    for (const auto& server : cluster_.servers) {
      server->LosePower();
      world_.At(world_.now() + for_ms, [&server] { server->Boot(); });
    }
  }

  // Tries until there is a verdict on the data.
  Status Sync() {
    const bool everything = Perhaps("everything");
    if (everything) cluster_.RunFor(17'000);  // it does not wait for servers that are down
    Status synced;
    cluster_.Do("the writer syncs", [&](const App& app) {
      synced = everything ? app.client.SyncEverything() : Fsync(app);
      return synced.code() == StatusCode::kIoError ? Status::Ok() : synced;
    });
    return synced;
  }

  void Judge(const Status& synced) {
    const bool kept = Read() == newer_;
    world_.Mark(kept ? "a write survived until its sync" : "a write was lost before its sync");
    if (kept != synced.ok())
      world_.Fail(fmt::format("promise 3: a write is {}, and its sync says {}; steps:{}",
                              kept ? "there" : "gone", synced.ToString(), story_));
    cluster_.Do("the writer closes", [&](const App& app) { return Close(app); });
    cluster_.Do("the writer writes again", [&](const App& app) {
      CAIRN_RETURN_IF_ERROR(Write(app, newer_));
      if (const Status again = Fsync(app); !again.ok())
        world_.Fail(fmt::format("a second sync fails: {}; steps:{}", again.ToString(), story_));
      return Close(app);
    });
  }

  Cluster& cluster_;
  World& world_;
  const std::vector<std::byte> older_ = std::vector(kBytes, std::byte{1});
  const std::vector<std::byte> newer_ = std::vector(kBytes, std::byte{2});
  InodeId inode_;
  std::optional<client::Handle> handle_;
  std::string story_;
};

}  // namespace

void RunLateSyncDrill(Cluster& cluster, const Site& site) { LateSyncDrill(cluster).Run(site); }

}  // namespace cairn::sim::service
