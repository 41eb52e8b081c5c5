// Lists a tree in the byte order of its paths, from any path, at a cost that depends only on the page.
//
// Entries are stored in the order of their names, but the directory "a" sorts as "a/", which is after
// "a.txt". So a directory waits on a stack until the scan has passed its place.
//
// Thread-safety: as the reader.
#pragma once

#include <string_view>

#include "master/store/meta_store.h"
#include "proto/cairn/objects.pb.h"
#include "proto/cairn/state.pb.h"

namespace cairn::master {

proto::DentryRecord ParseDentry(std::string_view stored);

// kAccessDenied if the page would need the entries of a directory that the caller may not read: a program
// that mirrors a listing would delete what is left out.
Result<proto::ObjectReply> ListObjectsBelow(const MetaReader& reader, InodeId bucket,
                                            const proto::ListObjects& op, const proto::Credentials& caller);

}  // namespace cairn::master
