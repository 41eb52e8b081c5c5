#include <gtest/gtest.h>
#include <openssl/x509v3.h>
#include <sys/un.h>

#include <future>
#include <random>

#include "common/discovery/leader_finder.h"
#include "common/net/data_client.h"
#include "common/net/grpc_bridge.h"
#include "common/security/principal_uri.h"
#include "tests/net/test_authority.h"
#include "tests/net/test_server.h"

namespace cairn::net {
namespace {

using security::Principal;
using security::Role;
using wire::MessageType;

std::string Noise(size_t size) {
  std::minstd_rand random(static_cast<uint32_t>(size));
  std::string text(size, 0);
  for (char& letter : text) letter = static_cast<char>(random());
  return text;
}

ssize_t Put(Stream& stream, std::string_view text) {
  return stream.WriteBytes(std::as_bytes(std::span(text)));
}

// One read; empty if it gave nothing.
std::string Get(Stream& stream, size_t most) {
  std::string text(most, 0);
  text.resize(
      static_cast<size_t>(std::max<ssize_t>(0, stream.ReadBytes(std::as_writable_bytes(std::span(text))))));
  return text;
}

// Each end reads and writes at once, more than the sockets hold.
void ExpectFullDuplex(Stream& one, Stream& other) {
  const std::string text = Noise(2 << 20);
  std::vector<std::jthread> threads;
  for (Stream* stream : {&one, &other}) {
    ASSERT_TRUE(MakeBlocking(stream->fd()).ok());
    threads.emplace_back([&text, stream] {
      for (std::string_view rest = text; !rest.empty();) {
        const ssize_t taken = Put(*stream, rest);
        ASSERT_GT(taken, 0);
        rest.remove_prefix(static_cast<size_t>(taken));
      }
    });
    threads.emplace_back([&text, stream] {
      for (std::string_view rest = text; !rest.empty();) {
        const std::string got = Get(*stream, 5000);
        ASSERT_TRUE(!got.empty() && rest.starts_with(got));
        rest.remove_prefix(got.size());
      }
    });
  }
}

struct TlsTest : testing::Test {
  TlsPair Connected() const { return *ShakeHands({host}, {master}); }
  TlsPeer SeenByMaster(const std::shared_ptr<const TlsContext>& client,
                       std::string_view alpn = kAlpnFrames) const {
    return *ShakeHands({client, alpn}, {master, {kAlpnFrames, kAlpnJoin}})->server->tls();
  }

  const TestAuthority authority{};
  const std::shared_ptr<const TlsContext> master = authority.Context(Role::kMaster);
  const std::shared_ptr<const TlsContext> host = authority.Context(Role::kHost);
};

TEST(PrincipalUri, HasOneSpellingForEachPrincipal) {
  std::mt19937_64 random(38);  // NOLINT: seeded to be repeatable
  for (int round = 0; round < 2000; ++round) {
    Principal principal{{random(), random()}, static_cast<Role>(1 + random() % 5), random() >> (round % 64)};
    principal.groups.resize(random() % 4, static_cast<uint32_t>(random()));
    const std::string uri = security::PrincipalUri(principal);
    ASSERT_EQ(security::ParsePrincipalUri(uri), principal) << uri;
    std::string other = uri;
    other.insert(random() % (uri.size() + 1), 1, "0/-x +"[round % 6]);
    ASSERT_NE(security::ParsePrincipalUri(other), principal) << other;
  }
}

TEST_F(TlsTest, HostNamesCannotMakeACertificateAMasters) {
  const security::CertificateOrder order{.principal = {TestAuthority::kCluster, Role::kChunkserver, 3},
                                         .public_key = *security::PublicKeyOf(*security::NewPrivateKey()),
                                         .now_unix_seconds = 1'800'000'000,
                                         .lifetime_seconds = 5,
                                         .hosts = {"Master.Cairn", "a,DNS:master.cairn",
                                                   "10.0.0.1 ,DNS:master.cairn", "*.cairn", "store1", "::1"}};
  const std::string pem = *security::IssueCertificate(authority.keys, order);
  const auto chain = *security::x509::ParseChain(pem);
  EXPECT_EQ(X509_check_host(chain[0].get(), "master.cairn", 0, 0, nullptr), 0);
  EXPECT_EQ(X509_check_host(chain[0].get(), "store1", 0, 0, nullptr), 1);
  EXPECT_EQ(X509_check_ip_asc(chain[0].get(), "::1", 0), 1);
  const security::CertificateFacts facts = *security::ReadCertificate(pem);
  EXPECT_EQ(facts.principal, order.principal);
  EXPECT_EQ(facts.public_key, order.public_key);
  EXPECT_EQ(facts.issued_unix_seconds, 1'800'000'000);
  EXPECT_EQ(facts.expires_unix_seconds, 1'800'000'005);
}

TEST_F(TlsTest, FilesThatDoNotBelongTogetherAreRefused) {
  const security::KeyPair own = authority.Issue(host->principal());
  const std::string& ca = authority.keys.certificate;
  EXPECT_TRUE(security::CheckAuthority(authority.keys).ok());
  EXPECT_FALSE(security::CheckAuthority(own).ok());
  EXPECT_FALSE(security::CheckAuthority({ca, own.key}).ok());
  EXPECT_FALSE(TlsContext::Create(TestAuthority().keys.certificate, own).ok());
  EXPECT_FALSE(TlsContext::Create(ca, {own.certificate, authority.keys.key}).ok());
  EXPECT_FALSE(TlsContext::Create(ca, {own.certificate, *security::PublicKeyOf(own.key)}).ok());
  EXPECT_FALSE(TlsContext::Create("", own).ok());
  EXPECT_FALSE(TlsContext::Create(ca + ca.substr(0, 100), own).ok());
}

TEST_F(TlsTest, ADialerChecksAuthorityClusterAndRoleButNoDate) {
  const auto dial = [&](const auto& server) { return ShakeHands({host}, {server}).code(); };
  EXPECT_EQ(dial(authority.Context(Role::kMaster, 400)), StatusCode::kOk);
  EXPECT_EQ(dial(authority.Context(Role::kMaster, -400)), StatusCode::kOk);
  EXPECT_EQ(dial(authority.Context(Role::kChunkserver)), StatusCode::kAccessDenied);
  EXPECT_EQ(dial(host), StatusCode::kAccessDenied);
  EXPECT_EQ(dial(TestAuthority().Context(Role::kMaster)), StatusCode::kWrongCluster);
  EXPECT_EQ(dial(*TlsContext::ForHttps(authority.Issue({{3, 4}, Role::kMaster}))), StatusCode::kWrongCluster);
  EXPECT_FALSE(ShakeHands({host, kAlpnGrpc}, {master}).ok());
}

TEST_F(TlsTest, APinnedAuthorityMustHaveSignedTheMasterItself) {
  const TlsDial join{*TlsContext::Pinned(*security::Fingerprint(authority.keys.certificate)), kAlpnJoin};
  EXPECT_EQ(ShakeHands(join, {master, {kAlpnJoin}})->client->tls()->principal, master->principal());
  for (const TestAuthority& signer : {TestAuthority(), TestAuthority{authority.Issue(host->principal())}}) {
    security::KeyPair impostor = signer.Issue(master->principal());
    impostor.certificate += signer.keys.certificate + authority.keys.certificate;
    EXPECT_EQ(ShakeHands(join, {*TlsContext::ForHttps(impostor), {kAlpnJoin}}).code(),
              StatusCode::kWrongCluster);
  }
}

TEST_F(TlsTest, AnAcceptorLearnsWhoCallsOrWhyNot) {
  const Principal user{TestAuthority::kCluster, Role::kUser, security::kLocalIdentityBase + 1600,
                       std::vector<uint32_t>(security::kMaxCertifiedGroups, UINT32_MAX)};
  EXPECT_EQ(SeenByMaster(*TlsContext::Create(authority.keys.certificate, authority.Issue(user))).principal,
            user);
  EXPECT_TRUE(SeenByMaster(authority.Context(Role::kHost, 2)).refusal.ok());

  const TlsPeer nobody =
      SeenByMaster(*TlsContext::Pinned(*security::Fingerprint(authority.keys.certificate)), kAlpnJoin);
  EXPECT_TRUE(nobody.principal.anonymous() && nobody.certified.anonymous());
  EXPECT_EQ(nobody.refusal.code(), StatusCode::kAccessDenied);

  const TlsPeer expired = SeenByMaster(authority.Context(Role::kHost, 4), kAlpnJoin);
  EXPECT_TRUE(expired.principal.anonymous());
  EXPECT_NE(expired.refusal.message().find("host 17 expired 3 days ago"), std::string::npos);
  EXPECT_EQ(expired.certified, host->principal());
}

TEST_F(TlsTest, ASilentPeerIsGivenUp) {
  auto dialed = SocketPair();
  EXPECT_EQ(DialTls(std::move(dialed[0]), {host}, 10).code(), StatusCode::kUnavailable);
  auto accepted = SocketPair();
  EventLoop loop;
  const auto done = [&](const auto& stream) {
    EXPECT_EQ(stream.status().message(), "no TLS handshake in time");
    loop.Stop();
  };
  AcceptTls(&loop, std::move(accepted[0]), {master}, done, 10);
  loop.Run();
}

TEST_F(TlsTest, APeerThatGaveUpCostsNoHandshake) {
  auto ends = SocketPair();
  ASSERT_FALSE(DialTls(std::move(ends[0]), {host}, 10).ok());
  EventLoop loop;
  AcceptTls(&loop, std::move(ends[1]), {master}, [&](const auto& stream) {
    EXPECT_EQ(stream.status().message(), "the peer left before the TLS handshake");
    loop.Stop();
  });
  loop.Run();
}

TEST(Probes, AMasterThatAnswersSlowlyGetsARest) {
  std::vector<int64_t> asked_ns;
  discovery::FinderOptions options;
  options.addresses = {"127.0.0.1:1"};
  options.remembered.set_log_id(1);
  options.prober = [&](const auto&...) -> Result<proto::MasterProbe> {
    asked_ns.push_back(SystemClock::Get()->NowNanos());
    std::this_thread::sleep_for(std::chrono::milliseconds(30));
    proto::MasterProbe probe;
    probe.set_leads(asked_ns.size() > 1);
    return probe;
  };
  for (discovery::LeaderFinder finder(options); !finder.Next().ok();) continue;
  EXPECT_GE(asked_ns.at(1) - asked_ns.at(0), 300 * kNanosPerMilli);
}

TEST_F(TlsTest, PartialWritesNeedNoFlushWhateverTheirParts) {
  const TlsPair pair = Connected();
  const int small = 9000;
  setsockopt(pair.client->fd(), SOL_SOCKET, SO_SNDBUF, &small, sizeof small);
  pair.client->set_records_per_key(3);
  const std::string text = Noise(3 << 20);
  std::minstd_rand random(38);  // NOLINT: seeded to be repeatable
  const auto any_size = [&] { return 1 + random() % (size_t{1} << (random() % 20)); };
  std::string got;
  int blocked = 0;
  for (size_t sent = 0; sent < text.size();) {
    std::string offer = text.substr(sent, any_size());
    const size_t cut = random() % offer.size();
    const std::array parts{iovec{offer.data(), cut}, iovec{}, iovec{&offer[cut], offer.size() - cut}};
    const ssize_t taken = pair.client->Write(parts, Stream::More::kNo);
    ASSERT_TRUE(taken > 0 || errno == EAGAIN);
    if (taken > 0) {
      sent += static_cast<size_t>(taken);
    } else {
      ++blocked;
      got += Get(*pair.server, any_size());
    }
  }
  for (std::string more; !(more = Get(*pair.server, 1 << 16)).empty();) got += more;
  EXPECT_TRUE(got == text);
  EXPECT_GT(blocked, 100);
}

TEST_F(TlsTest, ReadersAndWritersDoNotBlockEachOther) {
  const TlsPair pair = Connected();
  pair.client->set_records_per_key(5);
  pair.server->set_records_per_key(7);
  ExpectFullDuplex(*pair.client, *pair.server);
}

TEST_F(TlsTest, BytesTakenFromTheSocketAreReported) {
  TlsPair pair = Connected();
  Put(*pair.client, "ab");
  Put(*pair.client, "cd");
  for (const std::string letter : {"a", "b", "c", "d"}) {
    EXPECT_EQ(Get(*pair.server, 1), letter);
    EXPECT_EQ(pair.server->HasBuffered(), letter != "d");
  }
  pair.client.reset();
  EXPECT_EQ(Put(*pair.server, "no SIGPIPE"), -1);
}

TEST_F(TlsTest, SmallPartsShareARecordThatCannotBeReadOrRepeated) {
  const TlsPair pair = Connected();
  std::string word = "secret";
  const std::array parts{iovec{word.data(), 6}, iovec{word.data(), 6}};
  ASSERT_EQ(pair.client->Write(parts, Stream::More::kNo), 12);
  std::string record(100, 0);
  constexpr ssize_t kRecordBytes = 5 + 12 + 1 + 16;
  ASSERT_EQ(recv(pair.server->fd(), record.data(), record.size(), MSG_PEEK), kRecordBytes);
  EXPECT_EQ(record.find(word), std::string::npos);
  ASSERT_EQ(send(pair.client->fd(), record.data(), kRecordBytes, 0), kRecordBytes);
  EXPECT_EQ(Get(*pair.server, 100), "secretsecret");
  EXPECT_EQ(Get(*pair.server, 100), "");
  EXPECT_EQ(errno, EPROTO);
}

TEST_F(TlsTest, TheBridgeKnowsItsCallerUntilTheLastByteHasPassed) {
  GrpcBridge bridge;
  TlsPair pair = Connected();
  auto inner = MakeTcpStream(*bridge.Carry(std::move(pair.server), "somewhere"));
  sockaddr_un address{};
  socklen_t size = sizeof address;
  ASSERT_EQ(getpeername(inner->fd(), reinterpret_cast<sockaddr*>(&address), &size), 0);
  const std::string name = "unix-abstract:" + std::string(&address.sun_path[1]);
  EXPECT_EQ(bridge.CallerOf(name).value_or(GrpcBridge::Caller{}).peer.principal, host->principal());
  ExpectFullDuplex(*pair.client, *inner);
  Put(*inner, "last");
  inner.reset();
  EXPECT_EQ(Get(*pair.client, 100), "last");
  EXPECT_EQ(Get(*pair.client, 100), "");
  EXPECT_FALSE(bridge.CallerOf(name));
}

struct SwitchedSecurity final : LinkSecurity {
  Result<std::shared_ptr<const TlsContext>> ForMaster(const std::string&, int64_t,
                                                      const std::function<bool()>&) override {
    return own;
  }
  std::shared_ptr<const TlsContext> context() const override { return own; }
  security::Mode mode() const override { return now; }

  std::shared_ptr<const TlsContext> own;
  std::atomic<security::Mode> now = security::Mode::kSwitching;
};

// Its server answers with 1 over TLS and 0 in plaintext, and answers kExpect only after a kPush.
struct TlsLinkTest : TlsTest {
  void Serve(FrameConnection& connection, const Frame& frame) {
    const auto answer = [&](const wire::FrameHeader& request) {
      connection.Send(request.type | wire::kReplyBit, request.request_id,
                      SharedBytes::Own(std::vector{static_cast<std::byte>(connection.tls() != nullptr)}), {});
    };
    const auto type = static_cast<MessageType>(frame.header.type);
    if (type == MessageType::kHello) return TestServer::AnswerHello(connection, frame, {}, peer_id);
    if (type == MessageType::kExpect) {
      expecting = frame.header;
      return;
    }
    if (type == MessageType::kPush) answer(expecting);
    answer(frame.header);
  }
  // -1: it failed.
  std::future<int> Ask(MessageType type) {
    const auto promise = std::make_shared<std::promise<int>>();
    auto answer = promise->get_future();
    client.Call({peer_id, server.address()}, type, {}, {},
                SystemClock::Get()->NowNanos() + 20 * kNanosPerSecond,
                [promise](const Status& status, std::span<const std::byte> meta, const SharedBytes&) {
                  promise->set_value(status.ok() ? std::to_integer<int>(meta[0]) : -1);
                });
    return answer;
  }
  int AskBlocking() {
    int answer = -1;
    client.CallBlocking({peer_id, server.address()}, MessageType::kRead, {}, 20'000,
                        [&](auto meta, auto) { answer = std::to_integer<int>(meta[0]); });
    return answer;
  }

  const ServerId peer_id{7};
  wire::FrameHeader expecting;
  TestServer server{[this](FrameConnection& connection, const Frame& frame) { Serve(connection, frame); }};
  const std::shared_ptr<SwitchedSecurity> links = std::make_shared<SwitchedSecurity>();
  EventLoopThread thread;
  DataClient client{thread.loop(), {.connect_timeout_ms = 20'000, .security = links}};
};

TEST_F(TlsLinkTest, ALinkMovesToTlsWithoutFailingARequest) {
  links->own = host;
  server.OfferTls(authority.Context(Role::kChunkserver));
  auto relayed = Ask(MessageType::kExpect);
  EXPECT_EQ(Ask(MessageType::kRead).get(), 0);
  EXPECT_EQ(AskBlocking(), 0);
  links->now = security::Mode::kEnforced;
  auto later = Ask(MessageType::kRead);
  EXPECT_EQ(Ask(MessageType::kPush).get(), 0);
  EXPECT_EQ(relayed.get(), 0);
  EXPECT_EQ(later.get(), 1);
  EXPECT_EQ(AskBlocking(), 1);
}

TEST_F(TlsLinkTest, ALinkNeverFallsBackToPlaintext) {
  links->own = host;
  links->now = security::Mode::kEnforced;
  EXPECT_EQ(Ask(MessageType::kRead).get(), -1);
  EXPECT_EQ(AskBlocking(), -1);
}

}  // namespace
}  // namespace cairn::net
