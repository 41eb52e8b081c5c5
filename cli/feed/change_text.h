// A change of the feed as one line.
//
// Thread-safety: pure functions.
#pragma once

#include <string>

#include "client/feed/change_feed.h"

namespace cairn::cli {

std::string FeedChangeJson(const client::Change& change);
std::string FeedChangeText(const client::Change& change);

}  // namespace cairn::cli
