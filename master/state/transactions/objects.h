// Files as S3 objects: what a path leads to, and the steps of a gateway's transactions (docs/design/s3.md).
//
// Thread-safety: as the reader or context.
#pragma once

#include <string_view>

#include "master/state/context.h"
#include "master/state/transactions/path_walker.h"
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

// Whether a put has made the directory, and nobody has made it their own since.
bool IsUnclaimedFolder(const MetaReader& reader, InodeId inode, const proto::InodeRecord& record);
// A policy or a quota.
bool HasOwnRules(const MetaReader& reader, InodeId directory);
// Whose rights decide what is readable below the bucket.
const proto::Credentials& ReaderOf(const proto::ObjectRequest& request, const proto::Credentials& caller);
// Answers StatObject, ListObjects or ListChildren from the records, which lag behind write leases.
Result<proto::ObjectReply> QueryObjects(const MetaReader& reader, const proto::ObjectRequest& request,
                                        const proto::Credentials& caller);

Status ApplyObjectAttributes(Context& c, InodeId inode, const proto::TransactionStep& step);
// After the put itself.
Status TagObject(Context& c, const proto::TransactionStep& step);
Status SharePart(Context& c, const WalkedPath& part, const proto::TransactionStep& step,
                 proto::TransactionReply* reply);
Status RefundParts(Context& c, InodeId directory, InodeId voucher);
bool MayPrune(Context& c, const WalkedPath& place);
Status ClaimDirectory(Context& c, InodeId directory);
// Whether a serialized TransactionCmd is a gateway's. Those move nothing to another policy.
bool IsObjectTransaction(const std::string& serialized);

}  // namespace cairn::master
