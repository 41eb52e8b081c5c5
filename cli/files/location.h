// Which cluster and which path an argument means, and one session per cluster for the whole command.
//
//   cairn://host:port/path   that cluster          cairn:/path, cairn:///path   the default cluster
//   /path                    the default cluster for commands that only know the cluster; a local path for cp
//
// Thread-safety: Sessions from one thread; the clients that it hands out from any.
#pragma once

#include <map>
#include <memory>
#include <string>

#include "cli/core/context.h"
#include "client/client.h"

namespace cairn::cli {

struct Location {
  bool cluster = false;
  std::string masters;  // "host:port[,host:port]"; empty: the default cluster
  std::string path;     // of a cluster: absolute; local: as given
};

// `plain_is_cluster`: what an argument without "cairn:" means. kInvalidArgument for a malformed URL.
Result<Location> ParseLocation(const std::string& text, bool plain_is_cluster);

class Sessions {
 public:
  // kAdministrator: see ClientOptions::as_administrator. kWithToken also shows the admin token, if one is found.
  enum class Acting : uint8_t { kUser, kAdministrator, kWithToken };

  explicit Sessions(Context& context, Acting acting = Acting::kUser) : context_(context), acting_(acting) {}
  // The session with the cluster of `location`, opened at first use.
  //
  // If the usual identity lacks volumes and there is also an administrator's, as on a master's machine, that one
  // serves paths in those volumes, and from then on the command's other paths. A path that can lead to all
  // volumes, such as / or '/*', gets it only while the command is reading.
  Result<client::Client*> Get(const Location& location);
  // Whether the paths that follow are only read.
  void set_reading(bool reading) { reading_ = reading; }
  // The session with that cluster that sees most, among those opened so far. For paths that must share one.
  client::Client* Widest(client::Client* client) const;
  // Once per command, if `location` spans volumes that `client` does not see.
  void WarnOfLackedVolumes(const Location& location, client::Client& client);

 private:
  Result<std::shared_ptr<client::Client>> Connect(const Location& location, bool prefers_admin);
  client::Client* Widened(const Location& location, client::Client& usual);

  Context& context_;
  const Acting acting_;
  std::map<std::string, std::shared_ptr<client::Client>> open_;
  std::map<std::string, std::shared_ptr<client::Client>> wide_;  // null: no identity sees more
  bool reading_ = false;
  bool warned_ = false;
};

// Who runs this command, with its groups.
client::Caller CurrentCaller();
// Changes the umask for a moment: call it before starting threads that create files.
uint32_t ProcessUmask();

// A path of a cluster, ready to be worked on.
struct ClusterPath {
  client::Client* client = nullptr;
  client::Caller caller;
  std::string path;
  Result<client::Entry> Resolve(bool follow_last) const;
  Result<client::ParentAndName> Parent() const;
  Status RequireDirectory() const;  // follows symbolic links
  ClusterPath At(std::string other_path) const { return {client, caller, std::move(other_path)}; }
};
Result<ClusterPath> OpenClusterPath(Sessions& sessions, const std::string& argument);

std::string JoinPath(const std::string& directory, const std::string& name);
// Last component without trailing slashes: "a/b/" -> "b", "/" -> "/".
std::string BaseName(const std::string& path);
std::string WithoutTrailingSlashes(std::string path);  // "/" stays

// Puts the path before the message, unless it is there already.
Status AtPath(const Status& status, const std::string& path);
// Removed by somebody else since its name was read.
bool IsGone(const Status& status);
// Whether a failure to resolve a path is a fact about the path, rather than trouble with the cluster.
bool LeadsNowhere(StatusCode code);

// These two use only the session and the caller of `where`.
Status MaySearch(const ClusterPath& where, InodeId directory);
Result<bool> IsEmptyDirectory(const ClusterPath& where, InodeId directory);

// Only inode and type if the listing carried no attributes.
client::Attributes KnownAttributes(const client::DirectoryEntry& entry);

// Asks for the attributes of an entry when the listing had none: it carries none of a file that another session writes. False: it was
// removed since it was listed.
Result<bool> CompleteEntry(client::Client& client, const client::Caller& caller, client::DirectoryEntry& entry);

// Asking for a file's attributes takes the lease from its writer.
enum class EntryDetail : bool { kNames, kAttributes };

// Calls `visit` for every entry of a directory, page by page. Stops at the first error.
Status ForEachEntry(client::Client& client, const client::Caller& caller, InodeId directory,
                    const std::function<Status(const client::DirectoryEntry&)>& visit, EntryDetail detail = EntryDetail::kAttributes);

}  // namespace cairn::cli
