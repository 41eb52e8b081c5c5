#include "s3/store/volume.h"

#include <fmt/format.h>

#include "client/objects/objects.h"
#include "common/capabilities.h"
#include "common/transaction_limits.h"
#include "s3/wire/digests.h"
#include "s3/wire/errors.h"
#include "s3/wire/text.h"

namespace cairn::s3 {

proto::ContentTag TagOf(const Entry& entry) {
  proto::ContentTag tag;
  if (tag.ParseFromString(entry.content_tag()) && !tag.md5().empty()) return tag;
  tag.Clear();
  const proto::Attr& attr = entry.attr();
  // A restore of the metadata can repeat a generation, but not with the same ctime.
  const std::string version = fmt::format("{} {} {} {} {}", attr.inode(), attr.generation(), attr.size(),
                                          attr.ctime().seconds(), attr.ctime().nanos());
  tag.set_md5(DigestOf(proto::CHECKSUM_MD5, SizeOf(entry) == 0 ? "" : version));
  tag.set_parts(SizeOf(entry) == 0 ? 0 : 1);  // clients do not take an ETag with a dash for an MD5
  return tag;
}

std::string EtagOf(const proto::ContentTag& tag) {
  return "\"" + Hex(tag.md5()) + (tag.parts() == 0 ? "" : "-" + std::to_string(tag.parts())) + "\"";
}

Steps::Step& Steps::Add(Step::Kind kind, const std::string& path, const Fields& attributes) {
  Step& step = *commit_.add_steps();
  step.set_kind(kind);
  step.set_path(path);
  step.set_mode(kind == Step::PUT ? 0666 : 0777);
  for (const auto& [name, value] : attributes) {
    proto::ObjectAttribute* attribute = step.add_attributes();
    attribute->set_name(name);
    attribute->set_value(value);
  }
  return step;
}

bool Steps::HasRoomFor(const std::string& path) const {
  constexpr size_t kFew = 4;
  constexpr size_t kMaxNames = 12'000;  // the master walks 16,384
  size_t names = kFew * std::ranges::count(path, '/');
  for (const Step& step : commit_.steps()) names += std::ranges::count(step.path(), '/') + 2;
  return commit_.steps_size() + kFew <= kMaxTransactionSteps && names <= kMaxNames;
}

void Steps::Require(Step::Kind kind, const std::string& path, const Entry& entry) {
  Step& step = Add(kind, path);
  step.set_inode(entry.attr().inode());
  step.set_generation(entry.attr().generation());
}

void Steps::ReplaceAttributes(const std::string& path, const Fields& before, const Fields& after) {
  Step& step = Add(Step::SET_ATTRIBUTES, path, after);
  for (const auto& [name, value] : before) {
    if (!after.contains(name)) step.add_attributes()->set_name(name);
  }
}

Result<proto::ObjectReply> Volume::Query(const std::string& path, proto::ObjectRequest& request) const {
  request.set_root(root_.value());
  if (view_) request.set_public_bucket(view_->bucket.value());
  request.set_path(path_ + "/" + path);
  proto::ObjectReply reply;
  CAIRN_RETURN_IF_ERROR(client_->objects()->Query(caller_, request, &reply));
  return reply;
}

Result<Place> Volume::Find(const std::string& path, bool with_rules) const {
  proto::ObjectRequest request;
  request.mutable_stat()->set_with_rules(with_rules);
  CAIRN_ASSIGN_OR_RETURN(proto::ObjectReply reply, Query(path, request));
  Place place{
      .directory = InodeId(reply.directory()), .depth = reply.directory_depth(), .blocked = reply.blocked()};
  if (!path_.empty() && place.depth > 0) --place.depth;
  if (!reply.entries().empty()) place.entry = std::move(*reply.mutable_entries(0));
  place.ruled = reply.ruled_depth() > (path_.empty() ? 1U : 2U);
  if (!view_) return place;
  const bool shown =
      place.entry ? !view_->needs_mark ||
                        IsMarkedReadable(*place.entry, path.substr(0, path.find('/')), view_->anonymous)
                  : view_->may_list;
  if (shown) return place;
  return Refuse(kAccessDenied, "it is not public");
}

Result<Entry> Volume::Refresh(const Entry& entry) const {
  proto::ObjectRequest request;
  request.mutable_stat()->set_inode(entry.attr().inode());
  CAIRN_ASSIGN_OR_RETURN(const proto::ObjectReply reply, Query("", request));
  if (reply.entries().empty()) return Status(StatusCode::kStaleHandle, "the object is gone");
  return reply.entries(0);
}

Result<proto::ObjectReply> Volume::ListPage(const std::string& bucket, const proto::ListObjects& op) const {
  proto::ObjectRequest request;
  *request.mutable_list() = op;
  return Query(bucket, request);
}

Result<std::vector<Entry>> Volume::List(const std::string& bucket, const proto::ListObjects& op) const {
  proto::ObjectRequest request;
  *request.mutable_list() = op;
  std::vector<Entry> entries;
  do {
    request.mutable_list()->set_max_entries(op.max_entries() - static_cast<uint32_t>(entries.size()));
    CAIRN_ASSIGN_OR_RETURN(proto::ObjectReply page, Query(bucket, request));
    for (Entry& entry : *page.mutable_entries()) entries.push_back(std::move(entry));
    request.mutable_list()->set_from(page.next());
  } while (!request.list().from().empty() && entries.size() < op.max_entries());
  return entries;
}

Status Volume::ForEachChild(const std::string& path, const proto::ListChildren& op,
                            const std::function<bool(const Entry&)>& visit) const {
  proto::ObjectRequest request;
  *request.mutable_children() = op;
  do {
    CAIRN_ASSIGN_OR_RETURN(const proto::ObjectReply page, Query(path, request));
    if (!std::all_of(page.entries().begin(), page.entries().end(), visit)) break;
    request.mutable_children()->set_from(page.next());
  } while (!request.children().from().empty());
  return Status::Ok();
}

Status Volume::ForEachPartsDirectory(const std::function<bool(const Entry&)>& visit) const {
  if (feature_level_ < kPowerCutFeatureLevel) return Status::Ok();
  proto::ObjectRequest request;
  request.set_parts_directories("");
  do {
    CAIRN_ASSIGN_OR_RETURN(proto::ObjectReply page, Query("", request));
    for (Entry& entry : *page.mutable_entries()) {
      entry.mutable_name()->erase(0, path_.size() + 1);
      if (!visit(entry)) return Status::Ok();
    }
    request.set_parts_directories(page.next());
  } while (!request.parts_directories().empty());
  return Status::Ok();
}

int64_t Volume::NowUnixSeconds() const { return client_->objects()->NowUnixSeconds(); }

Status Volume::Commit(Steps steps) const {
  CAIRN_CHECK(!view_, "a public reader came to change something");
  steps.commit_.set_root(root_.value());
  for (Steps::Step& step : *steps.commit_.mutable_steps()) {
    step.set_path(path_ + "/" + step.path());
    if (step.kind() == Steps::Step::RENAME) step.set_argument(path_ + "/" + step.argument());
  }
  return client_->objects()->Commit(caller_, steps.commit_);
}

Volume Volume::AsOwnerOf(const Entry& entry) const {
  client::Caller owner{.uid = entry.attr().uid(),
                       .gid = entry.attr().gid(),
                       .groups = caller_.groups,
                       .capabilities = kCapDacOverride};
  owner.groups.push_back(caller_.gid);
  return As(owner);
}

Volume Volume::Through(const PublicView& view) const {
  Volume seen = *this;
  seen.view_ = view;
  return seen;
}

}  // namespace cairn::s3
