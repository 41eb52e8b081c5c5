// What chunkservers have, compared with the records, while everything goes on.
//
//   one page: a server lists replicas in order of chunk id -> those that differ from the records as of now are candidates
//             a moment later each candidate is asked about again and compared anew: what was only on its way is no difference
//
// Whatever is confirmed the audit learns, too, as if the server had reported it: copies that are missing, stale or damaged are made again, and
// what belongs to nothing is erased. So the next check finds it only if that did not succeed.
#include "master/repair/replica_check.h"

#include <algorithm>
#include <cstring>
#include <map>
#include <memory>
#include <optional>
#include <unordered_set>

#include "master/chunks/reconfigurations.h"
#include "master/log/id_allocator.h"
#include "master/repair/repair_manager.h"
#include "master/repair/replica_audit.h"
#include "master/runtime/options.h"
#include "master/runtime/round_clock.h"
#include "master/runtime/timers.h"
#include "master/servers/commander.h"
#include "master/servers/server_registry.h"
#include "master/state/chunk_queries.h"
#include "master/state/chunks/chunk_files.h"
#include "master/state/chunks/cold.h"
#include "master/state/keys.h"
#include "master/state/queries.h"
#include "master/store/meta_store.h"

namespace cairn::master {
namespace {

using replication::ReplicaInfo;

// What one step of the core looks at: others wait meanwhile.
constexpr uint32_t kReplicasPage = 500;
constexpr int64_t kConfirmNanos = kNanosPerSecond;

class ReplicaCheck : public std::enable_shared_from_this<ReplicaCheck> {
 public:
  using Done = std::function<void(proto::FsckReplicasResponse)>;
  ReplicaCheck(const ReplicaChecker::Deps& deps, const proto::FsckReplicasRequest& request, Done done)
      : deps_(deps), inode_(request.inode()), max_(request.max_items() == 0 ? kReplicasPage : std::min(request.max_items(), kReplicasPage)), done_(std::move(done)) {
    if (inode_ == kRootInode) inode_ = InodeId{};
  }

  void Start(const std::string& cursor) {
    uint32_t server = 0;
    uint64_t after = 0;
    if (cursor.size() == sizeof(server) + sizeof(after)) {
      std::memcpy(&server, cursor.data(), sizeof(server));
      std::memcpy(&after, cursor.data() + sizeof(server), sizeof(after));
    } else if (!cursor.empty()) {
      return Fail(Status(StatusCode::kInvalidArgument, "not a cursor of this check"));
    }
    if (inode_) {
      if (!InodeExists(deps_.meta, inode_)) return Fail(Status(StatusCode::kStaleHandle, "inode " + ToString(inode_) + " is gone"));
      path_ = PathOf(deps_.meta, inode_);
    }
    after_ = ChunkId(after);
    std::optional<ServerId> next;
    for (const auto& [id, info] : deps_.servers.all()) {
      if (id.value() >= server && info.mode != proto::SERVER_REMOVED && (!next || id < *next)) next = id;
    }
    if (!next) return Answer();
    if (next->value() != server) after_ = ChunkId{};
    server_ = *next;
    if (!deps_.servers.IsUp(server_)) return Skip(deps_.servers.DownReason(server_, deps_.time.now()));
    proto::ChunkCommand command;
    command.set_chunk(after_.value());
    command.mutable_list()->set_max_replicas(max_);
    deps_.commander.Send(server_, std::move(command), Deadline(),
                         [self = shared_from_this()](const CommandOutcome& outcome) { self->OnListed(outcome); });
  }

 private:
  struct Candidate {
    ChunkId chunk;
    std::optional<ReplicaInfo> info;  // nothing: the server does not have it
  };

  int64_t Deadline() const { return deps_.time.now() + deps_.options.command_timeout_ms * kNanosPerMilli; }

  void Fail(const Status& status) {
    *response_.mutable_status() = ToProto(status);
    done_(std::move(response_));
  }
  void Skip(const std::string& why) {
    if (!ChunksOfServer(deps_.meta, server_, ChunkId{}, 1).empty()) response_.add_not_checked(why);
    GoOn(ServerId(server_.value() + 1), ChunkId{});
    Answer();
  }
  void GoOn(ServerId server, ChunkId after) {
    const uint32_t server_value = server.value();
    const uint64_t after_value = after.value();
    std::string cursor(sizeof(server_value) + sizeof(after_value), '\0');
    std::memcpy(cursor.data(), &server_value, sizeof(server_value));
    std::memcpy(cursor.data() + sizeof(server_value), &after_value, sizeof(after_value));
    response_.set_cursor(cursor);
  }
  void Answer() { done_(std::move(response_)); }

  void OnListed(const CommandOutcome& outcome) {
    if (!outcome.status.ok()) {
      return Skip(ToString(server_) + " did not say what it has: " +
                  (outcome.status.code() == StatusCode::kNotSupported ? "its version is too old" : outcome.status.message()));
    }
    const bool last = outcome.listed.size() < max_;
    const ChunkId end = last ? ChunkId(UINT64_MAX) : outcome.listed.back().chunk;
    erased_ = deps_.audit.ToBeErased(server_);
    std::unordered_set<ChunkId> seen;
    std::vector<Candidate> candidates;
    for (const ReplicaInfo& info : outcome.listed) {
      seen.insert(info.chunk);
      if (Differs(info.chunk, info)) candidates.push_back({info.chunk, info});
    }
    const auto is_copy = [](const ReplicaInfo& info) { return info.accepted != Stamp{}; };  // not a promise alone
    response_.set_replicas_checked(static_cast<uint64_t>(std::ranges::count_if(outcome.listed, is_copy)));
    // What should be there and is not, up to where the list reaches. Many: the rest comes with the next page.
    const std::vector<ChunkId> expected = ChunksOfServer(deps_.meta, server_, after_, 2 * max_);
    ChunkId reached = end;
    if (expected.size() == 2 * max_ && expected.back() < end) reached = expected.back();
    for (const ChunkId chunk : expected) {
      if (chunk <= reached && !seen.contains(chunk) && Differs(chunk, std::nullopt)) candidates.push_back({chunk, std::nullopt});
    }
    std::erase_if(candidates, [&](const Candidate& candidate) { return candidate.chunk > reached; });
    if (last && reached == end) {
      GoOn(ServerId(server_.value() + 1), ChunkId{});
    } else {
      GoOn(server_, reached);
    }
    if (candidates.empty()) return Answer();
    left_ = candidates.size();
    deps_.timers.At(deps_.time.now() + kConfirmNanos, [self = shared_from_this(), candidates = std::move(candidates)] {
      for (const Candidate& candidate : candidates) self->Confirm(candidate.chunk);
    });
  }

  void Confirm(ChunkId chunk) {
    if (!deps_.servers.IsUp(server_)) return Confirmed(chunk, false, std::nullopt);
    proto::ChunkCommand command;
    command.set_chunk(chunk.value());
    command.mutable_query();
    deps_.commander.Send(server_, std::move(command), Deadline(), [self = shared_from_this(), chunk](const CommandOutcome& outcome) {
      const StatusCode code = outcome.status.code();
      const bool has_not = outcome.answered && (code == StatusCode::kUnknownChunk || code == StatusCode::kIoError);  // or its disk failed
      const bool read_only = outcome.info.read_only && outcome.info.accepted != Stamp{};
      const bool has = outcome.answered && (outcome.status.ok() || read_only) && outcome.has_info;
      std::optional<ReplicaInfo> info;
      if (has) {
        info = outcome.info;
        info->chunk = chunk;
      }
      self->Confirmed(chunk, has || has_not, info);
    });
  }

  void Confirmed(ChunkId chunk, bool answered, const std::optional<ReplicaInfo>& info) {
    if (answered) {
      if (auto problem = Differs(chunk, info)) {
        *response_.add_problems() = std::move(*problem);
        if (info) {
          deps_.audit.Compare(server_, *info);
        } else {
          deps_.audit.Missing(server_, chunk);
        }
      }
    }
    if (--left_ == 0) Answer();
  }

  std::optional<proto::FsckProblem> Differs(ChunkId chunk, const std::optional<ReplicaInfo>& info) const {
    const auto record = ChunkRecordOf(deps_.meta, WholeChunkOf(chunk));
    const std::string who = ToString(server_);
    if (!record) {
      if (!info || info->accepted == Stamp{} || inode_ || erased_.contains(chunk)) return std::nullopt;  // a promise alone is no copy
      if (deps_.audit.strays().Held(server_).contains(chunk)) return std::nullopt;  // the status tells
      // One that is listed for this server has lost its record: the check of the metadata tells.
      if (deps_.meta.Get(Family::kServerChunks, keys::ServerChunk(server_, chunk))) return std::nullopt;
      return Problem("unknown-replica", chunk, nullptr,
                     WholeChunkOf(chunk).value() >= deps_.ids.chunks_reserved_below()
                         ? who + " holds a chunk that this cluster never allocated; it is left alone"
                         : who + " holds a chunk that belongs to no file; it goes into quarantine and is erased");
    }
    if (!InScope(*record)) return std::nullopt;
    // Whoever works on it knows better.
    if (record->state() != proto::CHUNK_SEALED || deps_.audit.InWork(WholeChunkOf(chunk)))
      return std::nullopt;
    if (!IsRecordedCopy(*record, server_, chunk)) {
      if (!info || erased_.contains(chunk)) return std::nullopt;
      return Problem("surplus-replica", chunk, &*record, who + " holds a copy that the chunk does not need; it is erased when the others are verified");
    }
    const Stamp sealed = FromProto(record->sealed());
    if (!info) return Problem("missing-replica", chunk, &*record, who + " does not have its copy; it is made again if others remain");
    if (info->corrupt) return Problem("corrupt-replica", chunk, &*record, who + " has a copy with a damaged block; it is repaired");
    if (info->accepted == sealed) return std::nullopt;
    return Problem("wrong-stamp", chunk, &*record,
                   who + " has " + ToString(info->accepted) + ", but the recorded version is " + ToString(sealed) +
                       (info->accepted < sealed ? "; it will be resynced" : ": newer than what a quorum confirmed"));
  }

  bool InScope(const proto::ChunkRecord& record) const {
    if (!inode_ || InodeId(record.inode()) == inode_) return true;
    if (record.shared()) return ChunkIsBelow(deps_.meta, record, inode_);
    const std::string path = PathOfChunk(deps_.meta, record);
    return path.size() > path_.size() && path.starts_with(path_) && path[path_.size()] == '/';
  }

  proto::FsckProblem Problem(const char* kind, ChunkId chunk, const proto::ChunkRecord* record, std::string detail) const {
    proto::FsckProblem problem;
    problem.set_kind(kind);
    problem.set_chunk((record == nullptr ? chunk : WholeChunkOf(chunk)).value());
    problem.set_server(server_.value());
    problem.set_detail(std::move(detail));
    if (record != nullptr) {
      problem.set_inode(record->inode());
      problem.set_path(PathOfChunk(deps_.meta, *record));
    }
    return problem;
  }

  const ReplicaChecker::Deps& deps_;
  InodeId inode_;     // zero: everything
  std::string path_;  // of the inode
  const uint32_t max_;
  const Done done_;
  ServerId server_;
  ChunkId after_;
  std::unordered_set<ChunkId> erased_;  // what the audit has in hand already
  size_t left_ = 0;                     // candidates that are not confirmed or dropped yet
  proto::FsckReplicasResponse response_;
};

}  // namespace

void ReplicaChecker::CheckReplicas(const proto::FsckReplicasRequest& request, std::function<void(proto::FsckReplicasResponse)> done) {
  std::make_shared<ReplicaCheck>(deps_, request, std::move(done))->Start(request.cursor());
}

}  // namespace cairn::master
