// Listings of objects and of multipart uploads.

#include "common/object_names.h"
#include "s3/api/metadata.h"
#include "s3/api/operations.h"
#include "s3/store/uploads.h"
#include "s3/wire/text.h"

namespace cairn::s3 {
namespace {

// What the four listings have in common.
class Listing {
 public:
  Listing(Call& call, std::string_view root)
      : xml(root),
        call_(call),
        prefix_(call.request().Parameter("prefix")),
        delimiter_(call.request().Parameter("delimiter")) {}

  Status Begin(const std::string& size_parameter, std::string_view size_element) {
    CAIRN_ASSIGN_OR_RETURN(page_size, PageSizeIn(call_.request().query, size_parameter));
    const std::string_view encoding = call_.request().Parameter("encoding-type");
    encoded_ = encoding == "url";
    if (!encoded_ && !encoding.empty()) return Refuse(kInvalidArgument, "encoding-type can only be url");
    if (std::max(prefix_.size(), delimiter_.size()) > kMaxObjectKeyBytes)
      return Refuse(kKeyTooLongError, "a prefix or delimiter has at most 1024 bytes");
    if (encoded_) xml.Add("EncodingType", encoding);
    AddKey("Prefix", prefix_);
    if (!delimiter_.empty()) AddKey("Delimiter", delimiter_);
    xml.Add(size_element, page_size);
    return Status::Ok();
  }

  void AddKey(std::string_view element, std::string_view key) {
    xml.Add(element, encoded_ ? UriEncode(key, "/") : std::string(key));
  }

  void AddCommonPrefix(std::string_view prefix) {
    xml.Open("CommonPrefixes");
    AddKey("Prefix", prefix);
    xml.Close();
  }

  // Returns the last key if more follow.
  Result<std::string> AddObjects(std::string_view element, std::string_view after) {
    const std::string& bucket = call_.name().bucket;
    CAIRN_RETURN_IF_ERROR(Begin("max-keys", "MaxKeys"));
    if (!MayBeBucket(bucket)) return NoSuchBucket(bucket);
    proto::ListObjects op;
    op.set_prefix(prefix_);
    op.set_delimiter(delimiter_);
    if (!after.empty()) op.set_from(std::string(after.substr(0, kMaxObjectKeyBytes)) + '\0');
    op.set_max_entries(static_cast<uint32_t>(page_size) + 1);
    auto entries = call_.volume().List(bucket, op);
    if (!entries.ok())
      return entries.code() == StatusCode::kNotFound ? NoSuchBucket(bucket) : entries.status();
    const bool truncated = page_size != 0 && entries->size() > page_size;
    entries->resize(std::min(entries->size(), page_size));
    xml.Add("Name", bucket).AddFlag("IsTruncated", truncated);
    const bool version2 = call_.request().query.contains("list-type");
    if (version2) xml.Add("KeyCount", entries->size());
    const bool owners = !version2 || call_.request().Parameter("fetch-owner") == "true";
    for (const Entry& entry : *entries) {
      if (!entry.has_attr()) continue;
      xml.Open(element);
      AddKey("Key", entry.name());
      if (element == "Version") xml.Add("VersionId", "null").AddFlag("IsLatest", true);
      xml.Add("LastModified", IsoDate(entry.attr().mtime().seconds())).Add("ETag", EtagOf(TagOf(entry)));
      if (owners) AddOwner("Owner", entry.attr().uid(), &xml);
      xml.Add("Size", SizeOf(entry)).Add("StorageClass", "STANDARD").Close();
    }
    for (const Entry& entry : *entries) {
      if (!entry.has_attr()) AddCommonPrefix(entry.name());
    }
    return truncated ? entries->back().name() : "";
  }

  // The key and id under which an upload is listed; without an id it is a common prefix.
  std::optional<std::pair<std::string, std::string>> PlaceOf(const Upload& upload) const {
    const std::string& key = upload.record.key();
    if (!key.starts_with(prefix_)) return std::nullopt;
    const size_t at = delimiter_.empty() ? std::string::npos : key.find(delimiter_, prefix_.size());
    return at == std::string::npos ? std::pair(key, upload.id)
                                   : std::pair(key.substr(0, at + delimiter_.size()), std::string());
  }

  XmlWriter xml;
  size_t page_size = 0;

 private:
  Call& call_;
  const std::string prefix_;
  const std::string delimiter_;
  bool encoded_ = false;
};

}  // namespace

Status ListObjects(Call& call) {
  Listing listing(call, "ListBucketResult");
  const std::string_view marker = call.request().Parameter("marker");
  CAIRN_ASSIGN_OR_RETURN(const std::string next, listing.AddObjects("Contents", marker));
  listing.AddKey("Marker", marker);
  if (!next.empty()) listing.AddKey("NextMarker", next);
  return call.Answer(listing.xml);
}

Status ListObjectsV2(Call& call) {
  const Request& request = call.request();
  const auto token = FromBase64(request.Parameter("continuation-token"));
  if (!token) return Refuse(kInvalidArgument, "the continuation token does not come from a listing");
  if (request.Parameter("list-type") != "2") return Refuse(kInvalidArgument, "list-type can only be 2");
  Listing listing(call, "ListBucketResult");
  CAIRN_ASSIGN_OR_RETURN(
      const std::string next,
      listing.AddObjects("Contents", token->empty() ? request.Parameter("start-after") : *token));
  if (request.query.contains("start-after")) listing.AddKey("StartAfter", request.Parameter("start-after"));
  if (request.query.contains("continuation-token")) listing.xml.Add("ContinuationToken", Base64(*token));
  if (!next.empty()) listing.xml.Add("NextContinuationToken", Base64(next));
  return call.Answer(listing.xml);
}

Status ListObjectVersions(Call& call) {
  Listing listing(call, "ListVersionsResult");
  const std::string_view marker = call.request().Parameter("key-marker");
  CAIRN_ASSIGN_OR_RETURN(const std::string next, listing.AddObjects("Version", marker));
  listing.AddKey("KeyMarker", marker);
  listing.xml.Add("VersionIdMarker", call.request().Parameter("version-id-marker"));
  if (!next.empty()) {
    listing.AddKey("NextKeyMarker", next);
    listing.xml.Add("NextVersionIdMarker", "null");
  }
  return call.Answer(listing.xml);
}

Status ListMultipartUploads(Call& call) {
  Listing listing(call, "ListMultipartUploadsResult");
  XmlWriter& xml = listing.xml;
  CAIRN_RETURN_IF_ERROR(listing.Begin("max-uploads", "MaxUploads"));
  CAIRN_RETURN_IF_ERROR(FindObject(call.volume(), call.name()).status());
  const std::pair<std::string, std::string> marker(call.request().Parameter("key-marker"),
                                                   call.request().Parameter("upload-id-marker"));
  std::map<std::pair<std::string, std::string>, proto::Attr> page;
  bool truncated = false;
  CAIRN_RETURN_IF_ERROR(Uploads(call.volume(), call.name().bucket).ForEachOpen([&](const Upload& upload) {
    const auto place = listing.PlaceOf(upload);
    if (!place || *place <= marker || (marker.second.empty() && place->first == marker.first)) return;
    page[*place] = upload.directory.attr();
    if (page.size() <= listing.page_size) return;
    page.erase(std::prev(page.end()));
    truncated = !page.empty();
  }));
  listing.AddKey("KeyMarker", marker.first);
  xml.Add("UploadIdMarker", marker.second)
      .Add("Bucket", call.name().bucket)
      .AddFlag("IsTruncated", truncated);
  if (truncated) {
    listing.AddKey("NextKeyMarker", page.rbegin()->first.first);
    xml.Add("NextUploadIdMarker", page.rbegin()->first.second);
  }
  for (const auto& [place, attr] : page) {
    if (place.second.empty()) {
      listing.AddCommonPrefix(place.first);
      continue;
    }
    xml.Open("Upload");
    listing.AddKey("Key", place.first);
    for (const char* role : {"Initiator", "Owner"}) AddOwner(role, attr.uid(), &xml);
    xml.Add("UploadId", place.second)
        .Add("StorageClass", "STANDARD")
        .Add("Initiated", IsoDate(attr.btime().seconds()))
        .Close();
  }
  return call.Answer(xml);
}

}  // namespace cairn::s3
