// The operating system under the simulated clients and chunkservers, which are unmodified production code.
// The linker sends their calls for threads, locks, time, randomness, sockets and small files to the
// functions in *_calls.cc (--wrap), which use the one Kernel of the program.
//
// Killed processes are never cleaned up, so a Kernel is made in a real process of its own and ends with it.
//
// Thread-safety: none.
#pragma once

#include <sys/epoll.h>

#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <string>

#include "tests/sim/os/network.h"
#include "tests/sim/os/node_clock.h"
#include "tests/sim/os/threads.h"
#include "tests/sim/world.h"

namespace cairn::sim {

// The only directory that a simulated process can write to.
inline constexpr char kDiskDirectory[] = "/simulated-disk";

struct SmallFile {
  std::string bytes;
  std::string synced;
};

// What a file descriptor refers to. Each kind uses its own members.
struct Descriptor {
  uint32_t Events() const;

  bool blocking = false;
  int64_t receive_timeout_ns = 0;  // 0: none
  int64_t send_timeout_ns = 0;
  Connection* connection = nullptr;
  std::deque<Connection*> backlog;     // of a listening socket
  uint64_t counter = 0;                // of an eventfd
  std::map<int, epoll_event> watched;  // of an epoll instance
  Descriptor* watcher = nullptr;       // the epoll instance that has this one
  SmallFile* file = nullptr;
  size_t file_offset = 0;
};

class Kernel {
 public:
  struct Machine {
    NodeClock clock;
    int64_t last_read_ns = 0;
    std::map<std::string, SmallFile> files;
    int64_t wall_skew_ns = 0;
  };

  explicit Kernel(World* world);
  ~Kernel() = delete;

  // Null outside a simulation.
  static Kernel* Get() { return instance_; }
  // Null unless a simulated thread calls.
  static Kernel* OfThread() {
    return instance_ != nullptr && instance_->threads_.current() != nullptr ? instance_ : nullptr;
  }
  // Null for a descriptor of the real system.
  static Descriptor* Find(int fd);

  World& world() { return world_; }
  Threads& threads() { return threads_; }
  Network& network() { return network_; }

  void AddMachine(NodeId node, const NodeClock& clock);
  // Starts the machine's one process.
  void Boot(NodeId node, std::function<void()> main);
  void Kill(NodeId node);
  void CutPower(NodeId node);
  void WipeDisk(NodeId node);
  SmallFile& File(NodeId node, const std::string& path) { return machines_.at(node).files[path]; }

  // Of the calling thread.
  NodeId node() const { return threads_.current()->node; }
  Machine& machine() { return machines_.at(node()); }

  int Open(Descriptor descriptor);
  // Wakes the threads that wait for the descriptor, directly or through epoll.
  void Notify(Descriptor* descriptor);

 private:
  void NewBootId(NodeId node);

  static inline Kernel* instance_ = nullptr;

  World& world_;
  Threads threads_;
  Network network_;
  std::map<NodeId, Machine> machines_;
  std::deque<Descriptor> descriptors_;
};

}  // namespace cairn::sim

// Begins the definition of the function that replaces `name`, and declares the original as Real_name.
// tests/sim/CMakeLists.txt collects the names for the linker.
// NOLINTBEGIN(bugprone-macro-parentheses)
#define CAIRN_WRAP(name, result, ...)                       \
  result Real_##name(__VA_ARGS__) __asm__("__real_" #name); \
  result Wrap_##name(__VA_ARGS__) __asm__("__wrap_" #name); \
  result Wrap_##name(__VA_ARGS__)
// NOLINTEND(bugprone-macro-parentheses)
