#include "tests/sim/service/power_cut_drill.h"

#include <fmt/format.h>

#include <algorithm>
#include <functional>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <vector>

#include "master/state/chunks/rollback_list.h"

namespace cairn::sim::service {
namespace {

class PowerCutDrill {
 public:
  PowerCutDrill(Cluster& cluster, const Site& site) : cluster_(cluster), site_(site) {}

  void Run() {
    for (int cut = 0; cut < 3 && world_.failure().empty(); ++cut) {
      for (File& file : files_) Reset(file);
      if (File draft{Kind::kRewritten, "draft"}; !master_knows_) Reset(draft);  // its rename may be lost
      RequireListed({}, "all were rewritten");
      const uint64_t first = world_.Random(files_.size());
      for (size_t i = 0; i < files_.size(); ++i) Change(files_[(first + i) % files_.size()]);
      CutPower();
      Judge();
    }
  }

 private:
  enum class Kind : uint8_t { kReplaced, kAppended, kRewritten, kPreallocated };
  struct File {
    Kind kind;
    std::string name;
    std::string before;  // synced
    std::string after;   // closed
    InodeId inode;
  };

  // Text, so never zeros.
  std::string Fresh() {
    const int64_t most = cluster_.Has(kQuotas) || world_.Chance(600) ? 2'000 : 100'000;
    std::string bytes(2 * world_.Between(1, most) + 1, static_cast<char>('a' + contents_++ % 26));
    return bytes;
  }

  // No call may fail, so none is repeated.
  void As(ClientNode& client, const std::string& what, const std::function<Status(const App&)>& work) {
    const auto once = [&](const App& app) {
      world_.Trace(app.name() + ": " + what);
      if (const Status status = work(app); !status.ok()) world_.Fail(what + ": " + status.ToString());
      return Status::Ok();
    };
    cluster_.Do(what, once, &client);
  }

  Status Write(const App& app, const std::string& name, client::OpenFlags flags, const std::string& bytes,
               uint64_t size_first = 0) const {
    flags.write = true;
    CAIRN_ASSIGN_OR_RETURN(const auto file, app.client.Create(app.caller, site_.directory, name, {}, flags));
    if (size_first != 0)
      CAIRN_RETURN_IF_ERROR(
          app.client.SetAttr(app.caller, file.entry.attr.inode, {.size = size_first}).status());
    CAIRN_RETURN_IF_ERROR(app.client.Write(file.handle, 0, std::as_bytes(std::span(bytes))).status());
    return app.client.Close(file.handle);
  }

  // The writer's next sync may fail for what it lost before.
  void Reset(File& file) {
    file.before = Fresh();
    cluster_.Do("a file is synced", [&](const App& app) {
      return Write(app, file.name, {.truncate = true, .sync = true}, file.before);
    });
    cluster_.Do("the master is synced",
                [&](const App& app) { return app.client.FsyncInode(site_.directory); });
  }

  void Change(File& file) {
    const std::string bytes = file.after = Fresh();
    if (file.kind == Kind::kAppended) file.after = file.before + bytes;
    if (file.kind == Kind::kPreallocated)
      file.after = std::string(file.before.size() + bytes.size(), bytes[0]);
    As(writer_, "a change of " + file.name, [&](const App& app) {
      if (file.kind == Kind::kAppended) return Write(app, file.name, {.append = true}, bytes);
      if (file.kind == Kind::kPreallocated) return Write(app, file.name, {}, file.after, file.after.size());
      return Write(app, file.kind == Kind::kReplaced ? "draft" : file.name, {.truncate = true}, bytes);
    });
    if (file.kind == Kind::kReplaced) {
      if (world_.Chance(300)) cluster_.RunFor(2'000);
      As(world_.Chance(300) ? other_ : writer_, "a rename", [&](const App& app) {
        return app.client.Rename(app.caller, site_.directory, "draft", site_.directory, file.name, 0);
      });
    }
    if (file.kind == Kind::kPreallocated || world_.Chance(300)) Read(file);  // tells the master the size
  }

  void CutPower() {
    // A single master may also lose its last moments, and then knows of no loss.
    const bool masters_too = world_.Chance(500);
    master_knows_ = !masters_too || cluster_.group || world_.Chance(700);
    if (master_knows_) cluster_.RunFor(world_.Between(200, world_.Chance(500) ? 300 : 2'500));
    world_.CountFault("all chunkservers lost power");
    for (const auto& server : cluster_.servers) {
      server->LosePower();
      const int64_t latest = server == cluster_.servers.front() ? 1'200 : 600;
      world_.At(world_.now() + world_.Between(300, latest), [&server] { server->Boot(); });
    }
    writer_died_ = world_.Chance(600);
    if (writer_died_) {
      writer_.Crash();
      writer_.Boot();
    }
    if (masters_too) CutMasters();
    cluster_.RunFor(600);
  }

  void AwaitServers(size_t except_first) {
    cluster_.Await("the chunkservers return", 60'000, [&] {
      const auto back = [](const auto& server) { return !server->disk().amnesic(); };
      return std::ranges::all_of(std::span(cluster_.servers).subspan(except_first), back)
                 ? ""
                 : "one has no epoch floor";
    });
  }

  void CutMasters() {
    if (cluster_.group) {
      for (const auto& master : cluster_.group->members()) {
        master->LosePower();
        world_.At(world_.now() + 200, [&master] { master->Boot(); });
      }
      return;
    }
    cluster_.kernel.network().PowerGone(kMaster);
    if (cluster_.single->LosePower()) cluster_.timeline.OnMasterForgot();
    world_.At(world_.now() + 200, [this] { cluster_.single->Boot(); });
  }

  std::string Read(File& file) {
    std::string found(500'000, '\0');
    As(other_, "a read of " + file.name, [&](const App& app) -> Status {
      CAIRN_ASSIGN_OR_RETURN(const client::Entry entry,
                             app.client.Lookup(app.caller, site_.directory, file.name));
      file.inode = entry.attr.inode;
      CAIRN_ASSIGN_OR_RETURN(const auto handle, app.client.Open(app.caller, file.inode, {.direct = true}));
      CAIRN_ASSIGN_OR_RETURN(const size_t n,
                             app.client.Read(handle, 0, std::as_writable_bytes(std::span(found))));
      found.resize(n);
      return app.client.Close(handle);
    });
    return found;
  }

  std::set<InodeId> Listed() {
    std::set<InodeId> listed;
    if (!cluster_.Await("a master leads", 60'000, [] { return ""; })) return listed;
    for (const auto& file : master::RolledBackFiles(cluster_.masters.core()->txn(), kRootInode, {}).files)
      listed.insert(file.inode);
    return listed;
  }

  void RequireListed(const std::set<InodeId>& expected, const std::string& when) {
    if (Listed() != expected) world_.Fail("power cut: the list of rolled-back files is wrong after " + when);
  }

  // Chunks lie on different disks, so one may lose its end while the next survives.
  static bool IsPartOf(const std::string& found, const std::string& whole) {
    if (found.size() > whole.size() || found.ends_with('\0')) return false;
    if (found.size() <= master::kMinChunkBytes) return whole.starts_with(found);
    return std::equal(found.begin(), found.end(), whole.begin(),
                      [](char a, char b) { return a == b || a == 0; });
  }

  bool Allowed(const File& file, const std::string& found) const {
    switch (file.kind) {
      case Kind::kReplaced:
        return found == file.after || (found == file.before && !master_knows_);
      case Kind::kAppended:
        return found.starts_with(file.before) && IsPartOf(found, file.after);
      case Kind::kRewritten:
        return IsPartOf(found, file.after) || (found == file.before && !master_knows_);
      case Kind::kPreallocated:
        return found.size() == file.after.size() || !master_knows_;
    }
    return false;
  }

  // What a client without a cache is shown, as the next rsync would be.
  std::optional<uint64_t> FirstSizeOf(const std::string& name) {
    std::optional<uint64_t> size;
    if (!writer_died_) return size;
    As(writer_, "a stat of " + name, [&](const App& app) {
      const auto entry = app.client.Lookup(app.caller, site_.directory, name);
      if (entry.ok()) size = entry->attr.size;
      return entry.status();
    });
    return size;
  }

  void Judge() {
    AwaitServers(/*except_first=*/1);
    const bool appends = world_.Chance(500);
    const std::optional<uint64_t> shown = appends ? std::nullopt : FirstSizeOf("log");
    if (appends)
      As(other_, "an append", [&](const App& app) { return Write(app, "log", {.append = true}, "!"); });
    AwaitServers(/*except_first=*/0);
    // Before the other files are looked at, so that the master has to find them by itself.
    const bool told = Reports();
    const std::set<InodeId> listed = Listed();
    if (told == listed.empty() || Reports()) world_.Fail("power cut: a sync must fail once for listed files");
    for (File& file : files_) {
      std::string found = Read(file);
      if (appends && file.kind == Kind::kAppended) {
        if (!found.ends_with('!')) return world_.Fail("power cut: an append after the cut is missing");
        found.pop_back();
      }
      const std::string facts =
          fmt::format("{} has {} bytes, {} of them zeros; {} were synced and {} closed", file.name,
                      found.size(), std::ranges::count(found, '\0'), file.before.size(), file.after.size());
      if (!Allowed(file, found)) return world_.Fail("power cut: " + facts);
      if (file.kind == Kind::kAppended && shown && *shown != found.size())
        return world_.Fail(fmt::format("power cut: a stat gave {} bytes, but {}", *shown, facts));
      if (!world_.cases.Judge(Checked::kPowerCuts, ExcuseIf(!master_knows_, Excuse::kMasterForgot)) ||
          found == file.after)
        continue;
      world_.Mark("a power cut rolled a file back");
      if (!listed.contains(file.inode)) return world_.Fail("power cut: it is not listed that " + facts);
    }
    RequireListed(listed, "all were read");
  }

  bool Reports() {
    bool lost = false;
    As(other_, "a sync", [&](const App& app) {
      const Status status = app.client.ReportRollbacks(app.caller, site_.directory);
      lost = status.code() == StatusCode::kIoError;
      return lost ? Status::Ok() : status;
    });
    return lost;
  }

  Cluster& cluster_;
  const Site& site_;
  World& world_ = cluster_.world;
  ClientNode& writer_ = *cluster_.clients.back();
  ClientNode& other_ = *cluster_.clients.front();
  std::vector<File> files_{{Kind::kReplaced, "settings"},
                           {Kind::kRewritten, "report"},
                           {Kind::kPreallocated, "table"},
                           {Kind::kAppended, "log"}};
  int contents_ = 0;
  bool master_knows_ = true;
  bool writer_died_ = false;
};

}  // namespace

void RunPowerCutDrill(Cluster& cluster, const Site& site) { PowerCutDrill(cluster, site).Run(); }

}  // namespace cairn::sim::service
