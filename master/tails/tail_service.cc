#include "master/tails/tail_service.h"

#include <span>
#include <string>
#include <utility>

#include "common/admin_token.h"
#include "common/net/socket.h"

namespace cairn::master {

TailService::~TailService() {
  const MutexLock lock(mu_);
  for (const auto& each : open_) {
    if (const auto socket = each.lock()) socket->Cancel();
  }
}

void TailService::Serve(std::unique_ptr<net::Stream> stream, std::function<bool()> allowed) {
  if (!allowed() || !net::MakeBlocking(stream->fd()).ok()) return;
  const auto socket = std::make_shared<net::MessageSocket>(std::move(stream), 0);
  const MutexLock lock(mu_);
  std::erase_if(open_, [](const auto& each) { return each.expired(); });
  if (open_.size() == kMostConnections) {  // a leader that lost power closed nothing
    if (const auto oldest = open_.front().lock()) oldest->Cancel();
    open_.pop_front();
  }
  open_.push_back(socket);
  (void)threads_.Submit([this, socket, allowed = std::move(allowed)] {
    Answer(*socket, allowed);
    socket->Cancel();
  });
}

void TailService::Answer(net::MessageSocket& socket, const std::function<bool()>& allowed) {
  proto::TailRequest request;
  while (const auto bytes = socket.Read()) {
    if (!request.ParseFromArray(bytes->data(), static_cast<int>(bytes->size())) || !allowed()) return;
    if (request.secret().empty() || !SameSecret(request.secret(), witness_.secret())) return;
    const std::string reply = witness_.Accept(request).SerializeAsString();
    if (!socket.Write(std::as_bytes(std::span(reply)))) return;
  }
}

}  // namespace cairn::master
