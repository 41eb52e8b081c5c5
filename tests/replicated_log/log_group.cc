#include "tests/replicated_log/log_group.h"

#include <algorithm>

#include "master/replication/log_position.h"
#include "master/state/state_machine.h"
#include "master/state/stored_settings.h"
#include "master/store/memory_store.h"

namespace cairn::master {
namespace {

constexpr int64_t kTickMs = 10;

void SeedFromPeer(LogGroup& group, GroupMaster& master) {
  for (const std::string& address : master.process->View().seed_sources) {
    for (const GroupMaster& source : group.masters) {
      if (source.options.address != address || source.process == nullptr || source.frozen) continue;
      auto witness = std::move(master.witness);
      master.ReplaceStore(source.store->cluster(), source.Contents());
      master.witness = std::move(witness);
      master.process =
          std::make_unique<Replicator>(master.options, &master.link, master.store.get(), &master.clock);
      ++master.seeds;
      return;
    }
  }
}

}  // namespace

StoreContents ContentsOf(const MetaReader& reader) {
  StoreContents contents;
  for (size_t number = 0; number < kFamilyCount; ++number) {
    const auto family = static_cast<Family>(number);
    for (auto it = reader.Scan(family, "", ""); it->Valid(); it->Next())
      contents[{family, std::string(it->key())}] = it->value();
  }
  return contents;
}

FallibleStore::FallibleStore(Uuid id, StoreContents contents)
    : memory(NewMemoryStore(id)), synced(std::move(contents)) {
  MetaTxn txn(memory->Latest());
  for (const auto& [key, value] : synced) txn.Put(key.first, key.second, value);
  CAIRN_CHECK(memory->Commit(&txn).ok());
}

Status FallibleStore::SyncLog() {
  synced = ContentsOf(*Latest());
  return Status::Ok();
}

Status GroupMaster::Put(const std::string& key, const std::string& value) const {
  MetaTxn txn(store->Latest());
  if (!IsInitialized(txn)) Initialize({}, &txn);
  txn.Put(Family::kMeta, key, value);
  MetadataLog& log = process->log();
  CAIRN_RETURN_IF_ERROR(log.Append(&txn, log.committed_index() + 1));
  return log.ConfirmLeadership();
}

bool GroupMaster::Offer(const std::string& key, const std::string& value) const {
  MetaTxn txn(store->Latest());
  txn.Put(Family::kMeta, key, value);
  MetadataLog& log = process->log();
  log.BeginAppend(txn, [] {});
  return log.Append(&txn, log.committed_index() + 1).ok() && log.leads();
}

void GroupMaster::Edit(const std::function<void(MetaTxn*)>& edit) const {
  MetaTxn txn(store->Latest());
  edit(&txn);
  CAIRN_CHECK(store->Commit(&txn).ok());
}

void GroupMaster::Kill() {
  process.reset();
  witness.reset();
  role = MasterRole::kJoining;
  frozen = false;
}

void GroupMaster::CutPower() {
  ReplaceStore(store->cluster(), store->synced);
  options.boot_id += "+";
  tail.LosePower();
}

void GroupMaster::ReplaceStore(Uuid cluster, StoreContents contents) {
  Kill();
  store = std::make_unique<FallibleStore>(cluster, std::move(contents));
}

void LogGroup::Form(size_t count) {
  while (masters.size() < count) Add();
  Start(masters[0]);
  CAIRN_CHECK(AwaitLeader() != nullptr && masters[0].Put("first").ok());
  for (size_t i = 1; i < count; ++i) Start(masters[i]);
  RunFor(1500);
}

void LogGroup::FormWithTails(size_t count) {
  options.tail_links = this;
  options.healthy_ns = 500 * kNanosPerMilli;
  options.run_aside = [](const std::function<void()>& work) {
    work();
    return [] {};
  };
  Form(count);
  CAIRN_CHECK(masters[0].Put(std::string(kTailsByDefaultKey)).ok() && AwaitTails());
  CAIRN_CHECK(masters[0].Offer("first piece"));  // the later ones stay out of etcd
  RunFor(10);
}

bool LogGroup::AwaitTails() {
  const auto uses_tails = [](const GroupMaster& master) {
    return master.InWindow() && master.process->View().uses_tails;
  };
  return RunUntil(20'000, [&] { return std::ranges::any_of(masters, uses_tails); });
}

std::function<void()> LogGroup::Call(std::vector<std::string> names, const proto::TailRequest& request,
                                     int64_t, std::function<void(const Replies&)> done) {
  Replies replies(names.size(), Status(StatusCode::kTimeout, "it is silent"));
  for (size_t i = 0; i < names.size(); ++i) {
    const GroupMaster& master = masters[std::stoul(names[i].substr(1))];
    if (master.witness != nullptr && !master.deaf) replies[i] = master.witness->Accept(request);
  }
  done(replies);
  return [] {};
}

GroupMaster& LogGroup::Add() {
  const std::string name = "m" + std::to_string(masters.size());
  GroupMaster& master = masters.emplace_back();
  master.options = options;
  master.options.name = name;
  master.options.address = name + ":7000";
  master.options.boot_id = "boot of " + name;
  master.options.new_peer_secret = "secret of " + name;
  master.options.new_admin_token = "token of " + name;
  master.options.sleep = master.link.wait = [this](int64_t nanos) { clock.Advance(nanos); };
  master.clock.real = &clock;
  master.link.target = &etcd;
  master.tail.id = masters.size();
  master.ReplaceStore(Uuid{1, ++last_id}, {});
  return master;
}

void LogGroup::Start(GroupMaster& master) {
  master.options.instance = master.options.new_log_id = ++last_id;
  if (options.tail_links != nullptr) {
    master.witness = std::make_unique<Witness>(&master.tail, options.rules, kTailBlocks);
    master.options.witness = master.witness.get();
    master.options.unfit_to_lead = [&master] { return master.unfit ? "it is unfit" : ""; };
  }
  master.process =
      std::make_unique<Replicator>(master.options, &master.link, master.store.get(), &master.clock);
}

void LogGroup::Step(GroupMaster& master) {
  if (master.process == nullptr || master.frozen) return;
  const Result<Replicator::Stepped> step = master.process->Step();
  windows_overlapped |= std::ranges::count_if(masters, &GroupMaster::InWindow) > 1;
  master.exit_status = step.ok() ? master.process->Maintain() : step.status();
  if (!master.exit_status.ok()) return master.Kill();
  master.role = step->role;
  if (master.role == MasterRole::kNeedsSeed && master.may_seed) SeedFromPeer(*this, master);
}

void LogGroup::RunFor(int64_t ms) {
  RunUntil(ms, [] { return false; });
}

bool LogGroup::RunUntil(int64_t ms, const std::function<bool()>& done) {
  const int64_t end_ns = clock.NowNanos() + ms * kNanosPerMilli;
  while (!done()) {
    if (clock.NowNanos() >= end_ns) return false;
    clock.Advance(kTickMs * kNanosPerMilli);
    for (GroupMaster& master : masters) Step(master);
  }
  return true;
}

GroupMaster* LogGroup::AwaitLeader(int64_t ms) {
  const auto leads = [](const GroupMaster& master) { return !master.frozen && master.InWindow(); };
  if (!RunUntil(ms, [&] { return std::ranges::any_of(masters, leads); })) return nullptr;
  return &*std::ranges::find_if(masters, leads);
}

bool LogGroup::Load(int batches) {
  for (int i = 0; i < batches; ++i) {
    if (!masters[0]
             .Put("load" + std::to_string(i % 16), std::string(1000, 'x') + std::to_string(++last_id))
             .ok())
      return false;
    RunFor(kTickMs);
  }
  return true;
}

void LogGroup::CloseLog(GroupMaster& master) {
  LogClient client(&etcd, options);
  CAIRN_CHECK(
      *client.Close(*client.Read(), master.store->cluster(), *ReadLogPosition(*master.store->Latest())));
  master.Edit([](MetaTxn* txn) {
    txn->Put(Family::kMeta, kLeftLogKey, *txn->Get(Family::kMeta, kLogPositionKey));
    DetachFromLog(txn);
  });
}

bool LogGroup::StoresAreEqual() const {
  const auto first =
      std::ranges::find_if(masters, [](const GroupMaster& master) { return master.process != nullptr; });
  return std::ranges::all_of(masters, [&](const GroupMaster& master) {
    return master.process == nullptr || master.Contents() == first->Contents();
  });
}

}  // namespace cairn::master
