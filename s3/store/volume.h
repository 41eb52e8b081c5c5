// A volume as one user sees it. Paths are relative to its root, and no symbolic link is followed.
//
// Thread-safety: a Volume from any thread; Steps is a value.
#pragma once

#include <algorithm>
#include <functional>
#include <memory>
#include <optional>

#include "client/client.h"
#include "common/features.h"
#include "proto/cairn/objects.pb.h"
#include "proto/cairn/transactions.pb.h"
#include "s3/store/attributes.h"
#include "s3/wire/request.h"

namespace cairn::s3 {

inline bool IsFile(const Entry& entry) { return entry.attr().type() == proto::REGULAR; }
inline bool IsDirectory(const Entry& entry) { return entry.attr().type() == proto::DIRECTORY; }
inline uint64_t SizeOf(const Entry& entry) { return IsFile(entry) ? entry.attr().size() : 0; }
// Not the mtime alone, which `cp -p` sets back.
inline int64_t AgesSince(const Entry& entry) {
  return std::max({entry.attr().btime().seconds(), entry.attr().mtime().seconds(), entry.written_seconds()});
}
// For a file from a mount, one is made up that changes whenever the file may have.
proto::ContentTag TagOf(const Entry& entry);
std::string EtagOf(const proto::ContentTag& tag);  // with its quotes

// What a path leads to.
struct Place {
  std::optional<Entry> entry;
  InodeId directory;     // the last one that exists above it
  size_t depth = 0;      // of that directory; 0: the volume's root, 1: a bucket
  bool blocked = false;  // a name on the way is no directory
  bool ruled = false;    // if asked for: a directory below the bucket has a policy or a quota
};

// One bucket as others see it: below it, only what everybody may read.
struct PublicView {
  InodeId bucket;
  bool anonymous = true;
  bool needs_mark = true;  // an object must also have a canned ACL
  bool may_list = false;   // otherwise a missing object looks like a private one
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
  // Whether a transaction still has room for a few more steps on paths like this.
  bool HasRoomFor(const std::string& path) const;
  bool empty() const { return commit_.steps().empty(); }
  void Append(const Steps& more) { commit_.MergeFrom(more.commit_); }

 private:
  friend class Volume;
  proto::CommitTransaction commit_;
};

class Volume {
 public:
  // `path` leads from the cluster's root to the volume's.
  Volume(std::shared_ptr<client::Client> client, InodeId root, std::string path, client::Caller caller,
         uint32_t feature_level)
      : client_(std::move(client)),
        root_(root),
        path_(std::move(path)),
        caller_(std::move(caller)),
        feature_level_(feature_level) {}

  client::Client& client() const { return *client_; }
  const client::Caller& caller() const { return caller_; }
  // For the gateway's own housekeeping: without a umask, and able to reach the entry whatever its owner's
  // groups.
  // Root would not do, because it may be squashed.
  Volume AsOwnerOf(const Entry& entry) const;
  Volume As(client::Caller caller) const {
    return {client_, root_, path_, std::move(caller), feature_level_};
  }
  // Can change nothing.
  Volume Through(const PublicView& view) const;
  InodeId root() const { return root_; }
  const std::string& path() const { return path_; }
  // Whether the masters guard the settings of buckets, and share the chunks of parts.
  bool has_settings() const { return feature_level_ >= kScaleFeatureLevel; }
  // By the master's clock.
  int64_t NowUnixSeconds() const;

  Result<Place> Find(const std::string& path, bool with_rules = false) const;
  Result<Entry> Refresh(const Entry& entry) const;
  Result<proto::ObjectReply> ListPage(const std::string& bucket, const proto::ListObjects& op) const;
  // As many as `op` asks for, unless there are no more.
  Result<std::vector<Entry>> List(const std::string& bucket, const proto::ListObjects& op) const;
  // Until `visit` returns false.
  Status ForEachChild(const std::string& path, const proto::ListChildren& op,
                      const std::function<bool(const Entry&)>& visit) const;
  // Wherever they lie in the volume, each named by its path. Finds none below feature level 11.
  Status ForEachPartsDirectory(const std::function<bool(const Entry&)>& visit) const;
  // As client::Objects::Commit.
  Status Commit(Steps steps) const;

 private:
  Result<proto::ObjectReply> Query(const std::string& path, proto::ObjectRequest& request) const;

  std::shared_ptr<client::Client> client_;
  InodeId root_;
  std::string path_;
  client::Caller caller_;
  uint32_t feature_level_;
  std::optional<PublicView> view_;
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
