// One etcd endpoint: its connections, and a thread that asks for its status.
//
// Status requests have their own connection, so they never queue behind a large transaction. The thread also
// resolves the name and reads the certificates for each new connection: callers never wait for either, and a
// moved member or a renewed certificate needs no restart.
//
// Thread-safety: any thread, once Start has returned.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <thread>
#include <vector>

#include "common/mutex.h"
#include "master/etcd/etcd_channel.h"
#include "master/etcd/etcd_options.h"
#include "master/etcd/member_choice.h"

namespace cairn::master {

class EtcdMember {
 public:
  // `tls` names the certificates; without it, connections are plain.
  EtcdMember(net::HostPort address, std::optional<EtcdOptions> tls);
  ~EtcdMember();

  Status Start();
  EtcdMemberView View() const;
  // Asks for a new status soon.
  void Refresh();
  // As EtcdChannel::Call.
  Status Call(const EtcdCall& call);

 private:
  void Run();
  Status Connect();
  Result<EtcdMemberView> AskStatus();
  void CountVoters();

  const net::HostPort address_;
  const std::optional<EtcdOptions> tls_;
  std::thread thread_;

  // Used by the thread alone.
  size_t failures_ = 0;
  uint32_t voters_ = 0;
  int64_t count_voters_ns_ = 0;
  std::optional<EtcdChannel> status_channel_;

  mutable Mutex mu_;
  CondVar wake_;
  std::optional<EtcdChannel> channel_ CAIRN_GUARDED_BY(mu_);
  EtcdMemberView view_ CAIRN_GUARDED_BY(mu_);
  int64_t asking_since_ns_ CAIRN_GUARDED_BY(mu_) = 0;  // 0: no status request is outstanding
  int64_t failed_ns_ CAIRN_GUARDED_BY(mu_) = 0;
  bool refresh_ CAIRN_GUARDED_BY(mu_) = false;
  bool reconnect_ CAIRN_GUARDED_BY(mu_) = true;
  bool stopping_ CAIRN_GUARDED_BY(mu_) = false;
};

}  // namespace cairn::master
