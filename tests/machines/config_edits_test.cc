#include "cli/machine/config_edits.h"

#include <gtest/gtest.h>
#include <mntent.h>
#include <unistd.h>

#include <csignal>
#include <filesystem>
#include <random>
#include <thread>

#include "cli/core/system.h"
#include "cli/machine/changes.h"
#include "common/config_file.h"
#include "common/input_text.h"

namespace cairn::cli {
namespace {

std::string WithData(const std::string& file, const std::optional<std::string>& value) {
  return *SetConfigValue(file, "data", value, ConfigSyntax::kCairn);
}

TEST(ConfigEdits, CommentsAndLineEndsStay) {
  EXPECT_EQ(WithData("# top\r\nDATA=\"a#b\"  # why\r\nrack = r", "c"),
            "# top\r\ndata = c  # why\r\nrack = r");
  EXPECT_EQ(WithData("#data = a\r\nrack = r", "c"), "#data = a\r\nrack = r\r\ndata = c\r\n");
  EXPECT_EQ(WithData("data = [\n a, # old\n]\nx\n", "c"), "data = c\n#data = [\n# a, # old\n#]\nx\n");
  EXPECT_EQ(WithData("data = a\nx\ndata = b # why\n", std::nullopt), "x\n # why\n");
  EXPECT_FALSE(SetConfigValue("data = [a\n", "data", "c", ConfigSyntax::kCairn).ok());
}

TEST(ConfigEdits, TheParserReadsTheNewValueAndAllOthersAsBefore) {
  const std::vector<std::string> lines{"",
                                       "# data = x",
                                       "data = a b ; c",
                                       "data=\"#\";c",
                                       "data = [\n'a', # ]\n b]",
                                       "rack = [\n data\n]",
                                       "zone = \"z;\" # c",
                                       "[default]",
                                       "data",
                                       " --Data = [::1]:1"};
  const std::vector<std::string> pieces{"/", " ", "#", ";", ",", "'", "[", "]", "=", "é", "%", "a", "`", "“"};
  const auto read = [](const std::string& file, bool data) {
    std::vector<std::string> items;
    for (const ConfigEntry& entry : ParseConfig(DecodeText(file))) {
      if ((CanonicalKey(entry.name) == "data") == data)
        items.insert(items.end(), entry.items.begin(), entry.items.end());
    }
    return items;
  };
  for (unsigned seed = 0; seed < 2000; ++seed) {
    std::mt19937 random(seed);
    std::string file;
    for (auto n = random() % 6; n > 0; --n)
      file += lines[random() % lines.size()] + (seed % 2 == 0 ? "\n" : "\r\n");
    std::vector<std::string> disks(1 + random() % 3, "/");
    for (int n = 0; n < 8; ++n) disks[random() % disks.size()] += pieces[random() % pieces.size()];
    SCOPED_TRACE("seed " + std::to_string(seed) + ": " + file + ConfigList(disks));
    const std::string edited = WithData(file, ConfigList(disks));
    ASSERT_EQ(read(edited, true), disks);
    ASSERT_EQ(read(edited, false), read(file, false));
    ASSERT_EQ(WithData(edited, ConfigList(disks)), edited);
    ASSERT_EQ(read(WithData(edited, std::nullopt), false), read(file, false));
  }
}

TEST(ConfigEdits, ThePackagesExamplesAreNoEdits) {
  for (const std::string file : {"chunkserver.conf", "etcd.conf"}) {
    const std::string text = *ReadTextFile(CAIRN_UNITS "/" + file);
    for (const ConfigEntry& entry : ParseConfig(text)) {
      const std::string& key = entry.name;
      const bool example = file != "etcd.conf" || key == "ETCD_NAME" || key.ends_with("_URLS") ||
                           key.starts_with("ETCD_INITIAL");
      EXPECT_EQ(IsPackagedValue(file, key, PlainConfigValue(FindConfigValue(text, key)->text)), example)
          << key;
    }
  }
}

TEST(FstabEdits, OnlyTheSourceChanges) {
  const std::string others = "#old /mnt/a\\040b nfs\nUUID=1 /mnt/a ext4 defaults 0 1\n";
  const std::string fstab = others + " m1\t/mnt//a\\040b/  fuse.cairn ro,hard 0 0\r\n";
  EXPECT_EQ(SetFstabSource(fstab, "/mnt/a b", "m1,m2"),
            others + " m1,m2\t/mnt//a\\040b/  fuse.cairn ro,hard 0 0\r\n");
  EXPECT_EQ(SetFstabSource(fstab, "/mnt/a b", std::nullopt), others);
}

TEST(FstabEdits, AnOptionIsAddedOnce) {
  const auto added = [](const char* fstab) { return AddFstabOption(fstab, "/m", "hard"); };
  EXPECT_EQ(added("a /n t ro\na\t/m  t ro,nohard 0 0\r\n"), "a /n t ro\na\t/m  t ro,nohard,hard 0 0\r\n");
  EXPECT_EQ(added("a /m t hard,ro"), "a /m t hard,ro");
  EXPECT_EQ(added("a /m t ro\n"), "a /m t ro,hard\n");
  EXPECT_EQ(added("a /m t\n"), "a /m t hard\n");
}

TEST(FstabEdits, TheCLibraryReadsANewLine) {
  std::string fstab = SetFstabSource("# no line end", "/mnt/é #1", "[fd00::1]:9400,m2:9400");
  FILE* const stream = fmemopen(fstab.data(), fstab.size(), "r");
  const mntent* const entry = getmntent(stream);
  (void)fclose(stream);
  ASSERT_NE(entry, nullptr);
  EXPECT_STREQ(entry->mnt_fsname, "[fd00::1]:9400,m2:9400");
  EXPECT_STREQ(entry->mnt_dir, "/mnt/é #1");
  EXPECT_NE(hasmntopt(entry, "_netdev"), nullptr);
}

TEST(FstabEdits, UnitsAreNamedAsBySystemdEscape) {
  EXPECT_EQ(MountUnitName("/.a/.b-c d:_é"), R"(\x2ea-.b\x2dc\x20d:_\xc3\xa9.mount)");
}

class MachineFiles : public testing::Test {
 protected:
  void SetUp() override { ASSERT_NE(mkdtemp(directory_.data()), nullptr); }
  void TearDown() override { std::filesystem::remove_all(directory_); }

  // As a new process would.
  std::unique_ptr<MachineChanges> Opened() const {
    auto changes = std::make_unique<MachineChanges>(MachineChanges::Options{
        .timeout_ms = 30'000, .directory = directory_, .lock_file = directory_ + "/lock"});
    EXPECT_TRUE(changes->Open().ok());
    changes->state().set_secret("secret");
    changes->state().set_name("m");
    return changes;
  }
  bool SetName(const std::string& name) const {
    return *Opened()->Configure("etcd.conf", {{"ETCD_NAME", name}});
  }
  std::string file() const { return directory_ + "/etcd.conf"; }
  std::string Text() const { return **ReadExactFile(file()); }
  void Edit(const std::string& text) const { ASSERT_TRUE(RewriteFile(file(), text).ok()); }

  std::string directory_ = testing::TempDir() + "machine-files-XXXXXX";
};

TEST_F(MachineFiles, UndoingRestoresTheExampleAndTheModeStays) {
  Edit("ETCD_NAME=m1\n");
  std::filesystem::permissions(file(), std::filesystem::perms{0640});
  EXPECT_TRUE(SetName("a"));
  EXPECT_FALSE(SetName("a"));
  EXPECT_TRUE(SetName("b"));
  EXPECT_EQ(Text(), "ETCD_NAME=b\n");
  EXPECT_TRUE(*Opened()->Unconfigure("etcd.conf", ""));
  EXPECT_EQ(Text(), "ETCD_NAME=m1\n");
  EXPECT_EQ(std::filesystem::status(file()).permissions(), std::filesystem::perms{0640});
}

TEST_F(MachineFiles, AnAdministratorsValueOrDeletionStays) {
  for (const char* edit : {"", "ETCD_NAME=mine\n"}) {
    EXPECT_TRUE(SetName("a"));
    Edit(edit);
    EXPECT_FALSE(SetName("b"));
    EXPECT_FALSE(*Opened()->Unconfigure("etcd.conf", ""));
    EXPECT_EQ(Text(), edit);
  }
}

TEST_F(MachineFiles, AValueWrittenJustBeforeAKillIsNoEdit) {
  for (const char* name : {"a", "b"}) {
    EXPECT_EXIT((setenv("CAIRN_KILL_AFTER_STEPS", "1", 1), SetName(name)), testing::KilledBySignal(SIGKILL),
                "");
  }
  EXPECT_EQ(Text(), "ETCD_NAME=b\n");
  EXPECT_TRUE(SetName("c"));
}

TEST_F(MachineFiles, ACommandThatWaitsLetsAnotherInAndSeesItsState) {
  auto first = Opened();
  std::thread second([this] { EXPECT_TRUE(Opened()->Begin("second").ok()); });
  EXPECT_TRUE(first->Pause("nothing").ok());
  EXPECT_FALSE(*PathExists(directory_ + "/machine.json"));
  while (!first->Pending("second") && first->Yield("the second").ok()) {
  }
  EXPECT_TRUE(first->Pending("second"));
  first.reset();
  second.join();
}

TEST_F(MachineFiles, LinksOfOtherUsersAreNotFollowed) {
  const std::string link = directory_ + "/link";
  std::filesystem::create_directories(directory_ + "/real/disk");
  std::filesystem::create_symlink("real", link);
  if (geteuid() == 0 && lchown(link.c_str(), 1, 1) != 0) GTEST_SKIP() << "there is no other user";
  EXPECT_EQ(HeldDirectory::Open(link + "/disk").code(), StatusCode::kAccessDenied);
  Edit("precious");
  std::filesystem::create_hard_link(file(), directory_ + "/real/disk/STATE");
  EXPECT_EQ(HeldDirectory::Open(directory_ + "/real/disk")->GiveTo({geteuid() + 1, 1}).code(),
            StatusCode::kFailedPrecondition);
}

}  // namespace
}  // namespace cairn::cli
