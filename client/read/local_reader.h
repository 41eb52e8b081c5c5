// Reads chunks from the segment files of chunkservers of this machine, past their processes (docs/decisions/local-reads.md).
//
//   reader.Read(entry, chunk, stamp, offset, length, 100, &data)
//     kRead      the bytes, verified against their checksums, as of exactly that stamp
//     kElsewhere to be read over the network, which also finds out and reports what is wrong
//     kLate      the disk did not answer in time
//
// A chunkserver tells where the bytes lie (common/wire/local_reads.h). Those maps are kept here, with the open files. They hold as long as
// the connection over which they came, which is looked at *after* each read: the server ends it before anything that was told of is given
// back. Bytes at a stamp do not change otherwise, so maps need not follow leases; whose stamp is the right one is the caller's business, and
// whether his lease still stood when the bytes came.
//
// Bounds: kMaxMapBytes of maps, kMaxFiles open files; what was not used for kIdleNanos goes. Thread-safety: all methods may be called from
// any thread.
#pragma once

#include <array>
#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <unordered_map>
#include <utility>
#include <vector>

#include "client/io/server_directory.h"
#include "client/io/transport.h"
#include "client/read/timed_reads.h"
#include "common/clock.h"
#include "common/ids.h"
#include "common/lru.h"
#include "common/net/buffer_pool.h"
#include "common/net/socket.h"
#include "common/wire/local_reads.h"

namespace cairn::net {
class DataClient;
}

namespace cairn::client {

class Scheduler;

class LocalReader {
 public:
  static constexpr size_t kMaxMapBytes = 32u << 20;  // of 32 GiB of data
  static constexpr size_t kMaxFiles = 512;
  static constexpr int64_t kIdleNanos = 10 * kNanosPerSecond;
  enum class Outcome : uint8_t { kRead, kElsewhere, kLate };
  // Whole blocks of the chunk, from `offset` on; zeros behind its end.
  struct Data {
    uint64_t offset = 0;
    net::PooledBuffer buffer;
  };

  // host_id: of this machine. Everything outlives the reader.
  LocalReader(net::DataClient* data_client, Scheduler* scheduler, const Clock* clock, std::string host_id, Transport* transport = nullptr);
  ~LocalReader();
  LocalReader(const LocalReader&) = delete;
  LocalReader& operator=(const LocalReader&) = delete;

  // Whether trying makes sense. Cheap: a server of this machine that is not known yet is asked in the background.
  bool MayServe(const ServerEntry& server);
  // Blocks: for the disk at most `timeout_ms`, for a map that is not here a few times kExchangeMs.
  Outcome Read(const ServerEntry& server, ChunkId chunk, Stamp want, uint64_t offset, uint64_t length, int64_t timeout_ms, Data* data);

  // For reads on the scheduler's threads, so that a disk that hangs leaves some for others. False: there are too many now.
  bool BeginFetch();
  void EndFetch() { --fetches_; }

  size_t maps() const;
  size_t files() const { return *open_files_; }

 private:
  static constexpr int64_t kExchangeMs = 100;
  static constexpr uint32_t kMaxFetches = 16;
  static constexpr uint64_t kRegionBytes = 64u << 10;

  struct Connection {
    explicit Connection(net::Socket connected) : socket(std::move(connected)) {}
    net::Socket socket;
  };
  struct File {
    File(net::Socket past_cache, net::Socket through_cache, std::shared_ptr<std::atomic<size_t>> count)
        : direct(std::move(past_cache)), cached(std::move(through_cache)), open_files(std::move(count)) {
      ++*open_files;
    }
    ~File() { --*open_files; }
    const net::Socket direct;
    const net::Socket cached;
    const std::shared_ptr<std::atomic<size_t>> open_files;
  };
  struct Server {
    std::timed_mutex exchange_mu;  // one question at a time
    std::atomic<int64_t> not_before_ns{0};
    // Guarded by mu_ of the reader:
    std::optional<wire::LocalReply> where;
    bool asking = false;      // for `where`
    bool proven = false;      // a connection to `where` was made
    uint32_t refusals = 0;    // since one was
    std::shared_ptr<Connection> connection;
  };
  struct Key {
    ServerId server;
    ChunkId chunk;
    uint64_t part = 0;
    bool operator==(const Key&) const = default;
  };
  struct KeyHash {
    size_t operator()(const Key& key) const {
      return std::hash<ChunkId>()(key.chunk) ^ (key.part * 0x9E3779B97F4A7C15ull) ^ (size_t{key.server.value()} << 40);
    }
  };
  struct Map {
    Stamp stamp;
    std::shared_ptr<Connection> connection;  // null: refused until then
    int64_t refused_until_ns = 0;
    wire::LocalMapReply places;
    std::vector<uint32_t> first_checksum;  // of each extent
    std::vector<std::shared_ptr<File>> files;
    // How often regions were read from disk: what is read again and again is worth a place in the page cache.
    mutable std::array<std::atomic<uint8_t>, wire::kMapPartBytes / kRegionBytes> reads{};
    size_t bytes() const { return sizeof(Map) + places.extents.size() * 24 + places.checksums.size() * 4; }
  };
  using MapRef = std::shared_ptr<const Map>;
  struct Plan;

  // Work for the scheduler that is not begun when the reader is gone, and for which its destructor waits.
  std::function<void()> WhileAlive(std::function<void()> work);
  Server& ServerOfLocked(ServerId server);
  void AskWhere(const ServerEntry& entry);
  void PutOffLocked(Server& server) const;
  MapRef FindLocked(const Key& key, Stamp want);
  MapRef Find(const Key& key, Stamp want);
  MapRef FindOrAsk(const ServerEntry& server, const Key& key, Stamp want);
  void Insert(const Key& key, MapRef map);
  void Erase(Key key);
  std::shared_ptr<Connection> Connect(ServerId id, Server& server);
  Result<std::shared_ptr<Map>> Ask(const Key& key, Stamp want, const std::shared_ptr<Connection>& connection);
  std::shared_ptr<File> Share(net::Socket direct, net::Socket cached);
  void Lose(ServerId server, const std::shared_ptr<Connection>& connection);
  void Refuse(const Key& key, Stamp want);
  bool PlanPart(const MapRef& map, ChunkId chunk, uint64_t part, uint64_t begin, uint64_t end, uint64_t data_offset, Plan* plan);
  bool ReadCached(const File& file, uint64_t offset, std::span<std::byte> to);
  void ArmSweep();
  void Sweep();

  net::DataClient* const data_client_;
  NetTransport plain_{data_client_};
  Transport* const transport_;  // adds capabilities, or is plain_
  Scheduler* const scheduler_;
  const Clock* const clock_;
  const std::string host_id_;
  const std::shared_ptr<std::atomic<size_t>> open_files_ = std::make_shared<std::atomic<size_t>>(0);
  TimedReads reads_;
  std::atomic<int64_t> last_read_ns_{0};
  std::atomic<uint32_t> fetches_{0};

  struct Life {
    std::mutex mu;  // held by what runs in the background
    bool over = false;
  };
  const std::shared_ptr<Life> life_ = std::make_shared<Life>();

  mutable std::mutex mu_;
  // Guarded by mu_:
  std::unordered_map<ServerId, std::unique_ptr<Server>> servers_;
  Lru<Key, MapRef, KeyHash> maps_;
  size_t map_bytes_ = 0;
  std::unordered_map<uint64_t, std::weak_ptr<File>> files_;  // by inode
  bool sweep_armed_ = false;
};

}  // namespace cairn::client
