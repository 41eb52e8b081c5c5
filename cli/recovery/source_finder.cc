#include "cli/recovery/source_finder.h"

#include <google/protobuf/util/json_util.h>

#include <algorithm>
#include <iostream>
#include <nlohmann/json.hpp>

#include "cli/core/context.h"
#include "cli/core/json_file.h"
#include "cli/core/system.h"
#include "common/discovery/own_mount.h"
#include "common/escape.h"

namespace cairn::cli {
namespace {

constexpr int64_t kListBackupsMs = 120'000;
constexpr char kCopiesFolder[] = "/metadata-copies";
// cairn-master wants one, and does not look at it for these commands.
constexpr char kNoDataDirectory[] = "/nonexistent/cairn";

proto::StoreSurvey UnreadableSource(const std::string& path, const std::string& problem) {
  proto::StoreSurvey survey;
  survey.set_path(path);
  survey.set_problem(problem);
  return survey;
}

std::string LastLogMessage(const std::string& log) {
  std::string line = log.substr(log.rfind('\n') + 1);
  for (const std::string_view end_of_prefix : {"] error: ", "] warning: ", "] info: "}) {
    if (const size_t at = line.find(end_of_prefix); at != std::string::npos)
      return line.substr(at + end_of_prefix.size());
  }
  return line;
}

proto::StoreSurvey SurveyOfCopy(const nlohmann::json& copy) {
  proto::StoreSurvey survey;
  survey.set_path(copy.value("path", ""));
  survey.set_condition(copy.value("usable", false) ? proto::StoreSurvey::INTACT
                                                   : proto::StoreSurvey::DAMAGED);
  survey.set_problem(copy.value("problem", ""));
  survey.set_cluster(copy.value("cluster", ""));
  survey.set_epochs(copy.value("epochs", uint64_t{0}));
  survey.set_log_index(copy.value("log_index", uint64_t{0}));
  survey.set_unix_seconds(copy.value("time", int64_t{0}));
  survey.set_open(copy.value("usable", false) && !copy.value("authenticated", false));
  return survey;
}

}  // namespace

std::string MasterComplaint(const std::string& errors) {
  const std::string line = LastLogMessage(errors.substr(0, errors.find("\nRun with --help")));
  return line.empty() ? "cairn-master ended without a word" : line;
}

ProgramWatch MasterProgress() {
  return {.report = [](const std::string& errors, int64_t seconds) {
    const std::string line = LastLogMessage(errors);
    std::cerr << "after " << seconds << " s: " << (line.empty() ? "reading the metadata" : EscapeLine(line))
              << std::endl;
  }};
}

Result<std::string> SourceFinder::AskMasterProgram(std::vector<std::string> flags, int64_t timeout_ms) const {
  flags.insert(flags.begin(), {"cairn-master", "--cluster-key-file", key_file_, "--data", kNoDataDirectory});
  CAIRN_ASSIGN_OR_RETURN(const ProgramResult result, RunProgram(flags, timeout_ms, "", MasterProgress()));
  if (result.exit_code == 0) return result.output;
  return Status(result.exit_code == kExitUsage ? StatusCode::kInvalidArgument : StatusCode::kIoError,
                MasterComplaint(result.errors));
}

std::vector<proto::StoreSurvey> SourceFinder::Survey(const std::string& path,
                                                     const std::vector<std::string>& flags,
                                                     int64_t timeout_ms) const {
  if (const auto mount = discovery::CairnMountHolding(path);
      mount && !discovery::IsOfAnotherCluster(*mount, facts_.cluster))
    return {UnreadableSource(path, "it is in the cluster's own mount " + mount->point)};
  std::vector<std::string> all{"--show-store", path};
  all.insert(all.end(), flags.begin(), flags.end());
  const auto output = AskMasterProgram(all, timeout_ms);
  if (output.code() == StatusCode::kInvalidArgument && flags.size() > 1)
    return Survey(path, {flags.front()}, timeout_ms);
  if (output.code() == StatusCode::kTimeout) return {UnreadableSource(path, "it does not answer")};
  if (!output.ok()) return {UnreadableSource(path, output.status().message())};
  proto::StoreSurveys found;
  if (!google::protobuf::util::JsonStringToMessage(*output, &found).ok())
    return {UnreadableSource(path, "cairn-master is of another release than this program")};
  return {found.stores().begin(), found.stores().end()};
}

void SourceFinder::AddStore(const std::string& directory, const std::vector<std::string>& etcd_flags) {
  std::vector<std::string> flags{"--verify-store"};
  flags.insert(flags.end(), etcd_flags.begin(), etcd_flags.end());
  for (const proto::StoreSurvey& survey : Survey(directory, flags, kWholeStoreTimeoutMs)) {
    if (survey.path() == directory) facts_.sources.push_back({.survey = survey, .examined = true});
  }
}

void SourceFinder::AddBackups(const std::string& directory) {
  for (const proto::StoreSurvey& survey : Survey(directory, {}, kListBackupsMs))
    facts_.sources.push_back({.kind = RecoverySource::kBackup, .survey = survey});
}

Status SourceFinder::ListCopies(const std::string& disk) {
  CAIRN_ASSIGN_OR_RETURN(const bool has_copies, PathExists(disk + kCopiesFolder));
  if (!has_copies) return Status::Ok();
  CAIRN_ASSIGN_OR_RETURN(const std::string output,
                         AskMasterProgram({"--show-copies", disk}, kWholeStoreTimeoutMs));
  CAIRN_ASSIGN_OR_RETURN(const nlohmann::json found, ParseJsonLike(output, R"({"places": [""], "copies": [{
      "path": "", "cluster": "", "epochs": 0, "log_index": 0, "time": 0, "authenticated": true, "usable": true,
      "problem": "", "places": [""]}]})"));
  const auto note_places = [this](const nlohmann::json& object) {
    for (const std::string& place : object.value("places", std::vector<std::string>())) {
      if (std::ranges::count(facts_.copy_places, place) == 0) facts_.copy_places.push_back(place);
    }
  };
  note_places(found);
  for (const nlohmann::json& copy : found.value("copies", nlohmann::json::array())) {
    facts_.sources.push_back({.kind = RecoverySource::kCopy, .survey = SurveyOfCopy(copy)});
    if (copy.value("usable", false)) note_places(copy);
  }
  return Status::Ok();
}

void SourceFinder::AddCopies(const std::string& disk) {
  if (const Status listed = ListCopies(disk); !listed.ok())
    facts_.sources.push_back(
        {RecoverySource::kCopy, UnreadableSource(disk + kCopiesFolder, listed.message())});
}

Status SourceFinder::AddGiven(const std::string& path) {
  const auto mark = [this](const std::string& directory) {
    bool any = false;
    for (RecoverySource& source : facts_.sources) {
      if (PathIsWithin(source.survey.path(), directory)) any = source.given = true;
    }
    return any;
  };
  if (const size_t at = (path + "/").rfind(std::string(kCopiesFolder) + "/"); at != std::string::npos) {
    if (!mark(path)) AddCopies(path.substr(0, at));
    if (mark(path)) return Status::Ok();
    return {StatusCode::kNotFound, "--from: there is no copy of the metadata at " + path};
  }
  const std::vector<proto::StoreSurvey> found = Survey(path, {}, kListBackupsMs);
  for (const proto::StoreSurvey& survey : found) {
    if (!mark(survey.path()))
      facts_.sources.push_back({.kind = RecoverySource::kBackup, .survey = survey, .given = true});
  }
  if (!found.empty()) return Status::Ok();
  return {StatusCode::kNotFound, "--from: " + path + " is neither a backup nor a directory of backups"};
}

Status SourceFinder::ExamineChoice() {
  while (const auto chosen = ChooseRecoverySource(facts_)) {
    RecoverySource& source = facts_.sources[*chosen];
    if (std::exchange(source.examined, true)) break;
    const std::string path = source.survey.path();
    const auto verified = Survey(path, {"--verify-store"}, kWholeStoreTimeoutMs);
    const proto::StoreSurvey read =
        verified.empty() ? UnreadableSource(path, "it is gone") : verified.front();
    const bool copy = source.kind == RecoverySource::kCopy;
    // That may pass, and an older source would lose data for good. A copy's checksums were right just now.
    if (copy ? read.condition() != proto::StoreSurvey::INTACT
             : read.condition() == proto::StoreSurvey::UNREADABLE) {
      return {StatusCode::kIoError, "the newest metadata, " + path + ", cannot be read (" + read.problem() +
                                        "); repair that, or name other metadata with --from"};
    }
    if (copy) {
      *source.survey.mutable_masters() = read.masters();
      source.survey.set_open(read.open());
      source.survey.set_key_problem(read.key_problem());
    } else {
      source.survey = read;
    }
  }
  return Interrupted() ? Status(StatusCode::kInterrupted, "interrupted") : Status::Ok();
}

}  // namespace cairn::cli
