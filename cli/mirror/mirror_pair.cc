#include "cli/mirror/mirror_pair.h"

#include <fmt/format.h>

#include <algorithm>
#include <span>

#include "cli/admin/progress_lines.h"
#include "cli/admin/target.h"
#include "cli/snapshots/snapshot_volume.h"
#include "common/checksum.h"
#include "common/escape.h"

namespace cairn::cli {
namespace {

Result<Location> ParseMirrorTarget(const std::string& to, const std::string& default_path) {
  constexpr std::string_view kScheme = "cairn://";
  std::string rest = to.starts_with(kScheme) ? to.substr(kScheme.size()) : to;
  if (rest.empty() || rest.starts_with('/'))
    return Status(StatusCode::kInvalidArgument,
                  "--to needs the target's masters: HOST:PORT[,HOST:PORT][/VOLUME]");
  // Nobody means to overwrite the root volume by a trailing slash.
  rest = WithoutTrailingSlashes(rest);
  if (rest.find('/') == std::string::npos) rest += default_path;
  Result<Location> location = ParseLocation(std::string(kScheme) + rest, true);
  if (!location.ok()) return location.status().WithContext("--to");
  return location;
}

Status ConnectMirrorEnd(const Context& context, Sessions& sessions, const Location& location,
                        MirrorEnd* end) {
  CAIRN_ASSIGN_OR_RETURN(client::Client* const client, sessions.Get(location));
  CAIRN_ASSIGN_OR_RETURN(const client::Entry root, ResolveTarget(sessions, location));
  end->location = location;
  end->session = {client, CurrentCaller(), root.attr.inode,
                  [lines = ProgressLines(context)](const std::string& text) mutable {
                    (void)lines.Tell(EscapeLine(text));  // the InterruptScope handles signals
                  }};
  return Status::Ok();
}

std::string GlobalVolumeId(const MirrorEnd& end) {
  return fmt::format("{}/{};", end.session.client->Stats().cluster_id, end.session.root.value());
}

}  // namespace

Result<proto::SnapshotReply> MirrorEnd::Complete(const proto::SnapshotRequest& request) const {
  Result<proto::SnapshotReply> reply = session.Complete(request);
  if (!reply.ok()) return reply.status().WithContext(name);
  return reply;
}

Result<proto::MirrorResult> MirrorEnd::Ask(proto::MirrorRequest::Action action,
                                           const proto::MirrorLink& link) const {
  proto::SnapshotRequest request;
  request.mutable_mirror()->set_action(action);
  *request.mutable_mirror()->mutable_link() = link;
  CAIRN_ASSIGN_OR_RETURN(const proto::SnapshotReply reply, Complete(request));
  return reply.mirror();
}

Result<SnapshotInfos> MirrorEnd::List() const {
  proto::SnapshotRequest request;
  request.mutable_list();
  CAIRN_ASSIGN_OR_RETURN(const proto::SnapshotReply reply, Complete(request));
  return SnapshotInfos(reply.list().snapshots().begin(), reply.list().snapshots().end());
}

Status MirrorEnd::Remove(const proto::SnapshotRecord& snapshot) const {
  proto::SnapshotRequest request;
  request.mutable_remove()->set_id(snapshot.id());
  return Complete(request).status();
}

Result<bool> MirrorEnd::Changed(uint64_t from, uint64_t to) const {
  Result<bool> changed = session.Changed(from, to);
  if (!changed.ok()) return changed.status().WithContext(name);
  return changed;
}

Result<std::optional<std::vector<proto::FileRange>>> MirrorEnd::AlteredRanges(uint64_t snapshot) const {
  constexpr size_t kMostRanges = 1024;  // of ChangesRequest.resend
  proto::SnapshotRequest request;
  request.mutable_changes()->set_from(snapshot);
  request.mutable_changes()->set_to(snapshot);
  request.mutable_changes()->set_with_altered(true);
  for (std::vector<proto::FileRange> ranges;;) {
    CAIRN_ASSIGN_OR_RETURN(const proto::SnapshotReply reply, Complete(request));
    for (const proto::InodeChange& change : reply.changes().changes()) {
      for (const auto& range : change.ranges()) {
        ranges.emplace_back().set_key(change.image().key());
        ranges.back().set_begin(range.begin());
        ranges.back().set_end(range.end());
      }
    }
    if (!reply.changes().with_altered() || ranges.size() > kMostRanges)
      return std::optional<std::vector<proto::FileRange>>();
    if (reply.changes().end()) return std::optional(std::move(ranges));
    request.mutable_changes()->set_cursor(reply.changes().cursor());
  }
}

// The admin token is the source's, so the target is never shown it.
MirrorPair::MirrorPair(Context& context, const MirrorAddresses& addresses)
    : context_(context),
      addresses_(addresses),
      target_context_(context),
      source_sessions_(context, Sessions::Acting::kWithToken),
      target_sessions_(target_context_, Sessions::Acting::kAdministrator) {
  target_context_.identity = addresses.to_identity;
}

Status MirrorPair::Connect() {
  if (!id_.empty()) return Status::Ok();
  CAIRN_ASSIGN_OR_RETURN(const Location from, ParseChosenTarget(context_, source_sessions_, addresses_.path));
  const std::string path = WithoutTrailingSlashes(from.path);
  CAIRN_ASSIGN_OR_RETURN(const Location to, ParseMirrorTarget(addresses_.to, path));
  CAIRN_ASSIGN_OR_RETURN(const auto masters, MastersOf(context_, from));
  source_.name = MirrorReportText(masters.front() + path);
  target_.name = MirrorReportText(to.masters.substr(0, to.masters.find(',')) + to.path);
  if (const Status status = ConnectMirrorEnd(context_, source_sessions_, from, &source_); !status.ok())
    return status.WithContext("source " + source_.name);
  CAIRN_RETURN_IF_ERROR(source_.Ask(proto::MirrorRequest::GET).status());  // refuses a plain directory
  if (const Status status = ConnectTarget(to); !status.ok())
    return status.WithContext("target " + target_.name);

  const std::string one = GlobalVolumeId(source_);
  const std::string other = GlobalVolumeId(target_);
  if (one == other)
    return {StatusCode::kInvalidArgument, "--to names the source itself; choose another cluster or volume"};
  const std::string both = std::min(one, other) + std::max(one, other);
  id_ = fmt::format("{:08x}", Crc32c(std::as_bytes(std::span(both))));
  return Status::Ok();
}

Status MirrorPair::ConnectTarget(const Location& location) {
  CAIRN_ASSIGN_OR_RETURN(client::Client* const client, target_sessions_.Get(location));
  // With both, no link of the client is plaintext.
  const client::ClientStats stats = client->Stats();
  if ((stats.security != "enforced" || stats.certificate == nullptr) && !addresses_.allow_plaintext) {
    return {StatusCode::kFailedPrecondition,
            "the cluster does not enforce TLS; secure it with `cairn security`, or pass --allow-plaintext"};
  }
  Status status = ConnectMirrorEnd(context_, target_sessions_, location, &target_);
  if (status.code() != StatusCode::kNotFound) return status;
  return {status.code(),
          "there is no such volume, or the identity has no grant for it; make it there with `cairn volume "
          "create`"};
}

std::optional<CommonSnapshot> NewestCommon(const SnapshotInfos& source, const SnapshotInfos& target) {
  for (size_t i = target.size(); i-- > 0;) {
    for (const proto::SnapshotInfo& candidate : source) {
      if (candidate.record().guid() == target[i].record().guid()) return CommonSnapshot{candidate, target[i]};
    }
  }
  return std::nullopt;
}

std::optional<CommonSnapshot> NewestOnceCommon(const SnapshotInfos& source, const SnapshotInfos& target) {
  for (size_t i = target.size(); i-- > 0;) {
    const auto shared = [&](const std::string& guid) { return HasOrHadGuid(target[i], guid); };
    for (const proto::SnapshotInfo& candidate : source) {
      if (shared(candidate.record().guid()) || std::ranges::any_of(candidate.former_guids(), shared))
        return CommonSnapshot{candidate, target[i]};
    }
  }
  return std::nullopt;
}

bool HasOrHadGuid(const proto::SnapshotInfo& snapshot, const std::string& guid) {
  return snapshot.record().guid() == guid || std::ranges::count(snapshot.former_guids(), guid) != 0;
}

std::string MirrorReportText(const std::string& text) {
  constexpr size_t kMostBytes = 300;  // leaves room to escape a character that is cut
  return EscapeLine(EscapeLine(text).substr(0, kMostBytes));
}

}  // namespace cairn::cli
