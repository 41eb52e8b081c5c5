// The one place that makes feed entries. It derives them from the keys that a command wrote, so no command
// can forget them, and a rollback removes them with the change.
//
// A cluster without feeds pays one cached read per command. Names below a directory that a restore has
// detached have no path and make no entries; the directory returns with `rescan`. A commit with any mtime
// counts as `modified`, and so does a recovery that finds mutations, since a writer may restore size and
// mtime.
//
// Thread-safety: as the context.
#pragma once

#include "master/state/context.h"

namespace cairn::master {

// Appends what changed since the transaction's newest savepoint to the feeds of the volumes concerned. Call
// it once for each namespace operation: the net effect of several renames has no order. Does nothing in a
// preview.
void RecordFeedChanges(Context& c);

}  // namespace cairn::master
