// What the parts cost that every request goes through: checksums, the framing of the data plane, placement, the lease table.
// (store_bench: the chunk store; state_bench: the master's state machine.)
#include <benchmark/benchmark.h>

#include <string>
#include <vector>

#include "common/check.h"
#include "common/checksum.h"
#include "common/wire/frame.h"
#include "common/wire/messages.h"
#include "master/placement/placement.h"
#include "master/sessions/lease_table.h"

namespace cairn {
namespace {

void BM_ChecksumOfBlocks(benchmark::State& state) {
  const std::vector<std::byte> data(static_cast<size_t>(state.range(0)), std::byte{7});
  for (auto _ : state) benchmark::DoNotOptimize(ChecksumRange(ChunkId(1), 0, data));
  state.SetBytesProcessed(state.iterations() * state.range(0));
}

// Header and message of a mutation with one checksum for each 4 KiB, there and back.
void BM_FrameOfAMutation(benchmark::State& state) {
  wire::MutateRequest request;
  request.mutation = {.chunk = ChunkId(1), .epoch = Epoch(2), .seq = 3, .kind = replication::MutationKind::kWrite,
                      .length = static_cast<uint64_t>(state.range(0))};
  request.checksums.resize(static_cast<size_t>(state.range(0)) / 4096);
  for (auto _ : state) {
    const wire::Bytes meta = wire::Encode(request);
    wire::FrameHeader header;
    header.type = static_cast<uint8_t>(wire::MessageType::kMutate);
    header.meta_bytes = static_cast<uint32_t>(meta.size());
    header.meta_crc = Crc32c(meta);
    const auto bytes = wire::EncodeHeader(header);
    const auto read = wire::DecodeHeader(bytes);
    CAIRN_CHECK(read.ok() && Crc32c(meta) == read->meta_crc && wire::DecodeMutateRequest(meta).ok(), "the frame does not decode");
  }
  state.SetItemsProcessed(state.iterations());
}

void BM_Placement(benchmark::State& state) {
  std::vector<master::PlacementServer> servers;
  for (uint32_t i = 1; i <= static_cast<uint32_t>(state.range(0)); ++i) {
    servers.push_back({.server = ServerId(i), .up = true, .free_bytes = uint64_t{i} << 30, .host_id = "h" + std::to_string(i),
                       .rack = "r" + std::to_string(i % 10)});
  }
  uint64_t seed = 0;
  for (auto _ : state) CAIRN_CHECK(master::Place({}, servers, ++seed).ok(), "no place");
  state.SetItemsProcessed(state.iterations());
}

// As files are used: granted to one, recalled for another, given back. Beside so many other leases.
void BM_LeaseChangesHands(benchmark::State& state) {
  master::LeaseTable table({});
  const auto others = static_cast<uint64_t>(state.range(0));
  for (uint64_t i = 1; i <= others; ++i) table.Grant(InodeId(i), SessionId(1 + i % 100), master::LeaseMode::kRead, Epoch(1), 0);
  uint64_t number = 1;
  for (auto _ : state) {
    const InodeId inode(others + 1 + number % 1000);
    const SessionId one(1 + number % 100), other(1 + (number + 1) % 100);
    table.Grant(inode, one, master::LeaseMode::kWrite, Epoch(++number), 0);
    CAIRN_CHECK(table.RecallOthers(inode, other, master::LeaseMode::kNone, false, 0).size() == 1, "nobody is asked");
    CAIRN_CHECK(table.Returned(inode, one, Epoch(number), master::LeaseMode::kNone), "it is not held");
  }
  state.SetItemsProcessed(state.iterations());
}

BENCHMARK(BM_ChecksumOfBlocks)->Arg(4096)->Arg(1 << 20);
BENCHMARK(BM_FrameOfAMutation)->Arg(4096)->Arg(1 << 20);
BENCHMARK(BM_Placement)->Arg(3)->Arg(100)->Arg(1000);
BENCHMARK(BM_LeaseChangesHands)->Arg(0)->Arg(1'000'000);

}  // namespace
}  // namespace cairn

BENCHMARK_MAIN();
