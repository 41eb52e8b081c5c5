#include "tests/sim/service/read_only_drill.h"

#include <algorithm>
#include <vector>

#include "tests/sim/service/cold_seasons.h"

namespace cairn::sim::service {
namespace {

class ReadOnlyDrill {
 public:
  explicit ReadOnlyDrill(Cluster& cluster) : cluster_(cluster), world_(cluster.world) {}

  void Run(const Site& site) {
    const uint64_t story = cluster_.options.seed / 2 % 3;
    if (story == 0) {
      DisturbApplications();
    } else if (Create(site)) {
      story == 1 ? ForgetWrite() : ReturnUnderFencedWriter();
    }
    MakeWritable();
  }

 private:
  static constexpr size_t kBytes = 4000;  // no other chunk has this length

  // Leaves the chunk open. False unless it has three replicas.
  bool Create(const Site& site) {
    cluster_.Do("a file is made", [&](const App& app) -> Status {
      CAIRN_ASSIGN_OR_RETURN(const client::Created file,
                             app.client.Create(app.caller, site.directory, "late", {}, {.write = true}));
      inode_ = file.entry.attr.inode;
      handle_ = file.handle;
      CAIRN_RETURN_IF_ERROR(app.client.Write(handle_, 0, older_).status());
      return app.client.Fsync(handle_, false);
    });
    cluster_.RunFor(50);
    for (const auto& server : cluster_.servers) {
      if (std::ranges::count(server->disk().Report(), kBytes, &ModelStore::Info::length) != 0)
        members_.push_back(server.get());
    }
    if (members_.size() != 3) (void)Close();
    return world_.cases.Judge(Checked::kReadOnlyDisks,
                              ExcuseIf(members_.size() != 3, Excuse::kNoSuitableChunk));
  }

  // Only the second member keeps the write, and recovery has to wait for it.
  void ForgetWrite() {
    world_.Cut(writer_, members_[2]->node(), 20'000);
    cluster_.Do("a write is acknowledged", [&](const App& app) {
      CAIRN_RETURN_IF_ERROR(app.client.Write(handle_, 0, newer_).status());
      return app.client.Flush(handle_);
    });
    world_.Pause(writer_, 12'000);
    members_[0]->disk().set_read_only(true);
    Forget(*members_[0]);
    members_[1]->Crash();
    world_.At(world_.now() + 9'000, [server = members_[1]] { server->Boot(); });
    Expect(newer_);
    cluster_.RunFor(12'000);
    (void)Close();
  }

  void ReturnUnderFencedWriter() {
    constexpr int64_t kAwayMs = 10'000;
    const int64_t back_ms = world_.now() + kAwayMs;
    for (const auto& server : cluster_.servers) world_.Cut(writer_, server->node(), kAwayMs);
    cluster_.Do("a write is buffered",
                [&](const App& app) { return app.client.Write(handle_, 0, newer_).status(); });
    world_.Pause(writer_, back_ms - world_.now());
    world_.Cut(writer_, kMaster, kAwayMs + 2'000);
    for (ServerNode* member : members_) member->disk().set_read_only(true);
    Expect(older_);
    world_.Mark("an open chunk was recovered from read-only disks");
    for (const ServerNode* member : members_) world_.Cut(member->node(), kMaster, kAwayMs);
    MakeWritable();
    if (back_ms > world_.now()) cluster_.RunFor(back_ms - world_.now());
    Expect(Close().ok() ? newer_ : older_);
  }

  void DisturbApplications() {
    const int64_t end_ms = world_.now() + cluster_.options.hostile_ms;
    cluster_.SetQuiet(false);
    if (cluster_.Has(kCold)) BeginColdSeasons(cluster_, cluster_.options.hostile_ms);
    for (int step = 0; step < 6; ++step) {
      cluster_.RunFor(world_.Chance(400) ? 1 : world_.Between(500, 5'000));
      ServerNode& server = *cluster_.servers[world_.Random(4)];
      world_.CountFault("disk turned read-only");
      server.disk().set_read_only(true);
      if (step == 0) Forget(server);  // no more than W - 1 may
      if (world_.Chance(200)) MakeWritable();
    }
    cluster_.RunFor(std::max<int64_t>(end_ms - world_.now(), 0) + 5'000);
  }

  void Forget(ServerNode& server) {
    server.Crash();
    server.disk().DropUnsynced();
    cluster_.timeline.OnServerForgot();
    server.Boot();
    cluster_.RunFor(500);
  }

  void MakeWritable() {
    for (const auto& server : cluster_.servers) {
      if (!server->disk().read_only()) continue;
      server->Crash();
      server->disk().set_read_only(false);
      server->Boot();
    }
  }

  void Expect(const std::vector<std::byte>& wanted) {
    std::vector<std::byte> found(kBytes);
    const auto read = [&](const App& app) -> Status {
      CAIRN_ASSIGN_OR_RETURN(const client::Handle handle, app.client.Open(app.caller, inode_, {}));
      Status status = app.client.Read(handle, 0, found).status();
      CAIRN_RETURN_IF_ERROR(app.client.Close(handle));
      return status;
    };
    if (cluster_.Do("another client reads", read, cluster_.clients.front().get()) && found != wanted)
      world_.Fail("a reader does not get what was acknowledged");
  }

  Status Close() {
    Status flushed;
    cluster_.Do("the writer closes", [&](const App& app) {
      flushed = app.client.Flush(handle_);
      (void)app.client.Close(handle_);  // it can only repeat the flush's outcome
      return Status::Ok();
    });
    return flushed;
  }

  Cluster& cluster_;
  World& world_;
  const NodeId writer_ = cluster_.clients.back()->node();
  const std::vector<std::byte> older_ = std::vector(kBytes, std::byte{1});
  const std::vector<std::byte> newer_ = std::vector(kBytes, std::byte{2});
  std::vector<ServerNode*> members_;
  InodeId inode_;
  client::Handle handle_{};
};

}  // namespace

void RunReadOnlyDrill(Cluster& cluster, const Site& site) { ReadOnlyDrill(cluster).Run(site); }

}  // namespace cairn::sim::service
