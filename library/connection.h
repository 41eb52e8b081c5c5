// One session with a cluster, on behalf of the user who connected.
//
// Thread-safety: any thread.
#pragma once

#include <memory>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>

#include "client/client.h"
#include "library/call.h"
#include "library/handle_table.h"

namespace cairn::library {

class Connection final : public Object {
 public:
  static constexpr std::string_view kKind = "a connection";

  Connection(std::unique_ptr<client::Client> client, client::Caller caller)
      : Object(kKind, nullptr), client_(std::move(client)), caller_(std::move(caller)) {}
  ~Connection() override;

  client::Client& client() const { return *client_; }
  const client::Caller& caller() const { return caller_; }

  Result<client::Attributes> Resolve(const std::string& path, bool follow_last = true) const;
  Result<client::ParentAndName> Parent(const std::string& path) const;

 private:
  std::unique_ptr<client::Client> client_;
  const client::Caller caller_;
};

// Another client may replace a name between its lookup and its use. Like the kernel, look it up again then.
template <typename Attempt>
auto RetryIfStale(const Attempt& attempt) {
  for (int left = 100;; --left) {
    auto result = attempt();
    if (result.code() != StatusCode::kStaleHandle || left == 0) return result;
  }
}

// CallOn for a `body` that takes the connection and the checked path. Errors name the path.
template <typename Body>
auto CallOnPath(int64_t cluster, const char* path, const Body& body) noexcept {
  using Returned = std::invoke_result_t<Body, Connection&, const std::string&>;
  return CallOn<Connection>(cluster, [&](Connection& connection) -> Returned {
    CAIRN_ASSIGN_OR_RETURN(const std::string checked, PathArgument(path));
    return AtPath(RetryIfStale([&] { return body(connection, checked); }), checked);
  });
}

}  // namespace cairn::library
