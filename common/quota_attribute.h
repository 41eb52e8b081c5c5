// The attribute through which a program without a session reads the nearest quota over a directory. statfs
// shows the one with the least left instead. The master makes it up, and older ones do not.
//
// Thread-safety: a constant.
#pragma once

namespace cairn {

// "USED_BYTES LIMIT_BYTES USED_INODES LIMIT_INODES", in decimal. A limit of 0 is none.
inline constexpr char kQuotaXattr[] = "user.cairn.quota";

}  // namespace cairn
