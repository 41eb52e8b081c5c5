// Walks the files that a session holds open, a page at a time: it may hold more than one round can touch.
//
// Thread-safety: core thread only.
#pragma once

#include <functional>
#include <vector>

#include "master/log/commit_pipeline.h"
#include "master/state/keys.h"

namespace cairn::master {

inline constexpr size_t kHoldsPerPage = 256;

inline std::vector<InodeId> HoldsAfter(const MetaReader& reader, SessionId session, InodeId after) {
  const std::string prefix = keys::Key(session, static_cast<char>(keys::SessionRef::kHold));
  const std::string first = keys::After(prefix + keys::Key(after));
  std::vector<InodeId> page;
  for (auto it = reader.Scan(Family::kSessionRefs, first, keys::After(prefix));
       it->Valid() && page.size() < kHoldsPerPage; it->Next())
    page.emplace_back(keys::NumberAt(it->key(), prefix.size()));
  return page;
}

// Ends the chosen holds of one page. Returns where to go on, or 0 after the last page.
inline InodeId DropHoldsAfter(CommitPipeline& pipeline, SessionId session, InodeId after,
                              const std::function<bool(InodeId)>& chosen) {
  const std::vector<InodeId> page = HoldsAfter(pipeline.reader(), session, after);
  proto::LogCommand command;
  command.set_session(session.value());
  for (const InodeId inode : page) {
    if (chosen(inode)) command.mutable_close_orphans()->add_inodes(inode.value());
  }
  if (command.has_close_orphans()) pipeline.Apply(command);
  return page.size() < kHoldsPerPage ? InodeId() : page.back();
}

}  // namespace cairn::master
