// LocalReader against the real store and the real server of local reads.
#include "client/read/local_reader.h"

#include <gtest/gtest.h>
#include <sys/stat.h>

#include <algorithm>
#include <filesystem>
#include <cstring>
#include <fstream>
#include <map>
#include <random>
#include <thread>

#include "chunkserver/service/data_service.h"
#include "chunkserver/service/local_read_server.h"
#include "client/io/scheduler.h"
#include "common/checksum.h"
#include "common/net/data_client.h"
#include "common/net/event_loop.h"

namespace cairn::client {
namespace {

using chunkserver::ChunkStore;
using Outcome = LocalReader::Outcome;
using Bytes = std::vector<std::byte>;

constexpr uint64_t kMiB = 1 << 20;
constexpr Uuid kCluster{1, 2};
constexpr ChunkId kChunk{42};
constexpr ServerId kServer{1};

Bytes Pattern(size_t size, uint64_t seed) {
  Bytes data(size);
  std::mt19937_64 random(seed);
  for (std::byte& byte : data) byte = std::byte(random());
  return data;
}

// Not zeros, and yet each block has the checksum of zeros: multiples of the polynomial do not change a CRC.
Bytes LooksLikeZeros(size_t size) {
  constexpr uint64_t kPolynomial = 0x105EC76F1;  // of CRC32C, the first bit sent being the lowest one
  Bytes data(size);
  for (size_t at = 100; at + sizeof kPolynomial <= size; at += 256) std::memcpy(&data[at], &kPolynomial, sizeof kPolynomial);
  return data;
}

// What the server says when it is asked for local reads.
struct Offer {
  bool any = true;
  bool right_token = true;
};

class LocalReaderTest : public ::testing::Test {
 protected:
  void SetUp() override {
    char path[] = "/var/tmp/cairn-local-reads-XXXXXX";
    ASSERT_NE(mkdtemp(path), nullptr);
    directory_ = path;
  }
  ~LocalReaderTest() override {
    reader_.reset();
    client_.reset();
    StopServer();
    std::error_code ignored;
    std::filesystem::remove_all(directory_, ignored);
  }

  void StartServer(Offer offer) {
    auto store = ChunkStore::Open({.directory = directory_ + "/disk", .segment_bytes = 8 * kMiB});
    ASSERT_TRUE(store.ok()) << store.status().ToString();
    store_ = store->get();
    std::vector<chunkserver::Disk> disks(1);
    disks[0].path = directory_ + "/disk";
    disks[0].store = *std::move(store);
    auto set = chunkserver::DiskSet::Make(std::move(disks));
    ASSERT_TRUE(set.ok()) << set.status().ToString();
    disks_ = *std::move(set);
    auto local = chunkserver::LocalReadServer::Start(disks_.get());
    ASSERT_TRUE(local.ok()) << local.status().ToString();
    local_ = *std::move(local);
    chunkserver::DataServiceOptions options;
    if (offer.any) options.local = local_->answer();
    if (!offer.right_token) options.local.token = Uuid::Random();
    service_ = std::make_unique<chunkserver::DataService>(std::vector{server_loop_.loop()}, disks_.get(), &identity_, &workers_,
                                                          [](ChunkId, uint64_t, uint64_t, const std::string&) {}, options);
    ASSERT_TRUE(service_->Start({"127.0.0.1", 0}).ok());
  }
  void StopServer() {
    service_.reset();
    local_.reset();
    disks_.reset();
  }
  void StartClient(const std::string& host = "host") {
    client_ = std::make_unique<net::DataClient>(client_loop_.loop(), net::DataClientOptions{.cluster = kCluster});
    reader_ = std::make_unique<LocalReader>(client_.get(), &scheduler_, SystemClock::Get(), host);
  }
  void Start(Offer offer = {}) {
    StartServer(offer);
    StartClient();
  }
  ServerEntry Entry() const {
    return {.server = kServer, .address = host_ + ":" + std::to_string(service_->port()), .host_id = "host"};
  }
  // Whether the client found out where to read, which it does in the background.
  bool Offered() {
    for (int i = 0; i < 6000 && !reader_->MayServe(Entry()); ++i) std::this_thread::sleep_for(std::chrono::milliseconds(5));
    return reader_->MayServe(Entry());
  }

  // Soon: what is read ahead in the background keeps its file for that long.
  bool AllClosed() {
    for (int i = 0; i < 2000 && reader_->files() != 0; ++i) std::this_thread::sleep_for(std::chrono::milliseconds(5));
    return reader_->files() == 0;
  }

  // The next mutation of the chunk; its stamp.
  Stamp Write(ChunkId chunk, uint64_t offset, const Bytes& data) {
    Stamp& stamp = stamps_[chunk];
    for (size_t done = 0; done < data.size(); done += kMiB) {
      const auto piece = std::span(data).subspan(done, std::min<size_t>(kMiB, data.size() - done));
      wire::MutateRequest request;
      request.mutation.chunk = chunk;
      request.mutation.epoch = Epoch{5};
      request.mutation.seq = stamp.seq + 1;
      if (stamp == Stamp{}) request.mutation.begin = Stamp{};
      request.mutation.offset = offset + done;
      request.mutation.length = piece.size();
      request.checksums = ChecksumRange(chunk, offset + done, piece);
      replication::ReplicaInfo info;
      const Status status = disks_->Mutate(request, piece, &info);
      EXPECT_TRUE(status.ok()) << status.ToString();
      stamp = info.accepted;
    }
    return stamp;
  }
  Outcome Read(Stamp want, uint64_t offset, uint64_t length, Bytes* out) {
    if (!reader_->MayServe(Entry())) return Outcome::kElsewhere;
    LocalReader::Data data;
    const Outcome outcome = reader_->Read(Entry(), kChunk, want, offset, length, 10'000, &data);
    if (outcome != Outcome::kRead) return outcome;
    EXPECT_LE(data.offset, offset);
    EXPECT_GE(data.offset + data.buffer.bytes.size(), offset + length);
    const auto wanted = data.buffer.bytes.subspan(offset - data.offset, length);
    out->assign(wanted.begin(), wanted.end());
    return outcome;
  }

  // What the kernel is about to read or to write back for somebody else cannot be had at once: again, until it can.
  Outcome ReadSoon(Stamp want, uint64_t offset, uint64_t length, Bytes* out) {
    Outcome outcome = Read(want, offset, length, out);
    for (int i = 0; i < 1000 && outcome == Outcome::kElsewhere; ++i) {
      std::this_thread::sleep_for(std::chrono::milliseconds(5));
      outcome = Read(want, offset, length, out);
    }
    return outcome;
  }

  std::string directory_;
  std::string host_ = "127.0.0.1";
  chunkserver::ServerIdentity identity_{{kCluster, kServer, Uuid{3, 4}, Uuid{5, 6}, 1}};
  net::EventLoopThread server_loop_{"server"}, client_loop_{"client"};
  WorkerPool workers_{"read", 2, 1000};
  ChunkStore* store_ = nullptr;
  std::unique_ptr<chunkserver::DiskSet> disks_;
  std::unique_ptr<chunkserver::LocalReadServer> local_;
  std::unique_ptr<chunkserver::DataService> service_;
  Scheduler scheduler_;
  std::unique_ptr<net::DataClient> client_;
  std::unique_ptr<LocalReader> reader_;
  std::map<ChunkId, Stamp> stamps_;
};

// Small reads over the network, which go on meanwhile, do not know yet where the name leads.
TEST_F(LocalReaderTest, AServerThatIsKnownByItsNameServesToo) {
  host_ = "localhost";
  Start();
  const Bytes data = Pattern(8192, 1);
  const Stamp stamp = Write(kChunk, 0, data);
  for (int i = 0; i < 6000 && !reader_->MayServe(Entry()); ++i) {
    client_->CallBlocking({kServer, Entry().address}, wire::MessageType::kRead, {}, 100, [](auto, auto) {});
    std::this_thread::sleep_for(std::chrono::milliseconds(5));
  }
  Bytes got;
  EXPECT_EQ(ReadSoon(stamp, 0, data.size(), &got), Outcome::kRead);
  EXPECT_TRUE(got == data);
}

TEST_F(LocalReaderTest, ReadsAreThoseOfTheChunkWhereverItsBytesLie) {
  Start();
  // Large and small records, overwritten in places, with a hole, over two parts, ending within a block.
  Bytes model = Pattern(6 * kMiB + 1234, 1);
  Write(kChunk, 0, model);
  const auto write = [&](uint64_t offset, size_t length) {
    const Bytes data = Pattern(length, offset);
    std::copy(data.begin(), data.end(), model.begin() + static_cast<ptrdiff_t>(offset));
    return Write(kChunk, offset, data);
  };
  write(10'000, 5'000);
  write(3 * kMiB - 77, 200'000);
  write(4 * kMiB - 4096, 8192);
  model.resize(7 * kMiB);
  model.resize(8 * kMiB + 5);
  const Stamp stamp = write(8 * kMiB, 5);
  ASSERT_TRUE(Offered());
  std::mt19937_64 random(2);
  for (int i = 0; i < 400; ++i) {
    const uint64_t length = i % 4 == 0 ? 1 + random() % kMiB : 1 + random() % 8192;
    const uint64_t offset = random() % (model.size() - length);
    Bytes got;
    ASSERT_EQ(ReadSoon(stamp, offset, length, &got), Outcome::kRead) << offset << " + " << length;
    ASSERT_TRUE(std::equal(got.begin(), got.end(), model.begin() + static_cast<ptrdiff_t>(offset))) << offset << " + " << length;
  }
  Bytes tail;
  ASSERT_EQ(ReadSoon(stamp, 8 * kMiB - 10, 15, &tail), Outcome::kRead) << "a hole, and what is behind it";
  EXPECT_TRUE(std::equal(tail.begin(), tail.end(), model.end() - 15));
  EXPECT_EQ(reader_->maps(), 3u);
  EXPECT_LE(reader_->files(), 2u);
}

TEST_F(LocalReaderTest, AnotherStampIsReadElsewhere) {
  Start();
  const Stamp first = Write(kChunk, 0, Pattern(100'000, 1));
  const Stamp second = Write(kChunk, 0, Pattern(100'000, 2));
  ASSERT_TRUE(Offered());
  Bytes got;
  EXPECT_EQ(Read(first, 0, 4096, &got), Outcome::kElsewhere);
  EXPECT_EQ(ReadSoon(second, 0, 4096, &got), Outcome::kRead);
}

// Space that was given back reads as zeros. Here the checksums would not tell.
TEST_F(LocalReaderTest, WhatWasGivenBackIsNotReadAnyMore) {
  Start();
  const Bytes old = LooksLikeZeros(2 * kMiB);
  ASSERT_EQ(BlockChecksum(kChunk, 7, std::span(old).first(4096)), BlockChecksum(kChunk, 7, {}));
  const Stamp stamp = Write(kChunk, 0, old);
  Write(ChunkId{43}, 0, Pattern(5 * kMiB, 3));
  Write(ChunkId{44}, 0, Pattern(5 * kMiB, 4));  // in the next segment, so that the first one takes no more
  ASSERT_TRUE(Offered());
  Bytes got;
  ASSERT_EQ(ReadSoon(stamp, 0, kMiB, &got), Outcome::kRead);
  ASSERT_TRUE(std::equal(got.begin(), got.end(), old.begin()));
  ASSERT_TRUE(disks_->Erase(kChunk, Epoch{9}, false).ok());
  ASSERT_EQ(ReadSoon(stamp, 0, kMiB, &got), Outcome::kRead) << "nothing was given back yet";
  ASSERT_TRUE(std::equal(got.begin(), got.end(), old.begin()));
  const auto freed = store_->Reclaim();
  ASSERT_TRUE(freed.ok()) << freed.status().ToString();
  ASSERT_GE(*freed, kMiB);
  EXPECT_EQ(Read(stamp, 0, kMiB, &got), Outcome::kElsewhere);
  EXPECT_TRUE(AllClosed());
}

TEST_F(LocalReaderTest, ARemovedSegmentTakesNoSpaceWhoeverHasItOpen) {
  StartServer({});
  const Stamp stamp = Write(kChunk, 0, Pattern(7 * kMiB, 1));  // fills the first segment
  Write(ChunkId{43}, 0, Pattern(7 * kMiB, 2));
  auto map = store_->MapLocally({.chunk = kChunk, .want = stamp});
  ASSERT_TRUE(map.ok()) << map.status().ToString();
  map->pin.reset();
  ASSERT_FALSE(map->files.empty());
  struct stat stat {};
  ASSERT_EQ(fstat(map->files[0].fd(), &stat), 0);
  EXPECT_GE(stat.st_blocks * 512, static_cast<int64_t>(7 * kMiB));
  ASSERT_TRUE(disks_->Erase(kChunk, Epoch{9}, false).ok());
  ASSERT_TRUE(store_->Reclaim().ok());
  ASSERT_EQ(fstat(map->files[0].fd(), &stat), 0);
  EXPECT_EQ(stat.st_nlink, 0u);
  EXPECT_EQ(stat.st_blocks, 0);
}

TEST_F(LocalReaderTest, ReadsBesideTheGivingBackOfSpaceAreRightOrMadeElsewhere) {
  Start();
  const Bytes data = LooksLikeZeros(kMiB);
  Stamp stamp = Write(kChunk, 0, data);
  ASSERT_TRUE(Offered());
  std::atomic<bool> stop{false};
  std::atomic<int> reclaims{0};
  // Keeps the store moving the chunk about: what lies beside it dies again and again.
  std::thread others([&] {
    for (uint64_t round = 0; !stop; ++round) {
      Write(ChunkId{50}, 0, Pattern(5 * kMiB, round));
      const auto freed = store_->Reclaim();
      EXPECT_TRUE(freed.ok()) << freed.status().ToString();
      if (freed.ok() && *freed > 0) ++reclaims;
    }
  });
  int here = 0;
  const auto give_up = std::chrono::steady_clock::now() + std::chrono::minutes(2);
  for (int i = 0; (reclaims < 20 || here == 0) && std::chrono::steady_clock::now() < give_up; ++i) {
    Bytes got;
    if (Read(stamp, 8192, 65'536, &got) != Outcome::kRead) continue;
    ++here;
    ASSERT_TRUE(std::equal(got.begin(), got.end(), data.begin() + 8192)) << "read " << i;
  }
  stop = true;
  others.join();
  EXPECT_GT(here, 0);
  EXPECT_GE(reclaims, 20);
}

TEST_F(LocalReaderTest, ADamagedBlockIsReadElsewhere) {
  Start();
  const Bytes data = Pattern(kMiB, 1);
  const Stamp stamp = Write(kChunk, 0, data);
  const std::string segment = directory_ + "/disk/segments/0000000001.seg";
  std::ifstream file(segment, std::ios::binary);
  const std::string content((std::istreambuf_iterator<char>(file)), {});
  const size_t at = content.find(std::string(reinterpret_cast<const char*>(&data[500'000]), 32));
  ASSERT_NE(at, std::string::npos);
  std::fstream damaged(segment, std::ios::binary | std::ios::in | std::ios::out);
  damaged.seekp(static_cast<std::streamoff>(at)).put(static_cast<char>(content[at] ^ 1)).flush();
  ASSERT_TRUE(store_->Flush().ok());
  ASSERT_EQ(std::system(("sync " + segment).c_str()), 0);
  ASSERT_TRUE(Offered());
  Bytes got;
  EXPECT_EQ(ReadSoon(stamp, 0, 65'536, &got), Outcome::kRead) << "another block";
  EXPECT_EQ(Read(stamp, 499'000, 4096, &got), Outcome::kElsewhere);
}

TEST_F(LocalReaderTest, AServerThatEndsTakesItsMapsAlongAndTheNextOneIsFound) {
  Start();
  const Bytes data = Pattern(kMiB, 1);
  const Stamp stamp = Write(kChunk, 0, data);
  ASSERT_TRUE(Offered());
  Bytes got;
  ASSERT_EQ(ReadSoon(stamp, 0, 4096, &got), Outcome::kRead);
  StopServer();
  StartServer({});
  EXPECT_EQ(Read(stamp, 0, 4096, &got), Outcome::kElsewhere);
  EXPECT_TRUE(AllClosed());
  ASSERT_TRUE(Offered());
  EXPECT_EQ(ReadSoon(stamp, 0, 4096, &got), Outcome::kRead);
  EXPECT_TRUE(std::equal(got.begin(), got.end(), data.begin()));
}

TEST_F(LocalReaderTest, NobodyIsBelievedWithoutTheToken) {
  Start({.right_token = false});
  const Stamp stamp = Write(kChunk, 0, Pattern(kMiB, 1));
  ASSERT_TRUE(Offered());
  Bytes got;
  EXPECT_EQ(Read(stamp, 0, 4096, &got), Outcome::kElsewhere);
  EXPECT_FALSE(reader_->MayServe(Entry())) << "it is left in peace for a while";
}

TEST_F(LocalReaderTest, AServerThatOffersNothingIsLeftInPeace) {
  Start({.any = false});
  for (int i = 0; i < 6000 && service_->connections() == 0; ++i) {
    EXPECT_FALSE(reader_->MayServe(Entry()));
    std::this_thread::sleep_for(std::chrono::milliseconds(5));
  }
  for (int i = 0; i < 20; ++i) {
    EXPECT_FALSE(reader_->MayServe(Entry()));
    std::this_thread::sleep_for(std::chrono::milliseconds(10));
  }
  EXPECT_EQ(service_->connections(), 1u) << "asked once";
}

TEST_F(LocalReaderTest, ServersOfOtherMachinesAreNotAsked) {
  StartServer({});
  StartClient("another host");
  for (int i = 0; i < 10; ++i) {
    EXPECT_FALSE(reader_->MayServe(Entry()));
    std::this_thread::sleep_for(std::chrono::milliseconds(10));
  }
  EXPECT_EQ(service_->connections(), 0u);
}

}  // namespace
}  // namespace cairn::client
