// ACLs, as a view of file permissions and of the mark that makes something public.
#include <fmt/format.h>
#include <linux/posix_acl.h>
#include <sys/stat.h>

#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <utility>

#include "common/object_names.h"
#include "s3/api/metadata.h"
#include "s3/api/operations.h"
#include "s3/wire/text.h"

namespace cairn::s3 {
namespace {

constexpr char kAllUsers[] = "http://acs.amazonaws.com/groups/global/AllUsers";
constexpr char kAllKeys[] = "http://acs.amazonaws.com/groups/global/AuthenticatedUsers";

// Besides the owner: S_IROTH and S_IWOTH, by a uid, "gid:N" or one of these URIs.
using Grants = std::map<std::string, uint32_t>;

std::string GroupId(uint32_t gid) { return "gid:" + std::to_string(gid); }

Result<Grants> GrantsOfGroupClass(const Volume& volume, const proto::Attr& attr) {
  const uint32_t mask = attr.mode() >> 3;
  if (!attr.has_acl()) return Grants{{GroupId(attr.gid()), mask}};
  CAIRN_ASSIGN_OR_RETURN(const Permissions file, PermissionsOf(volume, attr));
  Grants grants;
  for (const AclEntry& each : EntriesOfAcl(file.acl)) {
    const uint32_t id = each.tag == ACL_GROUP_OBJ ? attr.gid() : each.id;
    if ((each.tag & (ACL_USER | ACL_GROUP_OBJ | ACL_GROUP)) != 0)
      grants[each.tag == ACL_USER ? std::to_string(id) : GroupId(id)] |= each.rights & mask;
  }
  return grants;
}

// By its own permissions and its bucket's. A closed directory between them can keep more people out.
Result<Grants> GrantsOf(const Call& call, const Entry& entry) {
  CAIRN_ASSIGN_OR_RETURN(Grants grants, GrantsOfGroupClass(call.volume(), entry.attr()));
  CAIRN_ASSIGN_OR_RETURN(const Place bucket, call.volume().Find(call.name().bucket));
  const proto::Attr gate = bucket.entry.value_or(entry).attr();
  CAIRN_ASSIGN_OR_RETURN(Grants entering, GrantsOfGroupClass(call.volume(), gate));
  entering[kAllKeys] = gate.mode();
  entering[std::to_string(gate.uid())] = S_IXOTH;
  if ((gate.mode() & (S_IXGRP | S_IXOTH)) == 0 && gate.uid() == entry.attr().uid()) grants.clear();
  for (const auto& [who, rights] : entering) {
    if ((rights & S_IXOTH) != 0) grants.emplace(who, entry.attr().mode());
  }
  grants.erase(std::to_string(entry.attr().uid()));
  if (call.requester().CheckPublicVolume().ok() &&
      (call.name().key.empty() || (entry.attr().mode() & S_IROTH) != 0) &&
      IsMarkedReadable(entry, call.name().bucket, /*anonymous=*/false))
    grants[IsMarkedReadable(entry, call.name().bucket, /*anonymous=*/true) ? kAllUsers : kAllKeys] |= S_IROTH;
  const uint32_t of_all = grants[kAllUsers];
  const uint32_t of_keys = grants[kAllKeys] | of_all;
  for (auto& [who, rights] : grants) {
    if (who != kAllUsers) rights &= (S_IROTH | S_IWOTH) & ~(who == kAllKeys ? of_all : of_keys);
  }
  std::erase_if(grants, [](const auto& grant) { return grant.second == 0; });
  return grants;
}

void AddGrant(const std::string& who, std::string_view permission, XmlWriter* xml) {
  const bool group = who == kAllUsers || who == kAllKeys;
  xml->Open("Grant").Open(
      fmt::format(R"(Grantee xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance" xsi:type="{}")",
                  group ? "Group" : "CanonicalUser"));
  xml->Add(group ? "URI" : "ID", who);
  if (!group) xml->Add("DisplayName", who);
  xml->Close().Add("Permission", permission).Close();
}

Status UnsupportedGrant() {
  return Refuse(kNotImplemented,
                "an ACL can only be private, or let the file's group or everybody read: set other "
                "permissions through a mount");
}

Result<Grants> WantedGrants(const Request& request, pugi::xml_node root, uint32_t owner) {
  const std::string_view canned = request.Header("x-amz-acl");
  if (canned == kPublicRead || canned == kAuthenticatedRead)
    return Grants{{canned == kPublicRead ? kAllUsers : kAllKeys, S_IROTH}};
  if (!root.empty() && root.child("AccessControlList").child("Grant").empty()) return UnsupportedGrant();
  Grants grants;
  for (const pugi::xml_node grant : root.child("AccessControlList").children("Grant")) {
    const std::string who =
        TextOf(grant.child("Grantee").child("ID")) + TextOf(grant.child("Grantee").child("URI"));
    const std::string permission = TextOf(grant.child("Permission"));
    if (who == std::to_string(owner) && permission == "FULL_CONTROL") continue;
    if (!Among("READ WRITE", permission)) return UnsupportedGrant();
    grants[who] |= permission == "READ" ? S_IROTH : S_IWOTH;
  }
  return grants;
}

// An empty `mark` removes it.
Status StoreAcl(const Call& call, const Entry& entry, std::string_view mark, uint32_t mode) {
  const Volume& volume = call.volume();
  if (mark != SettingOf(entry, call.name().bucket, kAclAttribute)) {
    Steps steps;
    steps.Require(Steps::Step::REQUIRE_INODE, call.name().Path(), entry);
    steps.ReplaceAttributes(
        call.name().Path(), {{kAclAttribute, ""}},
        mark.empty() ? Fields() : Fields{{kAclAttribute, StoredSetting(call.name().bucket, mark)}});
    CAIRN_RETURN_IF_ERROR(volume.Commit(std::move(steps)));
    call.requester().SettingsChanged(call.name().bucket);
  }
  if (mode == entry.attr().mode()) return Status::Ok();
  CAIRN_RETURN_IF_ERROR(
      volume.client().SetAttr(volume.caller(), InodeId(entry.attr().inode()), {.mode = mode}).status());
  return volume.client().FsyncInode(InodeId(entry.attr().inode()));
}

Status PutAclOnce(const Call& call, pugi::xml_node root) {
  CAIRN_ASSIGN_OR_RETURN(const Entry entry, FindObject(call.volume(), call.name()));
  const std::string_view canned = call.request().Header("x-amz-acl");
  if (root.empty() && canned.empty()) return Status::Ok();
  if (root.empty() && canned == "bucket-owner-full-control")
    return StoreAcl(call, entry, "", entry.attr().mode());
  CAIRN_ASSIGN_OR_RETURN(Grants wanted, WantedGrants(call.request(), root, entry.attr().uid()));
  CAIRN_ASSIGN_OR_RETURN(Grants present, GrantsOf(call, entry));
  if (!root.empty() && wanted == present) return Status::Ok();  // some clients write it back after a copy
  // GetAcl also says this of mode 644 in an open bucket, and s3cmd would carry it into a closed one.
  if (canned != kAuthenticatedRead && wanted.contains(kAllKeys) && !wanted.contains(kAllUsers)) {
    if (present.contains(kAllUsers)) return StoreAcl(call, entry, "", entry.attr().mode());
    return Refuse(kNotImplemented, "only the canned ACL authenticated-read can let all keys read");
  }
  const std::string group = GroupId(entry.attr().gid());
  for (const auto& [who, rights] : wanted) {
    const bool to_all = (who == kAllUsers || who == kAllKeys) && rights == S_IROTH;
    if (!to_all && (who != group || entry.attr().has_acl() || (rights & ~present[who] & S_IWOTH) != 0))
      return UnsupportedGrant();
  }
  const uint32_t mode = entry.attr().mode();
  const uint32_t reading = IsDirectory(entry) ? S_IROTH | S_IXOTH : S_IROTH;
  if (!wanted.contains(kAllUsers) && !wanted.contains(kAllKeys))
    return StoreAcl(call, entry, "",
                    (mode & ~077U) | (wanted[group] | ((wanted[group] & S_IROTH) != 0 ? reading : 0)) << 3);
  CAIRN_RETURN_IF_ERROR(call.requester().CheckPublicVolume());
  // The mode of a directory would open its other objects too.
  return StoreAcl(call, entry, wanted.contains(kAllUsers) ? kPublicRead : kAuthenticatedRead,
                  IsDirectory(entry) ? mode : mode | S_IROTH | (entry.attr().has_acl() ? 0 : S_IRGRP));
}

}  // namespace

Status AddCannedAcl(const Call& call, Fields* attributes) {
  const std::string_view canned = call.request().Header("x-amz-acl");
  if (canned != kPublicRead && canned != kAuthenticatedRead) return Status::Ok();
  CAIRN_RETURN_IF_ERROR(call.requester().CheckPublicVolume());
  const bool of_bucket = call.name().key.empty();
  if (!of_bucket && (call.volume().caller().umask & S_IROTH) != 0)
    return Refuse(kNotImplemented, "this gateway's umask keeps everybody from reading new objects");
  CAIRN_RETURN_IF_ERROR(
      call.requester().CheckNotDenied({of_bucket ? "PutBucketAcl" : "PutObjectAcl"}, call.name()));
  (*attributes)[kAclAttribute] = StoredSetting(call.name().bucket, canned);
  return Status::Ok();
}

Status GetAcl(Call& call) {
  CAIRN_ASSIGN_OR_RETURN(const Entry entry, FindObject(call.volume(), call.name()));
  CAIRN_ASSIGN_OR_RETURN(Grants grants, GrantsOf(call, entry));
  XmlWriter xml("AccessControlPolicy");
  AddOwner("Owner", entry.attr().uid(), &xml);
  xml.Open("AccessControlList");
  const auto add = [&](const std::string& who, uint32_t rights) {
    if ((rights & S_IROTH) != 0) AddGrant(who, "READ", &xml);
    if ((rights & S_IWOTH) != 0) AddGrant(who, "WRITE", &xml);
  };
  // A canned ACL comes first, as in Ceph. Without one, programs find the owner there.
  if (IsMarkedReadable(entry, call.name().bucket, /*anonymous=*/false)) {
    for (const char* who : {kAllUsers, kAllKeys}) add(who, std::exchange(grants[who], 0));
  }
  AddGrant(std::to_string(entry.attr().uid()), "FULL_CONTROL", &xml);
  for (const auto& [who, rights] : grants) add(who, rights);
  return call.Answer(xml);
}

Status PutAcl(Call& call) {
  CAIRN_ASSIGN_OR_RETURN(const pugi::xml_node root, call.ReadXml("AccessControlPolicy"));
  CAIRN_RETURN_IF_ERROR(UntilSettled([&] { return PutAclOnce(call, root); }));
  return call.exchange().Answer(200);
}

}  // namespace cairn::s3
