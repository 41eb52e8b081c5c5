// The threads that carry a DataClient's bulk requests, each with its own connections to the servers.
//
// Lanes are used only while data moves fast. On a slow link one thread is enough, and payloads that travel
// side by side would all arrive late. They are added two at a time, so a short transfer pays few handshakes.
//
// Nothing depends on a lane: a request whose lane breaks or stalls is repeated on the ordered
// connection, which then serves that server alone for a while.
//
// Lanes start at 32 MiB/s, and grow to about one per 16 MiB/s. They carry reads of sealed chunks from 32 KiB,
// relayed payloads, and other payloads from 256 KiB. Those travel as relayed payloads without targets, so
// servers need no new message. A server without room drops a payload that overtakes its kExpect; an empty
// kPush, sent only after the payload's reply, then ends the wait, and the mutation is resent with its bytes.
//
// Servers recognize lanes by kLaneNameSuffix and refuse too many, so lanes never displace ordered
// connections. All connections to a server share one count of outstanding bytes and one record of progress.
//
// Thread-safety: all methods may be called from any thread, but Stop not from a lane. Own it by a shared_ptr.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <vector>

#include "common/mutex.h"
#include "common/net/server_link.h"

namespace cairn::net {

// Ends the name in a lane's greeting, so that servers count it apart.
inline constexpr char kLaneNameSuffix[] = " (lane)";

// How many lanes suit this process's cores, memory and limit of descriptors.
unsigned DefaultLanes();

class Lanes : public std::enable_shared_from_this<Lanes> {
 public:
  struct Request {
    std::shared_ptr<ServerLink> ordered;
    wire::MessageType type = wire::MessageType::kRead;
    SharedBytes meta;
    SharedBytes data;
    ServerLink::Timing timing;
    DataClient::Callback done;
  };

  // `home` runs the ordered connections. `moved` counts the bytes of all connections.
  Lanes(EventLoop* home, const DataClientOptions& options, ServerLink::ByteCount moved);
  ~Lanes();

  // Whether TryCall would take a request for that link's server now.
  bool Serve(const ServerLink& ordered) CAIRN_EXCLUDES(mu_);
  // False: `request` is untouched.
  bool TryCall(Request& request) CAIRN_EXCLUDES(mu_);
  void Reset(ServerId server, const Status& why) CAIRN_EXCLUDES(mu_);
  // Outstanding requests fail with kCancelled before this returns.
  void Stop() CAIRN_EXCLUDES(mu_);

 private:
  class Lane;

  size_t UsableFor(const ServerLink& ordered) CAIRN_REQUIRES(mu_);
  void FollowRate(int64_t now_ns) CAIRN_REQUIRES(mu_);
  void StartLanes() CAIRN_EXCLUDES(mu_);
  void Send(Lane& lane, Request request);
  void OnFailure(Request request, const Status& why) CAIRN_EXCLUDES(mu_);

  EventLoop* const home_;
  const DataClientOptions options_;
  const ServerLink::ByteCount moved_;

  Mutex mu_;
  std::vector<std::unique_ptr<Lane>> lanes_ CAIRN_GUARDED_BY(mu_);
  std::map<ServerId, int64_t> avoided_until_ns_ CAIRN_GUARDED_BY(mu_);
  size_t wanted_ CAIRN_GUARDED_BY(mu_) = 0;
  size_t turn_ CAIRN_GUARDED_BY(mu_) = 0;
  int64_t fast_ns_ CAIRN_GUARDED_BY(mu_) = 0;  // when a step last ended in time
  int64_t step_began_ns_ CAIRN_GUARDED_BY(mu_) = 0;
  uint64_t step_began_bytes_ CAIRN_GUARDED_BY(mu_) = 0;
  bool stopped_ CAIRN_GUARDED_BY(mu_) = false;
};

}  // namespace cairn::net
