// Answers the client's questions about the write request that this thread serves, for as long as it lives.
//
// Thread-safety: the serving thread only.
#pragma once

#include <memory>

#include "client/write_origin.h"
#include "fuse/sizes/kernel_sizes.h"
#include "fuse/writes/append_calls.h"
#include "fuse/writes/write_order.h"

namespace cairn::fuse {

class ServedWrite final : public client::WriteOrigin {
 public:
  ServedWrite(AppendCalls& calls, WriteOrder& order, KernelSizes& sizes, const WriteRequest& request)
      : calls_(calls), order_(order), sizes_(sizes), request_(request) {}
  ~ServedWrite() override;
  ServedWrite(const ServedWrite&) = delete;
  ServedWrite& operator=(const ServedWrite&) = delete;

  Result<Placement> FindPlacement() override;
  std::shared_ptr<client::AppendCall> JoinCall() override;
  bool CallIsCertain() override;
  bool BeginsAtKernelSize() override { return request_.may_append && sizes_.IsShared(request_.inode); }
  bool SuspectsAppends() override { return request_.guarded; }

 private:
  AppendCalls& calls_;
  WriteOrder& order_;
  KernelSizes& sizes_;
  const WriteRequest request_;
  std::shared_ptr<client::AppendCall> call_;
  const client::WriteOriginScope scope_{this};
};

}  // namespace cairn::fuse
