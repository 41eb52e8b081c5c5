#include "tests/sim/service/turns_drill.h"

#include <fmt/format.h>

#include <memory>
#include <mutex>
#include <optional>
#include <tuple>
#include <vector>

#include "client/impl/client_impl.h"

namespace cairn::sim::service {
namespace {

// A client under a kernel in which a program has mapped the first byte of one file.
class MappingMount final : public client::CacheListener {
 public:
  Status Connect(Cluster& cluster, InodeId mapped) {
    CAIRN_ASSIGN_OR_RETURN(client::ClientParts parts,
                           client::ProductionParts({.masters = cluster.masters.addresses(), .name = "mapper"},
                                                   SystemClock::Get(), cluster.options.service_rules));
    parts.listener = this;
    inode_ = mapped;
    CAIRN_ASSIGN_OR_RETURN(client_, client::ClientImpl::Start(std::move(parts)));
    CAIRN_ASSIGN_OR_RETURN(handle_, client_->Open({}, inode_, {.write = true}));
    return Status::Ok();
  }
  client::Client& client() { return *client_; }
  bool lost() const { return lost_; }

  // Returns the value that it found. `stays`: the page was not written back at the unlock.
  Result<std::byte> ExchangeUnderLock(std::byte next, bool* stays) {
    CallLock();
    std::byte found{};
    {
      const std::lock_guard lock(page_lock_);
      if (!page_) CAIRN_RETURN_IF_ERROR(client_->Read(handle_, 0, {&found, 1}).status());
      found = std::exchange(page_, next).value_or(found);
      dirty_ = true;
    }
    *stays = CallLock();
    if (!*stays) CAIRN_RETURN_IF_ERROR(client_->Flush(handle_));
    return found;
  }

  void InvalidateInode(InodeId inode, bool data) override {
    if (data) InvalidatePages(inode, 0, 1);
  }
  void InvalidatePages(InodeId inode, uint64_t, uint64_t) override {
    if (inode != inode_) return;
    const std::lock_guard lock(page_lock_);
    if (std::exchange(dirty_, false))
      lost_ |= !client_->Write(handle_, 0, {&*page_, 1}, client::StatusFlags{.mapped = true}).ok();
    page_.reset();
  }
  void InvalidateNames(InodeId) override {}

 private:
  bool CallLock() {
    if (client_->DeferMappedPages(handle_, client::Mapping::kPossible)) return true;
    InvalidateInode(inode_, true);
    return false;
  }

  InodeId inode_;
  client::Handle handle_ = client::Handle::kNone;
  std::mutex page_lock_;
  std::optional<std::byte> page_;
  bool dirty_ = false;
  bool lost_ = false;
  std::unique_ptr<client::ClientImpl> client_;  // ends first
};

class TurnsDrill {
 public:
  TurnsDrill(Cluster& cluster, const Site& site) : cluster_(cluster), world_(cluster.world), site_(site) {}

  void Run() {
    Here("a mapped file is made", [this](const App& app) { return MakeMappedFile(app); });
    if (!cluster_.Has(kQuotas))  // which may be too small for it
      Here("a file is read while it changes", [this](const App& app) { return ReadBesideWriter(app); });
    Here("a file is locked in turns", [this](const App& app) { return LockInTurns(app); });
    for (int step = 0; step < 12; ++step) {
      world_.Chance(300) ? UseElsewhere(world_.Chance(500), /*judged=*/true) : (void)ChangeMapped();
      cluster_.RunFor(world_.Chance(200) ? 11'000 : world_.Between(0, 50));
    }
    LoseLease();
    Here("the mount ends", [this](const App&) {
      mount_.reset();
      return Status::Ok();
    });
    std::ignore = mount_.release();  // after a failure; only a simulated thread could end it
  }

 private:
  static constexpr size_t kStreamBytes = 256 << 10;

  void Here(const std::string& goal, const std::function<Status(const App&)>& work) {
    cluster_.Do(goal, work);
  }
  std::byte NextValue() { return std::byte{++values_}; }

  Result<client::Created> Make(const App& app, const std::string& name, std::span<const std::byte> content) {
    CAIRN_ASSIGN_OR_RETURN(const client::Created made,
                           app.client.Create(app.caller, site_.directory, name, {}, {.write = true}));
    CAIRN_RETURN_IF_ERROR(app.client.Write(made.handle, 0, content).status());
    return made;
  }

  Status MakeMappedFile(const App& app) {
    CAIRN_ASSIGN_OR_RETURN(const client::Created made, Make(app, "mapped", {&value_, 1}));
    mapped_ = made.entry.attr.inode;
    CAIRN_RETURN_IF_ERROR(app.client.Close(made.handle));
    mount_ = std::make_unique<MappingMount>();
    return mount_->Connect(cluster_, mapped_);
  }

  void RequireValue(std::byte found, const char* reader) {
    if (found != value_)
      world_.Fail(fmt::format("mapping: {} finds {} where {} was written", reader,
                              std::to_integer<int>(found), std::to_integer<int>(value_)));
  }

  bool ChangeMapped() {
    bool stays = false;
    Here("a mapping is changed", [&](const App&) -> Status {
      const std::byte next = NextValue();
      CAIRN_ASSIGN_OR_RETURN(const std::byte found, mount_->ExchangeUnderLock(next, &stays));
      RequireValue(found, "the mapping");
      value_ = next;
      return Status::Ok();
    });
    if (stays) world_.Mark("a mapped page stayed at an unlock");
    return stays;
  }

  void UseElsewhere(bool writes, bool judged) {
    const auto use = [&](const App& app) -> Status {
      CAIRN_ASSIGN_OR_RETURN(const client::Handle handle,
                             app.client.Open(app.caller, mapped_, {.write = true}));
      std::byte found{};
      CAIRN_RETURN_IF_ERROR(app.client.Read(handle, 0, {&found, 1}).status());
      if (judged) RequireValue(found, "another client");
      if (writes) value_ = NextValue();
      if (writes) CAIRN_RETURN_IF_ERROR(app.client.Write(handle, 0, {&value_, 1}).status());
      return app.client.Close(handle);
    };
    cluster_.Do("another client uses the mapped file", use, cluster_.clients.front().get());
  }

  // A page that stayed must still arrive if the other client only read, and must not if it wrote.
  void LoseLease() {
    cluster_.RunFor(11'000);
    (void)ChangeMapped();
    cluster_.RunFor(11'000);  // the write that took the lease is committed
    if (!ChangeMapped()) return world_.Fail("mapping: pages are dropped although nobody else uses the file");
    const bool writes = world_.Chance(500);
    world_.Pause(cluster_.clients.back()->node(), 25'000);
    UseElsewhere(writes, /*judged=*/false);
    cluster_.RunFor(30'000);
    UseElsewhere(/*writes=*/false, /*judged=*/true);
    if (mount_->lost() != writes)
      world_.Fail(writes ? "mapping: a lost page was not reported" : "mapping: a page was lost without need");
    world_.Mark(writes ? "an outdated page was refused" : "a page outlived its lease");
  }

  Status ReadBesideWriter(const App& app) {
    std::vector<std::byte> content(kStreamBytes, NextValue());
    CAIRN_ASSIGN_OR_RETURN(const client::Created made, Make(app, "stream", content));
    client::Client& reader = mount_->client();
    CAIRN_ASSIGN_OR_RETURN(const client::Handle handle,
                           reader.Open({}, made.entry.attr.inode, {.write = true}));
    const client::StatusFlags flags{.uncached = world_.Chance(500)};
    size_t at = 0;
    for (int step = 0; step < 60; ++step) {
      if (world_.Chance(200)) {
        const size_t changed = (at + world_.Random(16 << 10)) % kStreamBytes;
        content[changed] = NextValue();
        const bool own = world_.Chance(200);
        CAIRN_RETURN_IF_ERROR((own ? reader : app.client)
                                  .Write(own ? handle : made.handle, changed, {&content[changed], 1})
                                  .status());
      }
      if (world_.Chance(150)) at -= std::min<size_t>(at, world_.Random(16 << 10));
      std::vector<std::byte> found(std::min<size_t>(world_.Between(1, 8 << 10), kStreamBytes - at));
      CAIRN_RETURN_IF_ERROR(reader.Read(handle, at, found, flags).status());
      if (!std::ranges::equal(found, std::span(content).subspan(at, found.size())))
        world_.Fail(fmt::format("stream: a read at {} shows old bytes", at));
      at = (at + found.size()) % kStreamBytes;
    }
    CAIRN_RETURN_IF_ERROR(reader.Close(handle));
    return app.client.Close(made.handle);
  }

  Status TryLock(client::Client& client, const client::LockRequest& request) {
    Threads& threads = site_.kernel.threads();
    std::optional<Status> outcome;
    client.RunLock(client.BeginLock(request, [&](const Status& status) {
      outcome = status;
      threads.WakeAll(&outcome);
    }));
    while (!outcome) threads.Wait(&outcome);
    return *outcome;
  }

  // The kernel reports a close at once, and the end of the open file a little later.
  Status LockInTurns(const App& app) {
    CAIRN_ASSIGN_OR_RETURN(const client::Created made, Make(app, "locked", {}));
    CAIRN_RETURN_IF_ERROR(app.client.Close(made.handle));
    Threads& threads = site_.kernel.threads();
    for (uint64_t turn = 1; turn <= 8; ++turn) {
      client::Client& client = turn % 2 == 0 ? app.client : mount_->client();
      client::LockRequest request{
          .flock = world_.Chance(500), .kind = client::LockKind::kExclusive, .owner = turn};
      CAIRN_ASSIGN_OR_RETURN(request.handle, client.Open({}, made.entry.attr.inode, {.write = true}));
      if (const Status locked = TryLock(client, request); !locked.ok())
        world_.Fail("locks: a closed file is still locked: " + locked.ToString());
      CAIRN_RETURN_IF_ERROR(client.ReleaseRecordLocks(request.handle, /*owner=*/1000));
      threads.Start(app.process.node, [&threads, &client, request, delay_ms = world_.Between(0, 50)] {
        threads.Sleep(delay_ms);
        client.ReleaseHandleLocks(request.handle, request.flock ? request.owner : 0);
        (void)client.Close(request.handle);
      });
      if (world_.Chance(300)) threads.Sleep(100);
      // The next but one is on this client again, where the wait is shorter.
      if (turn % 2 == 0) threads.Sleep(100);
    }
    return Status::Ok();
  }

  Cluster& cluster_;
  World& world_;
  const Site& site_;
  std::unique_ptr<MappingMount> mount_;
  InodeId mapped_;
  std::byte value_{};
  uint8_t values_ = 0;
};

}  // namespace

void RunTurnsDrill(Cluster& cluster, const Site& site) { TurnsDrill(cluster, site).Run(); }

}  // namespace cairn::sim::service
