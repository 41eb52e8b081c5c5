// Creates the operation for a request. Each kind of operation refers to its own dependencies here, so the
// factory must stay in place while operations run.
//
// Thread-safety: core thread only.
#pragma once

#include <functional>
#include <memory>

#include "master/requests/chunk_opener.h"
#include "master/requests/chunk_trouble_op.h"
#include "master/requests/inode_waits.h"
#include "master/requests/lease_request_op.h"
#include "master/requests/lock_op.h"
#include "master/requests/mutation_op.h"
#include "master/requests/read_op.h"
#include "master/requests/request_op.h"
#include "master/requests/writer_op.h"
#include "master/runtime/operation.h"

namespace cairn::master {

class AccessState;
class ContentComparer;

struct RequestFactory {
  std::unique_ptr<Operation> MakeOperation(SessionId session, proto::Request request) const;

  RequestOp::Deps base;
  InodeWaits::Deps waits;
  ChunkOpener::Deps opener;
  ReadOp::Deps read;
  MutationOp::Deps mutation;
  LeaseRequestOp::Deps lease_request;
  const QuotaDeps& quota;
  FileLockOp::Deps lock;
  WriterOp::Deps writer;
  ChunkTroubleRequestOp::Deps chunk_trouble;
  ContentComparer& comparer;
  const AccessState& access;
  std::function<std::unique_ptr<Operation>(SessionId, proto::Request)> snapshot;
  std::function<std::unique_ptr<Operation>(SessionId, proto::Request)> feed;
};

}  // namespace cairn::master
