#include "master/admin/impact.h"

#include <algorithm>
#include <map>
#include <unordered_set>

#include "common/clock.h"
#include "master/admin/impact_count.h"
#include "master/servers/usable_space.h"
#include "master/state/chunk_queries.h"
#include "master/state/chunks/chunk_cursor.h"
#include "master/state/chunks/chunk_families.h"
#include "master/state/chunks/chunk_files.h"
#include "master/state/chunks/cold.h"
#include "master/state/queries.h"
#include "master/state/snapshots/shown_reader.h"

namespace cairn::master {
namespace {

constexpr int kMaxExamples = 10;

// One kind of harm: how many files, and some of them by name.
struct Harm {
  std::unordered_set<InodeId> files;
  std::vector<InodeId> examples;
  void Add(const std::vector<InodeId>& harmed) {
    for (const InodeId inode : harmed) {
      if (files.insert(inode).second && examples.size() < kMaxExamples) examples.push_back(inode);
    }
  }
};

class Walk {
 public:
  Walk(const MetaReader& reader, const ServerRegistry& servers, const std::set<ServerId>& gone, const KnownDamage& damage)
      : reader_(reader), count_(reader, servers, gone, damage) {}

  // False if there are more chunks.
  bool Run(uint64_t most_chunks) {
    for (ServerId server : count_.leaving()) {
      for (ChunkCursor cursor(server); const ChunkId stored = cursor.Next(reader_);) {
        if (most_chunks-- == 0) return false;
        Count(server, WholeChunkOf(stored));
      }
    }
    return true;
  }
  ImpactCount& count() { return count_; }

  void AddFiles(proto::Impact* impact) {
    impact_ = impact;
    const auto files = [&](const Harm& harm, uint64_t chunks) {
      return std::max<uint64_t>(harm.files.size(), impact->files_incomplete() && chunks != 0);
    };
    impact->set_files_lost(files(lost_, impact->chunks_lost()));
    impact->set_files_unreadable(files(unreadable_, impact->chunks_unreadable()));
    impact->set_files_unwritable(files(unwritable_, impact->chunks_unwritable()));
    Examples("lost", lost_) || Examples("unreadable", unreadable_) || Examples("unwritable", unwritable_) ||
        Examples("homeless", homeless_);
  }

 private:
  const proto::Policy& PolicyOf(const proto::ChunkRecord& record) {
    const InodeId inode(record.shared() || record.aged() ? 0 : record.inode());
    if (!inode || inode != policy_inode_) {
      policy_inode_ = inode;
      auto policy = PolicyOfChunk(reader_, record);
      policy_ = policy.ok() ? *policy : proto::Policy();
    }
    return policy_;
  }

  void Count(ServerId server, ChunkId chunk) {
    const auto record = ChunkRecordOf(reader_, chunk);
    if (!record || record->state() == proto::CHUNK_DELETING) return;
    // The first of a family on this server may need blocks of older members that are elsewhere.
    const uint64_t family = record->lineage().family();
    const bool first = family == 0 || families_.emplace(server, family).second;
    const uint64_t bytes = first ? StoredBytesPerMember(*record) : StoredBytesOf(reader_, chunk, *record);
    // Counted once, when its first server that goes is walked.
    for (uint32_t member : record->members()) {
      if (ServerId(member) < server && count_.leaving().contains(ServerId(member))) return;
    }
    const ImpactCount::Harm harm = count_.AddChunk(chunk, *record, PolicyOf(*record), bytes);
    if (harm.unwritable) unwritable_.Add(FilesOfChunk(reader_, *record));
    if (harm.unreadable) unreadable_.Add(FilesOfChunk(reader_, *record));
    if (harm.lost) lost_.Add(FilesOfChunk(reader_, *record));
    if (harm.homeless && homeless_.examples.size() < kMaxExamples) homeless_.Add(FilesOfChunk(reader_, *record));
  }

  bool Examples(const char* kind, const Harm& harm) {
    if (harm.examples.empty()) return false;
    impact_->set_example_kind(kind);
    for (InodeId inode : harm.examples) impact_->add_example_paths(PathOf(ShownReader(reader_), inode));
    return true;
  }

  const MetaReader& reader_;
  ImpactCount count_;
  proto::Impact* impact_ = nullptr;
  Harm unwritable_, unreadable_, lost_, homeless_;
  std::set<std::pair<ServerId, uint64_t>> families_;
  InodeId policy_inode_;
  proto::Policy policy_;
};

std::string Number(uint64_t count, const std::string& text) { return std::to_string(count) + " " + text; }

}  // namespace

proto::Impact ComputeImpact(const MetaReader& reader, const ServerRegistry& servers,
                            const std::set<ServerId>& gone, uint64_t bytes_per_second, const KnownDamage& damage) {
  const auto quick = QuickImpact(reader, servers, gone, bytes_per_second, damage);
  return quick && !quick->files_incomplete() ? *quick : *QuickImpact(reader, servers, gone, bytes_per_second, damage, UINT64_MAX);
}

std::optional<proto::Impact> QuickImpact(const MetaReader& reader, const ServerRegistry& servers, const std::set<ServerId>& gone,
                                         uint64_t bytes_per_second, const KnownDamage& damage, uint64_t most_chunks) {
  proto::Impact impact;
  Walk walk(reader, servers, gone, damage);
  if (walk.Run(most_chunks)) {
    impact = walk.count().Finish();
  } else if (AllChunksCounted(reader)) {
    ImpactCount count(reader, servers, gone, damage);
    count.AddReplicaSets();
    impact = count.Finish();
    // Files without a new home are not counted, only named.
    impact.set_files_incomplete(impact.chunks_unwritable() + impact.chunks_unreadable() > 0 || (impact.fit_estimated() && impact.chunks_homeless() > 0));
  } else {
    return std::nullopt;
  }
  walk.AddFiles(&impact);
  impact.set_free_bytes_elsewhere(RoomForCopies(servers, "", gone));
  if (bytes_per_second > 0 && impact.bytes_to_copy() > 0)
    impact.set_eta_seconds(std::max<uint64_t>(1, impact.bytes_to_copy() / bytes_per_second));
  return impact;
}

std::vector<std::string> Refusals(proto::ServerAction action, ServerId server, bool up,
                                  const proto::Impact& impact) {
  std::vector<std::string> refusals;
  const std::string name = ToString(server);
  const std::string chunks_of = impact.files_incomplete() ? "chunks of at least " : "chunks of ";
  switch (action) {
    case proto::SERVER_DRAIN:
      if (impact.chunks_homeless() > 0) {
        refusals.push_back(Number(impact.chunks_homeless(), "chunks have nowhere to go: " + impact.homeless_reason()));
        if (impact.missing_bytes() > 0 && impact.missing_room() != impact.homeless_reason()) refusals.back() += "; " + impact.missing_room();
      }
      break;
    case proto::SERVER_MAINTENANCE:
      if (impact.chunks_unreadable() > 0) {
        refusals.push_back(Number(impact.chunks_unreadable(), chunks_of) +
                           Number(impact.files_unreadable(), "files could not be read while it is away"));
      }
      if (impact.chunks_unwritable() > 0) {
        refusals.push_back(Number(impact.chunks_unwritable(), chunks_of) +
                           Number(impact.files_unwritable(),
                                  "files would be below their write quorum while it is "
                                  "away: writes and deletes of them fail"));
      }
      break;
    case proto::SERVER_REMOVE:
      if (impact.chunks_lost() > 0) {
        refusals.push_back(Number(impact.chunks_lost(), chunks_of) +
                           Number(impact.files_lost(),
                                  "files have their only current copy, or a fragment that they need, on " + name + ": they would be lost"));
      }
      if (impact.chunks() > 0) {
        refusals.push_back(
            Number(impact.chunks(), "chunks still have a copy on ") + name +
            (up ? "; drain it first (cairn server drain " + name + ")"
                : "; wait until they are repaired elsewhere, or force it if the machine never returns"));
      }
      break;
    default:
      break;
  }
  return refusals;
}

}  // namespace cairn::master
