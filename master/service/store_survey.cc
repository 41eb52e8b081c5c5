#include "master/service/store_survey.h"

#include <sys/stat.h>

#include <algorithm>
#include <ctime>
#include <filesystem>
#include <iostream>

#include "common/daemon.h"
#include "common/escape.h"
#include "common/proto_text.h"
#include "master/access/access_records.h"
#include "master/access/cluster_key.h"
#include "master/access/seal.h"
#include "master/copies/stored_copies.h"
#include "master/etcd/etcd_client.h"
#include "master/log/local_log.h"
#include "master/recovery/lineage.h"
#include "master/replication/batch_codec.h"
#include "master/replication/follower.h"
#include "master/replication/log_client.h"
#include "master/replication/log_position.h"
#include "master/replication/witness.h"
#include "master/service/master_server.h"
#include "master/state/chunk_queries.h"
#include "master/state/lost_disks.h"
#include "master/state/state_machine.h"
#include "master/store/rocksdb_peek.h"
#include "master/store/rocksdb_store.h"
#include "master/store/shared_keys.h"
#include "master/tails/tail_file.h"
#include "proto/cairn/machines.pb.h"
#include "proto/cairn/masters.pb.h"

namespace cairn::master {
namespace {

using Survey = proto::StoreSurvey;

void NoteSurveyFailure(const Status& status, Survey* survey) {
  if (status.ok()) return;
  survey->set_condition(status.code() == StatusCode::kCorrupt ? Survey::DAMAGED : Survey::UNREADABLE);
  // The rest is advice for a master's start.
  survey->set_problem(EscapeInvalidUtf8(status.message().substr(0, status.message().find("; "))));
}

bool HasMetNewerHistory(const MetaReader& meta) {
  if (meta.Get(Family::kMeta, kHistoryConflictKey)) return true;
  // A single master records only the marks. A rollback that was accepted since has moved the epochs above.
  const uint64_t foreign = ForeignLimits(meta).epochs_below();
  return !IsReplicated(meta) && foreign != 0 && !LostDiskSince(meta, ServerId{}, Epoch(foreign - 1));
}

// `directory` is empty for a backup, which has no tail.
Status SurveyRecords(const MetaStore& store, const std::string& directory, Survey* survey) {
  MetaTxn txn(store.Snapshot());
  survey->set_condition(AppliedIndex(txn) != 0 ? Survey::INTACT : Survey::EMPTY);
  survey->set_cluster(store.cluster().ToString());
  CAIRN_ASSIGN_OR_RETURN(const proto::LogPosition position, ReadLogPosition(txn));
  survey->set_replicated(position.log_id() != 0);
  survey->set_sequence(position.sequence());
  survey->set_tail_bytes(position.ahead_bytes());
  if (survey->replicated() && !directory.empty()) {
    TailFile file(directory);
    const std::string tail = Witness(&file).After(position, position.ahead_epoch()).data;
    if (DecodeBatch(tail, &txn).ok()) survey->set_tail_bytes(position.ahead_bytes() + tail.size());
  }
  survey->set_epochs(ReservedIds(txn).epochs_below());
  survey->set_log_index(AppliedIndex(txn));
  survey->set_out_of_date(HasMetNewerHistory(txn));
  survey->set_restored(txn.Get(Family::kMeta, kTailBootKey) == kRestored &&
                       LostDiskSince(txn, ServerId{}, Epoch(survey->epochs() - 1)));
  survey->set_open(LoadSecurityRecord(txn).mode() == proto::SECURITY_OPEN);
  for (const proto::MachineRecord& machine : AllMachines(txn)) {
    if (!machine.roles().master() || machine.state() == proto::MachineRecord::REMOVED) continue;
    Survey::Machine* const master = survey->add_masters();
    master->set_name(machine.name());
    master->set_host(machine.host());
  }
  return txn.status();
}

// An etcd that does not answer, or has another log, adds nothing.
void SurveyEtcd(const MasterServerOptions& server, MetaStore* records, Survey* survey) {
  const auto position = ReadLogPosition(*records->Latest());
  if (!position.ok() || position->log_id() == 0) return;
  const auto etcd = ConnectEtcd(server.group.etcd);
  if (!etcd.ok()) return;
  ReplicationOptions options;
  options.prefix = server.group.prefix;
  options.attempt_ns = 2 * kNanosPerSecond;
  LogClient client(etcd->get(), options);
  Result<LogState> state = client.Read();
  for (int attempt = 1; attempt < 3 && !state.ok(); ++attempt) state = client.Read();  // at the next member
  if (!state.ok()) return;
  uint64_t reach = position->sequence();
  if (state->exists() && state->head->end().log_id() == position->log_id()) {
    Follower follower(&client, records);
    Result<bool> reached = false;
    while (reached.ok() && !*reached) reached = follower.Advance(state->head->end());
    survey->set_etcd_has_log(reached.ok());
    // Unless the batches were trimmed, what the store could not apply is another history, however long.
    if (reached.code() != StatusCode::kSequenceGap) reach = std::max(reach, state->head->end().sequence());
  }
  for (const auto& member : state->members) {
    if (member->durable().log_id() == position->log_id() && member->durable().sequence() > reach)
      survey->add_newer_masters(EscapeInvalidUtf8(member->name()));
  }
}

// A scheduled backup's name outlasts a copy that gave its files other times.
int64_t SurveyedTime(const std::filesystem::path& directory) {
  const std::string name = directory.filename();
  tm parts{};
  if (const size_t at = name.rfind('-');
      at != std::string::npos && strptime(name.c_str() + at, "-%Y%m%dT%H%M%SZ", &parts) != nullptr)
    return timegm(&parts);
  int64_t newest = 0;
  std::error_code error;
  for (std::filesystem::directory_iterator it(directory, error), end; !error && it != end;
       it.increment(error)) {
    if (struct stat found{}; stat(it->path().c_str(), &found) == 0)
      newest = std::max<int64_t>(newest, found.st_mtime);
  }
  return newest;
}

std::vector<std::string> SurveyedPrefixes() {
  return {"history/", "local/", "log/", "master/", "state/", std::string(kSecurityRecordKey), MachineKey("")};
}

void SurveyKey(const MetaStore& records, const SecurityOptions& security, Survey* survey) {
  if (survey->open()) return;
  const auto key = ReadClusterKey(security);
  if (!key.ok()) {
    survey->set_key_problem(EscapeInvalidUtf8(key.status().message()));
  } else if (!UnsealAuthority(LoadSecurityRecord(*records.Snapshot()), *key).ok()) {
    survey->set_key_problem("it needs another cluster key");
  }
}

Status SurveyCopy(const CopyFiles& copy, const SecurityOptions& security, Survey* survey) {
  CAIRN_ASSIGN_OR_RETURN(const auto records, PeekIntoCopy(copy, security, SurveyedPrefixes()));
  CAIRN_RETURN_IF_ERROR(SurveyRecords(*records, "", survey));
  SurveyKey(*records, security, survey);
  return Status::Ok();
}

Status SurveyFiles(const std::filesystem::path& directory, bool verify, const MasterServerOptions& server,
                   Survey* survey) {
  CAIRN_ASSIGN_OR_RETURN(const PeekedStore peeked, PeekIntoRocksdbStore(directory, SurveyedPrefixes()));
  const bool of_master = directory.filename() == "meta";
  if (of_master && server.group.enabled() && peeked.log.ok())
    SurveyEtcd(server, peeked.records.get(), survey);
  CAIRN_RETURN_IF_ERROR(SurveyRecords(*peeked.records, of_master ? directory : "", survey));
  survey->set_unix_seconds(SurveyedTime(directory));
  SurveyKey(*peeked.records, server.core.security, survey);
  if (verify) CAIRN_RETURN_IF_ERROR(VerifyRocksdbStore(directory));
  if (peeked.log.code() != StatusCode::kCorrupt) return peeked.log;
  survey->set_condition(Survey::SHORT_LOG);
  survey->set_problem("its log is damaged, and ends before the last changes");
  return Status::Ok();
}

// Errors: the directory cannot be read.
Result<bool> HoldsStoreFiles(const std::filesystem::path& directory,
                             std::vector<std::filesystem::path>* subdirectories) {
  std::error_code error;
  for (std::filesystem::directory_iterator it(directory, error), end; !error && it != end;
       it.increment(error)) {
    if (it->path().filename() == "CURRENT" || it->path().extension() == ".sst") return true;
    if (std::error_code gone; it->is_directory(gone)) subdirectories->push_back(it->path());
  }
  if (error && error.value() != ENOENT) return ErrnoStatus(error.value(), "read " + directory.string());
  return false;
}

// Returns its subdirectories if it is no store itself.
std::vector<std::filesystem::path> AddSurvey(const std::filesystem::path& directory, bool verify,
                                             const MasterServerOptions& server, proto::StoreSurveys* all) {
  std::vector<std::filesystem::path> below;
  const Result<bool> is_store = HoldsStoreFiles(directory, &below);
  if (is_store.ok() && !*is_store) return below;
  // A running master may replace a file meanwhile, so only a repeated failure counts.
  Survey survey;
  for (int attempt = 0; attempt < 3 && (attempt == 0 || !survey.problem().empty()); ++attempt) {
    survey.Clear();
    NoteSurveyFailure(is_store.ok() ? SurveyFiles(directory, verify, server, &survey) : is_store.status(),
                      &survey);
  }
  survey.set_path(EscapeInvalidUtf8(directory.string()));
  *all->add_stores() = survey;
  return {};
}

}  // namespace

int PrintStoreSurveys(const SurveyOptions& options, const MasterServerOptions& server) {
  proto::StoreSurveys all;
  const std::filesystem::path path =
      (std::filesystem::path(options.path) / "").lexically_normal().parent_path();
  std::vector<std::filesystem::path> below;
  std::error_code error;
  if (const auto copy = CopyFiles::At(path); copy && !std::filesystem::is_directory(path, error)) {
    Survey* const survey = all.add_stores();
    NoteSurveyFailure(SurveyCopy(*copy, server.core.security, survey), survey);
    survey->set_path(EscapeInvalidUtf8(path.string()));
  } else {
    below = AddSurvey(path, options.verify, server, &all);
  }
  std::ranges::sort(below);
  for (const std::filesystem::path& each : below) AddSurvey(each, options.verify, server, &all);
  std::cout << MessageJson(all) << std::endl;
  return std::cout ? kExitOk : kExitFailure;
}

proto::StoreSurvey SurveyOpenStore(const MetaStore& store, const std::string& directory) {
  Survey survey;
  NoteSurveyFailure(SurveyRecords(store, directory, &survey), &survey);
  return survey;
}

}  // namespace cairn::master
