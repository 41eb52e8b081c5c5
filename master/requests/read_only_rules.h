// Refuses changes to snapshots and to read-only volumes, whoever asks.
//
// Thread-safety: as the reader, which is a ShownReader.
#pragma once

#include "master/store/meta_store.h"
#include "proto/cairn/session.pb.h"

namespace cairn::master {

// kReadOnly if no client may change the inode.
Status CheckInodeWritable(const MetaReader& shown, uint64_t inode);
// The same for everything that the request would change. What a writer does under its lease passes.
// kNotSupported for an unknown request.
Status CheckRequestWritable(const MetaReader& shown, const proto::Request& request);
// Sets Attr.read_only, so that a client fails the open rather than the first write.
void MarkReadOnly(const MetaReader& shown, proto::Reply* reply);

}  // namespace cairn::master
