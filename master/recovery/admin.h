// Answers to the administrator's calls of proto/cairn/recovery.proto.
//
// Thread-safety: core thread only; `done` runs there, too.
#pragma once

#include <functional>

#include "proto/cairn/admin.pb.h"

namespace cairn::master {

class Core;

// After the rest of the status, whose health it may lower.
void AddMetadataStatus(Core& core, proto::StatusResponse* response);

void AnswerFeatureLevel(Core& core, const proto::FeatureLevelRequest& request,
                        std::function<void(proto::FeatureLevelResponse)> done);
void AnswerQuarantine(Core& core, const proto::QuarantineRequest& request,
                      std::function<void(proto::QuarantineResponse)> done);
// AcceptLoss, unless a server has a copy in quarantine, which accepting would destroy.
void AnswerAcceptLoss(Core& core, const proto::AcceptLossRequest& request,
                      std::function<void(proto::AcceptLossResponse)> done);
proto::RestoreChangesResponse AnswerRestoreChanges(Core& core, const proto::RestoreChangesRequest& request);
proto::LossesResponse AnswerLosses(Core& core, const proto::LossesRequest& request);

}  // namespace cairn::master
