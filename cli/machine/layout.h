// Where a machine's set-up lies, and how its state records it.
//
// Thread-safety: constants and pure functions.
#pragma once

#include <set>
#include <string>

#include "proto/cairn/machines.pb.h"

namespace cairn::cli {

inline constexpr char kConfigDirectory[] = "/etc/cairn/";
inline constexpr char kMasterConf[] = "master.conf";
inline constexpr char kChunkserverConf[] = "chunkserver.conf";
inline constexpr char kGatewayConf[] = "s3.conf";
inline constexpr char kClientConf[] = "cairn.conf";
inline constexpr char kFstabFile[] = "/etc/fstab";
inline constexpr char kServerDirectory[] = "/var/lib/cairn";
inline constexpr char kMountRecordsDirectory[] = "/var/lib/cairn-mounts";  // as in the units
inline constexpr char kMasterDirectory[] = "/var/lib/cairn/master";
inline constexpr char kDefaultBackupDirectory[] = "/var/backups/cairn";
inline constexpr char kLocalUnitDirectory[] = "/etc/systemd/system";
// Tells the metadata that leaving kept from that of an installation made by hand.
inline constexpr char kFormerMasterFile[] = "/etc/cairn/former-master";
// Exists from the moment a recovery has put the store in place until it has printed its lines.
inline constexpr char kRecoveryFile[] = "/etc/cairn/recovery.json";

inline constexpr char kMasterService[] = "cairn-master.service";
inline constexpr char kEtcdService[] = "cairn-etcd.service";
inline constexpr char kChunkserverService[] = "cairn-chunkserver.service";
inline constexpr char kGatewayService[] = "cairn-s3.service";
inline constexpr char kSyncTimer[] = "cairn-sync.timer";
inline constexpr char kMasterSyncTimer[] = "cairn-sync-master.timer";

// Stored in MachineState.pending: do not change the texts.
inline constexpr char kEnrolMark[] = "host:enrol";            // the cluster may not know the secret yet
inline constexpr char kJoinMark[] = "host:join";              // sync must not act yet
inline constexpr char kOldMasterMark[] = "host:old-master";   // metadata of an earlier enrolment may be here
inline constexpr char kUnfinishedMark[] = "host:unfinished";  // some role may not have been started
inline constexpr char kSupersededMark[] = "host:superseded";  // the cluster went on from another store
inline constexpr char kUndoMark[] = "host:undo";
inline constexpr char kRemovedMark[] = "host:removed";  // the cluster has confirmed it
inline constexpr char kReloadUnitsMark[] = "host:daemon-reload";
inline constexpr char kReloadDisksMark[] = "host:reload-disks";
inline constexpr char kRestartChunkserverMark[] = "host:restart-chunkserver";
inline constexpr char kRestartMasterMark[] = "host:restart-master";
inline constexpr char kRestartEtcdMark[] = "host:restart-etcd";
inline constexpr char kRestartGatewayMark[] = "host:restart-gateway";
inline constexpr char kRemountMark[] = "host:remount";

// An entry is "FILE KEY". The keys of fstab are mount points, and their values the sources.
inline bool WasWrittenBySetUp(const proto::MachineState& state, const std::string& entry,
                              const std::string& value) {
  const auto has = [&](const auto& record) { return record.contains(entry) && record.at(entry) == value; };
  return has(state.written()) || has(state.writing());
}

inline void NoteWrittenBySetUp(proto::MachineState& state, const std::string& entry,
                               const std::string& value) {
  (*state.mutable_written())[entry] = value;
  state.mutable_writing()->erase(entry);
}

inline std::set<std::string> KeysWrittenBySetUp(const proto::MachineState& state, const std::string& file,
                                                const std::string& prefix = "") {
  std::set<std::string> keys;
  for (const auto* record : {&state.written(), &state.writing()}) {
    for (const auto& entry : *record) {
      if (entry.first.starts_with(file + " " + prefix)) keys.insert(entry.first.substr(file.size() + 1));
    }
  }
  return keys;
}

}  // namespace cairn::cli
