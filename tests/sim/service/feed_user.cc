#include "tests/sim/service/feed_user.h"

#include <fmt/format.h>

#include <algorithm>

namespace cairn::sim::service {

Status FeedUser::Prepare(const App& app) {
  CAIRN_ASSIGN_OR_RETURN(const client::Entry made,
                         app.client.Mkdir(app.caller, site_.directory, "notes", 0755));
  directory_ = made.attr.inode;
  const std::string volume = made.attr.volume == 0 ? "/" : "/" + site_.name;
  CAIRN_RETURN_IF_ERROR(
      app.client.feed()
          ->Enable(app.caller, volume,
                   {.max_bytes = options_.trimmed ? 4096U : 0, .audit = site_.world.Chance(500)})
          .status());
  for (Consumer& consumer : consumers_) {
    CAIRN_RETURN_IF_ERROR(Consume(app, consumer));
    consumer.must_expire = options_.restored;
  }
  return Status::Ok();
}

void FeedUser::Step(const App& app) {
  // The last consumer waits for the end of the faults.
  Consumer& consumer = consumers_[site_.world.Random(consumers_.size() - 1)];
  if (site_.world.Chance(500) && (consumer.user == nullptr || consumer.user->died != kNever)) {
    consumer.user = &app.process;
    site_.Note(app, "read of the feed", Consume(app, consumer));
    consumer.user = nullptr;
    return;
  }
  const std::string name = std::to_string(notes_.size());
  Note& note = notes_["/" + site_.name + "/notes/" + name] = {site_.timeline.Now()};
  if (site_.Note(
          app, "note " + name,
          app.client.Mknod(app.caller, directory_, name, client::FileType::kRegular, 0644, 0).status()))
    note.acknowledged = site_.timeline.Now();
}

Status FeedUser::Consume(const App& app, Consumer& consumer) {
  for (;;) {
    Status status = Follow(app, consumer);
    if (!status.ok() && status.code() != StatusCode::kCursorExpired) return status;
    const bool must_stay =
        !consumer.must_expire &&
        site_.Judge(Checked::kFeedCursors, ExcuseIf(options_.trimmed, Excuse::kFeedTrimmed));
    if (status.ok()) return status;
    if (must_stay) site_.Require("feed", status.message());
    site_.world.Mark(consumer.must_expire || site_.rolled_back ? "a restore ended a cursor"
                                                               : "a trim ended a cursor");
    consumer = {.user = consumer.user};
  }
}

Status FeedUser::Follow(const App& app, Consumer& consumer) {
  CAIRN_ASSIGN_OR_RETURN(const auto watcher,
                         app.client.feed()->Watch(app.caller, "/" + site_.name, consumer.cursor));
  if (consumer.must_expire) site_.Require("feed", "a cursor from before the restore is accepted");
  consumer.started = std::min(consumer.started, site_.timeline.Now());
  consumer.cursor = watcher->cursor();
  for (int64_t waits = site_.world.Between(0, 3);; --waits) {
    const Tick began = site_.timeline.Now();
    CAIRN_ASSIGN_OR_RETURN(const auto change, watcher->Next(waits > 0 ? 100 : 0));
    consumer.cursor = watcher->cursor();
    if (change) Apply(consumer, *change);
    if (change || waits > 0) continue;
    for (const auto& [path, note] : notes_) {
      if (note.began > consumer.started && note.acknowledged < began &&
          site_.Judge(Checked::kFeed, site_.timeline.LossOf(note.began, KeptBy::kMaster)) &&
          !consumer.paths.contains(path))
        site_.Require("feed", app.name() + " misses the acknowledged " + path);
    }
    return Status::Ok();
  }
}

void FeedUser::Apply(Consumer& consumer, const client::Change& change) {
  using enum client::ChangeKind;
  const std::string text =
      fmt::format("{} {} {} (inode {}, {} bytes, cursor {})", client::ChangeKindName(change.kind),
                  change.old_path, change.path, change.inode.value(), change.size, change.cursor);
  site_.world.Trace("the feed shows " + text);
  site_.world.Mark(fmt::format("the feed showed a change: {}", client::ChangeKindName(change.kind)));
  if (!consumer.previous.empty() && successors_.try_emplace(consumer.previous, text).first->second != text)
    site_.Require("feed", text + " comes where another consumer saw " + successors_[consumer.previous]);
  consumer.previous = change.cursor;

  const auto before = consumer.paths.find(change.kind == kRenamed ? change.old_path : change.path);
  if (before != consumer.paths.end() && (before->second.inode == change.inode) == (change.kind == kCreated))
    site_.Require("feed",
                  fmt::format("{} comes while the path has inode {}", text, before->second.inode.value()));
  if (const auto note = notes_.find(change.path); note != notes_.end()) {
    if (before != consumer.paths.end() || note->second.acknowledged < consumer.newest_note)
      site_.Require("feed", text + " comes twice or out of order");
    consumer.newest_note = std::max(consumer.newest_note, note->second.began);
  }

  for (const std::string& path : {change.old_path, change.path}) {
    if (path.empty()) continue;
    std::erase_if(consumer.paths,
                  [below = path + "/"](const auto& known) { return known.first.starts_with(below); });
    consumer.paths[path] = {};
  }
  if (change.kind != kRemoved) consumer.paths[change.path] = change;
}

// A difference fails the run only if it lasts, since a lookup may itself recover a dead client's writes.
Status FeedUser::Verify(const App& app) {
  for (Consumer& consumer : consumers_) {
    CAIRN_RETURN_IF_ERROR(Consume(app, consumer));
    for (const auto& [path, change] : consumer.paths) {
      const auto entry = client::ResolvePath(app.client, app.caller, path, false);
      if (entry.code() != StatusCode::kNotFound) CAIRN_RETURN_IF_ERROR(entry.status());
      const client::Attributes found = entry.ok() ? entry->attr : client::Attributes();
      if (found.inode == change.inode &&
          (found.type != client::FileType::kRegular || found.size == change.size))
        continue;
      return {StatusCode::kCorrupt,
              fmt::format("{} is inode {} with {} bytes, but the feed says inode {} with {}", path,
                          found.inode.value(), found.size, change.inode.value(), change.size)};
    }
  }
  return Status::Ok();
}

}  // namespace cairn::sim::service
