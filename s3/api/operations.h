// The operations of S3, under their names there. Each answers the call, or returns the error to answer with.
//
// Thread-safety: as the call.
#pragma once

#include "s3/api/call.h"

namespace cairn::s3 {

// buckets.cc
Status ListBuckets(Call& call);
Status CreateBucket(Call& call);
Status HeadBucket(Call& call);
Status DeleteBucket(Call& call);
Status GetBucketLocation(Call& call);
Status GetBucketVersioning(Call& call);
// Against the header of that name, if it is there.
Status CheckBucketOwner(const Call& call, const std::string& bucket, std::string_view header);

// listings.cc
Status ListObjects(Call& call);
Status ListObjectsV2(Call& call);
Status ListObjectVersions(Call& call);
Status ListMultipartUploads(Call& call);

// reads.cc
Status GetObject(Call& call);
Status GetObjectAttributes(Call& call);

// writes.cc
Result<Target> TargetOf(const Call& call);
Status PutObject(Call& call);
Status CopyObject(Call& call);
// Opens x-amz-copy-source, under its conditions.
Result<std::unique_ptr<ObjectReader>> OpenCopySource(const Call& call);
// Copies through the gateway, to compute the digests, and finishes `content`.
Status CopyWithDigests(const ObjectReader& source, ByteRange range, ChecksumKind kind, Call& call,
                       StagedObject* content);

// deletes.cc
Status DeleteObject(Call& call);
Status DeleteObjects(Call& call);

// properties.cc
Status GetTagging(Call& call);
Status PutTagging(Call& call);
Status DeleteTagging(Call& call);
// For a new object: AccessDenied if it has tags, and the policy denies setting them.
Status CheckMayTag(const Call& call, const Fields& attributes);

// acls.cc
Status GetAcl(Call& call);
Status PutAcl(Call& call);
// For something new: adds the mark that x-amz-acl asks for.
Status AddCannedAcl(const Call& call, Fields* attributes);

// settings.cc
Status GetBucketSetting(Call& call);
Status PutBucketSetting(Call& call);
Status DeleteBucketSetting(Call& call);
// x-amz-expiration, if a lifecycle rule applies.
void AddExpiration(const Call& call, const AgingObject& object, Fields* headers);

// forms.cc
Status PostObject(Call& call);

// multipart.cc
Status CreateMultipartUpload(Call& call);
Status UploadPart(Call& call);
Status UploadPartCopy(Call& call);
Status ListParts(Call& call);
Status CompleteMultipartUpload(Call& call);
Status AbortMultipartUpload(Call& call);

}  // namespace cairn::s3
