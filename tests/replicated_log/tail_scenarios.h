// For each rule of the synced tails, a scenario that returns false without it.
#pragma once

#include "tests/replicated_log/log_group.h"

namespace cairn::master {

bool DeafWitnessLacksNothing(LogGroup& group);
bool BatchForEtcdBringsEarlierPieces(LogGroup& group);
bool PieceOutlastsPowerCut(LogGroup& group);
bool FullTailLosesNothing(LogGroup& group);
bool LateSuccessionLosesNothing(LogGroup& group);
bool SecondLookOpensNoWitness(LogGroup& group);
bool RestartOpensNoWitness(LogGroup& group);
bool NewTailEndsNoTerm(LogGroup& group);
bool DroppedPieceStaysDropped(LogGroup& group);
bool RottenTailEndsNoTerm(LogGroup& group);
bool OldTailEndsNoTerm(LogGroup& group);
bool TailOfAnEarlierListEndsNoTerm(LogGroup& group);
bool TailOfAnEarlierTermEndsNoTerm(LogGroup& group);
bool TailsTornAlikeLeaveALeader(LogGroup& group);
bool CopyOfAnIdleGroupHasALeader(LogGroup& group);
bool PieceBesideTheIdleNoteIsKept(LogGroup& group);
bool FormerLeaderNeverGoesBack(LogGroup& group);

}  // namespace cairn::master
