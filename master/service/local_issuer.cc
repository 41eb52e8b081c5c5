#include "master/service/local_issuer.h"

#include <sys/epoll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <utility>

#include "common/net/local_socket.h"
#include "master/runtime/conversions.h"

namespace cairn::master {
namespace {

constexpr int kMaxLocalCallers = 512;
constexpr int kMaxLocalCallersOfUser = 128;
constexpr size_t kMaxLocalRequestBytes = 64 << 10;
constexpr size_t kMaxLocalGroups = 4096;  // that a certificate holds
constexpr int64_t kLocalRequestNanos = 5 * kNanosPerSecond;
constexpr int64_t kLocalAcceptPauseNanos = 100 * kNanosPerMilli;

class WhenReadable final : public net::FdHandler {
 public:
  explicit WhenReadable(std::function<void()> call) : call_(std::move(call)) {}
  void OnEvents(uint32_t) override { call_(); }

 private:
  const std::function<void()> call_;
};

// The kernel translates ids into our user namespace, so root in a container is not root here.
Result<security::Principal> LocalUserAt(const net::Socket& socket) {
  ucred peer{};
  socklen_t length = sizeof peer;
  if (getsockopt(socket.fd(), SOL_SOCKET, SO_PEERCRED, &peer, &length) != 0)
    return ErrnoStatus(errno, "SO_PEERCRED");
  length = 0;
  (void)getsockopt(socket.fd(), SOL_SOCKET, SO_PEERGROUPS, nullptr, &length);  // sets the length
  std::vector<uint32_t> groups(length / sizeof(gid_t));
  if (length != 0 && getsockopt(socket.fd(), SOL_SOCKET, SO_PEERGROUPS, groups.data(), &length) != 0)
    return ErrnoStatus(errno, "SO_PEERGROUPS");
  std::erase(groups, peer.gid);
  groups.insert(groups.begin(), peer.gid);
  groups.resize(std::min(groups.size(), kMaxLocalGroups));
  const bool owner = peer.uid == 0 || peer.uid == geteuid();
  return security::Principal{.role = owner ? security::Role::kAdmin : security::Role::kUser,
                             .id = security::kLocalIdentityBase + peer.uid,
                             .groups = std::move(groups)};
}

}  // namespace

Status LocalIssuer::Start() {
  CAIRN_ASSIGN_OR_RETURN(listener_, net::ListenLocally(socket_name_, kMaxLocalCallers));
  loop_->Post([this] { WatchListener(); });
  return Status::Ok();
}

void LocalIssuer::WatchListener() {
  listener_watch_ =
      loop_->Watch(listener_.fd(), EPOLLIN, std::make_shared<WhenReadable>([this] { Accept(); }));
}

void LocalIssuer::Accept() {
  const int64_t now_ns = loop_->clock()->NowNanos();
  net::Socket socket(accept4(listener_.fd(), nullptr, nullptr, SOCK_CLOEXEC | SOCK_NONBLOCK));
  if (!socket) {  // out of descriptors, the listener would stay readable
    loop_->Unwatch(listener_watch_);
    loop_->AddTimer(now_ns + kLocalAcceptPauseNanos, [this] { WatchListener(); });
    return;
  }
  const auto user = LocalUserAt(socket);
  if (!user.ok()) return;
  const auto same_user = [&](const auto& entry) { return entry.second.user.id == user->id; };
  if (std::ranges::count_if(waiting_, same_user) >= kMaxLocalCallersOfUser) return;
  if (user->role != security::Role::kAdmin && std::ssize(waiting_) >= kMaxLocalCallers) return;
  const int fd = socket.fd();
  waiting_[fd] = {std::move(socket), *user,
                  loop_->Watch(fd, EPOLLIN, std::make_shared<WhenReadable>([this, fd] { Answer(fd); })),
                  loop_->AddTimer(now_ns + kLocalRequestNanos, [this, fd] { Drop(fd); })};
}

void LocalIssuer::Answer(int fd) {
  const Waiting& caller = waiting_.at(fd);
  proto::JoinReply reply;
  const Status issued = Issue(caller, &reply);
  *reply.mutable_status() = ToProto(issued);
  const std::string bytes = reply.SerializeAsString();
  (void)net::SendLocally(caller.socket, std::as_bytes(std::span(bytes)), {});  // it may have left
  Drop(fd);
}

Status LocalIssuer::Issue(const Waiting& caller, proto::JoinReply* reply) const {
  std::vector<std::byte> buffer(kMaxLocalRequestBytes);
  std::vector<net::Socket> files;
  CAIRN_ASSIGN_OR_RETURN(const size_t length, net::ReceiveLocally(caller.socket, buffer, 0, &files));
  proto::JoinRequest request;
  if (!request.ParseFromArray(buffer.data(), static_cast<int>(length)))
    return {StatusCode::kMalformed, "the request does not decode"};
  security::Principal principal = caller.user;
  if (request.local() == proto::ROLE_CHUNKSERVER) {
    if (principal.role != security::Role::kAdmin) {
      return {StatusCode::kAccessDenied,
              "only root and the master's own user may run a chunkserver without joining: run "
              "`cairn token create --role chunkserver`, then `cairn join TOKEN` as this user"};
    }
    principal.role = security::Role::kChunkserver;
  } else if (!request.has_local() || request.local() != proto::ROLE_NONE) {
    return {StatusCode::kAccessDenied, "the local socket gives only the role of the caller's uid"};
  }
  CAIRN_ASSIGN_OR_RETURN(*reply->mutable_certificate(), authority_.Issue(principal, request.public_key()));
  reply->set_authority(authority_.ca_certificate());
  reply->set_name(security::Describe(principal));
  return Status::Ok();
}

void LocalIssuer::Drop(int fd) {
  const Waiting& caller = waiting_.at(fd);
  loop_->Unwatch(caller.watch);
  loop_->CancelTimer(caller.timer);
  waiting_.erase(fd);
}

}  // namespace cairn::master
