// The ChangeFeed of a client. The master keeps no state for a watcher, so one survives failover and the loss
// of its session.
//
// Thread-safety: as ChangeFeed.
#pragma once

#include <memory>
#include <string_view>
#include <vector>

#include "client/client.h"
#include "client/feed/change_feed.h"
#include "client/files/master_calls.h"

namespace cairn::client {

class FeedClient final : public ChangeFeed {
 public:
  FeedClient(Client* client, MasterCalls* master) : client_(*client), master_(*master) {}

  Result<std::unique_ptr<Watcher>> Watch(const Caller& caller, std::string_view path,
                                         std::string_view since) override {
    return Begin(caller, path, since, Purpose::kWatch);
  }
  Result<std::unique_ptr<Watcher>> Search(const Caller& caller, std::string_view path,
                                          std::string_view since) override {
    return Begin(caller, path, since, Purpose::kSearch);
  }
  Result<FeedStatus> Enable(const Caller& caller, std::string_view volume, const FeedLimits& limits) override;
  Status Disable(const Caller& caller, std::string_view volume) override;
  Result<FeedStatus> Describe(const Caller& caller, std::string_view path) override;
  Result<std::vector<FeedStatus>> List(const Caller& caller) override;

 private:
  enum class Purpose : uint8_t { kWatch, kSearch };

  Result<std::unique_ptr<Watcher>> Begin(const Caller& caller, std::string_view path, std::string_view since,
                                         Purpose purpose);

  Client& client_;
  MasterCalls& master_;
};

}  // namespace cairn::client
