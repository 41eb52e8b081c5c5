#include "cli/files/location.h"

#include <sys/stat.h>
#include <unistd.h>

#include <filesystem>
#include <ranges>

#include "cli/core/config.h"
#include "cli/core/keyring.h"
#include "cli/files/job_control.h"
#include "client/memory_options.h"
#include "client/thread_credentials.h"

namespace cairn::cli {

namespace {

// The entry of / below which the path stays, as far as its text tells. Empty if there is none.
std::string TopEntryOf(const std::string& path) {
  std::string top;
  // A std::filesystem::path would take gigabytes for the longest line of a script.
  for (const auto part : std::views::split(path, '/')) {
    const std::string_view component(part);
    if (component == "..") return "";
    if (top.empty() && component != ".") top = component;
  }
  return top.find_first_of("*?[") == std::string::npos ? top : "";
}

}  // namespace

Result<client::Client*> Sessions::Get(const Location& location) {
  auto& slot = open_[location.masters];
  if (slot == nullptr) {
    CAIRN_ASSIGN_OR_RETURN(slot, Connect(location, false));
  }
  client::Client* const wide = Widened(location, *slot);
  return wide != nullptr ? wide : slot.get();
}

client::Client* Sessions::Widened(const Location& location, client::Client& usual) {
  if (acting_ != Acting::kUser || !context_.identity.empty()) return nullptr;
  const std::string top = TopEntryOf(location.path);
  if (top.empty() && !reading_) return nullptr;
  if (const auto known = wide_.find(location.masters); known != wide_.end()) return known->second.get();
  if (!usual.Stats().lacks_volumes) return nullptr;
  const auto find = [&](client::Client& client) { return client::ResolvePath(client, CurrentCaller(), "/" + top, false); };
  if (!top.empty() && find(usual).code() != StatusCode::kNotFound) return nullptr;
  auto wide = Connect(location, true);
  if (!wide.ok() || (*wide)->Stats().lacks_volumes) return (wide_[location.masters] = nullptr).get();
  return top.empty() || find(**wide).ok() ? (wide_[location.masters] = *std::move(wide)).get() : nullptr;
}

client::Client* Sessions::Widest(client::Client* client) const {
  for (const auto& [masters, wide] : wide_) {
    if (wide != nullptr && open_.at(masters).get() == client) return wide.get();
  }
  return client;
}

void Sessions::WarnOfLackedVolumes(const Location& location, client::Client& client) {
  const std::filesystem::path normal = std::filesystem::path(location.path).lexically_normal();
  if (warned_ || !TopEntryOf(normal).empty()) return;
  const client::ClientStats stats = client.Stats();
  warned_ = stats.lacks_volumes;
  if (warned_) WarnTo(*context_.err)("the identity " + stats.identity + " has no grant for some volumes, which are left out");
}

Result<std::shared_ptr<client::Client>> Sessions::Connect(const Location& location, bool prefers_admin) {
  client::ClientOptions options;
  options.prefers_admin_identity = prefers_admin;
  client::GrowWithCores(&options);
  options.identity = context_.identity;
  options.compress = context_.compress;
  options.brief_leases = context_.brief_leases;
  if (location.masters.empty()) {
    CAIRN_ASSIGN_OR_RETURN(options.masters, FindMasters(context_));
  } else {
    CAIRN_ASSIGN_OR_RETURN(options.masters, ParseMasters(location.masters));
  }
  options.as_administrator = acting_ != Acting::kUser;
  if (acting_ == Acting::kWithToken && MayShowToken(context_)) {
    const Result<std::string> token = FindAdminToken(context_, options.masters);
    if (!token.ok() && !context_.admin_token_file.empty()) return token.status();
    if (token.ok()) options.admin_token = *token;
  }
  CAIRN_ASSIGN_OR_RETURN(auto client, context_.connect(options));
  return UnderJobControl(std::move(client));
}

client::Caller CurrentCaller() {
  client::Caller caller;
  caller.uid = geteuid();
  caller.gid = getegid();
  caller.capabilities = client::OwnCapabilities();
  gid_t groups[65536];
  const int count = getgroups(65536, groups);
  for (int i = 0; i < count; ++i) caller.groups.push_back(groups[i]);
  return caller;
}

uint32_t ProcessUmask() {
  const mode_t mask = umask(0);
  umask(mask);
  return mask;
}

Result<client::Entry> ClusterPath::Resolve(bool follow_last) const {
  auto entry = client::ResolvePath(*client, caller, path, follow_last);
  if (!entry.ok()) return AtPath(entry.status(), path);
  return entry;
}

Result<client::ParentAndName> ClusterPath::Parent() const {
  auto parent = client::ResolveParent(*client, caller, path);
  if (!parent.ok()) return AtPath(parent.status(), path);
  return parent;
}

Status ClusterPath::RequireDirectory() const {
  CAIRN_ASSIGN_OR_RETURN(const client::Entry entry, Resolve(true));
  if (entry.attr.type != client::FileType::kDirectory) return {StatusCode::kNotDirectory, path + ": not a directory"};
  return Status::Ok();
}

Result<ClusterPath> OpenClusterPath(Sessions& sessions, const std::string& argument) {
  CAIRN_ASSIGN_OR_RETURN(const Location location, ParseLocation(argument, true));
  ClusterPath path;
  CAIRN_ASSIGN_OR_RETURN(path.client, sessions.Get(location));
  path.caller = CurrentCaller();
  path.path = location.path;
  return path;
}

std::string JoinPath(const std::string& directory, const std::string& name) {
  if (directory.empty()) return name;
  return directory.back() == '/' ? directory + name : directory + "/" + name;
}

std::string BaseName(const std::string& path) {
  const std::string text = WithoutTrailingSlashes(path);
  const size_t slash = text.rfind('/');
  return slash == std::string::npos || text == "/" ? text : text.substr(slash + 1);
}

std::string WithoutTrailingSlashes(std::string path) {
  while (path.size() > 1 && path.back() == '/') path.pop_back();
  return path;
}

Status AtPath(const Status& status, const std::string& path) {
  return status.WithContextOnce(path);
}

bool IsGone(const Status& status) { return status.code() == StatusCode::kStaleHandle || status.code() == StatusCode::kNotFound; }

bool LeadsNowhere(StatusCode code) {
  return code == StatusCode::kNotFound || code == StatusCode::kNotDirectory || code == StatusCode::kLoop ||
         code == StatusCode::kAccessDenied || code == StatusCode::kStaleHandle || code == StatusCode::kNameTooLong;
}

Status MaySearch(const ClusterPath& where, InodeId directory) { return where.client->Access(where.caller, directory, X_OK); }

Result<bool> IsEmptyDirectory(const ClusterPath& where, InodeId directory) {
  CAIRN_ASSIGN_OR_RETURN(const auto page, where.client->ReadDirectory(where.caller, directory, 0, 1, false));
  return page.empty();
}

client::Attributes KnownAttributes(const client::DirectoryEntry& entry) {
  if (entry.entry) return entry.entry->attr;
  client::Attributes attr;
  attr.inode = entry.inode;
  attr.type = entry.type;
  return attr;
}

Result<bool> CompleteEntry(client::Client& client, const client::Caller& caller, client::DirectoryEntry& entry) {
  if (entry.entry) return true;
  auto attributes = client.GetAttr(caller, entry.inode);
  if (attributes.code() == StatusCode::kNotFound || attributes.code() == StatusCode::kStaleHandle) return false;
  if (!attributes.ok()) return attributes.status().WithContext(entry.name);
  entry.entry = *std::move(attributes);
  return true;
}

Status ForEachEntry(client::Client& client, const client::Caller& caller, InodeId directory,
                    const std::function<Status(const client::DirectoryEntry&)>& visit, EntryDetail detail) {
  const bool attributes = detail == EntryDetail::kAttributes;
  uint64_t cursor = 0;
  for (;;) {
    CAIRN_ASSIGN_OR_RETURN(auto page, client.ReadDirectory(caller, directory, cursor, 1000, attributes));
    if (page.empty()) return Status::Ok();
    for (client::DirectoryEntry& entry : page) {
      if (Interrupted()) return {StatusCode::kInterrupted, "interrupted"};
      cursor = entry.cursor;
      CAIRN_ASSIGN_OR_RETURN(const bool present, attributes ? CompleteEntry(client, caller, entry) : Result<bool>(true));
      if (present) CAIRN_RETURN_IF_ERROR(visit(entry));
    }
  }
}

}  // namespace cairn::cli
