// Creates, removes, renames and looks up a few names. Each is a register whose value is an inode.
//
// Thread-safety: as Workload.
#pragma once

#include <array>
#include <deque>
#include <map>
#include <string>

#include "tests/sim/service/register.h"
#include "tests/sim/service/workload.h"

namespace cairn::sim::service {

inline constexpr std::array<const char*, 4> kFileNames = {"a", "b", "c", "d"};

class NameUser final : public Workload {
 public:
  explicit NameUser(const Site* site) : site_(*site) {}

  void Step(const App& app) override;
  Status Verify(const App& app) override;

  Result<client::Entry> Lookup(const App& app, const std::string& name);
  Result<client::Created> Create(const App& app, const std::string& name, client::OpenFlags flags);
  // `inode` is none for an absent name.
  void Observe(const std::string& name, InodeId inode, const Observation& read);

 private:
  Register& RegisterOf(const std::string& name) {
    return names_.try_emplace(name, KeptBy::kMaster).first->second;
  }
  void SearchInVain(const App& app);
  void Unlink(const App& app, const std::string& name);
  void Rename(const App& app, const std::string& from, const std::string& to);
  Change& Begin(const App& app, const std::string& call, const std::string& name, uint64_t value);
  void End(Change& change, const std::string& name, const Status& status, uint64_t value);

  const Site& site_;
  std::deque<Change> changes_;
  std::map<std::string, Register> names_;
};

}  // namespace cairn::sim::service
