#include "common/net/buffer_pool.h"

#include <sys/mman.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <bit>
#include <cstdlib>
#include <mutex>
#include <vector>

#include "common/check.h"

namespace cairn::net {
namespace {

constexpr size_t kAlignment = 4096;
constexpr size_t kSmallestBits = 12;  // 4 KiB
constexpr size_t kLargestBits = 23;   // 8 MiB; larger ones are not kept
constexpr size_t kClasses = kLargestBits - kSmallestBits + 1;
// From this size on buffers lie in huge pages (docs/design/client.md). One that is in use keeps its whole page.
constexpr size_t kContiguousBytes = 1u << 20;
constexpr size_t kHugePageBytes = 2u << 20;

using PoolMemory = std::shared_ptr<std::byte>;

size_t ClassOf(size_t bytes) {
  const size_t bits = static_cast<size_t>(std::bit_width(bytes <= 1 ? size_t{0} : bytes - 1));
  return bits <= kSmallestBits ? 0 : bits - kSmallestBits;
}

size_t ClassBytes(size_t size_class) { return size_t{1} << (size_class + kSmallestBits); }

PoolMemory Allocate(size_t bytes) {
  void* memory = std::aligned_alloc(kAlignment, (bytes + kAlignment - 1) / kAlignment * kAlignment);
  CAIRN_CHECK(memory != nullptr, "out of memory");
  return PoolMemory(static_cast<std::byte*>(memory), std::free);
}

struct Unmap {
  void* mapped;
  size_t bytes;
  void operator()(std::byte*) const { munmap(mapped, bytes); }
};

// Not from the heap, whose memory has its small pages already. `bytes`: a multiple of kHugePageBytes.
PoolMemory AllocateHugePages(size_t bytes) {
  const size_t mapped_bytes = bytes + kHugePageBytes;  // room to align; what is left over is never touched
  void* const mapped = mmap(nullptr, mapped_bytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
  if (mapped == MAP_FAILED) return Allocate(bytes);
  void* aligned = mapped;
  size_t room = mapped_bytes;
  std::align(kHugePageBytes, bytes, aligned, room);
  (void)madvise(aligned, bytes, MADV_HUGEPAGE);  // small pages do as well, only slower
  return PoolMemory(static_cast<std::byte*>(aligned), Unmap{mapped, mapped_bytes});
}

}  // namespace

struct BufferPool::State {
  explicit State(size_t max_idle) : max_idle_bytes(max_idle) {}

  PoolMemory Take(size_t size_class) {
    {
      std::lock_guard lock(mu);
      if (!idle[size_class].empty()) return PopLocked(size_class);
    }
    const size_t bytes = ClassBytes(size_class);
    if (bytes < kContiguousBytes) return Allocate(bytes);
    PoolMemory pages = AllocateHugePages(std::max(bytes, kHugePageBytes));
    for (size_t at = bytes; at < kHugePageBytes; at += bytes) Give(PoolMemory(pages, pages.get() + at), size_class);
    return pages;
  }

  void Give(PoolMemory memory, size_t size_class) {
    const size_t bytes = ClassBytes(size_class);
    std::vector<PoolMemory> displaced;  // freed without the lock
    std::lock_guard lock(mu);
    if ((idle[size_class].size() + 1) * bytes > max_idle_bytes) return;
    // Sizes that were needed once must not keep out the one that is needed now.
    for (size_t other = 0; idle_bytes + bytes > max_idle_bytes;) {
      if (other == size_class || idle[other].empty()) {
        ++other;
      } else {
        displaced.push_back(PopLocked(other));
      }
    }
    idle[size_class].push_back(std::move(memory));
    idle_bytes += bytes;
  }

  PoolMemory PopLocked(size_t size_class) {
    PoolMemory memory = std::move(idle[size_class].back());
    idle[size_class].pop_back();
    idle_bytes -= ClassBytes(size_class);
    return memory;
  }

  const size_t max_idle_bytes;
  std::mutex mu;
  std::array<std::vector<PoolMemory>, kClasses> idle;  // guarded by mu; last returned is first reused (warm in the cache)
  size_t idle_bytes = 0;                               // guarded by mu
};

// What happens to a buffer when its last holder lets go.
struct BufferPool::GiveBack {
  std::shared_ptr<State> state;
  PoolMemory memory;
  size_t size_class;
  bool retired = false;  // set by any of the holders

  void operator()(void*) {
    if (!retired) state->Give(std::move(memory), size_class);
  }
};

BufferPool::BufferPool(size_t max_idle_bytes) : state_(std::make_shared<State>(max_idle_bytes)) {}
BufferPool::~BufferPool() = default;

PooledBuffer BufferPool::Acquire(size_t bytes) {
  if (bytes == 0) return {};
  const size_t size_class = ClassOf(bytes);
  PoolMemory memory = size_class < kClasses ? state_->Take(size_class) : Allocate(bytes);
  const std::span span(memory.get(), bytes);
  if (size_class >= kClasses) return {span, std::move(memory)};
  return {span, std::shared_ptr<void>(span.data(), GiveBack{state_, std::move(memory), size_class})};
}

bool BufferPool::CanRetire(const SharedBytes& bytes) {
  const auto* buffer = std::get_deleter<GiveBack>(bytes.owner);
  return buffer != nullptr && std::get_deleter<Unmap>(buffer->memory) != nullptr;  // the heap would hand it out again
}

void BufferPool::Retire(const SharedBytes& bytes) {
  CAIRN_CHECK(CanRetire(bytes));
  std::atomic_ref(std::get_deleter<GiveBack>(bytes.owner)->retired).store(true);
}

size_t BufferPool::idle_bytes() const {
  std::lock_guard lock(state_->mu);
  return state_->idle_bytes;
}

}  // namespace cairn::net
