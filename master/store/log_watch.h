// Tells the thread that writes a batch when RocksDB has put it into its log: a quarter of the master's time for a command passes between that
// and the return of the write, in the tables in memory (docs/decisions/answers-leave-from-the-log.md).
//
//   options.env = env.get();   // NewLogWatchingEnv
//   { LogWatch watch(batch.GetDataSize(), logged); db->Write(options, &batch); }
//
// Thread-safety: a watch concerns its own thread only; nobody else may write to the database meanwhile.
#pragma once

#include <cstddef>
#include <functional>
#include <memory>

namespace rocksdb {
class Env;
}

namespace cairn::master::internal {

// The default one in everything else.
std::unique_ptr<rocksdb::Env> NewLogWatchingEnv();

class LogWatch {
 public:
  // `logged` is called at most once, when the operating system has the whole batch. Not for a large one, which may be written in parts.
  LogWatch(size_t batch_bytes, std::function<void()> logged);
  ~LogWatch();
  LogWatch(const LogWatch&) = delete;
  LogWatch& operator=(const LogWatch&) = delete;

  // By the log's file: what it was given in one piece has been flushed.
  void OnFlushed(size_t bytes);

 private:
  const size_t batch_bytes_;
  std::function<void()> logged_;
};

}  // namespace cairn::master::internal
