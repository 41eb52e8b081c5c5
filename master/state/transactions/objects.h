// Files as S3 objects: what a path leads to, and the steps of a gateway's transactions (docs/design/s3.md).
//
// Thread-safety: as the reader or context.
#pragma once

#include <string_view>

#include "master/state/context.h"
#include "proto/cairn/objects.pb.h"
#include "proto/cairn/transactions.pb.h"

namespace cairn::master {

// kNotSupported below the feature level of objects.
Status CheckObjectsEnabled(const MetaReader& reader);

// Sets everything but the name and the attributes.
void DescribeObject(InodeId inode, const proto::InodeRecord& record, const proto::Credentials& caller,
                    proto::ObjectEntry* entry);
// Returns their size in bytes.
size_t AddObjectAttributes(const MetaReader& reader, proto::ObjectEntry* entry);
bool HasDirectoryMark(const MetaReader& reader, InodeId inode, const proto::InodeRecord& record,
                      std::string_view mark);

// Answers StatObject, ListObjects or ListChildren from the records, which lag behind write leases.
Result<proto::ObjectReply> QueryObjects(const MetaReader& reader, const proto::ObjectRequest& request,
                                        const proto::Credentials& caller);

Status ApplyObjectAttributes(Context& c, InodeId inode, const proto::TransactionStep& step);
// After the put itself.
Status TagObject(Context& c, const proto::TransactionStep& step);
// Whether a serialized TransactionCmd is a gateway's. Those move nothing to another policy.
bool IsObjectTransaction(const std::string& serialized);

}  // namespace cairn::master
