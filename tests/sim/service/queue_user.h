// Write-behind. A program makes a burst of changes in a tree of its own, through either kind of mount, while
// other clients look at its names. Afterwards the tree must be as some prefix of the burst left it, and
// `cairn sync` must have failed unless that prefix is the whole burst.
//
// Thread-safety: as Workload.
#pragma once

#include <deque>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "tests/sim/service/workload.h"

namespace cairn::sim::service {

class QueueUser final : public Workload {
 public:
  // `tight`: a quota may refuse what was queued.
  QueueUser(Site* site, bool tight) : site_(*site), tight_(tight) {}

  Status Prepare(const App& app) override;
  void Step(const App& app) override;
  Status Verify(const App& app) override;

 private:
  struct Node {
    InodeId inode;  // zero: absent
    uint32_t mode = 0;
    client::FileType type = client::FileType::kRegular;
    bool operator==(const Node&) const = default;
  };
  using Tree = std::map<std::string, Node>;  // by path, which is "" for the top
  struct Call {
    Tree after;
    Tick began = 0, ended = 0;
    bool follows_closes = false;
  };
  struct Written {
    size_t call = 0;
    std::string bytes;
  };
  struct Look {
    std::string by, path;
    Node node;
    uint64_t size = 0;
    Tick began = 0, ended = 0;
  };
  struct Burst {
    std::string name;
    const Process* writer = nullptr;
    Tick began = 0;
    bool ended = false;
    std::vector<Call> calls;  // that succeeded; the first stands for the empty tree
    size_t synced = 0;
    std::set<std::string> doubtful;  // paths of a call whose outcome is unknown
    std::map<InodeId, Written> files;
    std::vector<Look> looks;
    int reports = 0;  // calls of `cairn sync` that have not succeeded
    std::optional<Tree> settled;
  };

  void Run(const App& app, Burst& burst);
  // Makes one change to `call.after`, which begins as the tree before.
  Status Change(const App& app, Burst& burst, Call& call);
  Status MakeFile(const App& app, Burst& burst, Call& call, const std::string& path);
  void LookAt(const App& app, Burst& burst);
  Status Audit(const App& app, Burst& burst);
  Status Report(const App& app, Burst& burst);
  Status ReadTree(const App& app, const std::string& path, Tree& tree, std::map<InodeId, std::string>& bytes);
  void Judge(Burst& burst, const Tree& tree, const std::map<InodeId, std::string>& bytes);
  // The calls up to some index in [least, most] have survived.
  void JudgeLook(const Burst& burst, const Look& look, size_t least, size_t most) const;

  Site& site_;
  const bool tight_;
  std::deque<Burst> bursts_;
  size_t begun_ = 0;
};

}  // namespace cairn::sim::service
