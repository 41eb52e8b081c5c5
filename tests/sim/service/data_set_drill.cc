#include "tests/sim/service/data_set_drill.h"

#include <map>
#include <memory>
#include <vector>

#include "client/impl/client_impl.h"
#include "tests/sim/service/snapshot_user.h"

namespace cairn::sim::service {
namespace {

// A kernel's page cache over a client of its own. Each file is one byte.
class PagedReader final : public client::CacheListener {
 public:
  Status Connect(Cluster& cluster, size_t max_leases) {
    CAIRN_ASSIGN_OR_RETURN(
        client::ClientParts parts,
        client::ProductionParts(
            {.masters = cluster.masters.addresses(), .name = "reader", .max_leases = max_leases},
            SystemClock::Get(), cluster.options.service_rules));
    parts.listener = this;
    CAIRN_ASSIGN_OR_RETURN(client_, client::ClientImpl::Start(std::move(parts)));
    return Status::Ok();
  }
  client::Client& client() { return *client_; }
  uint64_t reused() const { return reused_; }

  Result<std::byte> Read(InodeId inode) {
    const bool kept = KeptPages(inode) != 0;
    CAIRN_ASSIGN_OR_RETURN(const client::Handle handle, client().Open({}, inode, {}));
    if (!client().MayKeepCache(handle)) pages_.erase(inode);
    std::byte content{};
    if (pages_.contains(inode)) {
      content = pages_[inode];
      reused_ += kept ? 1 : 0;
    } else {
      const uint64_t drops = drops_[inode];
      CAIRN_RETURN_IF_ERROR(client().Read(handle, 0, {&content, 1}).status());
      if (drops == drops_[inode]) pages_[inode] = content;  // a kernel would drop it after the read
    }
    CAIRN_RETURN_IF_ERROR(client().Close(handle));
    return content;
  }

  void InvalidateInode(InodeId inode, bool data) override {
    if (data) InvalidatePages(inode, 0, 1);
  }
  void InvalidatePages(InodeId inode, uint64_t, uint64_t) override {
    pages_.erase(inode);
    ++drops_[inode];
  }
  void InvalidateNames(InodeId) override {}
  bool KeepPages(InodeId inode, uint64_t version) override {
    return kept_.try_emplace(inode, version).first->second == version;
  }
  uint64_t KeptPages(InodeId inode) override { return kept_.contains(inode) ? kept_[inode] : 0; }
  void ClearKeptPages(InodeId inode) override { kept_.erase(inode); }

 private:
  std::map<InodeId, std::byte> pages_;
  std::map<InodeId, uint64_t> drops_, kept_;
  uint64_t reused_ = 0;
  std::unique_ptr<client::ClientImpl> client_;  // ends first
};

class DataSetDrill {
 public:
  DataSetDrill(Cluster& cluster, const Site& site) : cluster_(cluster), world_(cluster.world), site_(site) {}

  void Run() {
    cluster_.Do("a data set is read while it changes", [this](const App& app) { return ReadLive(app); });
    cluster_.Do("its snapshot is read and removed", [this](const App& app) { return ReadSnapshot(app); });
  }

 private:
  static constexpr size_t kFiles = 8;
  struct File {
    InodeId inode;
    std::byte content{};
  };

  Status Write(const App& app, size_t index) {
    CAIRN_ASSIGN_OR_RETURN(
        const client::Created made,
        app.client.Create(app.caller, site_.directory, std::to_string(index), {}, {.write = true}));
    File& file = files_[index] = {made.entry.attr.inode, std::byte{++writes_}};
    CAIRN_RETURN_IF_ERROR(app.client.Write(made.handle, 0, {&file.content, 1}).status());
    CAIRN_RETURN_IF_ERROR(
        app.client.SetAttr(app.caller, file.inode, {.mtime = client::TimeSpec{1, 0}}).status());
    return app.client.Close(made.handle);
  }

  Status Check(PagedReader& reader, const File& file) {
    CAIRN_ASSIGN_OR_RETURN(const std::byte found, reader.Read(file.inode));
    if (found != file.content) world_.Fail("data set: inode " + ToString(file.inode) + " shows old bytes");
    return Status::Ok();
  }

  void MaybeRestartMaster() {
    if (!world_.Chance(500)) return;
    world_.At(world_.now(), [this] {
      if (cluster_.group) {
        ReplicatedMaster& leader = cluster_.group->leader();
        leader.Crash();
        return leader.Boot();
      }
      cluster_.single->CrashProcess();
      cluster_.single->Boot();
    });
    site_.kernel.threads().Sleep(5'000);
  }

  Status ReadLive(const App& app) {
    for (size_t index = 0; index < kFiles; ++index) CAIRN_RETURN_IF_ERROR(Write(app, index));
    PagedReader reader;
    CAIRN_RETURN_IF_ERROR(reader.Connect(cluster_, world_.Between(2, kFiles)));
    for (int step = 0; step < 80; ++step) {
      if (step == 40) MaybeRestartMaster();
      const size_t index = world_.Random(kFiles);
      CAIRN_RETURN_IF_ERROR(world_.Chance(200) ? Write(app, index) : Check(reader, files_[index]));
    }
    world_.Mark("pages outlived their lease", reader.reused());
    return Status::Ok();
  }

  Status ReadSnapshot(const App& app) {
    CAIRN_RETURN_IF_ERROR(TakeSnapshot(app, "data-set", "data-set-guid-16"));
    PagedReader reader;
    CAIRN_RETURN_IF_ERROR(reader.Connect(cluster_, 100));
    std::vector<File> shown = files_;
    for (size_t index = 0; index < kFiles; ++index) {
      const std::string path = "/.snapshots/data-set/" + site_.name + "/" + std::to_string(index);
      CAIRN_ASSIGN_OR_RETURN(const client::Entry entry, client::ResolvePath(reader.client(), {}, path, true));
      shown[index].inode = entry.attr.inode;
      CAIRN_RETURN_IF_ERROR(Check(reader, shown[index]));
    }
    MaybeRestartMaster();
    const uint64_t requests = reader.client().Stats().master_requests;
    for (const File& file : shown) CAIRN_RETURN_IF_ERROR(Check(reader, file));
    if (reader.client().Stats().master_requests == requests)
      world_.Mark("a snapshot was read without a request");
    CAIRN_RETURN_IF_ERROR(RemoveSnapshots(app, "data-set"));
    site_.kernel.threads().Sleep(5'000);  // a removal does not wait for its recall
    for (const File& file : shown) {
      if (reader.Read(file.inode).ok()) world_.Fail("data set: a file of a removed snapshot is still read");
    }
    return Status::Ok();
  }

  Cluster& cluster_;
  World& world_;
  const Site& site_;
  std::vector<File> files_{kFiles};
  uint8_t writes_ = 0;
};

}  // namespace

void RunDataSetDrill(Cluster& cluster, const Site& site) { DataSetDrill(cluster, site).Run(); }

}  // namespace cairn::sim::service
