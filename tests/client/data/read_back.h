#pragma once

#include <gtest/gtest.h>

#include <vector>

#include "tests/client/data/fake_cluster.h"

namespace cairn::client::testing {

// The bytes of the whole file as a new reader sees them after the lease was given back.
inline std::vector<std::byte> ReadBack(FakeCluster& cluster, uint64_t size) {
  auto file = cluster.NewFile();
  file->AttachRead(size, {});
  std::vector<std::byte> bytes(size);
  const Result<size_t> read = file->Read(0, bytes);
  EXPECT_TRUE(read.ok()) << read.status().ToString();
  EXPECT_EQ(*read, size);
  return bytes;
}

}  // namespace cairn::client::testing
