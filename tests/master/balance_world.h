// The real planners on random racks, classes and disks, beside writes, deletes and failovers. The oracle is
// what the chunkservers end up holding.
#pragma once

#include <gmock/gmock.h>

#include <cmath>
#include <cstdlib>
#include <functional>
#include <map>
#include <random>

#include "master/state/chunks/replica_sets.h"
#include "master/state/trash.h"
#include "tests/master/core_admin_fixture.h"

namespace cairn::master {

inline constexpr uint64_t kModelMib = 1 << 20;
inline constexpr double kModelThreshold = 0.03;

class BalanceWorld : public CoreAdminTest, public testing::WithParamInterface<int> {
 protected:
  struct Machine {
    std::string rack;
    std::map<std::string, uint64_t> disks;  // capacity by tag
  };
  struct File {
    uint64_t directory;
    std::string tag;
    uint64_t bytes;
    std::string name;  // empty: deleted
  };
  using Bytes = std::map<uint32_t, double>;

  uint64_t Below(uint64_t limit) { return random_() % limit; }

  // The first three machines make every policy possible.
  void AddMachine() {
    const auto index = static_cast<uint32_t>(machines_.size() + 1);
    Machine& machine = machines_[index];
    if (racks_ != 0) machine.rack = std::to_string(index <= 3 ? index : 1 + Below(racks_));
    for (const std::string& tag : tags_) machine.disks[tag] = (120 + Below(160)) * kModelMib;
    if (index > 3 && tags_.size() > 1 && Below(2) == 0) machine.disks.erase(tags_[Below(2)]);
    h_.StartServer(index);
  }

  // What has no disk of its tag, or no room there, lies on the machine's other disk.
  uint64_t Used(uint32_t index, const std::string& tag) {
    const auto& disks = machines_[index].disks;
    uint64_t own = 0;
    uint64_t others = 0;
    for (const auto& [chunk, replica] : h_.replicas(index).all()) {
      if (const auto file = files_.find(chunk); file != files_.end())
        (file->second.tag == tag ? own : others) += file->second.bytes;
    }
    if (disks.size() == 1) return own + others;
    const uint64_t other_disk = disks.begin()->second + disks.rbegin()->second - disks.at(tag);
    return std::min(own, disks.at(tag)) + others - std::min(others, other_disk);
  }
  Bytes Usage(const std::string& tag) {
    Bytes usage;
    for (const auto& [index, machine] : machines_) {
      if (machine.disks.contains(tag)) usage[index] = static_cast<double>(Used(index, tag));
    }
    return usage;
  }
  double Capacity(uint32_t index, const std::string& tag) {
    return static_cast<double>(machines_[index].disks.at(tag));
  }
  double Mean(const Bytes& usage, const std::string& tag) {
    double used = 0;
    double capacity = 0;
    for (const auto& [index, bytes] : usage) {
      used += bytes;
      capacity += Capacity(index, tag);
    }
    return used / capacity;
  }

  void Describe(uint32_t index, google::protobuf::RepeatedPtrField<proto::DiskInfo>* disks) {
    disks->Clear();
    for (const auto& [tag, capacity] : machines_[index].disks) {
      proto::DiskInfo* disk = disks->Add();
      disk->set_disk_uuid(Uuid{static_cast<uint64_t>(1 + disks->size()), index}.ToString());
      disk->set_path("/" + tag);
      disk->set_storage_class(tag);
      disk->set_reserve_bytes(4 * kModelMib);
      disk->set_total_bytes(capacity + disk->reserve_bytes());
      disk->set_used_bytes(Used(index, tag));
      disk->set_chunks(disk->used_bytes() == 0 ? 0 : h_.replicas(index).all().size());
      disk->set_free_bytes(disk->total_bytes() - std::min(disk->total_bytes(), disk->used_bytes()));
    }
  }

  void Build(double fill, uint64_t trash_seconds) {
    h_.on_register = [this](uint32_t index, proto::Register* request) {
      request->set_rack(machines_[index].rack);
      request->set_features(static_cast<uint64_t>(Feature::kDiskPlacement));
      Describe(index, request->mutable_disks());
    };
    h_.on_heartbeat = [this](uint32_t index, proto::Heartbeat* beat) {
      Describe(index, beat->mutable_disks());
    };
    for (uint64_t count = 5 + Below(3); count > 0; --count) AddMachine();
    Connect();
    proto::RebalanceRequest manual;
    manual.set_action(proto::REBALANCE_SET);
    manual.set_automatic(false);
    ASSERT_TRUE(h_.core().rebalancer().Change(manual, 0).ok());
    for (const std::string& tag : tags_) {
      proto::Request request;
      request.mutable_mkdir()->set_parent(1);
      request.mutable_mkdir()->set_name("d" + tag);
      directories_[tag] = client_->Call(request).entry().attr().inode();
      request.mutable_set_policy()->set_inode(directories_[tag]);
      proto::Policy& policy = *request.mutable_set_policy()->mutable_policy();
      policy.set_replicas(2 + Below(2));
      policy.set_failure_domain("rack");
      policy.set_storage_class(tag);
      policy.set_trash_seconds(trash_seconds);
      ASSERT_EQ(client_->Call(request).status().message(), "");
      const auto has_room = [&](const auto& use) { return use.second < fill * Capacity(use.first, tag); };
      while (std::ranges::all_of(Usage(tag), has_room)) Write(tag);
    }
    AdvanceSeconds(3);
  }

  void Leave(uint32_t index) { h_.StopServer(away_ = index); }
  void Return() { h_.StartServer(std::exchange(away_, 0)); }
  void Connect() {
    client_ = h_.NewClient();
    client_->Hello();
  }
  void FailOver() {
    client_->Goodbye();
    h_.RestartMaster();
    for (const auto& [index, machine] : machines_) {
      if (index != away_) h_.StartServer(index);
    }
    Connect();
  }
  void Write(const std::string& tag) {
    const Status written = TryWrite(tag);
    CAIRN_CHECK(written.ok(), "a write failed: " + written.message());
  }
  // The master holds it back while room is being freed.
  Result<proto::Reply> Await(uint64_t request) {
    while (!client_->HasReply(request)) AdvanceSeconds(1);
    proto::Reply reply = client_->Wait(request);
    CAIRN_RETURN_IF_ERROR(FromProto(reply.status()));
    return reply;
  }
  Status TryWrite(const std::string& tag) {
    const File file{directories_[tag], tag, (1 + Below(4)) * kModelMib / 4, std::to_string(++names_)};
    proto::Request request;
    request.mutable_create()->set_parent(file.directory);
    request.mutable_create()->set_name(file.name);
    request.mutable_create()->set_mode(0644);
    request.mutable_create()->set_want_write(true);
    CAIRN_ASSIGN_OR_RETURN(proto::Reply created, Await(client_->Send(request)));
    if (created.entry().layout_size() == 0) {
      CAIRN_ASSIGN_OR_RETURN(
          const proto::Reply announced,
          Await(client_->SendAnnounce(created.entry().attr().inode(), created.leases(0).number())));
      *created.mutable_entry()->add_layout() = announced.layout().chunks(0);
    }
    const proto::ChunkLayout& layout = created.entry().layout(0);
    h_.Write(layout, 1, file.bytes);
    *request.mutable_write_back()->add_commits() = h_.SealCommit(
        created.entry().attr().inode(), created.leases(0).number(), layout, 1, file.bytes, proto::LEASE_NONE);
    client_->Call(request);
    files_[ChunkId(layout.chunk())] = file;
    for (const uint32_t member : layout.members()) placed_[ChunkId(layout.chunk())].insert(member);
    return Status::Ok();
  }
  void DeleteSome(size_t count) {
    for (; count > 0; --count) {
      File& file = std::next(files_.begin(), static_cast<ptrdiff_t>(Below(files_.size())))->second;
      if (!file.name.empty()) client_->SendUnlink(file.directory, std::exchange(file.name, ""));
    }
  }

  // Rebalances beside writes and deletes, which end after a while. Returns the last event's text.
  std::string Rebalance(size_t deleted_at_once, const std::function<void(int second)>& accident = nullptr) {
    proto::RebalanceRequest request;
    request.set_action(proto::REBALANCE_APPLY);
    request.set_threshold_percent(100 * kModelThreshold);
    request.set_bytes_per_second(3 * kModelMib);
    EXPECT_TRUE(h_.core().rebalancer().Change(request, 0).ok());
    h_.copied.clear();
    for (int second = 0; second < 1500 && Shown().rebalance().state() != "idle"; ++second) {
      if (accident) accident(second);
      if (second == 0) DeleteSome(deleted_at_once);
      if (second == 8) FailOver();
      if (second < 40) {
        Write(tags_[Below(tags_.size())]);
        DeleteSome(1);
      }
      AdvanceSeconds(1);
      const proto::RebalanceStatus shown = Shown().rebalance();
      EXPECT_LE(shown.moved_bytes(), shown.planned_bytes());
      EXPECT_TRUE(shown.moves_running() == 0 || shown.moved_bytes() < shown.planned_bytes());
    }
    const proto::RebalanceStatus shown = Shown().rebalance();
    return shown.state() == "idle" ? shown.past().rbegin()->result() : "it did not end: " + shown.yielding();
  }
  proto::StatusResponse Shown() {
    proto::StatusResponse status;
    h_.core().parts().status_admin.FillStatus(&status);
    return status;
  }

  void ExpectTrue(const std::string& outcome) {
    ASSERT_THAT(outcome, testing::AnyOf(testing::StartsWith("balanced"), testing::StartsWith("as even")));
    for (const std::string& tag : tags_) {
      const Bytes usage = Usage(tag);
      Bytes best = EvenedOut(tag);
      for (const auto& [index, used] : usage) {
        const double capacity = Capacity(index, tag);
        const bool balanced = outcome.starts_with("balanced");
        // A file may have come or gone since the last heartbeat, and the experiment moves whole chunks too.
        EXPECT_NEAR(used / capacity, balanced ? Mean(usage, tag) : best[index] / capacity,
                    kModelThreshold + (balanced ? 1 : 3) * kModelMib / capacity)
            << "cs" << index << " " << tag << ": " << outcome;
      }
    }
  }

  // Moves copies downhill, within the racks' rule, until none can.
  Bytes EvenedOut(const std::string& tag) {
    Bytes usage = Usage(tag);
    std::map<ChunkId, std::vector<uint32_t>> places;
    for (const auto& [chunk, file] : files_) {
      if (file.tag == tag && !file.name.empty()) places[chunk] = MembersOf(chunk.value());
    }
    const auto moves = [&](const std::vector<uint32_t>& members, uint32_t& from, double bytes) {
      for (auto& [to, used] : usage) {
        const bool clashes = std::ranges::any_of(members, [&, target = to](uint32_t other) {
          return other == target ||
                 (other != from && racks_ != 0 && machines_[other].rack == machines_[target].rack);
        });
        if (clashes || (used + bytes) / Capacity(to, tag) > (usage[from] - bytes) / Capacity(from, tag))
          continue;
        used += bytes;
        usage[std::exchange(from, to)] -= bytes;
        return true;
      }
      return false;
    };
    for (bool moved = true; std::exchange(moved, false);) {
      for (auto& [chunk, members] : places) {
        for (uint32_t& member : members)
          moved |= moves(members, member, static_cast<double>(files_[chunk].bytes));
      }
    }
    return usage;
  }

  void ExpectCountersAgreeWithChunks() {
    ASSERT_TRUE(AllChunksCounted(h_.core().txn()));
    const std::set<ServerId> gone{ServerId(1 + Below(5)), ServerId(1 + Below(5))};
    KnownDamage damage;
    for (const auto& [chunk, file] : files_) damage.copies[ServerId(1 + Below(20))].Insert(chunk);
    const auto counts = [&](uint64_t walked) {
      const auto i = QuickImpact(h_.core().txn(), h_.core().servers(), gone, 0, damage, walked)
                         .value_or(proto::Impact());
      return std::tuple(i.chunks(), i.bytes(), i.chunks_below_policy(), i.chunks_unwritable(),
                        i.chunks_unreadable(), i.chunks_lost());
    };
    EXPECT_EQ(counts(0), counts(UINT64_MAX));
  }

  std::mt19937_64 random_{static_cast<uint64_t>(GetParam())};
  uint64_t racks_ = GetParam() % 3 == 0 ? 0 : 2 + GetParam() % 3;
  std::vector<std::string> tags_ =
      GetParam() % 2 == 0 ? std::vector<std::string>{""} : std::vector<std::string>{"hdd", "ssd"};
  std::map<uint32_t, Machine> machines_;
  std::map<std::string, uint64_t> directories_;
  std::map<ChunkId, File> files_;
  std::map<ChunkId, std::set<uint32_t>> placed_;  // when they were written
  std::shared_ptr<FakeClient> client_;
  uint64_t names_ = 0;
  uint32_t away_ = 0;
};

inline int BalanceSeeds() {
  const char* seeds = std::getenv("CAIRN_BALANCE_SEEDS");  // NOLINT(concurrency-mt-unsafe)
  return seeds == nullptr ? 12 : std::stoi(seeds);
}

}  // namespace cairn::master
