#include "fuse/control/exit_watchers.h"

#include <span>
#include <string>
#include <utility>

#include "common/log.h"
#include "common/net/local_socket.h"

namespace cairn::fuse {

ExitWatchers::ExitWatchers() {
  auto listener = net::ListenLocally(name_, kMaxWatchers);
  if (listener.ok()) {
    listener_ = *std::move(listener);
  } else {
    CAIRN_LOG(Warning, "`cairn umount` will not wait for this mount: {}", listener.status().ToString());
  }
}

void ExitWatchers::Accept() {
  const MutexLock lock(mu_);
  std::erase_if(watchers_, net::EndedLocally);
  for (size_t taken = watchers_.size(); taken < size_t{kMaxWatchers}; ++taken) {
    auto watcher = net::AcceptLocally(listener_);
    if (watcher.code() == StatusCode::kAccessDenied) continue;
    if (!watcher.ok() || !*watcher) return;
    watchers_.push_back(*std::move(watcher));
  }
}

void ExitWatchers::Report(const Status& written_back) {
  Accept();
  const std::string message =
      written_back.ok() ? std::string(kWrittenBack) : written_back.message().substr(0, kMaxMessageBytes);
  const MutexLock lock(mu_);
  for (net::Socket& watcher : watchers_) {
    // Left open on purpose: the end of the connection tells the watcher that the process is gone.
    if (net::SendLocally(watcher, std::as_bytes(std::span(message)), {}).ok()) watcher.Release();
  }
  watchers_.clear();
}

}  // namespace cairn::fuse
