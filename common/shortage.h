// A lack of descriptors or kernel memory passes, and says nothing about a file or its disk. A call whose
// failure would be taken for damage or absence, or could not be undone, waits for the shortage to end.
// Never repeat the sync of a file this way: after its failure the kernel may have dropped the pages.
//
// Thread-safety: any thread.
#pragma once

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <cstring>
#include <string_view>
#include <thread>

namespace cairn {

inline bool IsShortage(int error) { return error == EMFILE || error == ENFILE || error == ENOMEM; }

// For the messages of ErrnoStatus and RocksDB, which end in the errno's text and do not keep its number.
inline bool NamesErrno(std::string_view message, int error) {
  return message.ends_with(std::strerror(error));
}
inline bool NamesShortage(std::string_view message) {
  return NamesErrno(message, EMFILE) || NamesErrno(message, ENFILE) || NamesErrno(message, ENOMEM);
}

// Sleeps after the failed attempt of this number, counted from 0. False after a minute in all, since the
// waiting thread may be the one that would end the shortage.
inline bool PauseForShortage(int attempt) {
  constexpr int kLongestPauseMs = 50;
  if (attempt >= 60'000 / kLongestPauseMs) return false;
  std::this_thread::sleep_for(std::chrono::milliseconds(std::min(attempt, kLongestPauseMs)));
  return true;
}

// Repeats a system call while it fails for a shortage. Returns its last result, with errno.
template <typename Call>
auto OutlastShortage(const Call& call) {
  for (int attempt = 0;; ++attempt) {
    const auto result = call();
    if (result >= 0 || !IsShortage(errno) || !PauseForShortage(attempt)) return result;
  }
}

}  // namespace cairn
