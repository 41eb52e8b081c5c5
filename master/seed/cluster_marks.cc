#include "master/seed/cluster_marks.h"

#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <utility>

#include "common/identity/join.h"
#include "common/input_text.h"
#include "common/log.h"
#include "common/replace_file.h"
#include "master/access/cluster_key.h"

namespace cairn::master {

ClusterMarks::ClusterMarks(const std::string& store_directory, SecurityOptions security)
    : security_(std::move(security)) {
  std::error_code error;
  const auto data = std::filesystem::absolute(store_directory, error).lexically_normal().parent_path();
  own_places_.push_back(data / "cluster-key");
  // This one outlasts an emptied data directory. Any other parent may be shared by several clusters, and
  // scripts start a cluster that was made by hand afresh by emptying its first master's directory.
  if (data == std::filesystem::path(identity::kPackagedState) / "master" &&
      ::access("/etc/cairn/machine.json", F_OK) == 0)
    own_places_.push_back(data.parent_path() / "cluster-key");
}

std::vector<std::string> ClusterMarks::Places() const {
  std::vector<std::string> places = own_places_;
  // The shared key counts also while one in the data directory hides it.
  SecurityOptions shared = security_;
  shared.key_file.clear();
  for (const std::string& key : {security_.key_file, ClusterKeyPath(shared)}) {
    if (::access(key.c_str(), F_OK) == 0 && std::ranges::count(places, key) == 0) places.push_back(key);
  }
  return places;
}

std::vector<ClusterMark> ClusterMarks::Read() const {
  std::vector<ClusterMark> marks;
  for (const std::string& key : Places()) {
    ClusterMark mark{.file = key + identity::kClusterMarkSuffix};
    const auto text = ReadTextFile(mark.file);
    if (text.code() == StatusCode::kNotFound) continue;
    if (text.ok()) Uuid::Parse(text->substr(0, text->find('\n')), &mark.cluster);
    marks.push_back(std::move(mark));
  }
  return marks;
}

Status ClusterMarks::Forget(Uuid cluster) const {
  for (const ClusterMark& mark : Read()) {
    if (mark.cluster == cluster && ::unlink(mark.file.c_str()) != 0)
      return ErrnoStatus(errno, "remove " + mark.file);
  }
  return Status::Ok();
}

void ClusterMarks::Remember(Uuid cluster) const {
  const std::string wanted = cluster.ToString() + "\n";
  for (const std::string& key : Places()) {
    const std::string file = key + identity::kClusterMarkSuffix;
    const auto text = ReadTextFile(file);
    const bool absent = text.code() == StatusCode::kNotFound;
    if (absent ? std::ranges::count(own_places_, key) == 0 : text.ok() && *text == wanted) continue;
    std::error_code error;
    if (text.ok() && std::filesystem::exists(key, error) &&
        !std::filesystem::equivalent(key, ClusterKeyPath(security_), error)) {
      CAIRN_LOG(Warning, "this master's store is of cluster {}, but {} says that it has joined another",
                cluster.ToString(), file);
    } else if (const Status written = ReplaceFile(file, wanted); !written.ok()) {
      CAIRN_LOG(Warning, "cannot record which cluster this master belongs to: {}", written.message());
    }
  }
}

}  // namespace cairn::master
