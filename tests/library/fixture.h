// A connection and a directory for each test. library_test.py provides the cluster and a mount of it.
#pragma once

#include <cairn/cairn.h>
#include <gmock/gmock.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cstdio>
#include <cstdlib>
#include <functional>
#include <string>
#include <vector>

namespace cairn::library_test {

// Passes a result on, and fails the test if it is an error.
inline int64_t Ok(int64_t result, const char* file = __builtin_FILE(), int line = __builtin_LINE()) {
  if (result < 0) ADD_FAILURE_AT(file, line) << result << ": " << cairn_last_error();
  return result;
}

MATCHER_P2(Fails, error, words, "") {
  *result_listener << cairn_last_error();
  return arg == -error && std::string(cairn_last_error()).find(words) != std::string::npos;
}

// Runs `body` in a forked child that ends with exit(3), and returns its wait status.
inline int InChild(const std::function<void()>& body) {
  std::fflush(nullptr);
  const pid_t child = fork();
  if (child == 0) {
    alarm(100);
    body();
    std::exit(testing::Test::HasFailure() ? 1 : 0);
  }
  int status = -1;
  waitpid(child, &status, 0);
  return status;
}

// Runs a program, and returns its wait status.
inline int Command(std::vector<const char*> words) {
  words.push_back(nullptr);
  return InChild([&words] { _exit(execvp(words[0], const_cast<char**>(words.data()))); });
}

// A string that converts to an argument.
struct Path : std::string {
  operator const char*() const { return c_str(); }
};

class LibraryTest : public testing::Test {
 protected:
  void SetUp() override {
    umask(022);
    Connect();
    ASSERT_GT(cluster_, 0);
    Ok(cairn_mkdir(cluster_, At(""), 0777));
  }
  void TearDown() override { Ok(cairn_close(cluster_)); }

  void Connect() { cluster_ = Ok(cairn_connect(nullptr, nullptr)); }
  static Path At(const std::string& name) {
    return {std::string("/") + testing::UnitTest::GetInstance()->current_test_info()->name() + "/" + name};
  }
  static Path Mounted(const std::string& name) { return {std::getenv("CAIRN_TEST_MOUNT") + At(name)}; }

  cairn_handle Open(const std::string& name, uint32_t flags) const {
    return cairn_open(cluster_, At(name), flags, 0666);
  }
  int Write(const std::string& name, const std::string& bytes, uint32_t flags = 0) const {
    return cairn_write_file(cluster_, At(name), bytes.data(), bytes.size(), flags, 0666);
  }
  // The content, or else the error.
  std::string Read(const std::string& name, uint32_t flags = 0) const {
    void* data = nullptr;
    const int64_t size = cairn_read_file(cluster_, At(name), flags, &data);
    if (size < 0) return cairn_last_error();
    std::string bytes(static_cast<char*>(data), size);
    EXPECT_EQ(static_cast<char*>(data)[size], 0);
    cairn_free(data);
    return bytes;
  }
  cairn_attributes Stat(const std::string& name, uint32_t flags = 0) const {
    cairn_attributes attributes{};
    Ok(cairn_stat(cluster_, At(name), flags, &attributes));
    return attributes;
  }

  cairn_handle cluster_ = 0;
};

}  // namespace cairn::library_test
