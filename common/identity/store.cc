#include "common/identity/store.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdlib>
#include <filesystem>
#include <nlohmann/json.hpp>
#include <set>

#include "common/identity/token.h"
#include "common/input_text.h"
#include "common/net/address.h"
#include "common/net/unique_fd.h"
#include "common/replace_file.h"

namespace cairn::identity {
namespace {

constexpr size_t kMaxIdentitiesInPlace = 256;
constexpr size_t kMaxDetailsBytes = 64 << 10;

std::string Variable(const char* name) {
  const char* value = secure_getenv(name);
  return value == nullptr ? "" : value;
}

// Best first.
std::vector<security::Role> RolesFor(Purpose purpose) {
  using enum security::Role;
  if (purpose == Purpose::kChunkserver) return {kChunkserver};
  if (purpose == Purpose::kFiles) return {kHost, kUser, kAdmin};
  if (purpose == Purpose::kGateway) return {kGateway, kAdmin};
  return {kAdmin, kHost, kUser, kChunkserver, kGateway};
}

Status ParseDetails(const std::string& text, Identity* identity) {
  CAIRN_RETURN_IF_ERROR(CheckJsonSize(text).WithContext("identity.json"));
  try {
    const auto details = nlohmann::json::parse(text);
    identity->name = details.value("name", "");
    identity->token_id = details.value("token_id", "");
    AddMasters(details.value("masters", std::vector<std::string>()), &identity->masters);
    Uuid::Parse(details.value("cluster", ""), &identity->facts.principal.cluster);
    identity->facts.principal.role =
        security::ParseRole(details.value("role", "")).value_or(security::Role::kNone);
    return Status::Ok();
  } catch (const nlohmann::json::exception&) {
    return {StatusCode::kMalformed, "identity.json is not as `cairn join` wrote it"};
  }
}

Status ReadPemFiles(Identity* identity) {
  CAIRN_ASSIGN_OR_RETURN(identity->own.certificate, ReadTextFile(identity->directory + "/certificate.pem"));
  CAIRN_ASSIGN_OR_RETURN(identity->facts, security::ReadCertificate(identity->own.certificate));
  CAIRN_ASSIGN_OR_RETURN(identity->own.key, ReadTextFile(identity->directory + "/key.pem"));
  CAIRN_ASSIGN_OR_RETURN(identity->authority, ReadTextFile(identity->directory + "/ca.pem"));
  return Status::Ok();
}

Status SaveCertificate(const Identity& identity, std::optional<FileOwner> owner) {
  const nlohmann::json details = {{"name", identity.name},
                                  {"cluster", identity.facts.principal.cluster.ToString()},
                                  {"role", security::RoleName(identity.facts.principal.role)},
                                  {"masters", identity.masters},
                                  {"token_id", identity.token_id}};
  CAIRN_RETURN_IF_ERROR(
      WritePrivateFile(identity.directory + "/certificate.pem", identity.own.certificate, owner));
  return WritePrivateFile(identity.directory + "/identity.json",
                          details.dump(2, ' ', false, nlohmann::json::error_handler_t::replace) + "\n",
                          owner);
}

void AddIdentitiesBelow(const std::string& place, std::vector<Identity>* found) {
  std::vector<std::string> directories;
  std::error_code error;
  for (std::filesystem::directory_iterator entry(place, error), end;
       !error && entry != end && directories.size() < kMaxIdentitiesInPlace; entry.increment(error))
    directories.push_back(entry->path());
  std::ranges::sort(directories);
  for (const std::string& directory : directories) {
    if (auto identity = LoadIdentity(directory); identity.ok()) found->push_back(*std::move(identity));
  }
}

}  // namespace

std::string NamedDirectory(const std::string& option) {
  const std::string named = option.empty() ? Variable("CAIRN_IDENTITY") : option;
  std::error_code error;
  const std::string absolute = std::filesystem::absolute(named, error);
  return named.empty() || error ? named : absolute;
}

std::string UserIdentities() {
  if (const std::string base = Variable("XDG_CONFIG_HOME"); !base.empty()) return base + "/cairn/identities";
  const std::string home = Variable("HOME");
  return home.empty() ? "" : home + "/.config/cairn/identities";
}

Result<Identity> LoadIdentity(const std::string& directory) {
  Identity identity;
  identity.directory = directory;
  const auto details = ReadTextFile(directory + "/identity.json");
  const Status parsed = details.ok() ? ParseDetails(*details, &identity) : Status::Ok();
  const Status read = ReadPemFiles(&identity);
  if (!details.ok() && identity.own.certificate.empty()) {
    if (read.code() == StatusCode::kAccessDenied) return read.WithContext("the identity is another user's");
    return Status(StatusCode::kNotFound, "there is no identity in " + directory +
                                             "; `cairn join TOKEN --identity DIRECTORY` stores one");
  }
  if (const Status& damage = read.ok() ? parsed : read; !damage.ok()) {
    identity.damage = {StatusCode::kAccessDenied, "the identity in " + directory + " cannot be used (" +
                                                      damage.message() + "); run `cairn join` again"};
  }
  if (identity.name.empty()) identity.name = security::Describe(identity.facts.principal);
  return identity;
}

Result<std::vector<Identity>> FindIdentities(const std::string& named, Purpose purpose) {
  std::vector<Identity> all;
  if (named.empty()) {
    AddIdentitiesBelow(UserIdentities(), &all);
    AddIdentitiesBelow(kMachineIdentities, &all);
  } else {
    CAIRN_ASSIGN_OR_RETURN(all.emplace_back(), LoadIdentity(named));
    CAIRN_RETURN_IF_ERROR(all.front().damage);
  }
  std::vector<Identity> suitable;
  for (const security::Role role : RolesFor(purpose)) {
    for (const Identity& identity : all) {
      if (identity.facts.principal.role == role) suitable.push_back(identity);
    }
  }
  if (named.empty() || !suitable.empty()) return suitable;
  return Status(StatusCode::kAccessDenied,
                "the identity in " + named + " has the role " +
                    std::string(security::RoleName(all.front().facts.principal.role)) +
                    "; this needs the role " +
                    (purpose == Purpose::kChunkserver ? "chunkserver"
                     : purpose == Purpose::kGateway   ? "gateway"
                                                      : "host, user or admin"));
}

Result<std::vector<std::string>> JoinedMasters(const std::string& named, Purpose purpose) {
  CAIRN_ASSIGN_OR_RETURN(const auto identities, FindIdentities(named, purpose));
  std::vector<std::string> masters;
  for (const Identity& identity : identities) {
    // At the same addresses, a probe tells which cluster is there now.
    if (identity.facts.principal.cluster != identities.front().facts.principal.cluster &&
        !std::ranges::is_permutation(identity.masters, identities.front().masters)) {
      return Status(StatusCode::kInvalidArgument,
                    "this machine has joined several clusters (`cairn identity show` lists them); choose one "
                    "with --master or --identity");
    }
    AddMasters(identity.masters, &masters);
  }
  return masters;
}

std::optional<Identity> ChooseIdentity(const std::vector<Identity>& identities, const Destination& to) {
  const auto best_in = [&identities](Uuid cluster) -> std::optional<Identity> {
    for (const Identity& identity : identities) {
      if (identity.facts.principal.cluster == cluster) return identity;
    }
    return std::nullopt;
  };
  if (to.cluster) return best_in(to.cluster);
  std::set<Uuid> at_address;
  for (const Identity& identity : identities) {
    if (std::ranges::find_first_of(to.masters, identity.masters) != to.masters.end())
      at_address.insert(identity.facts.principal.cluster);
  }
  if (to.probed && (at_address.empty() || at_address.contains(*to.probed))) return best_in(*to.probed);
  return at_address.size() == 1 || to.probed ? best_in(*at_address.begin()) : std::nullopt;
}

void AddMasters(const std::vector<std::string>& addresses, std::vector<std::string>* masters) {
  for (const std::string& address : addresses) {
    if (masters->size() < kMaxMasterAddresses && std::ranges::count(*masters, address) == 0 &&
        net::ParseHostPort(address).ok())
      masters->push_back(address);
  }
}

Status WritePrivateFile(const std::string& path, const std::string& content, std::optional<FileOwner> owner) {
  ReplaceFileOptions options;
  if (owner) options.prepare = [&](int fd) { return fchown(fd, owner->uid, owner->gid); };
  return ReplaceFile(path, content, options);
}

Status SaveIdentity(const Identity& identity, std::optional<FileOwner> owner) {
  CAIRN_RETURN_IF_ERROR(WritePrivateFile(identity.directory + "/ca.pem", identity.authority, owner));
  CAIRN_RETURN_IF_ERROR(WritePrivateFile(identity.directory + "/key.pem", identity.own.key, owner));
  return SaveCertificate(identity, owner);
}

Result<bool> StoreMasters(const std::string& directory, const std::vector<std::string>& masters) {
  const std::string path = directory + "/identity.json";
  const UniqueFd file(open(path.c_str(), O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC));
  struct stat found{};
  if (!file || fstat(file.fd(), &found) != 0) return ErrnoStatus(errno, "read " + path);
  std::string text(kMaxDetailsBytes, '\0');
  const ssize_t length = read(file.fd(), text.data(), text.size());
  if (length < 0) return ErrnoStatus(errno, "read " + path);
  text.resize(static_cast<size_t>(length));
  text = DecodeText(text);
  Identity present;
  CAIRN_RETURN_IF_ERROR(ParseDetails(text, &present).WithContext(directory));
  std::vector<std::string> merged;
  AddMasters(masters, &merged);
  const auto known = [&](const std::string& address) {
    return std::ranges::count(present.masters, address) != 0;
  };
  if (std::ranges::all_of(merged, known)) return false;
  AddMasters(present.masters, &merged);
  auto details = nlohmann::json::parse(text);
  details["masters"] = merged;
  const auto owner =
      found.st_uid == geteuid() ? std::nullopt : std::optional(FileOwner{found.st_uid, found.st_gid});
  CAIRN_RETURN_IF_ERROR(WritePrivateFile(path, details.dump(2) + "\n", owner));
  return true;
}

Status SaveRenewal(const Identity& identity) {
  const std::string path = identity.directory + "/key.pem";
  CAIRN_ASSIGN_OR_RETURN(const std::string key, ReadTextFile(path));
  if (key != identity.own.key) return Status::Ok();
  struct stat file{};
  if (stat(path.c_str(), &file) != 0) return ErrnoStatus(errno, "stat " + path);
  if (file.st_uid == geteuid()) return SaveCertificate(identity, std::nullopt);
  return SaveCertificate(identity, FileOwner{file.st_uid, file.st_gid});
}

}  // namespace cairn::identity
