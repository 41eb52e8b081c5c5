// The last argument of rocksdb::DB::Open and OpenForReadOnly, which is a DB** before RocksDB 11.
//
//   std::unique_ptr<rocksdb::DB> db;
//   rocksdb::DB::Open(options, directory, OpenedInto(db).get());  // db is set when the statement ends
//
// Thread-safety: one thread.
#pragma once

#include <rocksdb/db.h>
#include <rocksdb/version.h>

#include <memory>

namespace cairn {

class OpenedInto {
 public:
  explicit OpenedInto(std::unique_ptr<rocksdb::DB>& db) : db_(db) {}
  OpenedInto(const OpenedInto&) = delete;
  OpenedInto& operator=(const OpenedInto&) = delete;
  ~OpenedInto() {
    if (raw_ != nullptr) db_.reset(raw_);
  }

#if ROCKSDB_MAJOR >= 11
  std::unique_ptr<rocksdb::DB>* get() { return &db_; }
#else
  rocksdb::DB** get() { return &raw_; }
#endif

 private:
  std::unique_ptr<rocksdb::DB>& db_;
  rocksdb::DB* raw_ = nullptr;
};

}  // namespace cairn
