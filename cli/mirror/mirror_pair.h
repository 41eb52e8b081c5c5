// The sessions with the two volumes of a mirror.
//
// Thread-safety: one thread.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "cli/files/location.h"
#include "client/snapshots/volume_session.h"

namespace cairn::cli {

using SnapshotInfos = std::vector<proto::SnapshotInfo>;  // oldest first

struct MirrorAddresses {
  std::string path;
  std::string to;
  std::string to_identity;
  bool allow_plaintext = false;
};

// Errors begin with the name.
struct MirrorEnd {
  Result<proto::SnapshotReply> Complete(const proto::SnapshotRequest& request) const;
  Result<proto::MirrorResult> Ask(proto::MirrorRequest::Action action,
                                  const proto::MirrorLink& link = {}) const;
  Result<SnapshotInfos> List() const;
  Status Remove(const proto::SnapshotRecord& snapshot) const;
  // `to` 0: the live volume.
  Result<bool> Changed(uint64_t from, uint64_t to) const;
  // Where the snapshot was altered; nullopt if the master cannot tell, or a request could not name it all.
  Result<std::optional<std::vector<proto::FileRange>>> AlteredRanges(uint64_t snapshot) const;
  bool connected() const { return session.client != nullptr; }

  client::VolumeSession session;
  Location location;
  std::string name;  // HOST:PORT/VOLUME
};

class MirrorPair {
 public:
  MirrorPair(Context& context, const MirrorAddresses& addresses);

  // After a failure, the source may be connected all the same.
  Status Connect();

  const MirrorEnd& source() const { return source_; }
  const MirrorEnd& target() const { return target_; }
  // MirrorLink.id; empty until Connect has succeeded.
  const std::string& id() const { return id_; }

 private:
  Status ConnectTarget(const Location& location);

  Context& context_;
  const MirrorAddresses addresses_;
  Context target_context_;
  Sessions source_sessions_;
  Sessions target_sessions_;
  MirrorEnd source_;
  MirrorEnd target_;
  std::string id_;
};

// How the names of a mirror's snapshots begin.
inline std::string MirrorSnapshotPrefix(const std::string& id) { return "mirror-" + id + "-"; }

struct CommonSnapshot {
  proto::SnapshotInfo at_source;
  proto::SnapshotInfo at_target;

  bool identical() const { return at_source.record().guid() == at_target.record().guid(); }
};
std::optional<CommonSnapshot> NewestCommon(const SnapshotInfos& source, const SnapshotInfos& target);
// The same, but either copy may have been altered since.
std::optional<CommonSnapshot> NewestOnceCommon(const SnapshotInfos& source, const SnapshotInfos& target);
bool HasOrHadGuid(const proto::SnapshotInfo& snapshot, const std::string& guid);

// Escaped, and cut to what a MirrorLink takes.
std::string MirrorReportText(const std::string& text);

}  // namespace cairn::cli
