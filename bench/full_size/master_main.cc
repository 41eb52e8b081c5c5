// Runs the master's commands and jobs on N files, and prints a line of JSON for each (bench/full-size).
// Exits with 3 if a round exceeds its limit of keys.
#include <fmt/format.h>
#include <sys/resource.h>

#include <charconv>
#include <filesystem>
#include <iostream>

#include "bench/full_size/master_rig.h"
#include "common/log.h"
#include "master/admin/impact.h"
#include "master/state/fsck.h"
#include "master/state/queries.h"
#include "master/state/snapshots/snapshots.h"
#include "master/state/trash.h"
#include "master/store/rocksdb_store.h"

namespace cairn::master::full_size {
namespace {

struct Size {
  uint64_t here = 0;
  uint64_t reference = 0;
};

class MasterWorks {
 public:
  MasterWorks(MetaStore* store, uint64_t files)
      : rig_(store),
        files_{files, 200'000'000},
        names_{std::min<uint64_t>(files, 1'000'000), 1'000'000},
        chunks_{std::min<uint64_t>(files * 16 / 100, 160'000), 160'000} {}

  using Rows = std::pair<std::string_view, void (MasterWorks::*)()>;
  // In the order in which they run. Each can run alone.
  static std::vector<Rows> AllRows() {
    return {{"whatif", &MasterWorks::WhatIf},
            {"losses", &MasterWorks::Losses},
            {"policy", &MasterWorks::Policy},
            {"status", &MasterWorks::ShowStatus},
            {"failover", &MasterWorks::FailOver},
            {"list", &MasterWorks::Listing},
            {"large-files", &MasterWorks::LargeFiles},
            {"trash", &MasterWorks::Trash},
            {"fsck", &MasterWorks::Fsck},
            {"overload", &MasterWorks::Overload},
            {"snapshots", &MasterWorks::Snapshots},
            {"last-copy", &MasterWorks::LastCopy},
            {"lost-servers", &MasterWorks::LostServers}};
  }

  // No names: all rows.
  bool Run(const std::set<std::string_view>& names, bool timed) {
    rig_.Settle();
    rig_.clock().slowdown = timed ? 1 : 0;
    first_ = rig_.AddFiles("0", names_.here, 1);
    for (uint64_t made = names_.here; made < files_.here; made += names_.here)
      rig_.AddFiles(std::to_string(made), std::min(names_.here, files_.here - made), 1);
    for (const auto& [name, run] : AllRows()) {
      if (names.empty() || names.contains(name)) (this->*run)();
    }
    return within_limit_;
  }

 private:
  void Measure(const char* work, Size size, const std::function<void()>& run) {
    rig_.TakeCost();
    const int64_t began_ns = rig_.now_ns();
    run();
    const Cost cost = rig_.TakeCost();
    within_limit_ &= cost.most_round_keys <= RoundBudget::kLimitKeys;
    const double other_s = std::exchange(other_cpu_s_, 0);
    rusage usage{};
    getrusage(RUSAGE_SELF, &usage);
    std::cout
        << fmt::format(
               R"({{"work": "{}", "size": {}, "reference_size": {}, "cpu_s": {:.4f}, "memory_mib": {}, )"
               R"("longest_round_ms": {:.1f}, "most_round_keys": {}, "elapsed_s": {:.4f}, )"
               R"("longest_wait_s": {:.2f}, "disk_mib": {}}})",
               work, size.here, size.reference, cost.cpu_s + other_s, usage.ru_maxrss / 1024,
               cost.longest_round_ms, cost.most_round_keys,
               static_cast<double>(rig_.now_ns() - began_ns) / 1e9 + other_s,
               static_cast<double>(cost.longest_wait_ns) / 1e9, rig_.store().used_bytes() >> 20)
        << std::endl;
  }

  // What the master does on another thread.
  void OffTheCore(const std::function<void(const MetaReader&)>& run) {
    const double before_s = ThreadCpuSeconds();
    run(*rig_.store().Snapshot());
    other_cpu_s_ += ThreadCpuSeconds() - before_s;
  }

  void UntilScanned() {
    rig_.RunUntil([this] { return !rig_.parts().repair.scanning(); });
  }

  void Policy() {
    const auto change = [this](const char* work, InodeId directory) {
      UntilScanned();
      Measure(work, files_, [&] {
        SetTrash(directory, 0);
        UntilScanned();
      });
    };
    change("policy change over 1,000 files", rig_.AddFiles("few", 1000, 1));
    change("policy change at the root", kRootInode);
    rig_.Settle();
  }

  void ShowStatus() {
    Measure("status", files_, [this] { rig_.AskStatus(); });
  }

  void FailOver() {
    Measure("failover, until healthy", files_, [this] {
      rig_.FailOver();
      rig_.RunUntil([this] { return rig_.AskStatus().health() == "healthy"; });
    });
    Measure("failover, checks after that", files_, [this] { rig_.Settle(); });
  }

  void WhatIf() {
    Measure("whatif, maintenance check", files_, [this] {
      OffTheCore(
          [this](const MetaReader& meta) { ComputeImpact(meta, rig_.parts().servers, {ServerId(1)}, 0); });
    });
  }

  void Listing() {
    Measure("list a directory", names_, [this] { List(first_); });
  }

  void Fsck() {
    Measure("check metadata", files_, [this] { OffTheCore([](const MetaReader& meta) { Check(meta); }); });
  }

  int CountLosses() {
    int ranges = 0;
    proto::LossesRequest request;
    do {
      std::optional<proto::LossesResponse> page;
      rig_.parts().inbox.Post([&] { page = rig_.parts().loss_admin.AnswerLosses(request); });
      rig_.RunUntil([&] { return page.has_value(); });
      CAIRN_CHECK(page->status().code() == 0, page->status().message());
      ranges += page->ranges_size();
      request.set_after(page->next());
    } while (request.after() != 0);
    return ranges;
  }

  void Losses() {
    Measure("loss list", files_, [this] { CountLosses(); });
  }

  // The worst case: the two servers share only the newest chunks, and a client keeps the master busy.
  void LastCopy() {
    rig_.AddFiles("last", 100, 1, /*spacing=*/1);
    Measure("first repair of a last copy", files_, [this] {
      for (const uint32_t server : {1, 2}) rig_.StopServer(server);
      proto::Request request;
      request.mutable_get_attr()->set_inode(kRootInode.value());
      while (rig_.copies() == 0) {
        rig_.Call(request);
        rig_.clock().Advance(kNanosPerMilli);
      }
    });
  }

  void LostServers() {
    rig_.AddFiles("lost", 100, 1, /*spacing=*/1);
    Measure("scans for three lost servers", files_, [this] {
      for (const uint32_t server : {1, 2, 3}) rig_.StopServer(server);
      UntilScanned();
    });
    Measure("loss list after them", files_, [this] { CAIRN_CHECK(CountLosses() > 0); });
  }

  // A restart amid large deletes, on a machine that gives the master a fiftieth of a core.
  void Overload() {
    const InodeId kept = rig_.AddFiles("kept", 1, chunks_.here / 10);
    const uint64_t snapshot = TakeSnapshot("overload");
    const InodeId cut = rig_.Find(rig_.AddFiles("cut", 1, chunks_.here / 5), "0");
    Unlink(kept, "0");
    rig_.Send(LeaseRequest(cut, /*truncate=*/true));
    rig_.RunUntil([this] { return CountersOf(rig_.parts().meta).deleting > 0; });
    rig_.clock().slowdown *= 50;
    Measure("restart on a starved machine", chunks_, [this] {
      rig_.FailOver();
      rig_.RunUntil(
          [this] { return rig_.parts().recoveries.empty() && CountersOf(rig_.parts().meta).deleting == 0; });
    });
    rig_.clock().slowdown /= 50;
    RemoveSnapshot(snapshot);
    rig_.Settle();
  }

  void RemoveSnapshot(uint64_t snapshot) {
    proto::SnapshotRequest request;
    request.mutable_remove()->set_id(snapshot);
    rig_.Call(request);
    rig_.RunUntil([this] { return SnapshotsOf(rig_.parts().meta, 0).empty(); });
  }

  void LargeFiles() {
    const uint64_t before = CountersOf(rig_.parts().meta).chunks;
    const InodeId directory = rig_.AddFiles("large", 3, chunks_.here);
    const InodeId file = rig_.Find(directory, "0");
    const auto measure = [this](const char* work, const std::function<void()>& run) {
      Measure(work, chunks_, [&] {
        run();
        rig_.Settle();
      });
    };
    measure("punch a large file", [&] { Rewrite(file); });
    measure("clone it", [&] { Clone(file, directory); });
    measure("delete the clone", [&] { Unlink(directory, "clone"); });
    measure("truncate it", [&] { Lease(file, /*truncate=*/true); });
    measure("rename over it", [&] {
      proto::Request request;
      request.mutable_rename()->set_parent(directory.value());
      request.mutable_rename()->set_name("0");
      request.mutable_rename()->set_new_parent(directory.value());
      request.mutable_rename()->set_new_name("1");
      rig_.Call(request);
    });
    const uint64_t snapshot = TakeSnapshot("large");
    measure("delete it under a snapshot", [&] { Unlink(directory, "2"); });
    measure("restore it", [&] {
      proto::SnapshotRequest request;
      request.mutable_restore()->set_id(snapshot);
      request.mutable_restore()->set_token(std::string(16, 'r'));
      rig_.Call(request);
    });
    measure("find its changes for a mirror", [&] { ListChanges(snapshot); });
    measure("remove that snapshot", [&] { RemoveSnapshot(snapshot); });
    measure("delete it", [&] { Unlink(directory, "2"); });
    CAIRN_CHECK(CountersOf(rig_.parts().meta).chunks == before, "chunks of the large files are left");
  }

  void Trash() {
    const Size count{names_.here / 20, names_.reference};
    const InodeId directory = rig_.AddFiles("trash", count.here, 1);
    SetTrash(directory, 30);
    rig_.Settle();
    for (uint64_t name = 0; name < count.here; ++name) Unlink(directory, std::to_string(name));
    Measure("trash expiry", count, [this] {
      rig_.RunUntil([this] { return TrashUseOf(rig_.parts().meta).inodes == 0; });
      rig_.Settle();
    });
  }

  void Snapshots() {
    Measure("snapshot", files_, [this] { TakeSnapshot("all up"); });
    rig_.AddFiles("new", 100, 1);
    Measure("notice a server's absence", files_, [this] {
      rig_.StopServer(1);
      rig_.Settle();
    });
    Measure("snapshot without that server", files_, [this] { TakeSnapshot("one down"); });
  }

  static void Check(const MetaReader& meta) {
    std::string cursor;
    do {
      const proto::FsckResponse page = *CheckPage(meta, kRootInode, cursor, 1000);
      CAIRN_CHECK(page.problems().empty(), page.problems(0).ShortDebugString());
      cursor = page.cursor();
    } while (!cursor.empty());
  }

  void SetTrash(InodeId directory, uint64_t seconds) {
    proto::Request request;
    request.mutable_set_policy()->set_inode(directory.value());
    request.mutable_set_policy()->mutable_policy()->set_trash_seconds(seconds);
    rig_.Call(request);
  }

  void List(InodeId directory) {
    proto::Request request;
    proto::ReadDirOp& op = *request.mutable_read_dir();
    op.set_inode(directory.value());
    op.set_with_attrs(true);
    op.set_want_layout(true);
    op.set_want_lease(true);
    for (proto::Reply page = rig_.Call(request); !page.read_dir().entries().empty();
         page = rig_.Call(request))
      op.set_cursor(page.read_dir().entries().rbegin()->cursor());
  }

  void Unlink(InodeId directory, const std::string& name) {
    proto::Request request;
    request.mutable_unlink()->set_parent(directory.value());
    request.mutable_unlink()->set_name(name);
    rig_.Call(request);
  }

  static proto::Request LeaseRequest(InodeId file, bool truncate) {
    proto::Request request;
    request.mutable_lease()->set_inode(file.value());
    request.mutable_lease()->set_mode(proto::LEASE_WRITE);
    request.mutable_lease()->set_truncate_to_zero(truncate);
    return request;
  }
  uint64_t Lease(InodeId file, bool truncate) {
    return rig_.Call(LeaseRequest(file, truncate)).leases(0).number();
  }

  // Opens every chunk, and seals all of them in one message.
  void Rewrite(InodeId file) {
    proto::Request write_back;
    proto::InodeCommit& commit = *write_back.mutable_write_back()->add_commits();
    commit.set_inode(file.value());
    commit.set_lease(Lease(file, /*truncate=*/false));
    for (uint64_t first = 0; first < chunks_.here; first += 64) {
      proto::Request request;
      request.mutable_announce()->set_inode(file.value());
      request.mutable_announce()->set_lease(commit.lease());
      request.mutable_announce()->set_first(first);
      request.mutable_announce()->set_count(
          static_cast<uint32_t>(std::min<uint64_t>(64, chunks_.here - first)));
      const proto::Reply opened = rig_.Call(request);
      for (const proto::ChunkLayout& chunk : opened.layout().chunks()) {
        proto::ChunkSeal& seal = *commit.add_seals();
        seal.set_chunk(chunk.chunk());
        *seal.mutable_stamp() = ToProto(Stamp{Epoch(chunk.epoch()), 2});
        *seal.mutable_carriers() = chunk.members();
        seal.set_length(chunk.length());
        seal.set_allocated_bytes(0);
      }
    }
    rig_.Call(std::move(write_back));
  }

  void Clone(InodeId source, InodeId directory) {
    proto::Request create;
    create.mutable_create()->set_parent(directory.value());
    create.mutable_create()->set_name("clone");
    proto::SnapshotRequest request;
    request.mutable_clone()->set_source(source.value());
    request.mutable_clone()->set_target(rig_.Call(create).entry().attr().inode());
    rig_.Call(request);
  }

  uint64_t TakeSnapshot(const std::string& name) {
    proto::SnapshotRequest request;
    request.mutable_create()->set_name(name);
    request.mutable_create()->set_guid(fmt::format("{:16}", name));
    rig_.Call(request);
    return NewestSnapshot(rig_.parts().meta, 0);
  }

  void ListChanges(uint64_t since) {
    proto::SnapshotRequest request;
    request.mutable_changes()->set_from(since);
    for (auto page = rig_.Call(request); !page.changes().end(); page = rig_.Call(request))
      request.mutable_changes()->set_cursor(page.changes().cursor());
  }

  MasterRig rig_;
  const Size files_;
  const Size names_;   // of one directory
  const Size chunks_;  // of one file
  InodeId first_;
  double other_cpu_s_ = 0;
  bool within_limit_ = true;
};

int RunMasterWorks(uint64_t files, const std::set<std::string_view>& rows, bool timed) {
  SetLogLevel("warning");
  std::string directory = std::filesystem::temp_directory_path() / "cairn-full-size-XXXXXX";
  const bool made = mkdtemp(directory.data()) != nullptr;
  CAIRN_CHECK(made, "cannot create " + directory);
  int code = 1;
  if (const auto store = OpenRocksdbStore({.directory = directory}); store.ok()) {
    code = MasterWorks(store->get(), files).Run(rows, timed) ? 0 : 3;
  } else {
    std::cerr << store.status().ToString() << "\n";
  }
  std::filesystem::remove_all(directory);
  return code;
}

}  // namespace
}  // namespace cairn::master::full_size

int main(int argc, char** argv) {
  using cairn::master::full_size::MasterWorks;
  const std::string_view size = argc >= 3 && std::string_view(argv[1]) == "--size" ? argv[2] : "";
  std::set<std::string_view> rows(argv + std::min(argc, 3), argv + argc);
  const bool timed = rows.erase("--timed") != 0;
  std::string names;
  size_t known = 0;
  for (const auto& [name, run] : MasterWorks::AllRows()) {
    names += fmt::format(" {}", name);
    known += rows.count(name);
  }
  uint64_t files = 0;
  if (std::from_chars(size.begin(), size.end(), files).ptr == size.end() && files >= 100 &&
      known == rows.size())
    return cairn::master::full_size::RunMasterWorks(files, rows, timed);
  std::cerr << "usage: full_size_master --size FILES (at least 100) [--timed] [ROWS...]\nrows:" << names
            << "\n";
  return 2;
}
