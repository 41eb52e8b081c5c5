// What `cairn feed` and `cairn watch` share.
//
// Thread-safety: the main thread.
#pragma once

#include <string>

#include "cli/core/context.h"
#include "cli/files/location.h"
#include "client/feed/change_feed.h"

namespace cairn::cli {

struct FeedTarget {
  client::ChangeFeed* feed = nullptr;
  std::string path;  // within the cluster
};
Result<FeedTarget> OpenFeedTarget(const Context& context, Sessions& sessions, const std::string& argument);
void RegisterFeedSearch(CLI::App& feed, Context& context);

}  // namespace cairn::cli
