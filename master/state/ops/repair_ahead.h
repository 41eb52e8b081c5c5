// Repairs of what an inode adds up, where it has more names or chunks than one round may read. The repair is
// tried on a snapshot by another thread, and the command carries the differences that it made. Ordinary
// changes since leave those as they are.
//
// Thread-safety: as the reader or transaction given.
#pragma once

#include "master/state/context.h"

namespace cairn::master {

// Whether the repair of this kind of damage reads all names or chunks of an inode.
bool RepairAddsUp(std::string_view kind);
bool NeedsCountingAhead(const MetaReader& reader, const proto::RepairMetadataCmd& op);
// Returns the answer to the repair in `trial`. If that is ok, `op` now has the differences.
proto::Reply CountAhead(MetaTxn* trial, proto::RepairMetadataCmd* op);
Result<std::string> RepairByDifferences(Context& c, const proto::RepairMetadataCmd& op);

}  // namespace cairn::master
