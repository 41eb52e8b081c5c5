// mount status: what the mounts of this machine are doing.
#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <nlohmann/json.hpp>
#include <ostream>

#include "cli/core/format.h"
#include "cli/core/json_text.h"
#include "cli/core/mount_query.h"
#include "cli/local/up.h"
#include "common/escape.h"
#include "common/security/principal.h"
#include "fuse/mountpoint.h"

namespace cairn::cli {
namespace {

void PrintMount(Context& context, const nlohmann::json& mount) {
  std::ostream& out = *context.out;
  out << EscapeLine(mount["mountpoint"].get<std::string>()) << ": " << EscapeLine(mount["state"].get<std::string>()) << "\n";
  if (!mount.contains("pid")) return;
  out << fmt::format("  process {}, {} leases, {} not yet on replicas, {} locks held, {} waited for\n",
                     mount["pid"].get<int64_t>(), mount["leases"].get<uint64_t>(),
                     HumanBytes(mount["dirty_bytes"].get<uint64_t>()), mount["locks_held"].get<uint64_t>(),
                     mount["locks_waited_for"].get<uint64_t>());
  if (const auto epoch = mount.value("leader_epoch", uint64_t{0}); epoch != 0 && !mount.value("leader", "").empty())
    out << fmt::format("  leader {}, epoch {}\n", EscapeLine(mount.value("leader", "")), epoch);
  if (!mount.value("identity", "").empty()) {
    out << EscapeLine(fmt::format("  {} (role {}), security {}", security::DescribeIdentity(mount.value("identity", "")),
                                  mount.value("identity_role", ""), mount.value("security", ""))) << "\n";
  } else if (mount.value("security", "") == "switching") {
    out << "  no identity: run `cairn join TOKEN` here before security is enforced\n";
  }
  for (const std::string& warning : MountWarnings(mount)) out << "  warning: " << EscapeLine(warning) << "\n";
  if (mount.value("hard", false)) out << "  hard: calls wait until an outage ends\n";
  if (mount.value("compress", false)) {
    out << fmt::format("  compression saved {} of {}\n", HumanBytes(mount.value("compression_saved_bytes", uint64_t{0})),
                       HumanBytes(mount.value("bytes_compressed", uint64_t{0})));
  }
  if (const auto relayed = mount.value("bytes_relayed", uint64_t{0}); relayed != 0)
    out << fmt::format("  {} written through relays, {} writes sent again\n", HumanBytes(relayed), mount.value("relay_fallbacks", uint64_t{0}));
  if (const auto renames = mount.value("unsynced_renames", uint64_t{0}); renames != 0)
    out << fmt::format("  renames that replaced a file without a sync: {}; the mount's log names them\n", renames);
  if (const auto queue = mount.value("queue", nlohmann::json::object()); !queue.empty()) {
    const auto count = [&](const char* key) { return queue.value(key, uint64_t{0}); };
    out << fmt::format("  write_behind: {} changes with {} are queued, {} were sent\n", count("changes"), HumanBytes(count("bytes")), count("sent"));
    if (count("discarded") != 0)
      out << fmt::format("  {} queued changes were discarded, last because {}; the mount's log names all\n", count("discarded"), EscapeLine(queue.value("discard_reason", "")));
    for (const std::string& change : queue.value("last_discarded", std::vector<std::string>())) out << "    " << EscapeLine(change) << "\n";
  }
  for (const auto& server : mount["servers_down"]) out << "  " << EscapeLine(server.get<std::string>()) << " is down\n";
  for (const auto& request : mount["waiting"]) {
    if (request["ms"].get<int64_t>() < 1'000) continue;
    const std::string awaited = EscapeLine(request.value("for", ""));
    out << fmt::format("  waits for {:.1f} s: {} of process {}{}\n", request["ms"].get<double>() / 1000,
                       request["operation"].get<std::string>(), request["thread"].get<int64_t>(), awaited.empty() ? "" : ", for " + awaited);
  }
}

}  // namespace

std::string MountedCluster(const std::string& device) {
  const auto mounts = fuse::AllMounts();
  if (std::ranges::none_of(mounts, [&](const fuse::MountInfo& mount) { return mount.device == device; })) return {};
  const auto answer = AskMount(device);
  const auto status = answer.ok() ? nlohmann::json::parse(*answer, nullptr, false) : nlohmann::json();
  return status.is_object() ? status.value("cluster", "") : "";
}

Status RunMountStatus(Context& context, const std::string& path) {
  std::vector<fuse::MountInfo> mounts;
  if (path.empty()) {
    mounts = fuse::AllMounts();
  } else {
    CAIRN_ASSIGN_OR_RETURN(mounts.emplace_back(), CairnMountAbove(path));
  }
  nlohmann::json all = nlohmann::json::array();
  bool well = true;
  for (const fuse::MountInfo& mount : mounts) {
    const auto answer = AskMount(mount.device);
    nlohmann::json one;
    if (answer.ok()) one = nlohmann::json::parse(*answer, nullptr, false);
    if (!one.is_object()) {
      one = {{"state", answer.ok() ? "its answer is not understood" : answer.status().message()}};
    }
    if (answer.code() == StatusCode::kUnavailable) {
      const auto probed = fuse::ProbeMount(mount.mountpoint, kMountAnswerMs);
      if (probed.ok() && (*probed == fuse::MountState::kAlive || *probed == fuse::MountState::kHanging))
        one["state"] = "its process runs in another network namespace; ask there";
    }
    one["mountpoint"] = mount.mountpoint;
    one["source"] = mount.source;
    well = well && one["state"] == "connected";
    all.push_back(std::move(one));
  }
  if (context.json) {
    *context.out << JsonText(all) << std::endl;
  } else if (all.empty()) {
    *context.out << "Nothing of Cairn is mounted here." << std::endl;
  } else {
    for (const auto& one : all) PrintMount(context, one);
    *context.out << std::flush;
  }
  if (!well) context.exit_code = kExitUnavailable;
  return Status::Ok();
}

}  // namespace cairn::cli
