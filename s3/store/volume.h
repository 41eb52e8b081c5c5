// A volume as one user sees it. Paths are relative to its root, and no symbolic link is followed.
//
// Thread-safety: a Volume from any thread; Steps is a value.
#pragma once

#include <functional>
#include <memory>
#include <optional>

#include "client/client.h"
#include "proto/cairn/objects.pb.h"
#include "proto/cairn/transactions.pb.h"
#include "s3/wire/request.h"

namespace cairn::s3 {

using Entry = proto::ObjectEntry;

inline bool IsFile(const Entry& entry) { return entry.attr().type() == proto::REGULAR; }
inline bool IsDirectory(const Entry& entry) { return entry.attr().type() == proto::DIRECTORY; }
inline uint64_t SizeOf(const Entry& entry) { return IsFile(entry) ? entry.attr().size() : 0; }
Fields AttributesOf(const Entry& entry);
// For a file from a mount, one is made up that changes whenever the file may have.
proto::ContentTag TagOf(const Entry& entry);
std::string EtagOf(const proto::ContentTag& tag);  // with its quotes

// What a path leads to.
struct Place {
  std::optional<Entry> entry;
  InodeId directory;     // the last one that exists above it
  size_t depth = 0;      // of that directory; 0: the volume's root, 1: a bucket
  bool blocked = false;  // a name on the way is no directory
};

// One transaction.
class Steps {
 public:
  using Step = proto::TransactionStep;

  Step& Add(Step::Kind kind, const std::string& path, const Fields& attributes = {});
  // `kind` is REQUIRE_INODE or REQUIRE_VERSION.
  void Require(Step::Kind kind, const std::string& path, const Entry& entry);
  // Removes those of `before` that `after` lacks.
  void ReplaceAttributes(const std::string& path, const Fields& before, const Fields& after);
  void Append(const Steps& more) { commit_.MergeFrom(more.commit_); }

 private:
  friend class Volume;
  proto::CommitTransaction commit_;
};

class Volume {
 public:
  // `path` leads from the cluster's root to the volume's.
  Volume(std::shared_ptr<client::Client> client, InodeId root, std::string path, client::Caller caller)
      : client_(std::move(client)), root_(root), path_(std::move(path)), caller_(std::move(caller)) {}

  client::Client& client() const { return *client_; }
  const client::Caller& caller() const { return caller_; }
  // For the gateway's own housekeeping: without a umask, and able to reach the entry whatever its owner's
  // groups.
  // Root would not do, because it may be squashed.
  Volume AsOwnerOf(const Entry& entry) const;

  Result<Place> Find(const std::string& path) const;
  Result<Entry> Refresh(const Entry& entry) const;
  // As many as `op` asks for, unless there are no more.
  Result<std::vector<Entry>> List(const std::string& bucket, const proto::ListObjects& op) const;
  // Until `visit` returns false.
  Status ForEachChild(const std::string& path, const proto::ListChildren& op,
                      const std::function<bool(const Entry&)>& visit) const;
  // As client::Objects::Commit.
  Status Commit(Steps steps) const;

 private:
  Result<proto::ObjectReply> Query(const std::string& path, proto::ObjectRequest& request) const;

  std::shared_ptr<client::Client> client_;
  InodeId root_;
  std::string path_;
  client::Caller caller_;
};

// Whether a failure came from a concurrent change, and changed nothing itself.
inline bool WasOvertaken(StatusCode code) {
  return code == StatusCode::kConflict || code == StatusCode::kStaleHandle;
}

// Repeats `attempt` while it is overtaken, a bounded number of times.
template <typename Attempt>
auto UntilSettled(const Attempt& attempt) {
  constexpr int kAttempts = 32;
  for (int attempts = 1;; ++attempts) {
    auto outcome = attempt();
    if (attempts == kAttempts || !WasOvertaken(outcome.code())) return outcome;
  }
}

}  // namespace cairn::s3
