#include "common/identity/machine.h"

#include <arpa/inet.h>
#include <fmt/format.h>
#include <fmt/ranges.h>
#include <openssl/sha.h>

#include <algorithm>
#include <array>

#include "common/input_text.h"
#include "common/net/address.h"
#include "common/security/hmac.h"

namespace cairn::identity {
namespace {

constexpr size_t kMaxMachineNameBytes = 52;  // "chunkserver@NAME" must be an identity's name
constexpr size_t kMaxMachineHostBytes = 253;

// Such a word needs no quoting in a configuration file, in fstab or in etcd's lists.
bool IsMachineWord(const std::string& word, size_t max_bytes) {
  const auto alphanumeric = [](char c) {
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9');
  };
  return !word.empty() && word.size() <= max_bytes && alphanumeric(word.front()) &&
         std::ranges::all_of(word,
                             [&](char c) { return alphanumeric(c) || c == '.' || c == '-' || c == '_'; });
}

bool IsMachineHost(const std::string& host) {
  if (host.find('\0') != std::string::npos) return false;
  if (in_addr v4{}; inet_pton(AF_INET, host.c_str(), &v4) == 1) return v4.s_addr != 0;
  if (in6_addr v6{}; inet_pton(AF_INET6, host.c_str(), &v6) == 1)
    return !IN6_IS_ADDR_UNSPECIFIED(&v6) && !IN6_IS_ADDR_LINKLOCAL(&v6);
  // The resolver would read "10.1" as 10.0.0.1.
  return IsMachineWord(host, kMaxMachineHostBytes) && host.find("..") == std::string::npos &&
         host.find_first_not_of("0123456789.") != std::string::npos;
}

}  // namespace

Status CheckMachineName(const std::string& name) {
  if (IsMachineWord(name, kMaxMachineNameBytes)) return Status::Ok();
  return {StatusCode::kInvalidArgument,
          fmt::format("{} cannot be a machine's name: give --name with 1 to {} letters, digits, '.', '_' or "
                      "'-', beginning with a letter or digit",
                      QuoteInput(name), kMaxMachineNameBytes)};
}

Status CheckMachineHost(const std::string& host) {
  if (IsMachineHost(host)) return Status::Ok();
  return {StatusCode::kInvalidArgument,
          QuoteInput(host) +
              " cannot be a machine's address: give --address with a DNS name or IP address that the other "
              "machines can reach, without a port"};
}

std::string MachineAddress(const std::string& host, uint16_t port) {
  return net::HostPort{host, port}.ToString();
}

std::string MachineId(const std::string& secret) {
  std::array<unsigned char, SHA256_DIGEST_LENGTH> digest{};
  SHA256(reinterpret_cast<const unsigned char*>(secret.data()), secret.size(), digest.data());
  return fmt::format("{:02x}", fmt::join(digest, ""));
}

std::vector<std::string> MachineRoleNames(const proto::MachineRoles& roles) {
  std::vector<std::string> names;
  if (roles.master()) names.emplace_back("master");
  if (roles.chunkserver()) names.emplace_back("chunkserver");
  if (roles.client()) names.emplace_back("client");
  if (roles.gateway()) names.emplace_back("gateway");
  return names;
}

std::vector<proto::Role> IdentityRolesOf(const proto::MachineRoles& roles) {
  std::vector<proto::Role> all;
  if (roles.master()) {
    all.push_back(proto::ROLE_MASTER);
    all.push_back(proto::ROLE_ADMIN);
  }
  if (roles.chunkserver()) all.push_back(proto::ROLE_CHUNKSERVER);
  if (roles.client()) all.push_back(proto::ROLE_HOST);
  if (roles.gateway()) all.push_back(proto::ROLE_GATEWAY);
  return all;
}

std::string RoleTokenSecret(const std::string& machine_secret, proto::Role role) {
  return security::HmacSha256(machine_secret).Of("cairn role token " + std::to_string(role));
}

}  // namespace cairn::identity
