#include <gtest/gtest.h>

#include <random>

#include "cli/etcd/certificates.h"
#include "cli/etcd/members.h"
#include "common/security/certificates.h"

namespace cairn::cli {
namespace {

class EtcdCertificatesTest : public testing::Test {
 protected:
  void ExpectOnlyANewCertificate() const {
    const EtcdPems next = *RenewedEtcdPems(first_, order_);
    EXPECT_NE(next.certificate, first_.certificate);
    EXPECT_EQ(next.key, first_.key);
    EXPECT_EQ(next.authority, first_.authority);
    EXPECT_EQ(*RenewedEtcdPems(next, order_), next);
  }

  EtcdCertificateOrder order_{.seed = std::string(32, 'a'),
                              .hosts = {"M1.example", "10.0.0.1", "fd00::1"},
                              .now_unix_seconds = 1'800'000'000,
                              .lifetime_seconds = 1000};
  const EtcdPems first_ = *RenewedEtcdPems({}, order_);
};

TEST_F(EtcdCertificatesTest, MachinesWithOneSeedTrustOneAnother) {
  const EtcdPems other = *RenewedEtcdPems({}, order_);
  EXPECT_NE(other.key, first_.key);
  EXPECT_TRUE(security::IsIssuedBy(other.certificate, first_.authority));
}

// Computed with Python's hmac and `openssl ec`. Machines of different releases must agree on it.
TEST_F(EtcdCertificatesTest, TheAuthoritysKeyNeverChanges) {
  EXPECT_NE(security::ReadCertificate(first_.authority)
                ->public_key.find("EiKl5kBXmZxzSiJn15iALRIqBPA/zA5W7J2PCmA8tSCv3FctKTMklNS8Aw=="),
            std::string::npos);
}

TEST_F(EtcdCertificatesTest, RenewalIsDueAtHalfOfTheLifeOnDisk) {
  order_.lifetime_seconds = 1'000'000;
  order_.now_unix_seconds += 499;
  EXPECT_EQ(*RenewedEtcdPems(first_, order_), first_);
  ++order_.now_unix_seconds;
  ExpectOnlyANewCertificate();
}

TEST_F(EtcdCertificatesTest, OneFromTheFutureIsRenewed) {
  order_.now_unix_seconds -= 1'000'000;
  ExpectOnlyANewCertificate();
}

TEST_F(EtcdCertificatesTest, ANewAddressIsAdded) {
  order_.hosts.emplace_back("10.1.0.1");
  ExpectOnlyANewCertificate();
  order_.hosts = {"master.cairn"};
  EXPECT_FALSE(RenewedEtcdPems(first_, order_).ok());
}

TEST_F(EtcdCertificatesTest, ANewSeedReplacesEverythingAlsoAfterAnInterruption) {
  order_.seed[0] = 'b';
  const EtcdPems next = *RenewedEtcdPems(first_, order_);
  for (const EtcdPems& found :
       {first_, EtcdPems{next.authority, first_.certificate, first_.key},
        EtcdPems{next.authority, first_.certificate, next.key}, EtcdPems{"torn", next.certificate, "torn"}}) {
    const EtcdPems made = *RenewedEtcdPems(found, order_);
    EXPECT_NE(made.key, first_.key);
    EXPECT_FALSE(security::IsIssuedBy(first_.certificate, made.authority));
    EXPECT_TRUE(security::IsIssuedBy(made.certificate, made.authority));
    EXPECT_EQ(security::ReadCertificate(made.certificate)->public_key, *security::PublicKeyOf(made.key));
  }
}

TEST(EtcdMemberListTest, ADamagedAnswerIsNeverAShorterList) {
  const std::string answer =
      "{\"level\":\"warn\"}\n"
      R"({"header":{},"members":[{"ID":18446744073709551615,"name":"a","peerURLs":["p"],"clientURLs":["c"]},)"
      R"({"ID":2,"peerURLs":["q"],"isLearner":true}]})";
  const EtcdMembership members = *ParseEtcdMembers(answer);
  EXPECT_EQ(members.at(0).id, UINT64_MAX);
  EXPECT_TRUE(members.at(1).learner);
  EXPECT_FALSE(ParseEtcdMembers(R"({"header":{},"members":[]})").ok());
  for (size_t size = 0; size < answer.size(); ++size)
    EXPECT_FALSE(ParseEtcdMembers(answer.substr(0, size)).ok());
  std::mt19937 random(1);
  for (int round = 0; round < 2000; ++round) {
    std::string damaged = answer;
    const size_t at = random() % damaged.size();
    damaged[at] = static_cast<char>(random());
    const auto parsed = ParseEtcdMembers(damaged);
    EXPECT_TRUE(!parsed.ok() || parsed->size() == 2) << damaged;
  }
}

}  // namespace
}  // namespace cairn::cli
