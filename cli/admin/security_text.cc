#include "cli/admin/security_text.h"

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <unistd.h>

#include <algorithm>
#include <iostream>
#include <vector>

#include "cli/core/context.h"
#include "cli/core/format.h"
#include "common/escape.h"
#include "common/identity/machine.h"
#include "common/identity/token.h"
#include "common/quantity.h"

namespace cairn::cli {
namespace {

std::string AccessColumn(const proto::AccessInfo& access) {
  if (!access.level().empty()) return access.level();
  std::vector<std::string> parts;
  if (access.all_volumes()) parts.emplace_back(access.read_only() ? "all volumes:ro" : "all volumes");
  for (const auto& volume : access.volumes())
    parts.push_back(volume.name() + (volume.read_only() ? ":ro" : ""));
  std::string text = parts.empty() ? "-" : fmt::format("{}", fmt::join(parts, ", "));
  if (access.provisioner()) text += " as provisioner";
  if (access.has_user()) text += fmt::format(" as {}:{}", access.user().uid(), access.user().gid());
  return text;
}

std::string TokenRoleColumn(const proto::TokenInfo& token) {
  if (!token.has_machine()) return token.access().role();
  const std::string& replaced = token.machine().replaces();
  return fmt::format("machine:{}{}", fmt::join(identity::MachineRoleNames(token.machine().roles()), ","),
                     replaced.empty() ? "" : ",replaces=" + replaced);
}

std::string AlignSecurityRows(const std::vector<std::vector<std::string>>& rows) {
  std::vector<size_t> widths(rows.front().size() - 1);
  for (const auto& row : rows) {
    for (size_t i = 0; i < widths.size(); ++i) widths[i] = std::max(widths[i], row[i].size());
  }
  std::string text;
  for (const auto& row : rows) {
    for (size_t i = 0; i < widths.size(); ++i)
      text += fmt::format("{:{}}  ", row[i].empty() ? "-" : row[i], widths[i]);
    text += row.back() + "\n";
  }
  return text;
}

}  // namespace

std::string SecurityModeLine(const std::string& mode) {
  if (mode == "open") return "Security: open to all who reach its ports (see `cairn security enable`)\n";
  if (mode == "switching")
    return "Security: switching, and still open to all (see `cairn security enforce`)\n";
  return "Security: " + mode + "\n";
}

std::string SecurityStatusText(const proto::SecurityStatus& status) {
  std::string text = SecurityModeLine(status.mode());
  if (status.ca_fingerprint().empty()) return text;
  text += fmt::format("CA:       SHA-256 {}, until {}\n", status.ca_fingerprint(),
                      IsoTime({.seconds = status.ca_expires_unix_seconds()}));
  text += fmt::format("Joined:   {} valid, {} revoked\nTokens:   {} usable\n", status.identities(),
                      status.revoked(), status.tokens());
  for (const auto& peer : status.without_identity()) text += "  ! no identity: " + peer + "\n";
  for (const auto& master : status.masters_without_key())
    text += "  ! no cluster key: master " + master + "\n";
  return text;
}

std::string TokenListText(const proto::SecurityResponse& response) {
  if (response.tokens().empty()) return "no token can be used; `cairn token create` makes one\n";
  std::vector<std::vector<std::string>> rows = {{"ID", "NAME", "ROLE", "USES", "EXPIRES", "BY", "ACCESS"}};
  for (const proto::TokenInfo& token : response.tokens()) {
    rows.push_back({token.id(), token.name(), TokenRoleColumn(token), std::to_string(token.uses_left()),
                    IsoTime({.seconds = token.expires_unix_seconds()}), token.created_by(),
                    AccessColumn(token.access())});
  }
  return AlignSecurityRows(rows);
}

std::string IdentityListText(const proto::SecurityResponse& response) {
  if (response.identities().empty()) return "no machine has joined; see `cairn token create`\n";
  std::vector<std::vector<std::string>> rows = {{"NAME", "ROLE", "STATE", "JOINED", "FROM", "ACCESS"}};
  for (const proto::IdentityInfo& each : response.identities()) {
    const char* state = each.connections() == 0 ? "valid" : "connected";
    rows.push_back({each.name(), each.access().role(), each.revoked() ? "revoked" : state,
                    each.joined_unix_seconds() == 0 ? "" : IsoTime({.seconds = each.joined_unix_seconds()}),
                    each.joined_from(), AccessColumn(each.access())});
  }
  return AlignSecurityRows(rows);
}

std::string PublicVolumesText(const proto::SecurityResponse& response) {
  if (response.public_volumes().empty()) return "public reading is off; see `cairn s3 public allow`\n";
  std::vector<std::vector<std::string>> rows = {{"VOLUME", "HOST NAMES"}};
  for (const proto::PublicVolume& volume : response.public_volumes())
    rows.push_back({volume.volume(), fmt::format("{}", fmt::join(volume.hosts(), ", "))});
  return AlignSecurityRows(rows);
}

std::string S3KeyListText(const proto::SecurityResponse& response) {
  if (response.keys().empty()) return "there are no keys; `cairn s3 key create` makes one\n";
  std::vector<std::vector<std::string>> rows = {{"NAME", "ID", "CREATED", "BY", "ACCESS"}};
  for (const proto::S3KeyInfo& key : response.keys()) {
    rows.push_back({key.name(), key.access_key_id(), IsoTime({.seconds = key.created_unix_seconds()}),
                    key.created_by(),
                    key.problem().empty() ? AccessColumn(key.access()) : "none: " + key.problem()});
  }
  return AlignSecurityRows(rows);
}

std::string S3KeyExports(const proto::SecurityResponse& response) {
  return "export AWS_ACCESS_KEY_ID=" + response.keys(0).access_key_id() +
         "\nexport AWS_SECRET_ACCESS_KEY=" + response.secret_access_key() + "\n";
}

std::string MachineListText(const proto::SecurityResponse& response) {
  if (response.machines().empty()) return "no machine was set up with `cairn machine init` or `join`\n";
  std::vector<std::vector<std::string>> rows = {{"NAME", "ADDRESS", "ROLES", "STATE", "SERVER", "SEEN"}};
  std::string problems;
  for (const proto::MachineInfo& each : response.machines()) {
    rows.push_back({each.name(), each.host(), fmt::format("{}", fmt::join(each.roles(), ",")), each.state(),
                    fmt::format("{}", fmt::join(each.servers(), ",")),
                    each.seen_unix_seconds() == 0 ? "-" : IsoTime({.seconds = each.seen_unix_seconds()})});
    if (!each.problem().empty()) problems += "  ! " + each.name() + ": " + each.problem() + "\n";
  }
  return AlignSecurityRows(rows) + problems;
}

Status FillTokenTerms(const TokenArguments& given, proto::SecurityRequest* request) {
  CAIRN_ASSIGN_OR_RETURN(const uint64_t seconds,
                         ParseSeconds(given.expires, {.name = "--expires", .minimum = kMillisPerSecond}));
  CAIRN_ASSIGN_OR_RETURN(const uint64_t uses,
                         ParseCount(given.uses, {.name = "--uses", .minimum = 1, .maximum = UINT32_MAX}));
  request->set_lifetime_seconds(seconds);
  request->set_uses(static_cast<uint32_t>(uses));
  proto::AccessInfo* access = request->mutable_access();
  access->set_all_volumes(given.all_volumes);
  access->set_read_only(given.read_only);
  for (std::string_view name : given.volumes) {
    proto::GrantedVolume* volume = access->add_volumes();
    volume->set_read_only(name.ends_with(":ro"));
    if (name.ends_with(":ro") || name.ends_with(":rw")) name.remove_suffix(3);
    volume->set_name(EncodeName(name));
  }
  return Status::Ok();
}

// A token that was broken into lines arrives as several words. At a terminal, reading ends once it is whole.
Result<proto::JoinToken> ReadJoinToken(const Context& context, const std::vector<std::string>& words) {
  std::string text;
  for (const std::string& word : words) text += word;
  if (text != "-") return identity::DecodeToken(text);
  text.clear();
  if (isatty(STDIN_FILENO) == 0) {
    CAIRN_ASSIGN_OR_RETURN(text, ReadTextStream(std::cin, "standard input"));
  } else {
    *context.err << "Token: " << std::flush;
    for (std::string line;
         !identity::DecodeToken(text).ok() && std::getline(std::cin, line) && !line.empty();)
      text += line;
  }
  return identity::DecodeToken(text);
}

}  // namespace cairn::cli
