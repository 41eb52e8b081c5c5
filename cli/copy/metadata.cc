#include "cli/copy/metadata.h"

#include <linux/posix_acl.h>
#include <sys/stat.h>
#include <unistd.h>

namespace cairn::cli {
namespace {

constexpr const char* kAccessAclName = "system.posix_acl_access";

bool IsAclName(const std::string& name) { return name.starts_with("system.posix_acl_"); }

bool RunsAsRoot() { return geteuid() == 0; }

// The offset of the rights of the entry with this tag, by linux/posix_acl_xattr.h; 0: there is none.
size_t AclRightsAt(const std::string& acl, char tag) {
  for (size_t at = 4; at + 8 <= acl.size(); at += 8) {
    if (acl[at] == tag) return at + 2;
  }
  return 0;
}

// As chmod(2) would.
void PutModeIntoAcl(uint32_t mode, std::string& acl) {
  const char group = AclRightsAt(acl, ACL_MASK) != 0 ? ACL_MASK : ACL_GROUP_OBJ;
  for (const char tag : {char{ACL_OTHER}, group, char{ACL_USER_OBJ}}) {
    if (const size_t at = AclRightsAt(acl, tag); at != 0) acl[at] = static_cast<char>(mode & 7);
    mode >>= 3;
  }
}

// The others vouch for the old content, or are offsets into it.
bool OutlivesWrite(const std::string& name) {
  return name != client::kCapability && name != "security.ima" && name != "security.evm" &&
         !name.starts_with("user.cairn.queue.");
}

bool RsyncCopies(const std::string& name) {
  return IsAclName(name) || (RunsAsRoot() ? !name.starts_with("system.") : name.starts_with("user."));
}

XattrFilter CopiedByRsync(Preserve what) {
  if (what.acls) return RsyncCopies;
  return [](const std::string& name) { return !IsAclName(name) && RsyncCopies(name); };
}

client::SetAttributes OwnersToSet(const client::Attributes& wanted, const client::Attributes& present) {
  client::SetAttributes change;
  if (wanted.uid != present.uid && wanted.uid != kKeptId) change.uid = wanted.uid;
  if (wanted.gid != present.gid && wanted.gid != kKeptId) change.gid = wanted.gid;
  return change;
}

struct Metadata {
  client::Attributes attr;
  XattrMap xattrs = {};
};

Result<Metadata> ReadMetadata(Tree& tree, const std::string& path, const client::Attributes& attr,
                              XattrFilter names) {
  CAIRN_ASSIGN_OR_RETURN(XattrMap xattrs, tree.Xattrs(path, attr.type != client::FileType::kSymlink, names));
  if (xattrs.contains(kAccessAclName)) PutModeIntoAcl(attr.mode, xattrs[kAccessAclName]);
  return Metadata{attr, std::move(xattrs)};
}

Result<Metadata> WantedByRsync(Tree& from, const CopyTask& task, const client::Attributes& present,
                               Preserve what) {
  client::Attributes attr = task.info.attr;
  attr.atime = present.atime;
  if (attr.uid == kKeptId || !RunsAsRoot()) attr.uid = present.uid;
  if (attr.gid == kKeptId) attr.gid = present.gid;
  if (attr.gid != present.gid && !RunsAsRoot() && attr.gid != getegid() && group_member(attr.gid) == 0)
    attr.gid = present.gid;
  return ReadMetadata(from, task.source, attr, CopiedByRsync(what));
}

// A new owner clears capabilities and set-id bits, the mode may forbid setting attributes, and an ACL changes
// the mode: hence the order. Wherever an error ends it, the copy is no more open than it was or is to be.
class MetadataWriter {
 public:
  struct Rules {
    Preserve what;
    bool lenient = false;  // as cp(1): what is not allowed or not possible is left out
    XattrFilter removes;   // the attributes of the copy that go if they are not wanted
  };

  MetadataWriter(Tree& tree, const std::string& path, Metadata wanted, const client::Attributes& present,
                 Rules rules)
      : tree_(tree), path_(path), wanted_(std::move(wanted)), present_(present), rules_(rules) {
    if (wanted_.attr.type == client::FileType::kSymlink) rules_.what.mode = false;
  }

  Status Write() {
    const client::Attributes& attr = wanted_.attr;
    if (rules_.what.times && (attr.mtime != present_.mtime || attr.atime != present_.atime))
      CAIRN_RETURN_IF_ERROR(tree_.SetAttributes(path_, {.atime = attr.atime, .mtime = attr.mtime}));
    if (rules_.what.owner) CAIRN_RETURN_IF_ERROR(WriteOwners());
    if (rules_.what.mode || rules_.what.xattrs) CAIRN_RETURN_IF_ERROR(WriteXattrs());
    if (!rules_.what.mode) return Status::Ok();
    // With cp(1), a copy into a set-group-id directory stays shared unless its source brings such bits.
    const uint32_t mode = attr.mode | (rules_.lenient && (attr.mode & 07000) == 0 ? DirectoryBits() : 0);
    return changed_ || mode != present_.mode ? SetMode(tree_, path_, mode) : Status::Ok();
  }

 private:
  uint32_t DirectoryBits() const {
    return present_.type == client::FileType::kDirectory ? present_.mode & 07000 : 0;
  }
  bool Tolerates(const Status& status) const { return status.ok() || (rules_.lenient && IsRefusal(status)); }

  // A new group, or one that loses its ACL entry, must not get the old group bits, even for a moment.
  Status Narrow(uint32_t kept, uint32_t added = 0) {
    changed_ = true;
    const uint32_t mode = (present_.mode & (07700 | kept)) | added;
    if (!rules_.what.mode || mode == present_.mode) return Status::Ok();
    return SetMode(tree_, path_, present_.mode = mode);
  }

  Status WriteOwners() {
    const client::SetAttributes owners = OwnersToSet(wanted_.attr, present_);
    if (!owners.uid && !owners.gid) return Status::Ok();
    const uint32_t before = present_.mode;
    CAIRN_RETURN_IF_ERROR(Narrow(0));
    present_.mode = (present_.mode & 0777) | DirectoryBits();
    Status status = tree_.SetAttributes(path_, owners);
    if (IsRefusal(status) && !rules_.lenient && rules_.what.mode) (void)SetMode(tree_, path_, before);
    if (status.ok() || !Tolerates(status)) return status;
    wanted_.attr.mode &= 0777;
    if (owners.uid && owners.gid && wanted_.attr.type != client::FileType::kSymlink)
      status = tree_.SetAttributes(path_, {.gid = owners.gid});
    return Tolerates(status) ? Status::Ok() : status;
  }

  Status WriteXattrs() {
    CAIRN_ASSIGN_OR_RETURN(const XattrMap present, tree_.Xattrs(path_, false, rules_.removes));
    if (present == wanted_.xattrs) return Status::Ok();
    CAIRN_RETURN_IF_ERROR(Narrow(wanted_.attr.mode, RunsAsRoot() ? 0 : S_IWUSR));
    const auto covered = [&](const std::string& name) {
      return (rules_.what.mode && rules_.what.acls) || !IsAclName(name);
    };
    for (const auto& [name, value] : present) {
      // Also an inherited ACL: the final mode would put its entries into effect.
      if (covered(name) && !wanted_.xattrs.contains(name))
        CAIRN_RETURN_IF_ERROR(tree_.RemoveXattr(path_, name));
    }
    // Backwards, so that `user.` is set before an ACL can forbid that.
    for (auto it = wanted_.xattrs.rbegin(); it != wanted_.xattrs.rend(); ++it) {
      const auto& [name, value] = *it;
      Status status = covered(name) ? tree_.SetXattr(path_, name, value) : Status::Ok();
      const bool optional = rules_.lenient && !name.starts_with("user.") && !IsAclName(name);
      if (!Tolerates(status) && !(optional && status.code() == StatusCode::kNoSpace)) return status;
      // Without its ACL, the mask would become the group's rights.
      if (!status.ok() && name == kAccessAclName)
        wanted_.attr.mode &= 07707U | static_cast<uint8_t>(value[AclRightsAt(value, ACL_GROUP_OBJ)]) << 3;
    }
    return Status::Ok();
  }

  Tree& tree_;
  const std::string& path_;
  Metadata wanted_;
  client::Attributes present_;
  Rules rules_;
  bool changed_ = false;  // perhaps the mode too
};

}  // namespace

Status SetMode(Tree& tree, const std::string& path, uint32_t mode) {
  return tree.SetAttributes(path, {.mode = mode});
}

Status PreserveMetadata(Tree& from, const std::string& source, const client::Attributes& attr, Tree& to,
                        const std::string& copy, Preserve what) {
  if (!what.any_metadata()) return Status::Ok();
  Result<Metadata> wanted = Metadata{attr};
  if (what.xattrs) wanted = ReadMetadata(from, source, attr, [](const std::string&) { return true; });
  // A directory that may not be read still gets the rest.
  const bool closed = wanted.code() == StatusCode::kAccessDenied && attr.type == client::FileType::kDirectory;
  Status unread = wanted.status();
  if (what.xattrs ? closed : what.mode) wanted = ReadMetadata(from, source, attr, IsAclName);
  CAIRN_RETURN_IF_ERROR(wanted.status());
  CAIRN_ASSIGN_OR_RETURN(const Info present, to.Stat(copy, false));
  CAIRN_RETURN_IF_ERROR(MetadataWriter(to, copy, *std::move(wanted), present.attr,
                                       {.what = what, .lenient = true, .removes = IsAclName})
                            .Write());
  return unread;
}

Status ImitateMetadata(Tree& tree, const std::string& original, const std::string& replacement) {
  CAIRN_ASSIGN_OR_RETURN(const Info old, tree.Stat(original, false));
  // The file system decides which set-id bits survive a write, and hides the attributes of an unreadable
  // file.
  if (!RunsAsRoot() && (old.attr.mode & (S_ISUID | S_ISGID | S_IRUSR)) != S_IRUSR)
    return {StatusCode::kNotPermitted, tree.Name(original) + ": its attributes cannot be reproduced"};
  CAIRN_ASSIGN_OR_RETURN(Metadata wanted, ReadMetadata(tree, original, old.attr, OutlivesWrite));
  CAIRN_ASSIGN_OR_RETURN(const Info fresh, tree.Stat(replacement, false));
  const Preserve what{.mode = true, .owner = true, .xattrs = true};
  return MetadataWriter(tree, replacement, std::move(wanted), fresh.attr,
                        {.what = what, .removes = IsAclName})
      .Write();
}

Result<bool> MetadataDiffers(Tree& from, Tree& to, const CopyTask& task, const client::Attributes& present,
                             Preserve what) {
  CAIRN_ASSIGN_OR_RETURN(const Metadata wanted, WantedByRsync(from, task, present, what));
  const client::Attributes& attr = wanted.attr;
  if (attr.uid != present.uid || attr.gid != present.gid || attr.mtime != present.mtime ||
      (attr.mode != present.mode && attr.type != client::FileType::kSymlink))
    return true;
  CAIRN_ASSIGN_OR_RETURN(const XattrMap of_copy, to.Xattrs(task.destination, false, CopiedByRsync(what)));
  return wanted.xattrs != of_copy;
}

Status EqualizeMetadata(Tree& from, Tree& to, const CopyTask& task, Preserve what) {
  CAIRN_ASSIGN_OR_RETURN(const Info present, to.Stat(task.destination, false));
  CAIRN_ASSIGN_OR_RETURN(Metadata wanted, WantedByRsync(from, task, present.attr, what));
  return MetadataWriter(to, task.destination, std::move(wanted), present.attr,
                        {.what = what, .removes = CopiedByRsync(what)})
      .Write();
}

Result<uint32_t> ModeOfNewEntry(Tree& tree, const std::string& path, const client::Attributes& attr,
                                uint32_t umask) {
  const Result<Info> parent = tree.Stat(DirectoryPrefix(path), true);
  if (parent.code() == StatusCode::kNotFound || parent.code() == StatusCode::kNotDirectory)
    return attr.mode & 0777 & ~umask;  // in a dry run
  CAIRN_RETURN_IF_ERROR(parent.status());
  CAIRN_ASSIGN_OR_RETURN(const XattrMap acls, tree.Xattrs(DirectoryPrefix(path), true, IsAclName));
  uint32_t allowed = 0777 & ~umask;
  if (const auto found = acls.find("system.posix_acl_default"); found != acls.end()) {
    const std::string& acl = found->second;
    const char group = AclRightsAt(acl, ACL_MASK) != 0 ? ACL_MASK : ACL_GROUP_OBJ;
    allowed = 0;
    for (const char tag : {char{ACL_USER_OBJ}, group, char{ACL_OTHER}})
      allowed = allowed << 3 | (static_cast<uint8_t>(acl[AclRightsAt(acl, tag)]) & 7U);
  }
  return (attr.mode & allowed) |
         (attr.type == client::FileType::kDirectory ? parent->attr.mode & S_ISGID : 0);
}

}  // namespace cairn::cli
