// The files that show a chunk, and the policy and path that follow from them. Use these instead of
// ChunkRecord.inode wherever a chunk may be sealed. Files of snapshots have the numbers of shown_ids.h.
//
// Thread-safety: as the reader.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "common/ids.h"
#include "common/status.h"
#include "master/store/meta_store.h"
#include "proto/cairn/state.pb.h"

namespace cairn::master {

// Visits the file of each reference, live and in every readable snapshot, until `visit` returns true.
bool AnyFileOfChunk(const MetaReader& reader, ChunkId chunk, const proto::ChunkRecord& record,
                    const std::function<bool(InodeId)>& visit);
std::vector<InodeId> LiveFilesOfChunk(const MetaReader& reader, const proto::ChunkRecord& record);
// One for each reference: the live file, or else that of the newest snapshot. Live files come first.
std::vector<InodeId> FilesOfChunk(const MetaReader& reader, const proto::ChunkRecord& record,
                                  size_t limit = SIZE_MAX);
// The path of the first of those files.
std::string PathOfChunk(const MetaReader& reader, const proto::ChunkRecord& record);

// Its files, if it has any, are deleted: in the trash, in snapshots or held open.
bool IsNameless(const MetaReader& reader, const proto::ChunkRecord& record);
// A deleted file counts as being in the nearest of its former directories that still exists.
bool ChunkIsBelow(const MetaReader& reader, const proto::ChunkRecord& record, InodeId directory);
// The strongest policy among its files, where they are and where snapshots show them: by replicas, then
// failure domain, then write quorum. Policies are not mixed, because the cluster may be unable to meet the
// mixture.
Result<proto::Policy> PolicyOfChunk(const MetaReader& reader, const proto::ChunkRecord& record);
// The same, but never with the cold storage class. Either has a cold part only if all those policies cool
// into the same number of data fragments. It then has their longest wait and their most parities.
Result<proto::Policy> WarmPolicyOfChunk(const MetaReader& reader, const proto::ChunkRecord& record,
                                        bool* cold_differs = nullptr);

}  // namespace cairn::master
