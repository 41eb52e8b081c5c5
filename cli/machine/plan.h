// What `cairn machine init` or `join` is to make of this machine: the flags, completed by what it is already.
//
// Thread-safety: a value.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "common/status.h"
#include "proto/cairn/security.pb.h"

namespace cairn::cli {

struct MachinePlan {
  bool init = false;
  bool adopt = false;
  bool awaits_store = false;  // a recovery has yet to bring the metadata and key that are to be adopted
  bool metrics = false;
  bool gateway = false;
  std::string name;
  std::string host;
  std::string rack;
  std::string zone;
  // Paths are absolute and normal.
  std::vector<std::string> disks;
  std::string mount_point;
  bool write_behind = false;
  std::string backup_directory;
  proto::MachineRoles roles;
  std::function<Status()> when_master_serves;  // of a recovery; may be empty
};

}  // namespace cairn::cli
