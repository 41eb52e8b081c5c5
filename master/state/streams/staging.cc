#include "master/state/streams/staging.h"

#include <utility>

#include "master/state/queries.h"
#include "master/state/records.h"
#include "master/state/snapshots/snapshots.h"

namespace cairn::master {
namespace {

constexpr std::string_view kStagingRecordPrefix = "staging/v";
constexpr std::string_view kStagingTablePrefix = "staging/t";
constexpr std::string_view kStagedFilePrefix = "staging/f";
constexpr int kSucceededTokensKept = 8;

}  // namespace

std::string StagingTablesPrefix(uint64_t volume) { return keys::Key(kStagingTablePrefix, volume); }

std::string StagingKey(uint64_t volume, StagingTable table, std::string_view rest) {
  return keys::Key(kStagingTablePrefix, volume, static_cast<char>(table), rest);
}

std::string StagedFileKey(InodeId inode) { return keys::Key(kStagedFilePrefix, inode); }

proto::StagingRecord LoadStaging(const MetaReader& reader, uint64_t volume) {
  return Load<proto::StagingRecord>(reader, Family::kMeta, keys::Key(kStagingRecordPrefix, volume))
      .value_or(proto::StagingRecord());
}

void SaveStaging(MetaTxn* txn, const proto::StagingRecord& staging) {
  Save(txn, Family::kMeta, keys::Key(kStagingRecordPrefix, staging.volume()), staging);
}

void DeleteStaging(MetaTxn* txn, uint64_t volume) {
  txn->Delete(Family::kMeta, keys::Key(kStagingRecordPrefix, volume));
}

std::vector<proto::StagingRecord> UnfinishedStagings(const MetaReader& reader) {
  std::vector<proto::StagingRecord> stagings;
  for (auto it = reader.Scan(Family::kMeta, kStagingRecordPrefix, keys::After(kStagingRecordPrefix));
       it->Valid(); it->Next()) {
    proto::StagingRecord staging =
        LoadStaging(reader, keys::NumberAt(it->key(), kStagingRecordPrefix.size()));
    if (staging.phase() != proto::StagingRecord::DONE) stagings.push_back(std::move(staging));
  }
  return stagings;
}

std::optional<proto::StagedInode> LoadStagedInode(const MetaReader& reader, uint64_t volume, InodeId inode) {
  return Load<proto::StagedInode>(reader, Family::kMeta,
                                  StagingKey(volume, StagingTable::kInodes, keys::Inode(inode)));
}

void SaveStagedInode(MetaTxn* txn, uint64_t volume, InodeId inode, const proto::StagedInode& staged) {
  Save(txn, Family::kMeta, StagingKey(volume, StagingTable::kInodes, keys::Inode(inode)), staged);
}

void EnterPhase(proto::StagingRecord* staging, proto::StagingRecord::Phase phase) {
  staging->set_phase(phase);
  staging->clear_cursor();
  staging->clear_inner_cursor();
  staging->clear_inodes_done();
}

void EndStaging(proto::StagingRecord* staging, const Status& outcome) {
  EnterPhase(staging, proto::StagingRecord::CLEANING);
  staging->clear_checkpoint();
  staging->set_error_code(static_cast<uint32_t>(outcome.code()));
  staging->set_error(outcome.message());
  if (outcome.ok()) staging->add_succeeded(staging->token());
  if (staging->succeeded_size() > kSucceededTokensKept) staging->mutable_succeeded()->DeleteSubrange(0, 1);
}

Status OutcomeOf(const proto::StagingRecord& staging) {
  if (staging.error_code() == 0) return Status::Ok();
  return {static_cast<StatusCode>(staging.error_code()), staging.error()};
}

bool NeedsClosedGate(const proto::StagingRecord& staging) {
  return staging.phase() > proto::StagingRecord::RECEIVING &&
         staging.phase() < proto::StagingRecord::CLEANING;
}

bool HasStaging(const MetaReader& reader, uint64_t volume) {
  return LoadStaging(reader, volume).phase() != proto::StagingRecord::DONE;
}

bool StagingUsesSnapshot(const MetaReader& reader, uint64_t volume, uint64_t snapshot) {
  const proto::StagingRecord staging = LoadStaging(reader, volume);
  return staging.base() == snapshot &&
         (staging.phase() == proto::StagingRecord::RECEIVING || NeedsClosedGate(staging));
}

bool IsStagedFile(const MetaReader& reader, InodeId inode) {
  return reader.Get(Family::kMeta, StagedFileKey(inode)).has_value();
}

void CountStagedBytes(MetaTxn* txn, uint64_t volume, InodeId inode, int64_t change) {
  if (!IsStagedFile(*txn, inode)) return;
  proto::StagingRecord staging = LoadStaging(*txn, volume);
  staging.set_written_bytes(staging.written_bytes() + change);
  SaveStaging(txn, staging);
}

Status CheckNotRolling(const MetaReader& reader, uint64_t volume) {
  if (!NeedsClosedGate(LoadStaging(reader, volume))) return Status::Ok();
  return {StatusCode::kFailedPrecondition, "a snapshot is being restored or received into " +
                                               PathOf(reader, RootOfVolume(volume)) +
                                               ": try again when that has finished"};
}

Status CheckNoneRolling(const MetaReader& reader) {
  for (const proto::StagingRecord& staging : UnfinishedStagings(reader))
    CAIRN_RETURN_IF_ERROR(CheckNotRolling(reader, staging.volume()));
  return Status::Ok();
}

}  // namespace cairn::master
