// Tags, of buckets and objects alike.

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

Status CheckMayTag(const Call& call, const Fields& attributes) {
  if (ValueOf(attributes, kTagsAttribute).empty()) return Status::Ok();
  return call.requester().CheckNotDenied({"PutObjectTagging"}, call.name());
}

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
  CAIRN_ASSIGN_OR_RETURN(const Fields tags, TagsIn(root));
  CAIRN_RETURN_IF_ERROR(StoreTags(call, tags));
  return call.exchange().Answer(call.name().key.empty() ? 204 : 200);
}

Status DeleteTagging(Call& call) {
  CAIRN_RETURN_IF_ERROR(StoreTags(call, {}));
  return call.exchange().Answer(204);
}

}  // namespace cairn::s3
