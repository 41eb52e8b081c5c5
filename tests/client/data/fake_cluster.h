// Fake chunkservers, a fake master and all that a FileData needs, in one process.
#pragma once

#include <chrono>
#include <condition_variable>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <thread>
#include <vector>

#include "client/data/file_data.h"
#include "client/io/scheduler.h"
#include "client/write/seal_gatherer.h"
#include "client/write/written_tails.h"
#include "common/net/data_client.h"
#include "common/net/event_loop.h"
#include "tests/client/data/fake_chunkserver.h"

namespace cairn::client::testing {

// Knows one file. Places chunks on the first N running servers and runs the configuration procedure on their
// stores.
class FakeMaster final : public MasterPort {
 public:
  FakeMaster(std::vector<std::unique_ptr<FakeChunkserver>>* servers, uint32_t replicas, uint32_t quorum,
             uint64_t first_chunk = 100)
      : servers_(servers), replicas_(replicas), quorum_(quorum), next_chunk_(first_chunk) {}

  Epoch NewLease();
  Result<std::vector<ChunkPlace>> Announce(InodeId inode, Epoch lease, uint64_t first, uint32_t count,
                                           const std::vector<SealedChunk>& seals) override;
  Result<std::vector<ChunkPlace>> Layout(InodeId inode, uint64_t first, uint32_t count) override;
  Result<std::vector<ChunkPlace>> ExistingChunks(InodeId inode, uint64_t first, uint32_t count) override;
  Result<ChunkPlace> ChunkTrouble(InodeId inode, ChunkId chunk, Epoch epoch,
                                  const std::vector<MemberFailure>& members, bool need_replacement) override;
  bool HasWriteLease(InodeId) override {
    std::lock_guard lock(mu_);
    return !lease_ended_ || client_sees_lease_;
  }
  // Requests to take members back (those whose status is ok): the answers to the first ones; then they are done.
  void RefuseTakingBack(std::vector<Status> answers);
  // They wait, before anything is done, until they are let go.
  void HoldTakingBack(bool hold);
  std::vector<ServerId> TakenBack();  // who was asked for, in this order
  // Runs once, between the next answer to a question for the layout and its arrival.
  void AfterLayout(std::function<void()> then);
  // Runs without a lock before each announcement. Set it while none is under way.
  std::function<void()> before_announce;
  // What the session side does with a commit.
  void Apply(const PendingCommit& commit);
  // The file shrank: chunks beyond are gone.
  void Shrink(uint64_t size, uint64_t chunk_bytes);

  // The chunk has more than `length`, as a truncation leaves it that went down with its writer.
  void Shorten(uint64_t index, uint64_t length);

  void RefuseAnnounce(Status status);
  void RefuseLayout(Status status);
  void EndLease();  // from now on: kLeaseLost
  // HasWriteLease is true after EndLease, as when another thread of the client has got a later lease.
  void ShowLaterLease() {
    std::lock_guard lock(mu_);
    client_sees_lease_ = true;
  }
  std::vector<ChunkPlace> Chunks();
  ChunkPlace Chunk(uint64_t index);
  std::vector<MemberFailure> Reports();
  int announces() { return Count(announces_); }
  int layouts() { return Count(layouts_); }
  int replacements() { return Count(replacements_); }  // requests for them

 private:
  void LayoutAnswered(std::unique_lock<std::mutex>& lock);
  int Count(const int& value) {
    std::lock_guard lock(mu_);
    return value;
  }
  FakeChunkserver* Server(ServerId id);
  Result<ChunkPlace> ReconfigureLocked(ChunkPlace& place);
  Result<ChunkPlace> TakeBackLocked(std::unique_lock<std::mutex>& lock, ChunkPlace& place, Epoch epoch);

  std::vector<std::unique_ptr<FakeChunkserver>>* const servers_;
  const uint32_t replicas_;
  const uint32_t quorum_;

  std::mutex mu_;
  // guarded by mu_:
  std::map<uint64_t, ChunkPlace> chunks_;
  uint64_t next_epoch_ = 10;
  uint64_t next_chunk_;
  Status refuse_announce_;
  Status refuse_layout_;
  bool lease_ended_ = false;
  bool client_sees_lease_ = false;
  std::vector<MemberFailure> reports_;
  std::vector<ServerId> taken_back_;
  std::vector<Status> take_back_refusals_;
  bool hold_ = false;
  std::condition_variable let_go_;
  int announces_ = 0;
  int layouts_ = 0;
  int replacements_ = 0;
  std::function<void()> after_layout_;
};

// For tests that wait for a refusal.
inline FileDataOptions ShortTimeouts() { return {.write_timeout_ms = 1200, .read_timeout_ms = 600}; }

// For tests that count requests or carriers, and in which every server answers: a machine that stalls must not look like a slow server.
inline FileDataOptions Patient() {
  return {.write_timeout_ms = 30'000, .read_timeout_ms = 30'000, .hedge_after_ms = 30'000, .seal_grace_ms = 30'000};
}

struct ClusterOptions {
  int servers = 3;
  uint32_t replicas = 3;
  uint32_t quorum = 2;
  uint64_t chunk_bytes = 4 << 20;
  uint64_t dirty_limit_bytes = 64 << 20;
  const Clock* clock = nullptr;  // of the files; null: the system's
  size_t written_bytes = 0;      // kept of what is written (WrittenTails); 0: nothing is
  size_t max_outstanding_requests = net::DataClientOptions{}.max_outstanding_requests;
  FileDataOptions data = {.write_timeout_ms = 30'000,
                          .read_timeout_ms = 30'000};  // generous: loaded machines
};

class FakeCluster {
 public:
  explicit FakeCluster(ClusterOptions options = {});
  ~FakeCluster();

  FakeChunkserver& server(int number) {
    return *servers_.at(static_cast<size_t>(number - 1));
  }  // cs1, cs2, ...
  FakeMaster& master() { return master_; }
  DataCounters& counters() { return counters_; }
  SealGatherer& seals() { return *seals_; }
  ByteBudget& dirty() { return dirty_; }
  ByteBudget& clean() { return clean_; }
  ServerDirectory& directory() { return directory_; }
  const FileDataContext& context() const { return context_; }
  void Kill(int number) { server(number).Kill(); }
  void Restart(int number);

  std::unique_ptr<FileData> NewFile() { return MakeFileData(context_, InodeId(7), options_.chunk_bytes); }
  // Another file of the same servers, which another master knows.
  FakeMaster& other_master() { return other_master_; }
  std::unique_ptr<FileData> NewOtherFile();
  // A write lease as the session side grants it.
  void OpenForWriting(FileData& file, uint64_t size = 0) { file.AttachWrite(master_.NewLease(), size, {}); }
  // Gives the lease back with everything committed.
  Status Release(FileData& file);

  int requests(wire::MessageType type);
  // Waits until `condition` holds; false after a generous time.
  template <typename Condition>
  static bool Eventually(Condition condition) {
    for (int i = 0; i < 3000; ++i) {
      if (condition()) return true;
      std::this_thread::sleep_for(std::chrono::milliseconds(10));
    }
    return condition();
  }

 private:
  void PublishAddresses();

  const ClusterOptions options_;
  std::vector<std::unique_ptr<FakeChunkserver>> servers_;
  FakeMaster master_;
  FakeMaster other_master_;
  ServerDirectory directory_;
  ByteBudget dirty_;
  ByteBudget clean_{64 << 20};
  WrittenTails written_;
  DataCounters counters_;
  net::EventLoopThread loop_;
  std::optional<net::DataClient> client_;
  std::optional<NetTransport> transport_;
  std::optional<Scheduler> scheduler_;
  std::optional<SealGatherer> seals_;
  FileDataContext context_;
};

std::vector<std::byte> Pattern(size_t bytes, uint32_t seed);

}  // namespace cairn::client::testing
