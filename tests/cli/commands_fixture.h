// Runs whole commands against an in-memory cluster and a local directory.
#pragma once

#include <gtest/gtest.h>
#include <unistd.h>

#include <filesystem>
#include <fstream>
#include <sstream>

#include "cli/core/app.h"
#include "cli/files/location.h"
#include "common/net/socket.h"
#include "tests/fake_client/fake_client.h"

namespace cairn::cli {

class CommandsTest : public ::testing::Test {
 protected:
  void SetUp() override {
    char pattern[] = "/tmp/cairn-commands-test.XXXXXX";
    ASSERT_NE(mkdtemp(pattern), nullptr);
    local_ = pattern;
    net::SocketAddress any_port;
    ASSERT_TRUE(net::ParseNumeric({"127.0.0.1", 0}, &any_port));
    ASSERT_EQ(bind(no_master_.fd(), any_port.get(), any_port.length), 0);
    master_ = net::LocalAddress(no_master_)->ToString();
  }
  void TearDown() override { std::filesystem::remove_all(local_); }

  int Run(std::vector<std::string> arguments) {
    out_.str("");
    err_.str("");
    Context context;
    context.connect = [this](const client::ClientOptions&) -> Result<std::unique_ptr<client::Client>> {
      ++sessions_;
      return std::unique_ptr<client::Client>(std::make_unique<cairn::testing::FakeClient>(cluster_));
    };
    context.out = &out_;
    context.err = &err_;
    context.progress_line_ms = progress_line_ms_;
    std::vector<const char*> argv{"cairn", "--master", master_.c_str()};
    for (const std::string& argument : arguments) argv.push_back(argument.c_str());
    return RunCommandLine(context, static_cast<int>(argv.size()), argv.data());
  }
  std::string Out() const { return out_.str(); }
  std::string Err() const { return err_.str(); }
  std::string Local(const std::string& name) const { return local_ + "/" + name; }
  void WriteLocal(const std::string& name, const std::string& content) const {
    std::filesystem::create_directories(std::filesystem::path(Local(name)).parent_path());
    std::ofstream(Local(name), std::ios::binary) << content;
  }
  std::string ReadLocal(const std::string& name) const {
    std::ifstream file(Local(name), std::ios::binary);
    std::stringstream text;
    text << file.rdbuf();
    return text.str();
  }
  // Names in a directory of the cluster, also hidden ones.
  std::vector<std::string> Names(const std::string& path) {
    cairn::testing::FakeClient client(cluster_);
    std::vector<std::string> names;
    const auto directory = client::ResolvePath(client, {}, path, true);
    if (!directory.ok()) return names;
    const auto entries = client.ReadDirectory({}, directory->attr.inode, 0, 10'000, false);
    for (const auto& entry : *entries) names.push_back(entry.name);
    return names;
  }

  const std::shared_ptr<cairn::testing::FakeCluster> cluster_ = std::make_shared<cairn::testing::FakeCluster>();
  std::string local_;
  // Bound but not listening, so that administrative calls are refused at once.
  net::Socket no_master_{socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0)};
  std::string master_;
  std::stringstream out_, err_;
  int sessions_ = 0;
  int64_t progress_line_ms_ = 5'000;
};

}  // namespace cairn::cli
