// Which points of history the metadata contains, and which chunkservers can testify to it.
//
// Every start of a master begins a run with a random id. The metadata records where each earlier run ended:
//
//   run A: 1..500    run B: 501..900    run C: 901..        a chunkserver last saw (B, 900)
//   a copy made at 700 has B end at 700: it is behind       a copy made at 300 does not know B at all
//
// Thread-safety: as the reader or transaction.
#pragma once

#include <cstdint>
#include <optional>

#include "common/features.h"
#include "master/store/meta_txn.h"
#include "proto/cairn/cluster.pb.h"

namespace cairn::master {

// Ends the previous run at `log_index`. Must be durable before a mark of `run` is sent.
void BeginRun(MetaTxn* txn, uint64_t run, uint64_t log_index);
// Whether the mark lies in a run that has ended, or in the history that a restore gave up.
bool ContainsPastMark(const MetaReader& reader, const proto::HistoryMark& mark);

// Records a mark that the metadata does not contain, so that it stays foreign after a restart.
void NoteForeignMark(MetaTxn* txn, const proto::HistoryMark& mark);
// The highest id limits of all such marks: an accepted rollback goes on above them.
proto::HistoryMark ForeignLimits(const MetaReader& reader);

// What a chunkserver said of its software when it last registered.
struct ServerAbilities {
  Features features;
  uint32_t max_feature_level = kFirstFeatureLevel;
};
ServerAbilities AbilitiesOf(const MetaReader& reader, ServerId server);
void RecordAbilities(MetaTxn* txn, ServerId server, const ServerAbilities& abilities);

}  // namespace cairn::master
