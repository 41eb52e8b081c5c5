// A record file in memory, whose calls fail at random in the ways that RecordStorage allows.
#pragma once

#include <gtest/gtest.h>

#include <functional>
#include <mutex>
#include <random>
#include <string>
#include <utility>

#include "client/records/record_storage.h"

namespace cairn::client {

struct MemoryRecordFile {
  std::mutex lease;
  std::string bytes;
  uint64_t chunk_bytes = 4096;
  uint64_t synced_bytes = 0;
  uint64_t steps = 0;
  uint64_t start = 0;
  uint64_t mutations = 0;
  bool removed = false;
  unsigned failure_percent = 0;
  std::mt19937 random{1};
  std::function<Status()> on_submit = Status::Ok;
  std::function<Status()> on_confirm = Status::Ok;  // after the bytes were stored
};

class MemoryRecordStorage final : public RecordStorage {
 public:
  explicit MemoryRecordStorage(MemoryRecordFile& file) : file_(file) {}

  uint64_t chunk_bytes() const override { return file_.chunk_bytes; }
  Status Pace(uint64_t, uint64_t) override { return Status::Ok(); }
  Result<uint64_t> FirstOffset() override { return file_.start; }
  Status NoteTime(const TimeMark&) override { return Status::Ok(); }
  Status Step(LeaseFor, uint64_t, const Work& work) override {
    const std::lock_guard lock(file_.lease);
    CAIRN_RETURN_IF_ERROR(MaybeFail());
    return work({file_.bytes.size(), ++file_.steps, file_.removed});
  }
  Result<std::string> Read(uint64_t offset, size_t length) override {
    CAIRN_RETURN_IF_ERROR(MaybeFail());
    return offset < file_.bytes.size() ? file_.bytes.substr(offset, length) : std::string();
  }
  Status Submit(uint64_t offset, std::string_view bytes) override {
    EXPECT_EQ(offset, file_.bytes.size());
    EXPECT_EQ(offset / chunk_bytes(), (offset + bytes.size() - 1) / chunk_bytes());
    EXPECT_GE(file_.synced_bytes, offset - offset % chunk_bytes());
    CAIRN_RETURN_IF_ERROR(file_.on_submit());
    submitted_ = bytes;
    return MaybeFail();
  }
  Status Confirm() override {
    CAIRN_RETURN_IF_ERROR(MaybeFail());
    file_.bytes += std::exchange(submitted_, {});
    ++file_.mutations;
    CAIRN_RETURN_IF_ERROR(MaybeFail());
    return file_.on_confirm();
  }
  Status SyncChunks() override {
    CAIRN_RETURN_IF_ERROR(MaybeFail());
    file_.synced_bytes = file_.bytes.size();
    return Status::Ok();
  }
  Status SyncFile() override { return SyncChunks(); }

 private:
  Status MaybeFail() {
    if (file_.random() % 100 < file_.failure_percent) return {StatusCode::kLeaseLost, "by chance"};
    return Status::Ok();
  }

  MemoryRecordFile& file_;
  std::string submitted_;
};

}  // namespace cairn::client
