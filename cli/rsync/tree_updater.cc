#include "cli/rsync/tree_updater.h"

#include <unistd.h>

#include <future>
#include <unordered_map>

#include "cli/copy/interruption.h"
#include "cli/copy/metadata.h"
#include "cli/files/location.h"
#include "cli/rsync/exact_metadata.h"
#include "client/interrupt.h"

namespace cairn::cli {
namespace {

constexpr size_t kMostListedEntries = 5000;  // further ones of a destination are looked up singly

}  // namespace

TreeUpdater::TreeUpdater(const Options& options, Tree& from, Tree& to, Meters meters, CopyReporter& reporter,
                         Changed changed)
    : options_(options),
      from_(from),
      to_(to),
      progress_(*meters.progress),
      reporter_(reporter),
      changed_(std::move(changed)),
      entries_(options.copy, options.checksum, from, to, meters, reporter),
      threads_("rsync", options.copy.small_jobs, options.copy.small_jobs) {}

TreeUpdater::Item TreeUpdater::Item::Child(const std::string& name) const {
  static const PathList nothing;
  const PathList* own = list->listed.contains(name) ? &list->listed.at(name) : &nothing;
  return {{JoinPath(task.source, name), JoinPath(task.destination, name)},
          path.empty() ? name : path + "/" + name,
          list->contents == PathList::Contents::kEverything ? list : own};
}

void TreeUpdater::Await(const std::function<void(const Hold&)>& start) {
  const auto ended = std::make_shared<std::promise<void>>();
  const std::future<void> end = ended->get_future();
  start(Hold(nullptr, [ended](const void*) { ended->set_value(); }));
  end.wait();
}

void TreeUpdater::Spawn(std::function<Status()> work) {
  // What the work holds is let go here, and not under a lock of the pool.
  const auto run = [this, shared = std::make_shared<std::function<Status()>>(std::move(work))] {
    const client::InterruptScope scope(CopyInterrupted);
    const std::function<Status()> taken = std::exchange(*shared, nullptr);
    if (!reporter_.stopped()) Fail(taken());
  };
  if (!threads_.TryStart(run)) run();
}

void TreeUpdater::Fail(const Status& status) {
  using enum StatusCode;
  // A lack of room, and files that change meanwhile, cast no doubt on which names the source has.
  constexpr std::array kHarmless{kOk, kNoSpace, kQuotaExceeded, kFailedPrecondition};
  if (std::ranges::count(kHarmless, status.code()) == 0) incomplete_ = true;
  if (status.code() == kNoSpace || status.code() == kQuotaExceeded) lacked_room_ = true;
  reporter_.Report(status, from_, to_);
}

Status TreeUpdater::Find(Item& item) {
  const Result<Info> found = to_.Stat(item.task.destination, false);
  item.present = found.ok() ? std::optional(*found) : std::nullopt;
  return found.code() == StatusCode::kNotFound ? Status::Ok() : found.status();
}

void TreeUpdater::Run(const CopyTask& top, const std::string& name) {
  source_top_ = top.info;
  Item item{top, name, &options_.list};
  if (!name.empty() && options_.filter.Excludes(name, IsDirectoryInfo(top.info))) return;
  if (const Status found = Find(item); !found.ok()) return Fail(found);
  if (item.present && SameFile(*item.present, top.info))
    return Fail({StatusCode::kInvalidArgument,
                 from_.Name(top.source) + " and " + to_.Name(top.destination) + " are the same file"});
  Await([&](const Hold& all) {
    Fail(IsDirectoryInfo(top.info) ? VisitDirectory(item, all) : UpdateLeaf(item));
  });
  std::vector<Item> to_prune;
  {
    const MutexLock lock(mu_);
    to_prune.swap(to_prune_);
  }
  Await([&](const Hold& all) {
    for (const Item& directory : to_prune) Spawn([this, &directory, all] { return Prune(directory); });
  });
  if (options_.deletes && incomplete_ && !reporter_.stopped())
    reporter_.Warn(std::string(deletes_ == 0 ? "" : "further ") +
                   "deletes were left out because of these errors");
  if (lacked_room_ && deletes_ != 0) reporter_.Warn("the deletes have made room since: run it again");
  if (deletes_ > options_.most_deletes)
    Fail({StatusCode::kFailedPrecondition,
          "there is more to delete than --max-delete allows; --dry-run without it lists everything"});
}

Status TreeUpdater::UpdateLeaf(const Item& item) {
  progress_.AddFile();
  const bool was_directory = item.present && IsDirectoryInfo(*item.present);
  if (was_directory && !options_.copy.dry_run)
    CAIRN_RETURN_IF_ERROR(to_.RemoveDirectory(item.task.destination)
                              .WithContext("only --delete replaces a directory with contents"));
  const Result<EntryChange> change = entries_.Update(item.task, was_directory ? std::nullopt : item.present);
  if (change.ok() && *change != EntryChange::kNone)
    changed_(was_directory ? EntryChange::kType : *change, item.path);
  if (change.code() != StatusCode::kNotFound ||
      from_.Stat(item.task.source, false).code() != StatusCode::kNotFound)
    return change.status();
  return {StatusCode::kFailedPrecondition, from_.Name(item.task.source) + ": vanished during the copy"};
}

Status TreeUpdater::MakeWritable(const Item& directory) {
  const uint32_t mode = directory.present ? directory.present->attr.mode : 0700;
  if ((mode & 0700) == 0700 || options_.copy.dry_run || geteuid() == 0) return Status::Ok();
  return SetMode(to_, directory.task.destination, mode | 0700);
}

// Leaves `present` set only if there are entries to compare with.
Status TreeUpdater::EnterDirectory(Item& directory) {
  const std::string shown = directory.path.empty() ? "./" : directory.path + "/";
  if (directory.present && IsDirectoryInfo(*directory.present)) {
    CAIRN_ASSIGN_OR_RETURN(const bool differs,
                           MetadataDiffers(from_, to_, directory.task, directory.present->attr));
    if (differs) changed_(EntryChange::kAttributes, shown);
    return MakeWritable(directory);
  }
  if (!options_.copy.dry_run) {
    if (directory.present) CAIRN_RETURN_IF_ERROR(to_.Remove(directory.task.destination));
    CAIRN_RETURN_IF_ERROR(to_.MakeDirectory(directory.task.destination, 0700));
  }
  changed_(std::exchange(directory.present, std::nullopt) ? EntryChange::kType : EntryChange::kNew, shown);
  return Status::Ok();
}

Status TreeUpdater::VisitDirectory(Item directory, const Hold& parent) {
  if (directory.path.size() > kLongestRsyncPath)
    return {StatusCode::kNameTooLong, directory.path + ": the path is too long"};
  if (destination_top_ && SameFile(*destination_top_, directory.task.info)) {
    reporter_.Warn(from_.Name(directory.task.source) + ": left out, it is the destination");
    return Status::Ok();
  }
  if (directory.present && SameFile(*directory.present, source_top_))
    return {StatusCode::kInvalidArgument,
            to_.Name(directory.task.destination) + ": left alone, it is the source"};
  progress_.AddFile();
  Hold hold = parent;
  if (!directory.only_leads_to_list()) {
    CAIRN_RETURN_IF_ERROR(EnterDirectory(directory));
    hold = Hold(nullptr, [this, task = directory.task, parent](const void*) {
      if (!options_.copy.dry_run && !reporter_.stopped()) Fail(EqualizeMetadata(from_, to_, task));
    });
  }
  if (!destination_top_) {
    const Result<Info> made = to_.Stat(directory.task.destination, false);
    destination_top_ = made.ok() ? *made : Info();
  }
  std::vector<Item> below;
  Fail(Fill(directory, hold, &below));
  for (Item& each : below) Spawn([this, item = std::move(each), hold] { return VisitDirectory(item, hold); });
  return Status::Ok();
}

Status TreeUpdater::ForEachSource(const Item& directory,
                                  const std::function<void(const std::string&, const Info&)>& visit) {
  if (directory.list->contents != PathList::Contents::kListed) {
    return from_.ForEach(directory.task.source, [&](const std::string& name, const Info& info) {
      visit(name, info);
      return reporter_.stopped() ? Status(StatusCode::kInterrupted, "interrupted") : Status::Ok();
    });
  }
  for (const auto& [name, list] : directory.list->listed) {
    if (reporter_.stopped()) break;
    const Result<Info> info =
        from_.Stat(JoinPath(directory.task.source, list.followed ? name + "/" : name), list.followed);
    info.ok() ? visit(name, *info) : Fail(info.status());
  }
  return Status::Ok();
}

Status TreeUpdater::Fill(const Item& directory, const Hold& hold, std::vector<Item>* below) {
  std::unordered_map<std::string, Info> unmatched;
  bool partial = directory.present && directory.list->contents == PathList::Contents::kListed;
  if (directory.present && !partial) {
    const Status listed =
        to_.ForEach(directory.task.destination, [&](const std::string& name, const Info& info) {
          unmatched.emplace(name, info);
          partial = unmatched.size() == kMostListedEntries;
          return partial ? Status(StatusCode::kCancelled, "enough") : Status::Ok();
        });
    if (!partial) CAIRN_RETURN_IF_ERROR(listed);
  }
  bool prunes = partial;
  const auto visit = [&](const std::string& name, const Info& info) {
    Item item = directory.Child(name);
    item.task.info = info;
    if (options_.filter.Excludes(item.path, IsDirectoryInfo(info))) return;
    if (const auto found = unmatched.extract(name)) item.present = found.mapped();
    const bool unknown = partial && !item.present;
    if (IsDirectoryInfo(info)) {
      const Status found = unknown ? Find(item) : Status::Ok();
      return found.ok() ? below->push_back(std::move(item)) : Fail(found);
    }
    prunes |= item.present && IsDirectoryInfo(*item.present);
    Spawn([this, item = std::move(item), unknown, hold]() mutable -> Status {
      if (unknown) CAIRN_RETURN_IF_ERROR(Find(item));
      return options_.deletes && item.present && IsDirectoryInfo(*item.present) ? Status::Ok()
                                                                                : UpdateLeaf(item);
    });
  };
  CAIRN_RETURN_IF_ERROR(ForEachSource(directory, visit));
  for (const auto& [name, info] : unmatched) prunes |= options_.deletes || IsAbandoned(name, info.attr);
  const MutexLock lock(mu_);
  if (prunes) to_prune_.push_back(directory);
  return Status::Ok();
}

}  // namespace cairn::cli
