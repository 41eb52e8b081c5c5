// master verify: the leader commits a mark, and every master digests its store as it was at that mark.
#include <fmt/format.h>
#include <fmt/ranges.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <future>
#include <ostream>
#include <set>
#include <vector>

#include "cli/admin/group_commands.h"
#include "cli/admin/status_text.h"
#include "cli/core/config.h"
#include "cli/core/json_text.h"
#include "common/escape.h"
#include "common/ids.h"

namespace cairn::cli {
namespace {

constexpr int kMostVerifyRounds = 3;

struct MasterDigest {
  std::string name;
  Result<proto::DigestResponse> answer;
};

Result<std::vector<MasterDigest>> CollectDigests(const Context& context,
                                                 const std::vector<std::string>& addresses,
                                                 AdminClient& admin, const proto::MasterGroupStatus& group) {
  proto::DigestRequest request;
  request.set_mark(Uuid::Random().ToString());
  request.set_place(true);
  CAIRN_RETURN_IF_ERROR(admin.Digest(request).status());
  request.set_place(false);
  const auto ask = [&](const proto::MasterStatus& master) -> MasterDigest {
    if (master.role() == "down") return {master.name(), Status(StatusCode::kUnavailable, "it is down")};
    if (master.role() == "blocked")
      return {master.name(), Status(StatusCode::kUnavailable, "it is blocked: " + master.detail())};
    AdminClient own(context, addresses);
    return {master.name(), group.has_etcd() ? own.DigestAt(master.address(), request) : own.Digest(request)};
  };
  std::vector<std::future<MasterDigest>> pending;
  pending.reserve(static_cast<size_t>(group.masters_size()));
  for (const proto::MasterStatus& master : group.masters())
    pending.push_back(std::async(std::launch::async, ask, master));
  std::vector<MasterDigest> digests;
  digests.reserve(pending.size());
  for (auto& digest : pending) digests.push_back(digest.get());
  return digests;
}

bool AllDigested(const std::vector<MasterDigest>& digests) {
  return std::ranges::all_of(digests, [](const MasterDigest& master) { return master.answer.ok(); });
}

// Among the masters that answered.
std::set<std::string> DifferingFamilies(const std::vector<MasterDigest>& digests) {
  std::set<std::string> differing;
  for (const MasterDigest& one : digests) {
    for (const MasterDigest& other : digests) {
      if (!one.answer.ok() || !other.answer.ok()) continue;
      const auto& families = other.answer->families();
      for (const auto& [family, digest] : one.answer->families()) {
        if (!families.contains(family) || families.at(family) != digest) differing.insert(family);
      }
    }
  }
  return differing;
}

void ReportDigests(Context& context, const std::vector<MasterDigest>& digests) {
  nlohmann::json masters = nlohmann::json::array();
  std::set<std::string> distinct;
  std::string text;
  for (const auto& [name, answer] : digests) {
    nlohmann::json entry = ToJson(answer.ok() ? *answer : proto::DigestResponse());
    entry.erase("status");
    entry["name"] = name;
    entry["error"] = answer.status().message();
    masters.push_back(std::move(entry));
    if (answer.ok()) {
      distinct.insert(answer->digest());
      text += fmt::format("{}: {} records, digest {:.16}\n", name, answer->records(), answer->digest());
    } else {
      text += fmt::format("{}: not compared: {}\n", name, EscapeLine(answer.status().message()));
    }
  }
  const std::set<std::string> families = DifferingFamilies(digests);
  const bool equal = distinct.size() == 1 && AllDigested(digests);
  if (equal)
    text += digests.size() == 1 ? "There is no other master to compare with\n" : "The stores are equal\n";
  if (context.json)
    text = JsonText({{"equal", equal}, {"differing_families", families}, {"masters", masters}}) + "\n";
  *context.out << text << std::flush;
  if (distinct.size() > 1) {
    context.FailWith(
        kExitMismatch,
        fmt::format("the stores differ in {}; see \"Compare the stores\" in docs/operations/masters.md",
                    fmt::join(families, ", ")));
  } else if (!equal) {
    context.FailWith(kExitUnavailable, "not every master was compared; see `cairn master list`");
  }
}

Status RunVerifyMasters(Context& context) {
  CAIRN_ASSIGN_OR_RETURN(const auto addresses, FindMasters(context));
  AdminClient admin(context, addresses);
  CAIRN_ASSIGN_OR_RETURN(auto group, admin.ListMasters());
  for (int round = 1;; ++round) {
    const auto digests = CollectDigests(context, addresses, admin, group);
    if ((!digests.ok() || !AllDigested(*digests)) && round < kMostVerifyRounds) {
      if (const auto now = admin.ListMasters(); now.ok() && now->epoch() != group.epoch()) {
        group = *now;
        continue;
      }
    }
    if (digests.ok()) ReportDigests(context, *digests);
    return digests.status();
  }
}

}  // namespace

void RegisterVerifyMastersCommand(CLI::App& master, Context& context) {
  CLI::App* verify = master.add_subcommand(
      "verify", "Compare the stores of all masters while the cluster runs (exit code 6: they differ)");
  verify->add_flag("--json", context.json, "Print JSON");
  verify->callback([&context] { context.Report(RunVerifyMasters(context)); });
}

}  // namespace cairn::cli
