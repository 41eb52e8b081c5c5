#include "master/copies/stored_copies.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <nlohmann/json.hpp>
#include <sstream>
#include <tuple>

#include "common/daemon.h"
#include "common/escape.h"
#include "common/log.h"
#include "master/access/cluster_key.h"
#include "master/copies/copy_restore.h"
#include "master/store/memory_store.h"
#include "master/store/rocksdb_store.h"

namespace cairn::master {
namespace {

constexpr std::chrono::seconds kCopyProgressInterval(10);

struct FoundCopy {
  std::string path;
  uint64_t bytes = 0;
  CheckedCopy checked;
  std::string problem;
};

// Empty if there is none.
Result<std::string> KeyForCopies(const SecurityOptions& security) {
  Result<std::string> key = ReadClusterKey(security);
  return key.code() == StatusCode::kNotFound ? std::string() : key;
}

NextPiece PiecesOf(const CopyFiles& copy, const char* activity, uint64_t* offset) {
  const uint64_t total = copy.ReadLabel().value_or(CopyFiles::Label()).bytes;
  return [=, told = std::chrono::steady_clock::now()]() mutable -> Result<std::string> {
    if (const auto now = std::chrono::steady_clock::now(); now - told > kCopyProgressInterval) {
      told = now;
      CAIRN_LOG(Info, "{} {}: {} of {} MiB", activity, copy.path(), *offset >> 20, total >> 20);
    }
    CAIRN_ASSIGN_OR_RETURN(std::string piece, copy.ReadPiece(*offset));
    *offset += kCopyFrameBytes + piece.size();
    return piece;
  };
}

Result<FoundCopy> ExamineCopy(const CopyFiles& copy, const std::string& key) {
  if (faccessat(AT_FDCWD, copy.path().c_str(), R_OK, AT_EACCESS) != 0)
    return ErrnoStatus(errno, "read " + copy.path());
  FoundCopy found{copy.path()};
  found.checked = CheckCopy(PiecesOf(copy, "checking", &found.bytes), key);
  const Status& stopped = found.checked.stopped;
  const std::optional<CopyFiles::Label> label = copy.ReadLabel();
  proto::CopyPieceHeader last;
  // What follows the label was never acknowledged, and a power cut may have torn it.
  const bool reaches_label =
      label && last.ParseFromString(label->text) && found.checked.whole &&
      (found.checked.whole->log_index() >= last.log_index() || (stopped.ok() && found.bytes >= label->bytes));
  if (reaches_label) return found;
  if (!stopped.ok()) {
    found.problem = stopped.message();
  } else if (label && found.bytes < label->bytes) {
    found.problem = fmt::format("it ends after {} of {} bytes", found.bytes, label->bytes);
  } else if (!found.checked.whole) {
    found.problem = "it was never completed";
  }
  if (found.checked.whole && !found.problem.empty()) found.problem += ", so its latest changes are lost";
  return found;
}

// Empty if the disk does not say.
std::string ClusterOfDisk(const std::string& disk) {
  const Result<std::string> identity = ReadSmallFile(disk + "/IDENTITY");
  std::istringstream words(identity.ok() ? *identity : "");
  for (std::string name, value; words >> name >> value;) {
    if (Uuid cluster; name == "cluster" && Uuid::Parse(value, &cluster) && cluster) return cluster.ToString();
  }
  return "";
}

nlohmann::ordered_json JsonOfCopy(const FoundCopy& found) {
  const proto::CopyPieceHeader header =
      found.checked.whole.value_or(found.checked.first.value_or(proto::CopyPieceHeader()));
  return {{"path", EscapeInvalidUtf8(found.path)},
          {"cluster", header.cluster()},
          {"history", fmt::format("{:016x}", header.history())},
          {"epochs", header.epochs_below()},
          {"log_index", header.log_index()},
          {"time", header.unix_seconds()},
          {"bytes", found.bytes},
          {"authenticated", found.checked.whole && !header.key_id().empty()},
          {"usable", found.checked.whole.has_value()},
          {"problem", EscapeInvalidUtf8(found.problem)},
          {"places", std::vector<std::string>(header.places().begin(), header.places().end())}};
}

struct UsableCopy {
  std::string key;
  Uuid cluster;
  CheckedCopy checked;
};

Result<UsableCopy> OpenUsableCopy(const CopyFiles& copy, const SecurityOptions& security) {
  CAIRN_ASSIGN_OR_RETURN(const std::string key, KeyForCopies(security));
  CAIRN_ASSIGN_OR_RETURN(const FoundCopy found, ExamineCopy(copy, key));
  Uuid cluster;
  if (!found.checked.whole || !Uuid::Parse(found.checked.whole->cluster(), &cluster)) {
    std::string advice = "use another one (--show-copies)";
    if (found.checked.first && found.checked.stopped.code() == StatusCode::kAccessDenied) {
      advice = found.checked.first->key_id().empty()
                   ? "if the cluster never had security, give --cluster-key-file a name that does not exist"
                   : "its cluster's key belongs in " + ClusterKeyPath(security);
    }
    return Status(StatusCode::kFailedPrecondition,
                  fmt::format("the copy {} cannot be restored: {}; {}", copy.path(), found.problem, advice));
  }
  if (!found.problem.empty()) CAIRN_LOG(Warning, "the copy {}: {}", copy.path(), found.problem);
  return UsableCopy{key, cluster, found.checked};
}

}  // namespace

Result<std::string> DescribeCopies(const std::vector<std::string>& disks, const SecurityOptions& security) {
  CAIRN_ASSIGN_OR_RETURN(const std::string key, KeyForCopies(security));
  std::vector<FoundCopy> found;
  std::vector<std::string> places;
  for (const std::string& disk : disks) {
    if (access(disk.c_str(), R_OK | X_OK) != 0) return ErrnoStatus(errno, "read the disk " + disk);
    CAIRN_ASSIGN_OR_RETURN(const std::vector<CopyFiles> copies, CopyFiles::On(disk));
    const std::string cluster = ClusterOfDisk(disk);
    for (const CopyFiles& copy : copies) {
      CAIRN_ASSIGN_OR_RETURN(FoundCopy one, ExamineCopy(copy, key));
      if (one.checked.first && !cluster.empty() && one.checked.first->cluster() != cluster) {
        one.checked.whole.reset();
        one.problem = "it is of another cluster than its disk";
      }
      found.push_back(std::move(one));
    }
    for (const std::string& place : ReadCopyPlaces(disk)) {
      if (std::ranges::count(places, EscapeLine(place)) == 0) places.push_back(EscapeLine(place));
    }
  }
  // Clocks may be wrong. Epochs grow with every start, and jump in a restore.
  std::ranges::stable_sort(found, std::greater(), [](const FoundCopy& one) {
    const proto::CopyPieceHeader header = one.checked.whole.value_or(proto::CopyPieceHeader());
    return std::tuple(one.checked.whole.has_value(), header.epochs_below(), header.log_index());
  });
  nlohmann::ordered_json report{{"copies", nlohmann::ordered_json::array()}, {"places", places}};
  for (const FoundCopy& one : found) report["copies"].push_back(JsonOfCopy(one));
  return report.dump(2, ' ', false, nlohmann::ordered_json::error_handler_t::replace);
}

Status UnpackCopy(const CopyFiles& copy, const SecurityOptions& security, const std::string& directory) {
  CAIRN_ASSIGN_OR_RETURN(const UsableCopy usable, OpenUsableCopy(copy, security));
  CAIRN_ASSIGN_OR_RETURN(const auto store,
                         OpenRocksdbStore({.directory = directory, .cluster = usable.cluster}));
  uint64_t offset = 0;
  CAIRN_RETURN_IF_ERROR(
      ApplyCopy(PiecesOf(copy, "restoring", &offset), usable.key, usable.checked, store.get()));
  store->Settle();
  return store->SyncLog();
}

Result<std::unique_ptr<MetaStore>> PeekIntoCopy(const CopyFiles& copy, const SecurityOptions& security,
                                                const std::vector<std::string>& prefixes) {
  CAIRN_ASSIGN_OR_RETURN(const UsableCopy usable, OpenUsableCopy(copy, security));
  std::unique_ptr<MetaStore> records = NewMemoryStore(usable.cluster);
  uint64_t offset = 0;
  CAIRN_RETURN_IF_ERROR(
      ApplyCopy(PiecesOf(copy, "reading", &offset), usable.key, usable.checked, records.get(), prefixes));
  return records;
}

}  // namespace cairn::master
