// What to advise when a machine's token does not do.
//
// Thread-safety: as the reader.
#pragma once

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <string>

#include "common/identity/machine.h"
#include "master/access/access_records.h"
#include "master/state/records.h"
#include "proto/cairn/machines.pb.h"

namespace cairn::master {

// Names the command that makes a token with `wanted`. A machine that has left is not named for --replace,
// because its name may be its heir's by now.
inline Status MachineTokenRefused(const MetaReader& meta, const std::string& why,
                                  const proto::MachineGrant& wanted) {
  const auto replaced = Load<proto::MachineRecord>(meta, Family::kMeta, MachineKey(wanted.replaces()));
  const bool replaces = replaced && replaced->state() == proto::MachineRecord::MEMBER;
  return {StatusCode::kAccessDenied,
          fmt::format("the token {}: get a new one with `cairn machine invite --role {}{}`", why,
                      fmt::join(identity::MachineRoleNames(wanted.roles()), ","),
                      replaces ? " --replace " + replaced->name() : "")};
}

}  // namespace cairn::master
