#include "client/read/local_reader.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <sys/uio.h>

#include <algorithm>
#include <cstring>
#include <optional>

#include "client/io/scheduler.h"
#include "common/backoff.h"
#include "common/checksum.h"
#include "common/log.h"
#include "common/net/address.h"
#include "common/net/data_client.h"
#include "common/net/local_socket.h"
#include "common/net/name_cache.h"

namespace cairn::client {
namespace {

using wire::kMapPartBytes;
using wire::MappedExtent;

// Larger requests are cut by the kernel anyway, and cannot be without waiting.
constexpr uint64_t kPieceBytes = 512u << 10;
// A chunkserver that does not serve this client is asked again after so long, twice as long the next time, and so on.
constexpr int64_t kRefusedNanos = 10 * kNanosPerSecond;
constexpr int64_t kLongestRefusedNanos = 3600 * kNanosPerSecond;
constexpr int64_t kUnreachableNanos = 2 * kNanosPerSecond;
constexpr int64_t kPartRefusedNanos = 5 * kNanosPerSecond;
constexpr int64_t kSweepMs = 2000;
// Reads of a region past the page cache.
constexpr uint8_t kDirectReads = 2;

}  // namespace

// What is to be read for one request, all parts of the chunk together.
struct LocalReader::Plan {
  struct Check {
    MapRef map;
    uint64_t offset;  // in the chunk
    std::span<std::byte> data;
    std::span<const uint32_t> checksums;
  };
  std::vector<TimedReads::Part> parts;
  std::vector<std::span<std::byte>> zeros;  // to be made when all is read
  std::vector<Check> checks;
  struct Warm {
    std::shared_ptr<File> file;
    uint64_t offset;
    uint64_t bytes;
  };
  std::vector<Warm> warm;  // to be read into the page cache afterwards
  std::span<std::byte> data;
};

LocalReader::LocalReader(net::DataClient* data_client, Scheduler* scheduler, const Clock* clock, std::string host_id, Transport* transport)
    : data_client_(data_client), transport_(transport != nullptr ? transport : &plain_), scheduler_(scheduler), clock_(clock), host_id_(std::move(host_id)) {}

LocalReader::~LocalReader() {
  std::lock_guard lock(life_->mu);
  life_->over = true;
}

std::function<void()> LocalReader::WhileAlive(std::function<void()> work) {
  return [life = life_, work = std::move(work)] {
    std::lock_guard lock(life->mu);
    if (!life->over) work();
  };
}

LocalReader::Server& LocalReader::ServerOfLocked(ServerId server) {
  std::unique_ptr<Server>& slot = servers_[server];
  if (slot == nullptr) slot = std::make_unique<Server>();
  return *slot;
}

bool LocalReader::MayServe(const ServerEntry& entry) {
  if (host_id_.empty() || entry.host_id != host_id_ || !entry.alive) return false;
  std::lock_guard lock(mu_);
  Server& server = ServerOfLocked(entry.server);
  if (clock_->NowNanos() < server.not_before_ns) return false;
  if (server.where) return true;
  if (!std::exchange(server.asking, true)) scheduler_->Run(WhileAlive([this, entry] { AskWhere(entry); }));
  return false;
}

bool LocalReader::BeginFetch() {
  if (fetches_++ < kMaxFetches) return true;
  --fetches_;
  return false;
}

// It does not serve this client, now or at all: asked again later, and more and more rarely.
void LocalReader::PutOffLocked(Server& server) const {
  server.not_before_ns = clock_->NowNanos() + Backoff{kRefusedNanos, kLongestRefusedNanos}.After(server.refusals++);
  server.where.reset();
}

void LocalReader::AskWhere(const ServerEntry& entry) {
  Result<wire::LocalReply> reply = Status(StatusCode::kUnavailable, "no answer");
  const auto use = [&](std::span<const std::byte> meta, std::span<const std::byte>) { reply = wire::DecodeLocalReply(meta); };
  auto outcome = net::DataClient::Outcome::kNotTried;
  if (const Result<net::HostPort> where = net::ParseHostPort(entry.address); where.ok()) {
    const Result<std::vector<net::SocketAddress>> addresses = net::ResolveCached(*where);
    for (size_t i = 0; addresses.ok() && i < addresses->size() && outcome == net::DataClient::Outcome::kNotTried; ++i) {
      // On a connection of its own: a server that does not know the question ends it.
      outcome = transport_->CallBlocking({entry.server, (*addresses)[i].ToString()}, wire::MessageType::kLocal, {}, kExchangeMs, use);
    }
  }
  std::lock_guard lock(mu_);
  Server& server = ServerOfLocked(entry.server);
  server.asking = false;
  server.proven = false;
  if (outcome == net::DataClient::Outcome::kNotTried) {
    server.not_before_ns = clock_->NowNanos() + kUnreachableNanos;
  } else if (reply.ok() && reply->status.ok()) {
    server.where = *reply;
  } else {
    PutOffLocked(server);
  }
}

LocalReader::Outcome LocalReader::Read(const ServerEntry& server, ChunkId chunk, Stamp want, uint64_t offset, uint64_t length,
                                       int64_t timeout_ms, Data* data) {
  last_read_ns_.store(clock_->NowNanos(), std::memory_order_relaxed);
  const uint64_t begin = offset / kBlockBytes * kBlockBytes;
  const uint64_t end = (offset + length + kBlockBytes - 1) / kBlockBytes * kBlockBytes;
  *data = {begin, data_client_->pool().Acquire(end - begin)};
  Plan plan;
  plan.data = data->buffer.bytes;
  std::vector<std::pair<Key, MapRef>> maps;
  for (uint64_t at = begin; at < end;) {
    const uint64_t part = at / kMapPartBytes;
    const uint64_t to = std::min(end, (part + 1) * kMapPartBytes);
    const Key key{server.server, chunk, part};
    MapRef map = FindOrAsk(server, key, want);
    if (map == nullptr || !PlanPart(map, chunk, part, at, to, begin, &plan)) return Outcome::kElsewhere;
    maps.emplace_back(key, std::move(map));
    at = to;
  }
  const TimedReads::Outcome read = reads_.Read(plan.parts, data->buffer.owner, timeout_ms);
  if (read == TimedReads::Outcome::kLate) return Outcome::kLate;
  if (read != TimedReads::Outcome::kRead) return Outcome::kElsewhere;
  for (const Plan::Warm& warm : plan.warm) {
    // May wait for room in the disk's queue.
    scheduler_->Run([warm] { posix_fadvise(warm.file->cached.fd(), static_cast<off_t>(warm.offset), static_cast<off_t>(warm.bytes), POSIX_FADV_WILLNEED); });
  }
  for (const std::span<std::byte> zeros : plan.zeros) std::memset(zeros.data(), 0, zeros.size());
  // In this order: the connection stood when everything had been read.
  for (const auto& [key, map] : maps) {
    if (!net::EndedLocally(map->connection->socket)) continue;
    Lose(server.server, map->connection);
    return Outcome::kElsewhere;
  }
  for (const Plan::Check& check : plan.checks) {
    if (FirstBadBlock(chunk, check.offset, check.data, check.checksums) < 0) continue;
    // Damaged. Asked for over the network it is found again, reported and read from another carrier.
    Refuse({server.server, chunk, check.offset / kMapPartBytes}, want);
    return Outcome::kElsewhere;
  }
  return Outcome::kRead;
}

// Blocks of one part of the chunk. False: some of it is not in memory and cannot be read past the page cache.
bool LocalReader::PlanPart(const MapRef& map, ChunkId chunk, uint64_t part, uint64_t begin, uint64_t end, uint64_t data_offset,
                           Plan* plan) {
  const uint64_t part_offset = part * kMapPartBytes;
  const std::vector<MappedExtent>& extents = map->places.extents;
  const auto first = static_cast<uint32_t>((begin - part_offset) / kBlockBytes);
  const auto last = static_cast<uint32_t>((end - part_offset) / kBlockBytes);
  const auto in_data = [&](uint32_t block) { return part_offset + uint64_t{block} * kBlockBytes - data_offset; };
  const auto hole = [&](uint64_t from, uint64_t to) {
    if (from < to) plan->zeros.push_back(plan->data.subspan(from, to - from));
  };
  uint32_t next = first;  // blocks below are planned
  auto it = std::upper_bound(extents.begin(), extents.end(), first, [](uint32_t block, const MappedExtent& extent) { return block < extent.end_block(); });
  for (; it != extents.end() && it->block < last; ++it) {
    const uint32_t from = std::max(it->block, first);
    const uint32_t to = std::min(it->end_block(), last);
    hole(in_data(next), in_data(from));
    next = to;
    const uint64_t skip = uint64_t{from - it->block} * kBlockBytes;
    const uint64_t blocks_bytes = uint64_t{to - from} * kBlockBytes;
    const uint64_t bytes = std::min<uint64_t>(it->bytes - skip, blocks_bytes);
    const uint64_t at = it->offset + skip;
    const std::span<std::byte> data = plan->data.subspan(in_data(from), blocks_bytes);
    const std::shared_ptr<File>& file = map->files[it->file];
    plan->checks.push_back({map, part_offset + uint64_t{from} * kBlockBytes, data,
                            std::span(map->places.checksums)
                                .subspan(map->first_checksum[static_cast<size_t>(it - extents.begin())] + (from - it->block), to - from)});
    hole(in_data(from) + bytes, in_data(to));
    // Small records lie anywhere and went through the page cache; large ones begin a block and went past it.
    if (at % kBlockBytes != 0) {
      if (!ReadCached(*file, at, data.first(bytes))) return false;
      continue;
    }
    const uint64_t region = uint64_t{from} * kBlockBytes / kRegionBytes;
    std::atomic<uint8_t>& reads = map->reads[region];
    const uint8_t before = reads.load(std::memory_order_relaxed);
    if (before > kDirectReads && ReadCached(*file, at, data.first(bytes))) continue;
    reads.store(before > kDirectReads ? 0 : before + 1, std::memory_order_relaxed);
    if (before == kDirectReads) {
      // With its neighbours, as far as they lie beside it.
      const uint64_t back = std::min<uint64_t>(skip, uint64_t{from} * kBlockBytes - region * kRegionBytes);
      const uint64_t ahead = std::min<uint64_t>(it->bytes - skip, std::max(bytes, kRegionBytes - back));
      plan->warm.push_back({file, at - back, back + ahead});
    }
    for (uint64_t done = 0; done < blocks_bytes; done += kPieceBytes) {
      const uint64_t piece = std::min(kPieceBytes, blocks_bytes - done);
      plan->parts.push_back({file->direct.fd(), at + done, data.subspan(done, piece), std::min(piece, bytes - std::min(bytes, done))});
    }
  }
  hole(in_data(next), in_data(last));
  return true;
}

// Never waits; makes the kernel begin to read what is not there. Until that has come it cannot be read past the page cache either.
bool LocalReader::ReadCached(const File& file, uint64_t offset, std::span<std::byte> to) {
  iovec part{to.data(), to.size()};
  return preadv2(file.cached.fd(), &part, 1, static_cast<off_t>(offset), RWF_NOWAIT) == static_cast<ssize_t>(to.size());
}

LocalReader::MapRef LocalReader::FindLocked(const Key& key, Stamp want) {
  const MapRef* found = maps_.Touch(key);
  if (found == nullptr) return nullptr;
  const MapRef& map = *found;
  if (map->stamp != want || (map->connection == nullptr && clock_->NowNanos() >= map->refused_until_ns)) {
    Erase(key);
    return nullptr;
  }
  return map;
}

LocalReader::MapRef LocalReader::Find(const Key& key, Stamp want) {
  std::lock_guard lock(mu_);
  return FindLocked(key, want);
}

LocalReader::MapRef LocalReader::FindOrAsk(const ServerEntry& entry, const Key& key, Stamp want) {
  const auto usable = [](MapRef map) { return map->connection == nullptr ? nullptr : std::move(map); };
  Server* server = nullptr;
  {
    std::lock_guard lock(mu_);
    if (MapRef map = FindLocked(key, want)) return usable(std::move(map));
    server = &ServerOfLocked(entry.server);
  }
  std::unique_lock exchange(server->exchange_mu, std::chrono::milliseconds(kExchangeMs));
  if (!exchange) return nullptr;
  if (MapRef map = Find(key, want)) return usable(std::move(map));  // who came before wanted the same
  const std::shared_ptr<Connection> connection = Connect(entry.server, *server);
  if (connection == nullptr) return nullptr;
  Result<std::shared_ptr<Map>> map = Ask(key, want, connection);
  if (!map.ok()) {
    CAIRN_LOG(Debug, "local reads from {}: {}", ToString(entry.server), map.status().message());
    Lose(entry.server, connection);
    if (map.code() == StatusCode::kMalformed) {
      std::lock_guard lock(mu_);
      PutOffLocked(*server);
    }
    return nullptr;
  }
  Insert(key, *map);
  return usable(*map);
}

// With exchange_mu. Null: there is none.
std::shared_ptr<LocalReader::Connection> LocalReader::Connect(ServerId id, Server& server) {
  std::shared_ptr<Connection> connection;
  std::optional<wire::LocalReply> where;
  {
    std::lock_guard lock(mu_);
    connection = server.connection;
    where = server.where;
  }
  if (connection != nullptr) {
    if (!net::EndedLocally(connection->socket)) return connection;
    Lose(id, connection);
  }
  if (!where) return nullptr;
  Result<net::Socket> socket = net::ConnectLocally(where->name, kExchangeMs);
  std::array<std::byte, 64> buffer;
  std::vector<net::Socket> none;
  const Result<size_t> got = socket.ok() ? net::ReceiveLocally(*socket, buffer, 0, &none) : socket.status();
  const Result<wire::LocalGreeting> greeting =
      got.ok() ? wire::DecodeLocalGreeting(std::span<const std::byte>(buffer).first(*got)) : got.status();
  std::lock_guard lock(mu_);
  if (greeting.ok() && greeting->token == where->token) {
    server.connection = std::make_shared<Connection>(*std::move(socket));
    server.proven = true;
    server.refusals = 0;
    return server.connection;
  }
  if (greeting.code() == StatusCode::kTimeout) {
    server.not_before_ns = clock_->NowNanos() + kUnreachableNanos;
  } else if (server.proven) {
    server.where.reset();  // it started again and has another name
  } else {
    CAIRN_LOG(Debug, "{} is read over the network: {}", ToString(id), greeting.status().message());
    PutOffLocked(server);  // on another machine, or not to be used by this user
  }
  return nullptr;
}

Result<std::shared_ptr<LocalReader::Map>> LocalReader::Ask(const Key& key, Stamp want, const std::shared_ptr<Connection>& connection) {
  const wire::LocalMapRequest request{.chunk = key.chunk, .want = want, .offset = key.part * kMapPartBytes};
  CAIRN_RETURN_IF_ERROR(net::SendLocally(connection->socket, wire::Encode(request), {}));
  std::vector<std::byte> buffer(wire::kMaxLocalMessageBytes);
  std::vector<net::Socket> files;
  CAIRN_ASSIGN_OR_RETURN(const size_t got, net::ReceiveLocally(connection->socket, buffer, 2 * wire::kMaxMapFiles, &files));
  auto map = std::make_shared<Map>();
  map->stamp = want;
  CAIRN_ASSIGN_OR_RETURN(map->places, wire::DecodeLocalMapReply(std::span<const std::byte>(buffer).first(got)));
  if (!map->places.status.ok()) {
    // The other way tells the same, or serves it.
    map->places = {};
    map->refused_until_ns = clock_->NowNanos() + kPartRefusedNanos;
    return map;
  }
  if (files.size() != 2 * size_t{map->places.files}) return Status(StatusCode::kMalformed, "a map came without its files");
  for (size_t i = 0; i < files.size(); i += 2) map->files.push_back(Share(std::move(files[i]), std::move(files[i + 1])));
  uint32_t checksum = 0;
  for (const MappedExtent& extent : map->places.extents) {
    map->first_checksum.push_back(checksum);
    checksum += extent.end_block() - extent.block;
  }
  map->connection = connection;
  return map;
}

// The same file comes with each map that names it.
std::shared_ptr<LocalReader::File> LocalReader::Share(net::Socket direct, net::Socket cached) {
  struct stat stat {};
  const bool known = fstat(direct.fd(), &stat) == 0;
  const uint64_t inode = static_cast<uint64_t>(stat.st_ino) ^ (static_cast<uint64_t>(stat.st_dev) << 48);
  std::lock_guard lock(mu_);
  if (known) {
    if (auto file = files_[inode].lock()) return file;
  }
  auto file = std::make_shared<File>(std::move(direct), std::move(cached), open_files_);
  if (known) files_[inode] = file;
  return file;
}

void LocalReader::Insert(const Key& key, MapRef map) {
  std::lock_guard lock(mu_);
  Erase(key);
  map_bytes_ += map->bytes();
  maps_.Put(key, std::move(map));
  while (maps_.size() > 1 && (map_bytes_ > kMaxMapBytes || *open_files_ > kMaxFiles)) {
    Erase(maps_.begin()->first);
  }
  if (!std::exchange(sweep_armed_, true)) ArmSweep();
}

void LocalReader::Erase(Key key) {
  const MapRef* map = maps_.Peek(key);
  if (map == nullptr) return;
  map_bytes_ -= (*map)->bytes();
  maps_.Erase(key);
}

void LocalReader::Lose(ServerId id, const std::shared_ptr<Connection>& connection) {
  std::lock_guard lock(mu_);
  for (auto it = maps_.begin(); it != maps_.end();) {
    const auto item = it++;
    if (item->second->connection == connection) Erase(item->first);
  }
  const auto server = servers_.find(id);
  if (server != servers_.end() && server->second->connection == connection) server->second->connection = nullptr;
}

void LocalReader::Refuse(const Key& key, Stamp want) {
  auto refused = std::make_shared<Map>();
  refused->stamp = want;
  refused->refused_until_ns = clock_->NowNanos() + kPartRefusedNanos;
  Insert(key, std::move(refused));
}

size_t LocalReader::maps() const {
  std::lock_guard lock(mu_);
  return maps_.size();
}

// Files that nobody reads any more are closed, and connections that the server has ended: their files may be deleted ones.
void LocalReader::ArmSweep() {
  // Closing files may wait, which the timer's thread must not.
  scheduler_->RunAfter(kSweepMs, [scheduler = scheduler_, sweep = WhileAlive([this] { Sweep(); })] { scheduler->Run(sweep); });
}

void LocalReader::Sweep() {
  std::vector<std::pair<ServerId, std::shared_ptr<Connection>>> over;
  const bool idle = clock_->NowNanos() - last_read_ns_.load(std::memory_order_relaxed) >= kIdleNanos;
  {
    std::lock_guard lock(mu_);
    for (const auto& [id, server] : servers_) {
      if (server->connection != nullptr && (idle || net::EndedLocally(server->connection->socket)))
        over.emplace_back(id, server->connection);
    }
  }
  for (const auto& [id, connection] : over) Lose(id, connection);
  std::lock_guard lock(mu_);
  while (idle && !maps_.empty()) Erase(maps_.begin()->first);  // refusals
  std::erase_if(files_, [](const auto& item) { return item.second.expired(); });
  sweep_armed_ = !maps_.empty();
  if (sweep_armed_) ArmSweep();
}

}  // namespace cairn::client
