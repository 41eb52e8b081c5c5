#include "chunkserver/service/local_read_server.h"

#include <poll.h>
#include <sys/socket.h>

#include <algorithm>
#include <array>
#include <vector>

#include "common/log.h"
#include "common/net/local_socket.h"

namespace cairn::chunkserver {
namespace {
constexpr int kPauseMs = 100;
}  // namespace

Result<std::unique_ptr<LocalReadServer>> LocalReadServer::Start(const DiskSet* disks) {
  const wire::LocalReply answer{.name = Uuid::Random(), .token = Uuid::Random()};
  CAIRN_ASSIGN_OR_RETURN(net::Socket listener, net::ListenLocally(answer.name, kMaxConnections));
  std::unique_ptr<LocalReadServer> server(new LocalReadServer(disks, std::move(listener)));
  server->answer_ = answer;
  for (const StorePtr& disk : disks->stores()) server->Watch(disk.get());
  server->thread_ = std::thread([raw = server.get()] { raw->Run(); });
  return server;
}

LocalReadServer::LocalReadServer(const DiskSet* disks, net::Socket listener)
    : disks_(disks), listener_(std::move(listener)) {}

LocalReadServer::~LocalReadServer() {
  stopping_ = true;
  shutdown(listener_.fd(), SHUT_RDWR);  // wakes the thread
  thread_.join();
  {
    std::lock_guard lock(mu_);
    connections_.clear();
  }
  for (const StorePtr& disk : disks_->stores()) disk->WarnBeforeGivingBack({});
}

void LocalReadServer::Watch(ChunkStore* disk) {
  disk->WarnBeforeGivingBack([this, disk](std::span<const uint32_t> segments) { EndReadersOf(disk, segments); });
}

void LocalReadServer::EndAllReaders() {
  std::lock_guard lock(mu_);
  for (Connection& connection : connections_) shutdown(connection.socket.fd(), SHUT_RDWR);
}

size_t LocalReadServer::connections() const {
  std::lock_guard lock(mu_);
  return connections_.size();
}

void LocalReadServer::Run() {
  std::vector<pollfd> watched;
  std::vector<std::list<Connection>::iterator> of;
  while (!stopping_) {
    watched.assign(1, {.fd = listener_.fd(), .events = POLLIN, .revents = 0});
    of.clear();
    for (auto it = connections_.begin(); it != connections_.end(); ++it) {
      watched.push_back({.fd = it->socket.fd(), .events = POLLIN, .revents = 0});
      of.push_back(it);
    }
    if (poll(watched.data(), watched.size(), -1) < 0) continue;  // a signal
    for (size_t i = 0; i < of.size(); ++i) {
      if (watched[i + 1].revents == 0 || Serve(*of[i])) continue;
      std::lock_guard lock(mu_);
      connections_.erase(of[i]);
    }
    if (watched[0].revents != 0 && !stopping_) Accept();
  }
}

void LocalReadServer::Accept() {
  Result<net::Socket> socket = net::AcceptLocally(listener_);
  if (!socket.ok()) {
    CAIRN_LOG(Debug, "local reads: refused a connection: {}", socket.status().message());
    // Without a descriptor to spare it waits in front of the door, and would be told of again at once.
    if (socket.code() != StatusCode::kAccessDenied) poll(nullptr, 0, kPauseMs);
    return;
  }
  if (!*socket || connections_.size() >= kMaxConnections) return;
  if (!net::SendLocally(*socket, wire::Encode(wire::LocalGreeting{answer_.token}), {}).ok()) return;
  std::lock_guard lock(mu_);
  connections_.emplace_back(*std::move(socket));
}

bool LocalReadServer::Serve(Connection& connection) {
  std::array<std::byte, 256> buffer;
  std::vector<net::Socket> unwanted;
  const Result<size_t> got = net::ReceiveLocally(connection.socket, buffer, 0, &unwanted);
  if (!got.ok()) return false;
  const auto request = wire::DecodeLocalMapRequest(std::span<const std::byte>(buffer).first(*got));
  if (!request.ok()) {
    CAIRN_LOG(Warning, "local reads: disconnected a client: {}", request.status().message());
    return false;
  }
  const ChunkStore* disk = nullptr;
  Result<LocalMap> map = disks_->MapLocally(*request, &disk);
  if (!map.ok()) {
    return net::SendLocally(connection.socket, wire::Encode(wire::LocalMapReply{.status = map.status()}), {}).ok();
  }
  if (!Register(connection, disk, map->segments)) return false;
  map->pin.reset();  // from here on the disk warns us
  std::vector<int> files;
  for (const net::Socket& file : map->files) files.push_back(file.fd());
  return net::SendLocally(connection.socket, wire::Encode(map->reply), files).ok();
}

bool LocalReadServer::Register(Connection& connection, const ChunkStore* disk, std::span<const uint32_t> segments) {
  std::lock_guard lock(mu_);
  if (connection.ended || connection.segments.size() > kMaxSegments) return false;
  for (const uint32_t segment : segments) connection.segments.emplace(disk, segment);
  return true;
}

void LocalReadServer::EndReadersOf(const ChunkStore* disk, std::span<const uint32_t> segments) {
  std::lock_guard lock(mu_);
  for (Connection& connection : connections_) {
    const bool concerned = std::any_of(segments.begin(), segments.end(), [&](uint32_t segment) {
      return connection.segments.contains({disk, segment});
    });
    if (!concerned) continue;
    connection.ended = true;
    shutdown(connection.socket.fd(), SHUT_RDWR);  // seen by the client at once; our thread closes it
  }
}

}  // namespace cairn::chunkserver
