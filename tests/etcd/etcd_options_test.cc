#include "master/etcd/etcd_options.h"

#include <gtest/gtest.h>

#include <array>
#include <random>

namespace cairn::master {
namespace {

std::string CanonicalEndpoints(const std::string& text) {
  const auto parsed = ParseEtcdEndpoints({.endpoints = {text}});
  if (!parsed.ok()) return "";
  std::string list;
  for (const net::HostPort& address : parsed->addresses)
    list += (parsed->tls ? "https://" : "") + address.ToString() + ",";
  return list;
}

TEST(EtcdOptionsTest, EndpointsMayBeWrittenAsForEtcdctl) {
  EXPECT_EQ(CanonicalEndpoints("a, http://b:1/,[::1]:2"), "a:2379,b:1,[::1]:2,");
  EXPECT_EQ(CanonicalEndpoints("https://a,b"), "https://a:2379,https://b:2379,");
  for (const char* bad :
       {"", ",", "a:0", "a:x", ":1", "a,a:2379", "unix://a", "http://a/v3", "http://a,https://b"})
    EXPECT_EQ(CanonicalEndpoints(bad), "") << bad;
  EXPECT_FALSE(ParseEtcdEndpoints({.endpoints = {"http://a"}, .ca_file = "ca"}).ok());
}

TEST(EtcdOptionsTest, AcceptedEndpointsSurviveARoundTrip) {
  constexpr std::array kPieces{"a", "b.c", "1", ":", ":7", ",", " ", "/", "[::1]", "http://", "https://"};
  std::mt19937 random(1);
  int accepted = 0;
  for (int round = 0; round < 5000; ++round) {
    std::string text;
    for (auto left = random() % 7; left > 0; --left) text += kPieces[random() % kPieces.size()];
    const std::string once = CanonicalEndpoints(text);
    ASSERT_EQ(CanonicalEndpoints(once), once) << text;
    accepted += once.empty() ? 0 : 1;
  }
  EXPECT_GT(accepted, 500);
}

}  // namespace
}  // namespace cairn::master
