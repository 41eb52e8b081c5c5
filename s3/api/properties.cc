// Tags and ACLs, of buckets and objects alike.

#include "s3/api/metadata.h"
#include "s3/api/operations.h"

namespace cairn::s3 {
namespace {

constexpr size_t kMaxBucketTags = 50;

Status StoreTags(const Call& call, const Fields& tags) {
  Fields after;
  if (!tags.empty()) {
    CAIRN_ASSIGN_OR_RETURN(after[kTagsAttribute],
                           EncodeTags(tags, call.name().key.empty() ? kMaxBucketTags : kMaxObjectTags));
  }
  return UntilSettled([&]() -> Status {
    CAIRN_ASSIGN_OR_RETURN(const Entry entry, FindObject(call.volume(), call.name()));
    Steps steps;
    steps.Require(Steps::Step::REQUIRE_INODE, call.name().Path(), entry);
    steps.ReplaceAttributes(call.name().Path(), {{kTagsAttribute, ""}}, after);
    return call.volume().Commit(std::move(steps));
  });
}

}  // namespace

Status GetTagging(Call& call) {
  CAIRN_ASSIGN_OR_RETURN(const Entry entry, FindObject(call.volume(), call.name()));
  const Fields tags = TagsOf(entry);
  if (tags.empty() && call.name().key.empty()) return Refuse(kNoSuchTagSet, "the bucket has no tags");
  XmlWriter xml("Tagging");
  xml.Open("TagSet");
  for (const auto& [key, value] : tags) xml.Open("Tag").Add("Key", key).Add("Value", value).Close();
  return call.Answer(xml);
}

Status PutTagging(Call& call) {
  CAIRN_ASSIGN_OR_RETURN(const pugi::xml_node root, call.ReadXml("Tagging"));
  if (root.child("TagSet").empty()) return Refuse(kMalformedXML, "the request needs a TagSet");
  Fields tags;
  for (const pugi::xml_node tag : root.child("TagSet").children("Tag")) {
    if (!tags.emplace(TextOf(tag.child("Key")), TextOf(tag.child("Value"))).second)
      return Refuse(kInvalidTag, "two tags have the same key");
  }
  CAIRN_RETURN_IF_ERROR(StoreTags(call, tags));
  return call.exchange().Answer(call.name().key.empty() ? 204 : 200);
}

Status DeleteTagging(Call& call) {
  CAIRN_RETURN_IF_ERROR(StoreTags(call, {}));
  return call.exchange().Answer(204);
}

Status GetAcl(Call& call) {
  CAIRN_ASSIGN_OR_RETURN(const Entry entry, FindObject(call.volume(), call.name()));
  XmlWriter xml("AccessControlPolicy");
  AddOwner("Owner", entry.attr().uid(), &xml);
  xml.Open("AccessControlList").Open("Grant");
  AddOwner(R"(Grantee xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance" xsi:type="CanonicalUser")",
           entry.attr().uid(), &xml);
  return call.Answer(xml.Add("Permission", "FULL_CONTROL"));
}

// Accepts only what GetAcl says, which some clients write back after a copy.
Status PutAcl(Call& call) {
  CAIRN_ASSIGN_OR_RETURN(const pugi::xml_node root, call.ReadXml("AccessControlPolicy"));
  CAIRN_ASSIGN_OR_RETURN(const Entry entry, FindObject(call.volume(), call.name()));
  const pugi::xml_node grant = root.child("AccessControlList").child("Grant");
  const bool same = grant.next_sibling("Grant").empty() &&
                    TextOf(grant.child("Permission")) == "FULL_CONTROL" &&
                    TextOf(grant.child("Grantee").child("ID")) == std::to_string(entry.attr().uid());
  if (!root.empty() && !same)
    return Refuse(kNotImplemented, "ACLs are not supported: set file permissions through a mount");
  return call.exchange().Answer(200);
}

}  // namespace cairn::s3
