// mock_peers DIR MASTER...: chunkservers and sessions for bench/leader, with the identities DIR/chunkserver
// and DIR/host. Reads lines of a word and a number, and answers each when it is done, with the number of
// sessions that have lapsed so far.
//
//   servers N, sessions N   add some until there are N      create N   one session creates N files
//   list N                  every session leases N files    restart N  N servers go away and return
//   leader N                all return to the Nth master, counted from 0
#include <algorithm>
#include <deque>
#include <iostream>
#include <thread>

#include "bench/mock/server.h"
#include "bench/mock/session.h"

namespace cairn::bench {
namespace {

void Await(const std::function<bool()>& condition) {
  while (!condition()) std::this_thread::sleep_for(std::chrono::milliseconds(5));
}

template <typename Peer>
void AwaitGreeted(const std::deque<Peer>& peers) {
  for (const Peer& peer : peers) Await([&] { return peer.incarnation() != 0; });
}

template <typename Peer>
void Grow(std::deque<Peer>& peers, size_t count, MockPeer::Options options) {
  for (options.number = peers.size(); options.number < count; ++options.number) {
    peers.emplace_back(options).Start();
    if (options.number % 32 == 0) AwaitGreeted(peers);
  }
  AwaitGreeted(peers);
}

[[noreturn]] void Run(const std::string& identities, const std::vector<std::string>& masters) {
  std::atomic<size_t> leader{0};
  const auto options = [&](identity::Purpose purpose) {
    return MockPeer::Options{
        .keyring = *identity::Keyring::Open(
            {.purpose = purpose,
             .directory = identities + (purpose == identity::Purpose::kFiles ? "/host" : "/chunkserver"),
             .masters = masters}),
        .leader = [&] { return masters.at(leader); },
        .chunkserver = purpose == identity::Purpose::kChunkserver};
  };
  std::deque<MockServer> servers;
  std::deque<MockSession> sessions;
  std::string word;
  for (uint32_t count = 0; std::cin >> word >> count; std::cout << MockSession::lapses << '\n'
                                                                << std::flush) {
    if (word == "servers") Grow(servers, count, options(identity::Purpose::kChunkserver));
    if (word == "sessions") Grow(sessions, count, options(identity::Purpose::kFiles));
    if (word == "create") sessions.front().Create(count);
    if (word == "leader") leader = count;
    for (size_t i = 0; word == "list" && i < sessions.size(); ++i) sessions[i].List(count);
    for (size_t i = 0; word == "restart" && i < count; ++i) servers.at(i).Restart();
    AwaitGreeted(servers);
    AwaitGreeted(sessions);
    for (const MockSession& session : sessions) Await([&] { return !session.busy(); });
  }
  std::_Exit(0);
}

}  // namespace
}  // namespace cairn::bench

int main(int argc, char** argv) { cairn::bench::Run(argv[1], {argv + 2, argv + argc}); }
