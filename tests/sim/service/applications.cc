#include "tests/sim/service/applications.h"

#include <utility>

namespace cairn::sim::service {
namespace {

bool ChooseTrimming(const Cluster& cluster) {
  const Focus focus = cluster.options.focus;
  return !cluster.without_holes &&
         (focus == Focus::kTrimmers || (focus == Focus::kEverything && cluster.world.Chance(400)));
}

FileUser::Options ChooseFileOptions(const Cluster& cluster) {
  World& world = cluster.world;
  const Focus focus = cluster.options.focus;
  FileUser::Options options;
  if (world.Chance(300)) options.files = world.Between(1, 2);
  if (world.Chance(300)) options.span_cells = 768;
  if (world.Chance(200)) options.append_permille = 900;
  if (world.Chance(200)) options.large_permille = 400;
  if (focus == Focus::kTruncations) options.truncate_permille = 350;
  if (focus == Focus::kFrozenClients)
    options = {
        .files = 1, .span_cells = 768, .append_permille = 700, .truncate_permille = 10, .large_permille = 30};
  options.holes = !cluster.without_holes;
  options.copies = options.holes && cluster.Has(kCopies);
  return options;
}

void ListTree(const App& app, InodeId directory) {
  const auto entries = app.client.ReadDirectory(app.caller, directory, 0, 1000, /*with_attributes=*/false);
  if (!entries.ok()) return;
  for (const client::DirectoryEntry& entry : *entries) {
    (void)app.client.GetAttr(app.caller, entry.inode);
    if (entry.type == client::FileType::kDirectory) ListTree(app, entry.inode);
  }
}

Status EmptyDirectory(const App& app, InodeId directory) {
  CAIRN_ASSIGN_OR_RETURN(const auto entries,
                         app.client.ReadDirectory(app.caller, directory, 0, 1000, /*with_attributes=*/false));
  for (const client::DirectoryEntry& entry : entries) {
    const bool nested = entry.type == client::FileType::kDirectory;
    if (nested) CAIRN_RETURN_IF_ERROR(EmptyDirectory(app, entry.inode));
    CAIRN_RETURN_IF_ERROR(nested ? app.client.Rmdir(app.caller, directory, entry.name)
                                 : app.client.Unlink(app.caller, directory, entry.name));
  }
  return Status::Ok();
}

}  // namespace

Applications::Applications(Cluster* cluster, std::string directory)
    : site_{cluster->kernel, cluster->world, cluster->timeline, std::move(directory)},
      names_(&site_),
      files_(&site_, &names_, &cluster->replicas, ChooseFileOptions(*cluster)),
      records_(&site_, ChooseTrimming(*cluster)),
      transactions_(&site_),
      snapshots_(&site_, &names_, &files_),
      clones_(&site_, cluster),
      locks_(&site_, cluster),
      moves_(&site_, cluster),
      feed_(&site_, {.trimmed = cluster->options.seed % 11 < 4,
                     .restored = cluster->Has(kRestore) && site_.name == "second"}),
      queues_(&site_, cluster->Has(kQuotas)) {
  Add(&files_, 10);
  Add(&names_, cluster->options.focus == Focus::kFrozenClients ? 0 : cluster->world.Chance(300) ? 10 : 2);
  if (cluster->Has(kRecords)) Add(&records_, cluster->world.Chance(300) ? 30 : 3);
  if (cluster->Has(kTransactions)) Add(&transactions_, 3);
  if (cluster->Has(kSnapshots)) Add(&snapshots_, 3);
  if (cluster->Has(kClones)) Add(&clones_, 6);
  if (cluster->Has(kLocks)) Add(&locks_, cluster->world.Chance(300) ? 40 : 8);
  if (cluster->Has(kMoves)) Add(&moves_, cluster->world.Chance(300) ? 30 : 5);
  if (cluster->Has(kFeed)) Add(&feed_, 4);
  if (cluster->Has(kQueues)) Add(&queues_, 10);
}

void Applications::Add(Workload* workload, size_t weight) {
  chosen_.push_back(workload);
  tickets_.insert(tickets_.end(), weight, workload);
}

Status Applications::Prepare(const App& app) {
  auto made = app.client.Mkdir(app.caller, kRootInode, site_.name, 0755);
  if (made.code() == StatusCode::kAlreadyExists)
    made = app.client.Lookup(app.caller, kRootInode, site_.name);  // a volume
  CAIRN_RETURN_IF_ERROR(made.status());
  site_.directory = made->attr.inode;
  for (Workload* workload : chosen_) CAIRN_RETURN_IF_ERROR(workload->Prepare(app));
  return app.client.FsyncInode(site_.directory);
}

void Applications::Step(const App& app) {
  World& world = site_.world;
  // The other workloads check the guarantees of a default mount.
  if (!world.Chance(suspend_permille_))
    return (app.queues ? &queues_ : tickets_[world.Random(tickets_.size())])->Step(app);
  // As a command that is stopped at the terminal, which gives every lease back beside its other calls.
  const client::InterruptScope patience(
      [&world, until_ms = world.now() + 1'000] { return world.now() > until_ms; });
  app.client.Suspend();
  app.client.Resume();
}

Status Applications::Verify(const App& app) {
  for (Workload* workload : chosen_) CAIRN_RETURN_IF_ERROR(workload->Verify(app));
  return Status::Ok();
}

void Applications::List(const App& app) const { ListTree(app, site_.directory); }

Status Applications::Clear(const App& app) {
  CAIRN_RETURN_IF_ERROR(RemoveSnapshots(app, site_.name));
  CAIRN_RETURN_IF_ERROR(clones_.Clear(app));
  return EmptyDirectory(app, site_.directory);
}

Status Applications::RemoveLateSnapshots(const App& app) const {
  CAIRN_RETURN_IF_ERROR(snapshots_.RemoveUnanswered(app));
  return moves_.RemoveOwnSnapshots(app);
}

}  // namespace cairn::sim::service
