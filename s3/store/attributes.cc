#include "s3/store/attributes.h"

#include <algorithm>
#include <cctype>

#include "common/object_names.h"
#include "s3/wire/text.h"

namespace cairn::s3 {

bool DescribesContent(std::string_view name) {
  if (!name.starts_with(kUserMetadataPrefix)) return false;
  std::string words(name.substr(kUserMetadataPrefix.size()));
  for (const std::string_view mark :
       Split("md5 sha1 sha2 sha3 sha5 sha-1 sha-2 sha-5 crc3 crc6 xxh blake2 blake3 "
             "checksum chksum mtime modtime s3cmd-attrs mc-attrs",
             ' ')) {
    if (words.find(mark) != std::string::npos) return true;
  }
  std::ranges::replace_if(words, [](unsigned char c) { return std::isalpha(c) == 0; }, ' ');
  return std::ranges::any_of(Split(words, ' '), [](std::string_view word) {
    return Among("hash filehash contenthash digest etag crc modified lastmodified size filesize length",
                 word);
  });
}

bool MayHaveChanged(const Entry& entry) {
  if (entry.attr().type() != proto::REGULAR || !entry.content_tag().empty()) return false;
  // A mirror has no content tags, but it keeps the ctime.
  const auto uploaded = entry.attributes().find(kUploadedAttribute);
  return uploaded == entry.attributes().end() || uploaded->second != entry.attr().ctime().SerializeAsString();
}

Fields AttributesOf(const Entry& entry) {
  Fields attributes;
  for (const auto& attribute : entry.attributes()) attributes[attribute.first] = attribute.second;
  if (MayHaveChanged(entry))
    std::erase_if(attributes, [](const auto& field) { return DescribesContent(field.first); });
  return attributes;
}

Fields TagsOf(const Entry& entry) {
  const Result<Fields> tags = ParseQuery(AttributesOf(entry)[kTagsAttribute]);
  return tags.ok() ? *tags : Fields();
}

std::string SettingOf(const Entry& entry, const std::string& bucket, const std::string& name) {
  const auto found = entry.attributes().find(name);
  if (found == entry.attributes().end() || !found->second.starts_with(StoredSetting(bucket, ""))) return "";
  return found->second.substr(bucket.size() + 1);
}

bool IsMarkedReadable(const Entry& entry, const std::string& bucket, bool anonymous) {
  const std::string acl = SettingOf(entry, bucket, kAclAttribute);
  return acl == kPublicRead || (acl == kAuthenticatedRead && !anonymous);
}

}  // namespace cairn::s3
