// Decides when this process serves. It owns the store and the log, and publishes the store and each term in
// the MasterContext. A single master has one term; one of several has a term whenever it is elected.
//
// Thread-safety: Open, Announce, StopServing and Close from one thread, in that order; the rest from any
// thread.
#pragma once

#include <memory>
#include <string>

#include "common/net/stream.h"
#include "master/service/master_context.h"
#include "proto/cairn/masters.pb.h"

namespace cairn::master {

class Leadership {
 public:
  virtual ~Leadership() = default;

  // Before the port listens. Neither this nor Announce waits for etcd.
  virtual Status Open() = 0;
  // When the addresses of this process are known.
  virtual void Announce(const std::string& address, const std::string& console_url) = 0;
  // Ends the term for good, and lets another master take over. Call it and Close also after a failed Open.
  virtual void StopServing() = 0;
  // Syncs and closes the store.
  virtual void Close() = 0;

  // These three do no I/O and never wait for the core thread.
  virtual proto::MasterProbe Probe() const = 0;
  virtual proto::MasterGroupStatus Group() const = 0;
  virtual bool IsPeerSecret(const std::string& secret) const = 0;

  // A peer has sent a probe.
  virtual void NoteProbe(const security::Principal& asker) {}
  // Takes over a connection on which a leader sends pieces.
  virtual void ServeTail(std::unique_ptr<net::Stream> stream) { stream.reset(); }

  // For the leader. They fill in all of the response but its status.
  virtual Status Handover(const proto::HandoverRequest& request, proto::HandoverResponse* response) = 0;
  virtual Status Remove(const proto::RemoveMasterRequest& request, proto::RemoveMasterResponse* response) = 0;
};

// `context` must outlive the result.
std::unique_ptr<Leadership> MakeSoleLeadership(MasterContext& context, std::unique_ptr<MetaStore> store);
std::unique_ptr<Leadership> MakeElectedLeadership(MasterContext& context, std::unique_ptr<MetaStore> store);

}  // namespace cairn::master
