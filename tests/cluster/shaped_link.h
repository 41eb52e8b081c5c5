// Puts one node of a Machines cluster behind a slow link, and counts the bytes that cross it.
//
//   const std::string mount = machines->Mount("m1");
//   const ShapedLink link(*machines, "m1", {.mbit = 100, .queue_ms = 2000});
//   ... link.sent_bytes() ...
//
// Connections made afterwards use CUBIC, Debian's default, which fills whatever queue it finds.
//
// Thread-safety: none.
#pragma once

#include <gtest/gtest.h>

#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "tests/cluster/machines.h"

namespace cairn::cluster_test {

class ShapedLink {
 public:
  struct Shape {
    int mbit = 100;     // in each direction
    int queue_ms = 50;  // packets that would wait longer are dropped
  };

  // The link stays shaped until Machines::Limit changes it.
  ShapedLink(const Machines& machines, std::string node, Shape shape) : node_(std::move(node)) {
    const std::string tbf = " root tbf burst 256kb rate " + std::to_string(shape.mbit) + "mbit latency " +
                            std::to_string(shape.queue_ms) + "ms";
    Check(RunProgram({"sh", "-c", "tc qdisc replace dev v-" + node_ + tbf}));
    Check(machines.RunAt(node_, {"sh", "-c", "tc qdisc replace dev eth0" + tbf}));
    std::vector<std::string> senders = machines.chunkservers();
    senders.push_back(node_);
    for (const std::string& sender : senders) {
      Check(machines.RunAt(sender, {"sh", "-c", "ip route replace 10.77.0.0/24 dev eth0 congctl cubic"}));
    }
  }

  // By the node, since construction.
  uint64_t sent_bytes() const { return BridgeBytes("rx") - sent_before_; }
  uint64_t received_bytes() const { return BridgeBytes("tx") - received_before_; }

 private:
  static void Check(const RunResult& result) { EXPECT_EQ(result.exit_code, 0) << result.Both(); }

  uint64_t BridgeBytes(const char* direction) const {
    const RunResult shown = RunProgram({"ip", "-json", "-stats", "link", "show", "v-" + node_});
    Check(shown);
    return nlohmann::json::parse(shown.out).at(0).at("stats64").at(direction).at("bytes").get<uint64_t>();
  }

  const std::string node_;
  const uint64_t sent_before_ = BridgeBytes("rx");
  const uint64_t received_before_ = BridgeBytes("tx");
};

}  // namespace cairn::cluster_test
