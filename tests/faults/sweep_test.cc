// Fails each call of a command in turn, to a real cluster or to the local file system, and compares the
// outcome with that of a run without a fault.
//
//   CAIRN_FAULT_STRIDE=N   only about every Nth call
//   CAIRN_FAULT_CALL=NAME  only the calls whose name begins so, such as GetXattr or lstat
#include <gtest/gtest.h>

#include <algorithm>
#include <filesystem>
#include <set>
#include <sstream>

#include "cli/core/app.h"
#include "cli/core/context.h"
#include "cli/files/location.h"
#include "tests/cluster/harness.h"
#include "tests/faults/faulty_client.h"
#include "tests/faults/faulty_libc.h"
#include "tests/faults/sample_trees.h"

namespace cairn::fault_test {
namespace {

enum class Place : uint8_t { kLocal, kCluster, kVolume };

// What a failed run still has to do.
enum class Promise : uint8_t {
  kTheRest,
  kTheRestButDeletes,
  kAllOrNothing,
  kAllOrNothingOnce,  // and it cannot be repeated once the destination exists
};

// In commands, $FROM and $TO are operands, $PEER is $TO as a mirror's target, and $FILE is a local file.
struct Scenario {
  std::string name;
  std::string command;
  Place from = Place::kCluster;
  Place to = Place::kCluster;
  Nodes destination = {};
  Promise promise = Promise::kTheRest;
  std::vector<std::string> preparation = {};
  std::string afterwards = {};  // must succeed, whatever the command did
};

void PrintTo(const Scenario& scenario, std::ostream* out) { *out << scenario.command; }

std::vector<Scenario> CopyScenarios() {
  using enum Place;
  std::vector<Scenario> all;
  for (const auto& [direction, from, to] :
       {std::tuple("Up", kLocal, kCluster), {"Down", kCluster, kLocal}, {"Within", kCluster, kCluster}}) {
    for (const auto& [name, command] :
         std::map<std::string, std::string>{{"Cp", "cp -a"},
                                            {"CpPlain", "cp -r"},
                                            {"Rsync", "rsync"},
                                            {"RsyncDelete", "rsync --delete"},
                                            {"RsyncChecksum", "rsync --checksum"},
                                            {"RsyncRemove", "rsync --remove-source-files"}}) {
      all.push_back({name + direction, command + " -q $FROM/top $TO", from, to, OutdatedNodes(),
                     name == "RsyncDelete" ? Promise::kTheRestButDeletes : Promise::kTheRest});
    }
  }
  return all;
}

std::vector<Scenario> NamespaceScenarios() {
  using enum Place;
  return {{"Mv", "mv $FROM/top/*.txt $TO/top", kCluster, kCluster, OutdatedNodes()},
          {"MvNoClobber", "mv -n $FROM/top/*.txt $TO/top", kCluster, kCluster, OutdatedNodes()},
          {"MvFilesAcrossVolumes", "mv $FROM/top/*.txt $TO/top", kCluster, kVolume, OutdatedNodes()},
          {"MvAcrossVolumes", "mv $FROM/top $TO", kCluster, kVolume, {}, Promise::kAllOrNothingOnce},
          {"Clone", "clone -q $FROM/top $TO/top", kCluster, kCluster, {}, Promise::kAllOrNothingOnce},
          {"Find", "find $FROM/top -mtime +1"},
          {"FindEmpty", "find $FROM/top ! -empty"},
          {"FindDelete", "find $FROM/top ! -type d ! -perm 600 -delete"},
          {"FindEmptyDelete", "find $FROM/top -empty -delete"},
          {"Du", "du -ab --exclude twin2 $FROM/top"},
          {"DuSummary", "du -sb $FROM/top"}};
}

std::vector<Scenario> SnapshotScenarios() {
  const std::string mirror = "mirror run $FROM --to $PEER --once --allow-plaintext -q";
  const std::string change = "cp -q $FROM/top/plain.txt $FROM/top/acl.txt";
  const std::string take = "snapshot create $FROM one";
  const std::string send = "snapshot send -q $FROM one -o $FILE";
  const std::string receive = "snapshot receive -q $TO $FILE";
  std::vector<Scenario> all{
      {.name = "Send",
       .command = "snapshot send -q $FROM two --from one -o $FILE",
       .preparation = {take, send, receive, change, "snapshot create $FROM two"},
       .afterwards = receive},
      {.name = "Receive",
       .command = receive + " --force",
       .destination = OutdatedNodes(),
       .preparation = {take, send}},
      {.name = "MirrorFirst", .command = mirror},
      {.name = "MirrorNext", .command = mirror, .preparation = {mirror, change, "rm $FROM/top/twin2"}},
      {.name = "MirrorVerify",
       .command = "mirror verify $FROM --to $PEER --allow-plaintext -q",
       .preparation = {mirror}}};
  for (Scenario& scenario : all) {
    scenario.from = scenario.to = Place::kVolume;
    scenario.promise = Promise::kAllOrNothing;
  }
  return all;
}

struct Outcome {
  int exit_code = 0;
  std::string out, err;
  Injector::Record record;
  Nodes nodes;  // here and in `out`, the roots are called "from" and "to"
};

using Paths = std::set<std::string>;

bool Mentions(const std::string& text, const std::string& part) {
  return text.find(part) != std::string::npos;
}
bool IsWithin(const std::string& path, const std::string& top) { return (path + "/").starts_with(top + "/"); }
std::string WithoutRoot(const std::string& path) { return path.substr(path.find('/')); }

void Substitute(std::string& text, const std::string& from, const std::string& to) {
  for (size_t at = text.find(from); at != std::string::npos; at = text.find(from, at + to.size()))
    text.replace(at, from.size(), to);
}

Paths Differing(const Nodes& one, const Nodes& other, const std::string& prefix = "") {
  Paths paths;
  for (const Nodes* nodes : {&one, &other}) {
    for (const auto& [path, node] : *nodes) {
      if (path.starts_with(prefix) &&
          (!one.contains(path) || !other.contains(path) || one.at(path) != other.at(path)))
        paths.insert(path);
    }
  }
  return paths;
}

Paths Printed(const Outcome& outcome) {
  Paths paths;
  std::istringstream lines(outcome.out);
  for (std::string line; std::getline(lines, line);) paths.insert(line.substr(line.rfind('\t') + 1));
  return paths;
}

// Without the directories that lead to them. The root, "", if the messages name none.
Paths NamedItems(const Nodes& before, const std::string& messages) {
  Paths named{""};
  for (const auto& [path, node] : before) {
    if (Mentions(messages, cli::BaseName(path))) named.insert(WithoutRoot(path));
  }
  for (const std::string& item : Paths(named))
    std::erase_if(named, [&](const std::string& other) { return item.starts_with(other + "/"); });
  return named;
}

void ExpectComplete(const Outcome& got, const Outcome& wanted) {
  EXPECT_EQ(got.exit_code, 0) << got.err;
  EXPECT_EQ(got.out, wanted.out);
  for (const std::string& path : Differing(got.nodes, wanted.nodes))
    ADD_FAILURE() << path << " is " << Shown(got.nodes, path) << " instead of " << Shown(wanted.nodes, path);
}

void ExpectNothingLost(const Nodes& before, const Nodes& got, const Nodes& wanted) {
  const auto holds = [](const Nodes& nodes, const std::string& path, const Node& node) {
    return nodes.contains(path) && nodes.at(path).type == node.type && nodes.at(path).content == node.content;
  };
  for (const auto& [path, node] : before) {
    if (got.contains(path)) continue;
    EXPECT_FALSE(wanted.contains(path)) << path << " was removed";
    const std::string copy = "to" + WithoutRoot(path);
    if (!wanted.contains(copy)) continue;
    EXPECT_TRUE(holds(got, copy, node) && got.at(copy).xattrs == node.xattrs)
        << path << " went, but its copy is " << Shown(got, copy);
  }
  for (const auto& [path, node] : got) {
    EXPECT_TRUE(holds(before, path, node) || holds(wanted, path, node))
        << path << " is neither old nor new: " << Shown(got, path);
  }
}

void ExpectNothingWidened(const Nodes& before, const Nodes& got, const Nodes& wanted) {
  for (const auto& [path, node] : got) {
    for (const auto& [who, rights] : RightsAt(got, path)) {
      EXPECT_EQ(rights & ~(RightsAt(before, path)[who] | RightsAt(wanted, path)[who]), 0U)
          << path << " was opened to " << who << ": " << Shown(got, path);
    }
  }
}

void ExpectTheRestDone(Promise promise, const Nodes& before, const Outcome& got, const Outcome& wanted) {
  Paths undone = Differing(got.nodes, wanted.nodes);
  std::ranges::set_difference(Printed(wanted), Printed(got), std::inserter(undone, undone.end()));
  const Paths named = NamedItems(before, got.err);
  const auto excused = [&](const std::string& path) {
    return std::ranges::any_of(named, [&](const std::string& item) { return IsWithin(path, item); });
  };
  for (const std::string& path : undone) {
    if (promise == Promise::kTheRestButDeletes && !wanted.nodes.contains(path)) continue;
    if (Mentions(path, "twin") && (excused("/top/twin2") || excused("/top/cellar/twin1"))) continue;
    EXPECT_TRUE(excused(WithoutRoot(path)))
        << path << " is neither done nor named: " << Shown(got.nodes, path);
  }
}

class FaultSweep : public ::testing::TestWithParam<Scenario> {
 protected:
  void SetUp() override {
    if (geteuid() != 0) GTEST_SKIP() << "needs root, for groups and volumes";
    JoinCluster();
  }

  static bool ClusterIsUsedUp() { return roots >= 1000; }  // it takes 1,024 volumes

  void JoinCluster() {
    remote_.reset();
    client_.reset();
    if (ClusterIsUsedUp()) TearDownTestSuite();
    if (!cluster) cluster = cluster_test::LocalCluster::Start({.chunkservers = 1, .mount = false});
    ASSERT_NE(cluster, nullptr);
    master_ = cluster->MasterAddress();
    auto connected = client::Client::Connect({.masters = {master_}});
    ASSERT_TRUE(connected.ok()) << connected.status().message();
    client_ = *std::move(connected);
    remote_ = cli::MakeClusterTree(client_.get());
    disk_ = cluster->directory() + kLocalMarker;
    std::filesystem::create_directory(disk_);
  }

  static void TearDownTestSuite() {
    cluster.reset();
    roots = 0;
  }

  // Makes new trees.
  void Prepare() {
    from_ = MakeRoot(GetParam().from, SourceNodes());
    to_ = MakeRoot(GetParam().to, GetParam().destination);
    for (const std::string& command : GetParam().preparation) Require(command);
  }

  Nodes ReadBoth() const {
    Nodes nodes;
    ExpectOk(ReadNodes(*from_.tree, from_.path, "from", nodes));
    ExpectOk(ReadNodes(*to_.tree, to_.path, "to", nodes));
    return nodes;
  }

  Outcome Attempt(const Fault& fault) {
    Outcome outcome = Execute(GetParam().command, fault);
    if (!GetParam().afterwards.empty()) Require(GetParam().afterwards);
    Substitute(outcome.out, from_.path, "from");
    outcome.nodes = ReadBoth();
    return outcome;
  }

  void Check(const Fault& fault, const Nodes& before, const Outcome& wanted) {
    if (before != wanted.nodes) Prepare();
    const Outcome got = Attempt(fault);
    SCOPED_TRACE(fmt::format("failed call: {}; exit code {}; {}", got.record.failed, got.exit_code, got.err));
    if (got.exit_code == 0) return ExpectComplete(got, wanted);
    EXPECT_EQ(got.exit_code, kExitFailure);
    EXPECT_TRUE(Mentions(got.err, "Input/output error")) << "the cause is not named";
    EXPECT_TRUE(Mentions(got.err, from_.path) || Mentions(got.err, to_.path) || Mentions(got.err, disk_))
        << "no path is named";
    EXPECT_TRUE(std::ranges::includes(Printed(wanted), Printed(got))) << "printed too much: " << got.out;
    ExpectNothingLost(before, got.nodes, wanted.nodes);
    ExpectNothingWidened(before, got.nodes, wanted.nodes);
    const Promise promise = GetParam().promise;
    if (promise == Promise::kTheRest || promise == Promise::kTheRestButDeletes) {
      ExpectTheRestDone(promise, before, got, wanted);
    } else if (got.nodes != before) {
      EXPECT_EQ(Differing(got.nodes, wanted.nodes, "to/"), Paths()) << "done in part";
      if (promise == Promise::kAllOrNothingOnce) return;
    }
    ExpectRerunCompletes(wanted);
  }

 private:
  struct Root {
    cli::Tree* tree = nullptr;
    std::string path;
  };

  static void ExpectOk(const Status& status) { EXPECT_TRUE(status.ok()) << status.message(); }

  void ExpectRerunCompletes(const Outcome& wanted) {
    SCOPED_TRACE("in the rerun");
    Outcome again = Attempt({});
    for (auto& [path, node] : again.nodes) {
      if (!wanted.nodes.contains(path)) continue;
      // Once one name of a source is gone, nothing says that the other was linked to it.
      if (GetParam().name.starts_with("RsyncRemove")) node.links = wanted.nodes.at(path).links;
    }
    ExpectComplete(again, wanted);
  }

  Root MakeRoot(Place place, const Nodes& nodes) {
    const std::string name = fmt::format("r{:06}", ++roots);
    Root root =
        place == Place::kLocal ? Root{local_.get(), disk_ + "/" + name} : Root{remote_.get(), "/" + name};
    place == Place::kVolume ? Require("volume create " + name)
                            : ExpectOk(root.tree->MakeDirectory(root.path, 0755));
    ExpectOk(WriteNodes(*root.tree, root.path, nodes));
    return root;
  }

  void Require(const std::string& command) {
    const Outcome outcome = Execute(command, {});
    EXPECT_EQ(outcome.exit_code, 0) << command << ": " << outcome.err;
  }

  // Sharing the test's session saves time, but mirrors and streams rely on the end of theirs.
  Result<std::unique_ptr<client::Client>> Connect(const client::ClientOptions& options) const {
    std::shared_ptr<client::Client> real = client_;
    if (options.as_administrator) {
      CAIRN_ASSIGN_OR_RETURN(real, client::Client::Connect(options));
    }
    return std::unique_ptr<client::Client>(std::make_unique<client::FaultyClient>(real));
  }

  Outcome Execute(const std::string& command, const Fault& fault) {
    std::istringstream text(command);
    std::vector<std::string> words(std::istream_iterator<std::string>(text), {});
    std::vector<const char*> argv{"cairn", "--dir", cluster->directory().c_str()};
    for (std::string& word : words) {
      if (word.starts_with("$FROM")) Substitute(word, "$FROM", from_.tree->Name(from_.path));
      if (word.starts_with("$TO")) Substitute(word, "$TO", to_.tree->Name(to_.path));
      Substitute(word, "$PEER", master_ + to_.path);
      Substitute(word, "$FILE", disk_ + "/stream");
      argv.push_back(word.c_str());
    }
    std::ostringstream out, err;
    cli::Context context{.connect = [this](const client::ClientOptions& options) { return Connect(options); },
                         .out = &out,
                         .err = &err};
    Injector::Get().Arm(fault);
    const int exit_code = cli::RunCommandLine(context, static_cast<int>(argv.size()), argv.data());
    return {exit_code, out.str(), err.str(), Injector::Get().Disarm()};
  }

  static inline std::unique_ptr<cluster_test::LocalCluster> cluster;
  static inline int roots = 0;
  std::string master_, disk_;
  std::shared_ptr<client::Client> client_;
  std::unique_ptr<cli::Tree> remote_, local_ = cli::MakeLocalTree();
  Root from_, to_;
};

std::vector<Fault> ChosenFaults(const std::string& scenario, const std::map<std::string, int>& calls) {
  const char* const only = std::getenv("CAIRN_FAULT_CALL");
  const char* const stride_text = std::getenv("CAIRN_FAULT_STRIDE");
  int total = 0;
  for (const auto& [call, count] : calls) total += count;
  constexpr int kLeastFaults = 8;
  const int stride =
      stride_text == nullptr ? 1 : std::max(1, std::min(std::stoi(stride_text), total / kLeastFaults));
  std::vector<Fault> faults;
  for (const auto& [call, count] : calls) {
    if (only != nullptr && !call.starts_with(only)) continue;
    // Most calls resolve paths, and would crowd out the others.
    const int step = stride == 1 ? 1 : std::max(stride, count / 2);
    const auto first = static_cast<int>(std::hash<std::string>()(scenario + call) % step);
    for (int i = first; i < count; i += step) faults.push_back({call, i + 1});
  }
  return faults;
}

TEST_P(FaultSweep, AFailedCallCostsOnlyItsItem) {
  constexpr int kMostFailuresShown = 12;
  Prepare();
  const Nodes before = ReadBoth();
  const Outcome wanted = Attempt({});
  ASSERT_EQ(wanted.exit_code, 0) << wanted.err;
  if (GetParam().from == Place::kLocal || GetParam().to == Place::kLocal) {
    ASSERT_TRUE(wanted.record.calls.contains("lstat64")) << "the C library is not wrapped";
  }
  const std::vector<Fault> faults = ChosenFaults(GetParam().name, wanted.record.calls);
  for (const Fault& fault : faults) {
    if (::testing::UnitTest::GetInstance()->current_test_info()->result()->total_part_count() >=
        kMostFailuresShown)
      return;
    if (ClusterIsUsedUp()) {
      if (HasFailure()) return;  // the harness would start no other
      ASSERT_NO_FATAL_FAILURE(JoinCluster());
      Prepare();
    }
    Check(fault, before, wanted);
  }
  cluster_test::Figure(fmt::format("{} faults", faults.size()));
}

std::string ScenarioName(const ::testing::TestParamInfo<Scenario>& info) { return info.param.name; }

INSTANTIATE_TEST_SUITE_P(Copies, FaultSweep, ::testing::ValuesIn(CopyScenarios()), ScenarioName);
INSTANTIATE_TEST_SUITE_P(Names, FaultSweep, ::testing::ValuesIn(NamespaceScenarios()), ScenarioName);
INSTANTIATE_TEST_SUITE_P(Snapshots, FaultSweep, ::testing::ValuesIn(SnapshotScenarios()), ScenarioName);

}  // namespace
}  // namespace cairn::fault_test
