#include "library/connection.h"

#include <cairn/cairn.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cstdlib>
#include <fstream>
#include <nlohmann/json.hpp>
#include <vector>

#include "client/interrupt.h"
#include "client/memory_options.h"
#include "client/thread_credentials.h"
#include "common/config/default_cluster.h"
#include "common/escape.h"
#include "common/log.h"
#include "common/net/unique_fd.h"
#include "common/version/version.h"
#include "library/fork.h"

namespace cairn::library {
namespace {

using Masters = std::vector<std::string>;

// The masters of the cluster that `cairn up` started; empty if there is none.
Result<Masters> LocalMasters() {
  const std::string path = config::DefaultLocalDirectory() + "/cluster.json";
  const auto text = ReadTextFile(path);
  Masters masters;
  if (!text.ok()) return masters;
  const Status damaged(StatusCode::kUnavailable, path + " is damaged; name the masters, or set CAIRN_MASTER");
  if (!CheckJsonSize(*text).ok()) return damaged;
  try {
    const auto layout = nlohmann::json::parse(*text);
    for (const auto& part : layout.at("parts")) {
      std::string address = part.value("address", "");
      if (part.value("name", "").starts_with("master") && !address.empty())
        masters.push_back(std::move(address));
    }
  } catch (const nlohmann::json::exception&) {
    return damaged;
  }
  return masters;
}

Result<Masters> DefaultMasters(const std::string& identity_directory) {
  const auto warn = [](const std::string& problem) { CAIRN_LOG(Warning, "{}", problem); };
  auto masters = config::ConfiguredMasters(identity_directory, identity::Purpose::kFiles, warn);
  if (masters.ok() && masters->empty()) masters = LocalMasters();
  if (masters.ok() && masters->empty()) masters = identity::JoinedMasters("", identity::Purpose::kFiles);
  if (!masters.ok() || !masters->empty()) return masters;
  return Status(StatusCode::kUnavailable,
                "no cluster is known: name its masters, set CAIRN_MASTER, run `cairn join TOKEN`, or start a "
                "local cluster with `cairn up`");
}

Status SetTimeout(const std::string& name, int64_t given_ms, int64_t& timeout_ms) {
  if (given_ms < 0 || given_ms > 86'400'000) {
    return {StatusCode::kInvalidArgument,
            name + " is " + std::to_string(given_ms) + "; it must be 0 to 86400000"};
  }
  if (given_ms != 0) timeout_ms = given_ms;
  return Status::Ok();
}

Status ApplyOptions(const cairn_options& given, client::ClientOptions& options) {
  if (given.size != sizeof(given)) {
    return {StatusCode::kInvalidArgument, "options->size is " + std::to_string(given.size) +
                                              "; set it to sizeof(cairn_options), which in this library is " +
                                              std::to_string(sizeof(given))};
  }
  CAIRN_RETURN_IF_ERROR(CheckFlags(given.flags, CAIRN_COMPRESS));
  options.compress = (given.flags & CAIRN_COMPRESS) != 0;
  if (given.identity != nullptr) {
    CAIRN_ASSIGN_OR_RETURN(options.identity, TextArgument(given.identity, "identity"));
  }
  if (given.name != nullptr) {
    CAIRN_ASSIGN_OR_RETURN(const std::string name, TextArgument(given.name, "name"));
    options.name = EscapeLine(name);
    if (options.name.size() > 255) return {StatusCode::kNameTooLong, "the session's name exceeds 255 bytes"};
  }
  options.override_write_timeout = given.data_timeout_ms != 0;
  CAIRN_RETURN_IF_ERROR(
      SetTimeout("connect_timeout_ms", given.connect_timeout_ms, options.connect_timeout_ms));
  CAIRN_RETURN_IF_ERROR(
      SetTimeout("request_timeout_ms", given.request_timeout_ms, options.request_timeout_ms));
  return SetTimeout("data_timeout_ms", given.data_timeout_ms, options.write_timeout_ms);
}

// umask(2) can be read only by changing it, which would race with the program's other threads.
uint32_t ReadUmask() {
  std::ifstream status("/proc/thread-self/status");
  for (std::string line; std::getline(status, line);) {
    if (line.starts_with("Umask:")) return static_cast<uint32_t>(std::strtoul(line.c_str() + 6, nullptr, 8));
  }
  return 077;
}

client::Caller ThisUser() {
  client::Caller caller;
  caller.uid = geteuid();
  caller.gid = getegid();
  caller.umask = ReadUmask();
  caller.capabilities = client::OwnCapabilities();
  const int count = std::max(getgroups(0, nullptr), 1);
  caller.groups.resize(static_cast<size_t>(count));
  caller.groups.resize(static_cast<size_t>(std::max(getgroups(count, caller.groups.data()), 0)));
  return caller;
}

// An event loop that gets no descriptors ends the process.
Status CheckFreeDescriptors() {
  std::array<UniqueFd, 16> spare;
  for (UniqueFd& descriptor : spare) {
    descriptor = UniqueFd(eventfd(0, EFD_CLOEXEC));
    if (descriptor) continue;
    return {StatusCode::kResourceExhausted, "too many open files for a connection; raise `ulimit -n`"};
  }
  return Status::Ok();
}

}  // namespace

Connection::~Connection() {
  const ForkDelay delay;  // a thread that ends takes a lock of OpenSSL
  client_.reset();
}

Result<client::Attributes> Connection::Resolve(const std::string& path, bool follow_last) const {
  CAIRN_ASSIGN_OR_RETURN(const client::Entry entry,
                         client::ResolvePath(*client_, caller_, path, follow_last));
  return entry.attr;
}

Result<client::ParentAndName> Connection::Parent(const std::string& path) const {
  return client::ResolveParent(*client_, caller_, path);
}

extern "C" {

const char* cairn_library_version(void) { return cairn::BuildVersion(); }

void cairn_free(void* result) { std::free(result); }

cairn_handle cairn_connect(const char* masters, const cairn_options* options) {
  return Call([&]() -> Result<int64_t> {
    const ForkDelay delay;
    CAIRN_RETURN_IF_ERROR(CheckFreeDescriptors());
    client::ClientOptions chosen;
    client::GrowWithCores(&chosen);
    if (options != nullptr) CAIRN_RETURN_IF_ERROR(ApplyOptions(*options, chosen));
    if (masters == nullptr) {
      CAIRN_ASSIGN_OR_RETURN(chosen.masters, DefaultMasters(chosen.identity));
    } else {
      CAIRN_ASSIGN_OR_RETURN(const std::string list, TextArgument(masters, "masters"));
      CAIRN_ASSIGN_OR_RETURN(chosen.masters, config::ParseMasters(list));
    }
    client::ClientOptions versioned = chosen;
    versioned.version = cairn::BuildVersion();
    versioned.brief_leases = true;
    CAIRN_ASSIGN_OR_RETURN(auto connected, client::Client::Connect(versioned));
    return HandleTable::Get().Add(std::make_unique<Connection>(std::move(connected), ThisUser()));
  });
}

int cairn_cluster_id(cairn_handle cluster, char id[CAIRN_CLUSTER_ID_BYTES]) {
  return CallOn<Connection>(cluster, [&](Connection& connection) -> Status {
    CAIRN_RETURN_IF_ERROR(CheckPointer(id, "id"));
    id[connection.client().Stats().cluster_id.copy(id, CAIRN_CLUSTER_ID_BYTES - 1)] = '\0';
    return Status::Ok();
  });
}

int cairn_close(cairn_handle handle) {
  return Call([&] {
    const client::CallScope scope;  // the timeouts of a connection's files must not add up
    return HandleTable::Get().Close(handle);
  });
}

}  // extern "C"
}  // namespace cairn::library
