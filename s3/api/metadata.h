// Between the headers and XML of S3 and the attributes, tags and checksums of an object.
//
// Thread-safety: pure functions.
#pragma once

#include "s3/store/objects.h"
#include "s3/wire/xml.h"

namespace cairn::s3 {

inline constexpr size_t kMaxObjectTags = 10;

// Content-Type and its like, and x-amz-meta-*. Such a header is stored under its own name.
bool IsStoredHeader(std::string_view name);
// Those headers, and the tags.
Result<Fields> AttributesInRequest(const Request& request);
Result<Conditions> ConditionsInRequest(const Request& request);

Result<std::string> EncodeTags(const Fields& tags, size_t limit);
// Of a <Tagging>.
Result<Fields> TagsIn(pugi::xml_node root);

std::string ChecksumText(const proto::ContentTag& tag);
inline const char* ChecksumType(bool composite) { return composite ? "COMPOSITE" : "FULL_OBJECT"; }
// These two add nothing if the tag has no checksum.
void AddChecksum(const proto::ContentTag& tag, Fields* headers);
void AddChecksum(const proto::ContentTag& tag, XmlWriter* xml);

void AddOwner(std::string_view element, uint32_t uid, XmlWriter* xml);

// Evaluates If-Match and the like, whose names begin with `prefix`. False: not modified.
Result<bool> CheckReadConditions(const Request& request, const std::string& prefix, const Entry& entry);

// Whether only the content can tell if the stored Content-Encoding still holds.
bool HasDoubtfulEncoding(const Entry& entry);
// The reader's entry, without a Content-Encoding that its content does not have.
Result<Entry> WithCheckedEncoding(const ObjectReader& reader, TransferBuffer& buffer);

}  // namespace cairn::s3
