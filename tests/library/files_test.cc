// Files and names through the C interface, and what it does with wrong arguments.
#include <fcntl.h>
#include <grp.h>
#include <sys/xattr.h>

#include <atomic>
#include <fstream>
#include <random>
#include <set>
#include <thread>

#include "tests/library/fixture.h"

namespace cairn::library_test {
namespace {

TEST_F(LibraryTest, AFileIsWrittenReadAndSeenByAMount) {
  const cairn_handle file = Ok(Open("f", CAIRN_READ | CAIRN_WRITE | CAIRN_CREATE));
  EXPECT_EQ(cairn_pwrite(file, "hello", 5, 0), 5);
  std::string seen;
  std::ifstream(Mounted("f").c_str()) >> seen;
  EXPECT_EQ(seen, "hello");
  Ok(cairn_truncate(file, 4));
  Ok(cairn_flush(file));
  Ok(cairn_fsync(file));
  Ok(Write("f", "!", CAIRN_APPEND | CAIRN_SYNC));
  Ok(cairn_unlink(cluster_, At("f")));
  char buffer[16] = {};
  EXPECT_EQ(cairn_pread(file, buffer, sizeof(buffer), 1), 4);
  EXPECT_STREQ(buffer, "ell!");
  cairn_attributes attributes{};
  Ok(cairn_fstat(file, &attributes));
  EXPECT_EQ(attributes.size, 5u);
  EXPECT_EQ(attributes.mode, S_IFREG | 0644u);
  EXPECT_EQ(attributes.nlink, 0u);
  Ok(cairn_close(file));
}

TEST_F(LibraryTest, ALargeFileIsCopied) {
  std::string bytes((9 << 20) + 7, 0);
  std::minstd_rand random(1);
  for (size_t at = 0; at < bytes.size(); at += 61) bytes[at] = static_cast<char>(random());
  Ok(Write("a", bytes));
  EXPECT_THAT(cairn_copy(cluster_, At("a"), At("./a"), 0), Fails(EINVAL, "same file"));
  EXPECT_EQ(cairn_copy(cluster_, At("a"), At("b"), CAIRN_SYNC), std::ssize(bytes));
  EXPECT_THAT(cairn_copy(cluster_, At("a"), At("b"), CAIRN_EXCLUSIVE), Fails(EEXIST, "/b"));
  EXPECT_THAT(cairn_copy(cluster_, At("none"), At("b"), 0), Fails(ENOENT, "/none"));
  EXPECT_TRUE(Read("b") == bytes);
  Ok(Write("a", "short"));
  EXPECT_EQ(cairn_copy(cluster_, At("a"), At("b"), 0), 5);
  EXPECT_EQ(Read("b"), "short");
}

TEST_F(LibraryTest, NamesAreListedAndChanged) {
  Ok(Write("b\xff\n", "12"));
  Ok(cairn_symlink(cluster_, "c", At("a")));
  Ok(Write("a", "through the link"));
  EXPECT_THAT(cairn_rename(cluster_, At("a"), At("c"), CAIRN_EXCLUSIVE), Fails(EEXIST, "rename to"));
  Ok(cairn_chmod(cluster_, At("a"), 0600));
  const cairn_time time{1234, 5};
  Ok(cairn_set_times(cluster_, At("a"), nullptr, &time));
  cairn_entry* entries = nullptr;
  ASSERT_EQ(cairn_list(cluster_, At(""), &entries), 3);
  EXPECT_TRUE(S_ISLNK(entries[0].attributes.mode));
  EXPECT_STREQ(entries[1].name, "b\xff\n");
  EXPECT_EQ(entries[1].attributes.size, 2u);
  EXPECT_EQ(entries[2].attributes.mode, S_IFREG | 0600u);
  EXPECT_EQ(entries[2].attributes.mtime.seconds, 1234);
  cairn_free(entries);
  EXPECT_THAT(cairn_list(cluster_, At("b\xff\n"), &entries), Fails(ENOTDIR, "b\\377\\012: not a directory"));
  EXPECT_EQ(entries, nullptr);
  char* target = nullptr;
  Ok(cairn_readlink(cluster_, At("a"), &target));
  EXPECT_STREQ(target, "c");
  cairn_free(target);
  EXPECT_THAT(cairn_mkdir(cluster_, "/", 0777), Fails(EEXIST, "exists"));
}

TEST_F(LibraryTest, RandomCallsEndAsOnALocalFileSystem) {
  const std::string local = std::getenv("HOME") + At("");
  ASSERT_EQ(mkdir(local.c_str(), 0777), 0);
  std::mt19937 random(1);
  const auto name = [&random] {
    constexpr const char* kNames[] = {"a", "b", "c", "a", "b", "c", "a/a", "a/b", "b/a", "a/", "b/", "./c"};
    return std::string(kNames[random() % std::size(kNames)]);
  };
  std::set<int> errors;
  for (int step = 0; step < 1500; ++step) {
    const std::string one = name(), other = name();
    const Path here{local + one};
    const auto kind = random() % 9;
    int64_t ours = 0;
    int theirs = 0;
    const auto open_both = [&](uint32_t flags, int local_flags) {
      ours = Open(one, CAIRN_WRITE | flags);
      if (ours > 0) ours = cairn_close(ours);
      theirs = open(here, O_WRONLY | local_flags, 0666);
      if (theirs >= 0) theirs = close(theirs);
    };
    if (kind == 0) ours = cairn_mkdir(cluster_, At(one), 0777), theirs = mkdir(here, 0777);
    if (kind == 1) ours = cairn_rmdir(cluster_, At(one)), theirs = rmdir(here);
    if (kind == 2) ours = cairn_unlink(cluster_, At(one)), theirs = unlink(here);
    if (kind == 3)
      ours = cairn_symlink(cluster_, other.c_str(), At(one)), theirs = symlink(other.c_str(), here);
    if (kind == 4)
      ours = cairn_rename(cluster_, At(one), At(other), 0), theirs = rename(here, Path{local + other});
    if (kind == 5) open_both(CAIRN_CREATE, O_CREAT);
    if (kind == 6) open_both(CAIRN_CREATE | CAIRN_EXCLUSIVE, O_CREAT | O_EXCL);
    if (kind == 7) open_both(CAIRN_CREATE | CAIRN_NOFOLLOW, O_CREAT | O_NOFOLLOW);
    if (kind == 8) open_both(CAIRN_NOFOLLOW, O_NOFOLLOW);
    const int error = theirs < 0 ? errno : 0;
    // A trailing slash may add a second reason to fail. POSIX leaves open which one is reported.
    if (ours < 0 && error != 0 && kind >= 4 && (one.ends_with('/') || other.ends_with('/'))) continue;
    ASSERT_EQ(-ours, error) << "step " << step << ", kind " << kind << ": " << one << " " << other;
    errors.insert(error);
  }
  EXPECT_THAT(errors, testing::IsSupersetOf({0, ENOENT, EEXIST, EISDIR, ENOTDIR, ELOOP, ENOTEMPTY}));
}

TEST_F(LibraryTest, AFileThatIsBeingReplacedIsAlwaysFound) {
  Ok(Write("f", "same"));
  std::atomic<bool> done{false};
  std::thread replacer([&done] {
    const cairn_handle other = Ok(cairn_connect(nullptr, nullptr));
    for (int round = 0; round < 40; ++round) {
      Ok(cairn_write_file(other, At("new"), "same", 4, 0, 0666));
      Ok(cairn_rename(other, At("new"), At("f"), 0));
    }
    Ok(cairn_close(other));
    done = true;
  });
  while (!done && !HasFailure()) EXPECT_EQ(Read("f"), "same");
  replacer.join();
}

TEST_F(LibraryTest, PermissionsHoldAndWritesClearPrivileges) {
  for (const char* name : {"secret", "setuid", "capable"}) Ok(Write(name, "x"));
  Ok(cairn_chmod(cluster_, At("secret"), 0600));
  Ok(cairn_chmod(cluster_, At("setuid"), 04777));
  Ok(cairn_chmod(cluster_, At("capable"), 0777));
  const uint32_t capability[5] = {0x02000000, 1};
  ASSERT_EQ(setxattr(Mounted("capable"), "security.capability", capability, sizeof(capability), 0), 0);
  Ok(cairn_mkdir(cluster_, At("unreadable"), 0711));
  Ok(cairn_mkdir(cluster_, At("unsearchable"), 0744));
  Ok(Write("unsearchable/f", "x"));
  Ok(Write("setuid", "root"));
  EXPECT_EQ(Stat("setuid").mode & 07777, 04777u);
  const auto as_user = [&] {
    ASSERT_TRUE(setgroups(0, nullptr) == 0 && setgid(1234) == 0 && setuid(1234) == 0);
    Connect();
    EXPECT_THAT(Open("secret", CAIRN_READ), Fails(EACCES, "secret"));
    EXPECT_THAT(Write("secret", ""), Fails(EACCES, "secret"));
    EXPECT_THAT(Write("new", ""), Fails(EACCES, "new"));
    EXPECT_THAT(cairn_chmod(cluster_, At("secret"), 0777), Fails(EPERM, "secret"));
    cairn_chunk* chunks = nullptr;
    EXPECT_THAT(cairn_locate(cluster_, At("secret"), &chunks), Fails(EACCES, "secret"));
    cairn_entry* entries = nullptr;
    EXPECT_THAT(cairn_list(cluster_, At("unreadable"), &entries), Fails(EACCES, "unreadable"));
    ASSERT_EQ(cairn_list(cluster_, At("unsearchable"), &entries), 1);
    EXPECT_EQ(entries[0].attributes.size, 0u);
    cairn_free(entries);
    for (const char* name : {"setuid", "capable"}) Ok(Write(name, "user", CAIRN_APPEND));
  };
  EXPECT_EQ(InChild(as_user), 0);
  EXPECT_EQ(Stat("setuid").mode & 07777, 0777u);
  EXPECT_EQ(getxattr(Mounted("capable"), "security.capability", nullptr, 0), -1);
  EXPECT_EQ(Read("secret"), "x");
}

TEST_F(LibraryTest, WrongHandlesAreExplained) {
  const cairn_handle file = Ok(Open("f", CAIRN_WRITE | CAIRN_CREATE));
  char byte = 0;
  for (const cairn_handle wrong : {int64_t{0}, int64_t{3}, int64_t{-ENOENT}, INT64_MAX}) {
    EXPECT_THAT(cairn_close(wrong), Fails(EBADF, "never opened"));
  }
  EXPECT_THAT(cairn_flush(cluster_), Fails(EBADF, "is a connection, but this call needs a file"));
  EXPECT_THAT(cairn_append(file, "x", 1), Fails(EBADF, "needs a producer"));
  EXPECT_THAT(cairn_pread(file, &byte, 1, 0), Fails(EBADF, "without CAIRN_READ"));
  EXPECT_THAT(cairn_truncate(Open("f", CAIRN_READ), 9), Fails(EBADF, "without CAIRN_WRITE"));
  Ok(cairn_pwrite(file, "kept", 4, 0));
  Ok(cairn_close(cluster_));
  EXPECT_THAT(cairn_close(cluster_), Fails(EBADF, "closed"));
  Connect();
  EXPECT_THAT(cairn_pwrite(file, "lost", 4, 0), Fails(EBADF, "closed"));
  std::thread([] { EXPECT_STREQ(cairn_last_error(), ""); }).join();
  EXPECT_EQ(Read("f"), "kept");
}

TEST_F(LibraryTest, WrongArgumentsChangeNothing) {
  Ok(Write("f", "kept"));
  EXPECT_THAT(cairn_write_file(cluster_, At("f"), nullptr, 1, 0, 0), Fails(EINVAL, "'data' is NULL"));
  EXPECT_THAT(cairn_write_file(cluster_, At("f"), "", SIZE_MAX, 0, 0), Fails(EINVAL, "negative"));
  EXPECT_THAT(cairn_write_file(cluster_, At("f"), "", 0, 0, 010000), Fails(EINVAL, "mode"));
  EXPECT_THAT(Write("f", "", CAIRN_QUORUM), Fails(EINVAL, "flags"));
  EXPECT_THAT(Open("f", 0), Fails(EINVAL, "CAIRN_READ"));
  EXPECT_THAT(Open("f", CAIRN_READ | CAIRN_TRUNCATE), Fails(EINVAL, "need CAIRN_WRITE"));
  EXPECT_THAT(cairn_unlink(cluster_, nullptr), Fails(EINVAL, "'path' is NULL"));
  EXPECT_THAT(cairn_unlink(cluster_, ""), Fails(EINVAL, "empty"));
  EXPECT_THAT(cairn_unlink(cluster_, "cairn:/f"), Fails(EINVAL, "URL"));
  EXPECT_THAT(Write(std::string(5000, 'x'), ""), Fails(ENAMETOOLONG, "4096"));
  EXPECT_THAT(Write(std::string(4000, '\1'), ""), Fails(ENAMETOOLONG, "name too long"));
  EXPECT_THAT(cairn_read_file(cluster_, At("f"), 0, nullptr), Fails(EINVAL, "NULL"));
  const cairn_handle file = Ok(Open("f", CAIRN_WRITE));
  EXPECT_THAT(cairn_pwrite(file, "x", 1, UINT64_MAX), Fails(EINVAL, "negative"));
  EXPECT_THAT(cairn_truncate(file, UINT64_MAX), Fails(EINVAL, "negative"));
  EXPECT_EQ(Read("f"), "kept");
}

TEST_F(LibraryTest, OptionsAreChecked) {
  EXPECT_THAT(cairn_connect("127.0.0.1:99999", nullptr), Fails(EINVAL, "not an address"));
  cairn_options options{};
  EXPECT_THAT(cairn_connect(nullptr, &options), Fails(EINVAL, "sizeof(cairn_options)"));
  options = {.size = sizeof(options), .request_timeout_ms = INT64_MAX};
  EXPECT_THAT(cairn_connect(nullptr, &options), Fails(EINVAL, "request_timeout_ms"));
  options = {.size = sizeof(options), .connect_timeout_ms = 100};
  EXPECT_THAT(cairn_connect("127.0.0.1:1", &options),
              Fails(EHOSTUNREACH, "127.0.0.1:1"));  // in a private network
  options = {.size = sizeof(options), .flags = CAIRN_COMPRESS, .name = "odd\xff"};
  const cairn_handle compressed = Ok(cairn_connect(nullptr, &options));
  const std::string bytes(300'000, 'z');
  Ok(cairn_write_file(compressed, At("f"), bytes.data(), bytes.size(), 0, 0666));
  Ok(cairn_close(compressed));
  EXPECT_TRUE(Read("f") == bytes);
}

}  // namespace
}  // namespace cairn::library_test
