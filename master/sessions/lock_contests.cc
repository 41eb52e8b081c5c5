#include "master/sessions/lock_contests.h"

#include <algorithm>
#include <string_view>
#include <utility>
#include <vector>

#include "master/log/commit_pipeline.h"
#include "master/state/keys.h"
#include "master/state/records.h"

namespace cairn::master {
namespace {

using LockContest = proto::LockContests::Contest;

constexpr std::string_view kContestPrefix = "master/lock-contests/";
constexpr int kMaxContestsPerFile = 64;
constexpr size_t kMaxCountedFiles = 10'000;
constexpr size_t kContestSweepSlice = 256;

proto::LockContests LoadContests(const MetaReader& meta, std::string_view key) {
  return Load<proto::LockContests>(meta, Family::kMeta, key).value_or(proto::LockContests());
}

LockContest ContestOf(const locks::Lock& lock) {
  LockContest contest;
  contest.set_flock(lock.space == locks::LockSpace::kFlock);
  contest.set_exclusive(lock.type == locks::LockType::kExclusive);
  contest.set_start(contest.flock() ? 0 : lock.start);
  contest.set_end(contest.flock() ? locks::kMaxOffset : lock.end);
  return contest;
}

bool ContestCovers(const LockContest& wide, const LockContest& narrow) {
  return wide.flock() == narrow.flock() && (wide.exclusive() || !narrow.exclusive()) &&
         wide.start() <= narrow.start() && narrow.end() <= wide.end();
}

}  // namespace

void LockContests::Watch(SessionId session, uint64_t since, const std::set<InodeId>& files) {
  for (const InodeId inode : files) {
    by_file_[inode][session] = since;
    files_of_[session].insert(inode);
    requests_.Erase(inode);
  }
}

void LockContests::WatchAll(SessionId session, uint64_t since) { of_all_files_[session] = since; }

void LockContests::Unwatch(SessionId session) {
  of_all_files_.erase(session);
  const auto files = files_of_.extract(session);
  if (files.empty()) return;
  for (const InodeId inode : files.mapped()) {
    Watchers& watchers = by_file_.at(inode);
    watchers.erase(session);
    if (watchers.empty()) by_file_.erase(inode);
  }
}

std::optional<uint64_t> LockContests::NewestWatch(InodeId inode) const {
  std::optional<uint64_t> newest;
  const auto include = [&](const Watchers& watchers) {
    for (const auto& [session, since] : watchers) newest = std::max(newest.value_or(0), since);
  };
  include(of_all_files_);
  if (const auto found = by_file_.find(inode); found != by_file_.end()) include(found->second);
  return newest;
}

uint64_t LockContests::Record(const locks::Lock& request) {
  const std::string key = keys::Key(kContestPrefix, request.inode);
  proto::LockContests record = LoadContests(pipeline_.reader(), key);
  auto& contests = *record.mutable_contests();
  const uint64_t since = NewestWatch(request.inode).value_or(0);
  LockContest added = ContestOf(request);
  for (const LockContest& known : contests) {
    if (known.log_index() > since && ContestCovers(known, added)) return known.log_index();
  }
  if (contests.size() >= kMaxContestsPerFile) {
    added.set_start(0);
    added.set_end(locks::kMaxOffset);
  }
  const auto covered = [&](const LockContest& known) { return ContestCovers(added, known); };
  contests.erase(std::remove_if(contests.begin(), contests.end(), covered), contests.end());
  added.set_log_index(pipeline_.NextIndex());
  *contests.Add() = added;
  pipeline_.Put(Family::kMeta, key, record.SerializeAsString());
  return added.log_index();
}

uint64_t LockContests::RecordWholeFile(InodeId inode) {
  uint64_t index = 0;
  for (const locks::LockSpace space : {locks::LockSpace::kRecord, locks::LockSpace::kFlock})
    index = std::max(index, Record({.inode = inode, .space = space, .type = locks::LockType::kExclusive}));
  return index;
}

bool LockContests::AllowsDelegation(InodeId inode) {
  if (!Watched(inode)) return true;
  const int* before = requests_.Peek(inode);
  const int count = before == nullptr ? 0 : *before;
  if (count >= kRequestsForWholeFile) return RecordWholeFile(inode) <= pipeline_.durable_index();
  requests_.Put(inode, count + 1);
  if (requests_.size() > kMaxCountedFiles) requests_.PopOldest();
  return false;
}

bool LockContests::Contested(const locks::Lock& claim, uint64_t since) const {
  const LockContest held = ContestOf(claim);
  const proto::LockContests record = LoadContests(pipeline_.reader(), keys::Key(kContestPrefix, claim.inode));
  return std::any_of(record.contests().begin(), record.contests().end(), [&](const LockContest& other) {
    return other.log_index() > since && other.flock() == held.flock() &&
           (other.exclusive() || held.exclusive()) && other.start() <= held.end() &&
           held.start() <= other.end();
  });
}

void LockContests::Sweep(uint64_t oldest_since) {
  if (sweep_from_.empty()) {
    if (std::exchange(swept_for_, oldest_since) >= oldest_since) return;
    sweep_from_ = kContestPrefix;
  }
  std::vector<std::string> slice;
  const std::string end = keys::After(std::string(kContestPrefix));
  for (auto it = pipeline_.reader().Scan(Family::kMeta, sweep_from_, end);
       it->Valid() && slice.size() < kContestSweepSlice; it->Next())
    slice.emplace_back(it->key());
  sweep_from_ = slice.size() < kContestSweepSlice ? "" : slice.back();
  for (const std::string& key : slice) {
    const proto::LockContests record = LoadContests(pipeline_.reader(), key);
    if (record.contests().empty() || record.contests().rbegin()->log_index() <= oldest_since)
      pipeline_.Delete(Family::kMeta, key);
  }
}

}  // namespace cairn::master
