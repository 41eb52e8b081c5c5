#include "tests/sim/service/moved_chunk_drill.h"

#include <algorithm>
#include <string>
#include <vector>

namespace cairn::sim::service {
namespace {

class MovedChunkDrill {
 public:
  MovedChunkDrill(Cluster& cluster, Restorer& restorer)
      : cluster_(cluster), world_(cluster.world), restorer_(restorer) {}

  void Run(const Site& site) {
    AddServers();
    Create(site);
    Check();  // which has it sealed
    cluster_.RunFor(2'000);
    restorer_.BackUp();
    const std::vector<ServerNode*> holders = MoveAway();
    if (!world_.failure().empty()) return;
    if (world_.Chance(500)) {
      RestoreWithoutLastHolder(*holders[0], *holders[1], *holders[2]);
    } else {
      for (ServerNode* holder : holders) Reboot(*holder);
      restorer_.Restore();
    }
    cluster_.RunFor(20'000);
    Check();
    world_.Mark("a moved chunk outlived a restore and a power cut");
  }

 private:
  static constexpr size_t kReplicas = 3;
  static constexpr size_t kLengthBytes = 4000;  // no other chunk has it

  void AddServers() {
    while (cluster_.servers.size() < 2 * kReplicas) {
      ServerNode& server = cluster_.AddServer();
      server.Boot();
      cluster_.Await("a server joins", 20'000,
                     [&] { return server.disk().identity().server == server.id() ? "" : "it has no id"; });
    }
  }

  void Create(const Site& site) {
    cluster_.Do("a file is made", [&](const App& app) -> Status {
      CAIRN_ASSIGN_OR_RETURN(
          const client::Created file,
          app.client.Create(app.caller, site.directory, "late", {}, {.write = true, .sync = true}));
      inode_ = file.entry.attr.inode;
      CAIRN_RETURN_IF_ERROR(app.client.Write(file.handle, 0, bytes_).status());
      return app.client.Close(file.handle);
    });
  }

  std::vector<ServerNode*> Holders() const {
    std::vector<ServerNode*> holders;
    for (const auto& server : cluster_.servers) {
      if (std::ranges::count(server->disk().Report(), kLengthBytes, &ModelStore::Info::length) != 0)
        holders.push_back(server.get());
    }
    return holders;
  }

  // Returns the new holders.
  std::vector<ServerNode*> MoveAway() {
    const std::vector<ServerNode*> former = Holders();
    for (const ServerNode* server : former) {
      cluster_.masters.Post([id = server->id()](master::TestMaster& core) {
        proto::ChangeServerRequest request;
        request.set_action(proto::SERVER_DRAIN);
        request.set_server(id.value());
        std::string outcome;
        CAIRN_CHECK(core.parts().server_admin.ApplyServerChange(request, {}, &outcome).ok());
      });
    }
    cluster_.Await("the chunk moves", 120'000, [&] {
      const std::vector<ServerNode*> now = Holders();
      const bool moved = now.size() == kReplicas && std::ranges::find_first_of(now, former) == now.end();
      return moved ? "" : "a drained server has it";
    });
    cluster_.RunFor(2'000);
    return Holders();
  }

  static void Reboot(ServerNode& server) {
    server.LosePower();
    server.Boot();
  }

  // Two of the three answer, and neither may have the last write.
  void RestoreWithoutLastHolder(ServerNode& laggard, ServerNode& forgetful, ServerNode& last) {
    constexpr int64_t kAwayMs = 30'000;
    world_.Cut(cluster_.clients.back()->node(), laggard.node(), kAwayMs);
    std::ranges::fill(bytes_, std::byte{2});
    cluster_.Do("the file is written", [&](const App& app) -> Status {
      CAIRN_ASSIGN_OR_RETURN(const client::Handle handle,
                             app.client.Open(app.caller, inode_, {.write = true}));
      CAIRN_RETURN_IF_ERROR(app.client.Write(handle, 0, bytes_).status());
      return app.client.Close(handle);
    });
    // Otherwise it brings its lease back, and may send the write again.
    if (world_.Chance(600)) {
      cluster_.clients.back()->Crash();
      cluster_.clients.back()->Boot();
    }
    last.Crash();
    Reboot(forgetful);
    restorer_.Restore();
    cluster_.RunFor(kAwayMs);
    last.Boot();
    world_.Mark("the last holder of a moved chunk came late");
  }

  void Check() {
    const auto read = [&](const App& app) -> Status {
      CAIRN_ASSIGN_OR_RETURN(const client::Handle handle,
                             app.client.Open(app.caller, inode_, {.direct = true}));
      std::vector<std::byte> found(kLengthBytes);
      Status status = app.client.Read(handle, 0, found).status();
      CAIRN_RETURN_IF_ERROR(app.client.Close(handle));
      if (status.ok() && found != bytes_) world_.Fail("a restore lost a write to a chunk that had moved");
      return status;
    };
    cluster_.Do("a moved file is readable", read, cluster_.clients.front().get());
  }

  Cluster& cluster_;
  World& world_;
  Restorer& restorer_;
  std::vector<std::byte> bytes_ = std::vector(kLengthBytes, std::byte{1});
  InodeId inode_;
};

}  // namespace

void RunMovedChunkDrill(Cluster& cluster, Restorer& restorer, const Site& site) {
  MovedChunkDrill(cluster, restorer).Run(site);
}

}  // namespace cairn::sim::service
