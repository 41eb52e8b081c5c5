#include "master/seed/seed_receiver.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/file.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <cstring>
#include <filesystem>
#include <span>
#include <utility>

#include "common/check.h"
#include "common/checksum.h"
#include "common/durable_files.h"
#include "master/recovery/run_keys.h"
#include "master/replication/log_position.h"
#include "master/state/state_machine.h"
#include "master/store/feature_level.h"
#include "master/store/rocksdb_store.h"

namespace cairn::master {
namespace {

// Whatever has this name may be removed.
std::string SeedingPath(const std::string& store) { return store + ".seeding"; }
// Holds the complete old store during the swap.
std::string ReplacedPath(const std::string& store) { return store + ".replaced"; }

bool PathExists(const std::string& path) { return access(path.c_str(), F_OK) == 0; }

Status RenameDurably(const std::string& from, const std::string& to) {
  if (rename(from.c_str(), to.c_str()) != 0) return ErrnoStatus(errno, "rename " + from + " to " + to);
  return SyncDirectory(to + "/..");
}

Status RemoveSeedingPath(const std::string& store) {
  std::error_code error;
  std::filesystem::remove_all(SeedingPath(store), error);
  return error ? ErrnoStatus(error.value(), "remove " + SeedingPath(store)) : Status::Ok();
}

Status LeaveOneStore(const std::string& store) {
  CAIRN_RETURN_IF_ERROR(RemoveSeedingPath(store));
  if (!PathExists(ReplacedPath(store))) return Status::Ok();
  if (!PathExists(store)) return RenameDurably(ReplacedPath(store), store);
  CAIRN_RETURN_IF_ERROR(RenameDurably(ReplacedPath(store), SeedingPath(store)));
  return RemoveSeedingPath(store);
}

// Keeps a second process, started by mistake, from cleaning up under a master that seeds.
Result<UniqueFd> LockDataDirectory(const std::string& store) {
  const std::string data = std::filesystem::path(store).parent_path() / ".";
  UniqueFd lock(open(data.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  if (!lock) return ErrnoStatus(errno, "open " + data);
  if (flock(lock.fd(), LOCK_EX | LOCK_NB) == 0) return lock;
  const int error = errno;
  if (error != EWOULDBLOCK) return ErrnoStatus(error, "lock " + data);
  return Status(StatusCode::kBusy, "another master is copying metadata into " + store + ": stop it first");
}

// For a store of an earlier log, the Replicator has compared the positions before it asked for a seed.
Status CheckReplaceable(const MetaStore& own, Uuid cluster, const proto::LogPosition& offered) {
  const auto reader = own.Snapshot();
  const bool initialized = IsInitialized(*reader);
  CAIRN_ASSIGN_OR_RETURN(const proto::LogPosition position, ReadLogPosition(*reader));
  if (!initialized) return Status::Ok();
  if (own.cluster() != cluster) {
    return {StatusCode::kWrongCluster,
            fmt::format("it belongs to cluster {}, not to {}", own.cluster().ToString(), cluster.ToString())};
  }
  if (position.log_id() == 0) return {StatusCode::kFailedPrecondition, "it is a single master's store"};
  if (position.log_id() == offered.log_id() && position.sequence() > offered.sequence()) {
    return {StatusCode::kFailedPrecondition, fmt::format("it is at sequence {}, ahead of the copy at {}",
                                                         position.sequence(), offered.sequence())};
  }
  return Status::Ok();
}

// Sequence numbers cannot show this: a master that leads on a restored etcd uses them a second time.
Status CheckCopyContains(const MetaReader& copy, const MetaReader& own) {
  const auto run = own.Get(Family::kMeta, kCurrentRunKey);
  if (!run || !IsInitialized(own)) return own.status();
  const auto end = copy.Get(Family::kMeta, RunEndKey(keys::NumberAt(*run, 0)));
  const bool contained = copy.Get(Family::kMeta, kCurrentRunKey) == run
                             ? AppliedIndex(own) <= AppliedIndex(copy)
                             : end && AppliedIndex(own) <= keys::NumberAt(*end, 0);
  CAIRN_RETURN_IF_ERROR(own.status());
  CAIRN_RETURN_IF_ERROR(copy.status());
  if (contained) return Status::Ok();
  return {StatusCode::kFailedPrecondition,
          "it has changes that the running cluster lacks; choose which to keep as under \"etcd is lost\" in "
          "docs/reference/recovery.md"};
}

}  // namespace

SeedReceiver::SeedReceiver(std::string store_directory, Uuid cluster, uint64_t log_id)
    : store_directory_(std::move(store_directory)), cluster_(cluster), log_id_(log_id) {}

SeedReceiver::~SeedReceiver() {
  copy_.reset();
  if (lock_) (void)RemoveSeedingPath(store_directory_);  // otherwise the next attempt or start removes it
}

Status SeedReceiver::CreateCopy() {
  CAIRN_ASSIGN_OR_RETURN(lock_, LockDataDirectory(store_directory_));
  CAIRN_RETURN_IF_ERROR(LeaveOneStore(store_directory_));
  CAIRN_ASSIGN_OR_RETURN(copy_,
                         OpenRocksdbStore({.directory = SeedingPath(store_directory_), .cluster = cluster_}));
  return Status::Ok();
}

Result<SeedPage> SeedReceiver::Unpack(std::string_view piece) {
  uint32_t expected = 0;
  if (ended_) return Status(StatusCode::kMalformed, "the metadata copy continues after its last piece");
  if (piece.size() < sizeof(expected))
    return Status(StatusCode::kMalformed, "a piece of the metadata copy has no checksum");
  const auto page = std::as_bytes(std::span(piece)).first(piece.size() - sizeof(expected));
  std::memcpy(&expected, piece.data() + page.size(), sizeof(expected));
  checksum_ = ExtendCrc32c(checksum_, page);
  if (checksum_ != expected) {
    return Status(StatusCode::kCorrupt,
                  fmt::format("the metadata copy fails its checksum after {} bytes", received_bytes_));
  }
  return DecodeSeedPage(page);
}

Status SeedReceiver::Add(std::string_view piece) {
  CAIRN_ASSIGN_OR_RETURN(SeedPage page, Unpack(piece));
  if (page.cluster != cluster_) {
    return {StatusCode::kWrongCluster, fmt::format("the metadata copy comes from cluster {}, not from {}",
                                                   page.cluster.ToString(), cluster_.ToString())};
  }
  if (copy_ == nullptr) CAIRN_RETURN_IF_ERROR(CreateCopy());
  MetaTxn txn(copy_->Latest());
  for (SeedPage::Record& record : page.records) txn.Put(record.family, record.key, std::move(record.value));
  if (const auto level = txn.Get(Family::kMeta, kFeatureLevelKey); level && !ParseFeatureLevel(*level))
    return {StatusCode::kVersionMismatch,
            "the cluster has feature level " + *level + ": upgrade this master"};
  CAIRN_RETURN_IF_ERROR(copy_->Commit(&txn));
  received_bytes_ += piece.size();
  ended_ = page.last;
  return Status::Ok();
}

Status SeedReceiver::Finish(const MetaStore* own) {
  if (!ended_)
    return {StatusCode::kUnavailable,
            fmt::format("the metadata copy broke off after {} bytes", received_bytes_)};
  CAIRN_ASSIGN_OR_RETURN(const proto::LogPosition position, ReadLogPosition(*copy_->Latest()));
  if (position.log_id() != log_id_)
    return {StatusCode::kUnavailable,
            "the metadata copy comes from a master that does not follow the current log"};
  if (own != nullptr) {
    Status status = CheckReplaceable(*own, cluster_, position);
    if (status.ok()) status = CheckCopyContains(*copy_->Latest(), *own->Snapshot());
    if (!status.ok()) return status.WithContext("a metadata copy does not replace " + store_directory_);
  }
  CAIRN_RETURN_IF_ERROR(copy_->SyncLog());
  copy_->Settle();
  copy_.reset();
  CAIRN_RETURN_IF_ERROR(VerifyRocksdbStore(SeedingPath(store_directory_)));
  CAIRN_RETURN_IF_ERROR(SyncTree(SeedingPath(store_directory_)));
  finished_ = true;
  return Status::Ok();
}

Status SeedReceiver::Install() {
  CAIRN_CHECK(finished_, "an unfinished seed must not be installed");
  finished_ = false;
  Status status;
  if (PathExists(store_directory_)) status = RenameDurably(store_directory_, ReplacedPath(store_directory_));
  if (status.ok()) status = RenameDurably(SeedingPath(store_directory_), store_directory_);
  CAIRN_RETURN_IF_ERROR(LeaveOneStore(store_directory_));
  lock_.Close();
  return status;
}

Status CleanUpSeeding(const std::string& store_directory) {
  if (!PathExists(SeedingPath(store_directory)) && !PathExists(ReplacedPath(store_directory)))
    return Status::Ok();
  CAIRN_ASSIGN_OR_RETURN(const UniqueFd lock, LockDataDirectory(store_directory));
  return LeaveOneStore(store_directory);
}

}  // namespace cairn::master
