#include "csi/node/lost_mounts.h"

#include <fmt/chrono.h>
#include <fmt/format.h>
#include <httplib.h>

#include <fstream>
#include <nlohmann/json.hpp>
#include <set>
#include <sstream>

#include "common/daemon.h"
#include "common/escape.h"
#include "common/log.h"
#include "csi/node/binds.h"
#include "csi/rpc/volume_id.h"
#include "fuse/mountpoint.h"

namespace cairn::csi {
namespace {

constexpr int64_t kReportAgainSeconds = 1800;  // events last an hour

Status PostToKubernetes(const std::string& path, const nlohmann::json& body) {
  const std::string account = "/var/run/secrets/kubernetes.io/serviceaccount/";
  const char* host = std::getenv("KUBERNETES_SERVICE_HOST");
  const char* port = std::getenv("KUBERNETES_SERVICE_PORT");
  if (host == nullptr || port == nullptr) return Status::Ok();  // not in a pod
  CAIRN_ASSIGN_OR_RETURN(const std::string token, ReadSmallFile(account + "token"));
  httplib::SSLClient api(host, static_cast<int>(std::strtol(port, nullptr, 10)));
  api.set_ca_cert_path(account + "ca.crt");
  api.set_bearer_token_auth(token);
  api.set_connection_timeout(5);
  const httplib::Result answer = api.Post("/api/v1/namespaces/" + path, body.dump(), "application/json");
  if (answer && (answer->status < 300 || answer->status == 404)) return Status::Ok();
  return {StatusCode::kUnavailable, "Kubernetes did not take " + path + ": " +
                                        (answer ? answer->body : httplib::to_string(answer.error()))};
}

}  // namespace

Status LostMounts::Remember(const std::string& target, const Pod& pod) const {
  return WriteFileAtomically(options_.records / DirectoryNameFor(target),
                             fmt::format("{} {} {}\n", pod.space, pod.name, pod.uid));
}

void LostMounts::Forget(const std::string& target) const {
  unlink((options_.records / DirectoryNameFor(target)).c_str());
}

Status LostMounts::Check() {
  std::map<std::string, bool> dead;  // by device
  std::set<std::string> lost;
  for (const fuse::MountInfo& mount : fuse::AllMounts()) {
    if (access((options_.records / DirectoryNameFor(mount.mountpoint)).c_str(), F_OK) != 0) continue;
    if (!dead.contains(mount.device)) {
      CAIRN_ASSIGN_OR_RETURN(const fuse::MountState state, fuse::ProbeMount(mount.mountpoint, kProbeMs));
      dead[mount.device] = state == fuse::MountState::kDead;
    }
    if (dead[mount.device]) lost.insert(mount.mountpoint);
  }
  count_ = lost.size();
  std::erase_if(reported_unix_seconds_, [&](const auto& entry) { return !lost.contains(entry.first); });
  Status failure;
  for (const std::string& target : lost) {
    if (Status reported = Report(target); !reported.ok()) failure = std::move(reported);
  }
  return failure;
}

Status LostMounts::Report(const std::string& target) {
  Pod pod;
  std::ifstream(options_.records / DirectoryNameFor(target)) >> pod.space >> pod.name >> pod.uid;
  const time_t now = time(nullptr);
  if (now - reported_unix_seconds_[target] >= kReportAgainSeconds) {
    CAIRN_LOG(Error, "{}",
              EscapeLine(fmt::format("pod {}/{} has lost its mount at {}", pod.space, pod.name, target)));
    const std::string when = fmt::format("{:%FT%TZ}", fmt::gmtime(now));
    const nlohmann::json event{
        {"metadata", {{"generateName", "cairn-"}}},
        {"involvedObject",
         {{"apiVersion", "v1"},
          {"kind", "Pod"},
          {"namespace", pod.space},
          {"name", pod.name},
          {"uid", pod.uid}}},
        {"source", {{"component", "cairn-csi"}, {"host", options_.node}}},
        {"type", "Warning"},
        {"reason", "MountLost"},
        {"firstTimestamp", when},
        {"lastTimestamp", when},
        {"message", "The node's mount of Cairn was lost. Delete this pod to get its volume back."}};
    CAIRN_RETURN_IF_ERROR(PostToKubernetes(pod.space + "/events", event));
    reported_unix_seconds_[target] = now;
  }
  if (!options_.evict) return Status::Ok();
  return PostToKubernetes(pod.space + "/pods/" + pod.name + "/eviction",
                          {{"apiVersion", "policy/v1"},
                           {"kind", "Eviction"},
                           {"metadata", {{"name", pod.name}}},
                           {"deleteOptions", {{"preconditions", {{"uid", pod.uid}}}}}});
}

}  // namespace cairn::csi
