// Decides whether one request fits its quotas. It runs before the state machine, which refuses nothing for
// quota: write-back, recovery and replay must always succeed.
//
// Thread-safety: core thread only.
#pragma once

#include <map>
#include <set>
#include <vector>

#include "common/status.h"
#include "master/quota/writer_wait.h"
#include "master/state/tenants/usage_records.h"
#include "proto/cairn/session.pb.h"

namespace cairn::master {

class QuotaCheck {
 public:
  QuotaCheck(const QuotaDeps& deps, const Operation& operation, const proto::Request& request)
      : deps_(deps), operation_(operation), request_(request), writers_(deps, operation) {}

  // True if the request fits and Admit can be skipped. Recalls nothing.
  bool PlainlyFits();
  // For a request that is otherwise valid and permitted. False: it will be woken, or *failure is set.
  bool Admit(Status* failure);

 private:
  struct Demand {
    std::map<InodeId, QuotaAmount> growth;  // by quota; may be negative
    std::vector<InodeId> entering;          // files and trees that come under another quota
    std::vector<InodeId> metadata_quotas;
    uint64_t metadata_bytes = kMetadataRowBytes;  // added under those
  };

  Demand DemandOfRequest();
  void AddCreation(uint64_t parent, const std::string& name, Demand* demand) const;
  void AddXattr(const proto::SetXattrOp& op, Demand* demand) const;
  void AddRename(const proto::RenameOp& op, Demand* demand);
  void AddMove(InodeId inode, const std::vector<InodeId>& from, const std::vector<InodeId>& to,
               Demand* demand);
  void AddUncreditedWrite(InodeId inode, Demand* demand) const;
  bool UsesCredit() const;
  Status Verdict(const Demand& demand) const;

  const QuotaDeps& deps_;
  const Operation& operation_;
  const proto::Request& request_;
  WriterWait writers_;
  std::set<InodeId> settled_;  // trees whose writers were recalled
};

}  // namespace cairn::master
