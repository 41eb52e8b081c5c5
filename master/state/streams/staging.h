// The stored state of a restore or a receive: one record per volume, and a table of the inodes that are to
// change (docs/design/snapshots.md). The record outlives the work, so that a repeated request finds its
// outcome.
//
// Thread-safety: as the reader or transaction given.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "common/ids.h"
#include "common/status.h"
#include "master/store/meta_txn.h"
#include "proto/cairn/staging.pb.h"

namespace cairn::master {

// On disk: do not change the values.
enum class StagingTable : char {
  kInodes = 'i',  // inode:8 -> StagedInode
  kKeys = 'k',    // image key:16 -> inode:8
  kNames = 'n',   // directory:8 name: claimed by a checked inode
  kRooted = 'r',  // directory:8: known to lead to the root
};
std::string StagingTablesPrefix(uint64_t volume);
std::string StagingKey(uint64_t volume, StagingTable table, std::string_view rest = {});
std::string StagedFileKey(InodeId inode);

// In phase DONE if there never was one.
proto::StagingRecord LoadStaging(const MetaReader& reader, uint64_t volume);
void SaveStaging(MetaTxn* txn, const proto::StagingRecord& staging);
void DeleteStaging(MetaTxn* txn, uint64_t volume);
std::vector<proto::StagingRecord> UnfinishedStagings(const MetaReader& reader);
std::optional<proto::StagedInode> LoadStagedInode(const MetaReader& reader, uint64_t volume, InodeId inode);
void SaveStagedInode(MetaTxn* txn, uint64_t volume, InodeId inode, const proto::StagedInode& staged);

void EnterPhase(proto::StagingRecord* staging, proto::StagingRecord::Phase phase);
// Enters CLEANING.
void EndStaging(proto::StagingRecord* staging, const Status& outcome);
Status OutcomeOf(const proto::StagingRecord& staging);
// Whether requests on the volume must wait.
bool NeedsClosedGate(const proto::StagingRecord& staging);

bool HasStaging(const MetaReader& reader, uint64_t volume);
bool StagingUsesSnapshot(const MetaReader& reader, uint64_t volume, uint64_t snapshot);
// Whether it is a nameless file that holds received content.
bool IsStagedFile(const MetaReader& reader, InodeId inode);
// Does nothing for other files.
void CountStagedBytes(MetaTxn* txn, uint64_t volume, InodeId inode, int64_t change);

// kFailedPrecondition while the volume, or any volume, is between two states.
Status CheckNotRolling(const MetaReader& reader, uint64_t volume);
Status CheckNoneRolling(const MetaReader& reader);

}  // namespace cairn::master
