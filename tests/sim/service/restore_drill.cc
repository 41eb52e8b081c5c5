#include "tests/sim/service/restore_drill.h"

#include <fmt/format.h>

#include <vector>

#include "tests/sim/service/moved_chunk_drill.h"
#include "tests/sim/service/snapshot_user.h"

namespace cairn::sim::service {
namespace {

class RotatedFile {
 public:
  RotatedFile(Cluster& cluster, const Site& site)
      : cluster_(cluster), bytes_(cluster.world.Between(1, 100) * 4096, std::byte{1}) {
    cluster_.Do("a file is made", [&](const App& app) -> Status {
      CAIRN_ASSIGN_OR_RETURN(const client::Created file,
                             app.client.Create(app.caller, site.directory, "rotated", {}, {.write = true}));
      inode_ = file.entry.attr.inode;
      return app.client.Close(file.handle);
    });
    Store(0, bytes_.size());
  }

  void Rotate() {
    ++round_;
    cluster_.Do("a snapshot is rotated", [&](const App& app) -> Status {
      CAIRN_RETURN_IF_ERROR(
          TakeSnapshot(app, fmt::format("rotated-{:08}", round_), fmt::format("rotated-{:08}", round_)));
      return RemoveSnapshots(app, fmt::format("rotated-{:08}", round_ - 1));
    });
    Overwrite();
  }

  void Overwrite() {
    const size_t offset = cluster_.world.Random(bytes_.size() / 4096) * 4096;
    bytes_[offset] = static_cast<std::byte>(++writes_);
    Store(offset, 4096);
  }

  // A second snapshot keeps the forks that the restore takes back.
  void WriteAndTakeBack() {
    const std::vector<std::byte> before = bytes_;
    Rotate();
    cluster_.Do("a snapshot is restored", [&](const App& app) -> Status {
      const std::string keeper = fmt::format("rotated-k{:07}", round_);
      CAIRN_RETURN_IF_ERROR(TakeSnapshot(app, keeper, keeper));
      return RestoreSnapshot(app, fmt::format("rotated-{:08}", round_));
    });
    bytes_ = before;
  }

  void Check() {
    cluster_.Do("a restore keeps the file readable", [&](const App& app) -> Status {
      CAIRN_ASSIGN_OR_RETURN(const client::Handle handle,
                             app.client.Open(app.caller, inode_, {.direct = true}));
      std::vector<std::byte> found(bytes_.size());
      Status read = app.client.Read(handle, 0, found).status();
      CAIRN_RETURN_IF_ERROR(app.client.Close(handle));
      if (read.ok() && found != bytes_) cluster_.world.Fail("a restore lost writes that are on the disks");
      return read;
    });
  }

 private:
  void Store(size_t offset, size_t length) {
    cluster_.Do("the file is written", [&](const App& app) -> Status {
      CAIRN_ASSIGN_OR_RETURN(const client::Handle handle,
                             app.client.Open(app.caller, inode_, {.write = true, .sync = true}));
      Status written = app.client.Write(handle, offset, std::span(bytes_).subspan(offset, length)).status();
      CAIRN_RETURN_IF_ERROR(app.client.Close(handle));
      return written;
    });
  }

  Cluster& cluster_;
  std::vector<std::byte> bytes_;
  InodeId inode_;
  int round_ = 0;
  int writes_ = 1;
};

class ReplacedFile {
 public:
  ReplacedFile(Cluster& cluster, const Site& site) : cluster_(cluster), directory_(site.directory) {}

  void Replace() {
    const std::vector<std::byte> bytes(kBytes, static_cast<std::byte>(++version_));
    cluster_.Do("a file is replaced", [&](const App& app) -> Status {
      const std::string next = fmt::format("next-{}", ++names_);
      CAIRN_ASSIGN_OR_RETURN(const client::Created file, app.client.Create(app.caller, directory_, next, {},
                                                                           {.write = true, .sync = true}));
      const Status written = app.client.Write(file.handle, 0, bytes).status();
      CAIRN_RETURN_IF_ERROR(app.client.Close(file.handle));
      CAIRN_RETURN_IF_ERROR(written);
      return app.client.Rename(app.caller, directory_, next, directory_, "replaced", {});
    });
  }

  int version() const { return version_; }

  void Check(int least_version) {
    cluster_.Do("a replaced file is readable after the loss of the masters", [&](const App& app) -> Status {
      CAIRN_ASSIGN_OR_RETURN(const client::Entry entry,
                             app.client.Lookup(app.caller, directory_, "replaced"));
      CAIRN_ASSIGN_OR_RETURN(const client::Handle handle,
                             app.client.Open(app.caller, entry.attr.inode, {.direct = true}));
      std::vector<std::byte> found(kBytes);
      Status read = app.client.Read(handle, 0, found).status();
      CAIRN_RETURN_IF_ERROR(app.client.Close(handle));
      if (read.ok() && (static_cast<int>(found[0]) < least_version || found != std::vector(kBytes, found[0])))
        cluster_.world.Fail("a replaced file lost what the copies of the metadata had");
      return read;
    });
  }

 private:
  static constexpr size_t kBytes = 4096;

  Cluster& cluster_;
  const InodeId directory_;
  int version_ = 0;
  int names_ = 0;
};

void TroubleOneServer(Cluster& cluster) {
  World& world = cluster.world;
  ServerNode& server = *cluster.servers[world.Random(cluster.servers.size())];
  if (world.Chance(300)) {
    server.disk().Fill(world.now() + 3'000);
  } else if (world.Chance(400) && world.IsUp(server.node())) {
    server.Crash();
    world.At(world.now() + world.Between(100, 3'000), [&server] { server.Boot(); });
  } else if (world.Chance(300)) {
    cluster.ChangePolicy([replicas = world.Between(2, 3)](proto::Policy& policy) {
      policy.set_replicas(static_cast<uint32_t>(replicas));
    });
  }
}

}  // namespace

void RunRestoreDrill(Cluster& cluster, Restorer& restorer, const Site& site) {
  if (cluster.options.seed % 4 == 0 && !cluster.Has(kCold))
    return RunMovedChunkDrill(cluster, restorer, site);
  World& world = cluster.world;
  RotatedFile file(cluster, site);
  if (world.Chance(500)) file.Rotate();
  if (cluster.Has(kCold)) cluster.RunFor(world.Between(0, 6'000));
  restorer.BackUp();
  world.At(world.now() + world.Between(0, 300), [&restorer] { restorer.BackUp(); });
  for (int64_t left = world.Between(1, 4); left > 0; --left) {
    if (world.Chance(200)) {
      cluster.RunFor(400);  // past the last backup
      file.WriteAndTakeBack();
    }
    TroubleOneServer(cluster);
    cluster.Has(kCold) && world.Chance(600) ? file.Overwrite() : file.Rotate();
    cluster.RunFor(world.Between(3'100, 8'000));
  }
  if (cluster.Has(kCold) && world.Chance(500)) {
    file.Overwrite();
    cluster.RunFor(world.Between(100, 3'000));
  }
  restorer.Restore();
  cluster.RunFor(20'000);
  file.Check();
  cluster.Do("the snapshots go", [](const App& app) { return RemoveSnapshots(app, "rotated-"); });
  file.Rotate();
  file.Check();
  cluster.Do("the snapshots go", [](const App& app) { return RemoveSnapshots(app, "rotated-"); });
}

void RunLostMastersDrill(Cluster& cluster, Restorer& restorer, const Site& site) {
  World& world = cluster.world;
  ReplacedFile file(cluster, site);
  file.Replace();
  cluster.copy_disks.AwaitAndCompare();
  if (world.Chance(500)) {
    ServerNode& away = *cluster.servers.front();
    away.Crash();
    file.Replace();
    cluster.RunFor(world.Between(10'000, 35'000));
    away.Boot();
    cluster.RunFor(5'000);
    cluster.copy_disks.AwaitAndCompare();
  }
  const int copied = file.version();
  for (int64_t left = world.Between(1, 5); left > 0; --left) {
    file.Replace();
    cluster.RunFor(world.Between(0, 1'500));
  }
  if (!restorer.TakeCopy()) return world.Fail("no chunkserver has a copy of the metadata");
  restorer.Restore();
  cluster.RunFor(20'000);
  file.Check(copied);
}

}  // namespace cairn::sim::service
