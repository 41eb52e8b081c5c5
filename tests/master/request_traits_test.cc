// The table of request traits, read by column, and checked against the master that has to follow it.
#include "common/requests/request_traits.h"

#include <gtest/gtest.h>

#include <iterator>
#include <map>
#include <set>
#include <sstream>

#include "common/snapshot_inodes.h"
#include "master/requests/read_only_rules.h"
#include "master/store/memory_store.h"
#include "master/store/meta_txn.h"
#include "tests/master/fakes.h"

namespace cairn::master {
namespace {

using RequestNames = std::set<std::string>;

// One of each kind, by name, with `inode` in all its fields that name one.
std::map<std::string, proto::Request> OneOfEachRequest(uint64_t inode = kRootInode.value()) {
  std::map<std::string, proto::Request> requests;
  const auto* kinds = proto::Request::descriptor()->FindOneofByName("op");
  for (int i = 0; i < kinds->field_count(); ++i) {
    const auto* kind = kinds->field(i);
    proto::Request& request = requests[kind->name()];
    if (kind->message_type() == nullptr) {
      proto::Request::GetReflection()->SetString(&request, kind, "");
      continue;
    }
    auto* op = proto::Request::GetReflection()->MutableMessage(&request, kind);
    for (const char* name : {"inode", "parent", "new_parent"}) {
      if (const auto* field = op->GetDescriptor()->FindFieldByName(name))
        op->GetReflection()->SetUInt64(op, field, inode);
    }
  }
  return requests;
}

RequestNames RequestsNamed(const std::string& words) {
  std::istringstream stream(words);
  return {std::istream_iterator<std::string>(stream), {}};
}

template <typename Value>
RequestNames RequestsWith(Value RequestTraits::* column, Value value) {
  RequestNames names;
  for (const auto& [name, request] : OneOfEachRequest()) {
    if (TraitsOf(request).*column == value) names.insert(name);
  }
  return names;
}

RequestNames RequestsWith(RequestTraits::Flag flag) {
  RequestNames names;
  for (const auto& [name, request] : OneOfEachRequest()) {
    if (TraitsOf(request).Has(flag)) names.insert(name);
  }
  return names;
}

TEST(RequestTraitsTest, EveryRequestHasAConsistentRow) {
  using enum RequestTraits::Handler;
  using enum RequestTraits::Right;
  for (const auto& [name, request] : OneOfEachRequest()) {
    SCOPED_TRACE(name);
    const RequestTraits traits = TraitsOf(request);
    const bool resent = traits.session_loss == RequestTraits::SessionLoss::kResend;
    const bool stored = traits.Has(RequestTraits::kStored);
    EXPECT_NE(traits.handler, kUnknown);
    EXPECT_FALSE(traits.handler == kReadOp && !resent) << "a read is never in doubt";
    EXPECT_FALSE(traits.handler == kMutationOp && !stored) << "a repeat would be applied again";
    EXPECT_FALSE(stored && resent) << "a new session has no stored results";
    EXPECT_FALSE(traits.targets.empty() && traits.right != kOwnRule && traits.right != kNoRight)
        << "its right is checked on nothing";
  }
}

TEST(RequestTraitsTest, EveryHandlerKnowsItsRequests) {
  Harness harness;
  const auto client = harness.NewClient();
  client->Hello();
  const std::string unknown = "this master does not know the request";
  EXPECT_EQ(client->Call({}).status().message(), unknown);
  for (const auto& [name, request] : OneOfEachRequest()) {
    SCOPED_TRACE(name);
    if (request.has_transaction() || request.has_feed() || request.has_objects())
      continue;  // an empty one names no action
    EXPECT_NE(client->Call(request).status().message(), unknown);
  }
}

TEST(RequestTraitsTest, OnlyListedRequestsPassInASnapshot) {
  const auto store = NewMemoryStore(Uuid{});
  const MetaTxn meta(store->Latest());
  auto requests = OneOfEachRequest(kSnapshotInodeBit | 5);
  (requests["write_lease"] = requests["lease"]).mutable_lease()->set_mode(proto::LEASE_WRITE);
  (requests["write_access"] = requests["access"]).mutable_access()->set_mask(W_OK);
  const RequestNames passing = RequestsNamed(
      "lookup get_attr read_dir read_link get_xattr list_xattr stat_fs layout access check_within get_policy "
      "usage bandwidth capabilities trash_list trash_purge accessed lease release announce write_back "
      "chunk_trouble credit close_orphans sync lock test_lock cancel_lock return_locks snapshot transaction "
      "feed compare objects rollbacks");
  for (const auto& [name, request] : requests) {
    EXPECT_EQ(CheckRequestWritable(meta, request).code(),
              passing.contains(name) ? StatusCode::kOk : StatusCode::kReadOnly)
        << name;
  }
  EXPECT_EQ(CheckRequestWritable(meta, {}).code(), StatusCode::kNotSupported);
}

TEST(RequestTraitsTest, OnlyListedRequestsNeedNoRight) {
  EXPECT_EQ(RequestsWith(&RequestTraits::right, RequestTraits::Right::kNoRight),
            RequestsNamed("feed compare objects trash_list capabilities release close_orphans cancel_lock "
                          "return_locks sync"));
}

TEST(RequestTraitsTest, ALostSessionKeepsReadsAndFailsWhatReliesOnALease) {
  EXPECT_EQ(
      RequestsWith(&RequestTraits::session_loss, RequestTraits::SessionLoss::kResend),
      RequestsNamed("lookup get_attr read_dir read_link get_xattr list_xattr stat_fs layout "
                    "capabilities usage bandwidth access check_within compare objects get_policy trash_list "
                    "sync rollbacks lock test_lock cancel_lock return_locks"));
  EXPECT_EQ(RequestsWith(&RequestTraits::session_loss, RequestTraits::SessionLoss::kLeaseLost),
            RequestsNamed("announce credit write_back chunk_trouble release lease close_orphans accessed"));
}

TEST(RequestTraitsTest, FlagsAreSetOnTheListedRequests) {
  using enum RequestTraits::Flag;
  const std::string creations = "create mkdir mknod symlink ";
  const std::string changes =
      creations + "link unlink rmdir rename set_attr set_xattr remove_xattr undelete transaction ";
  const std::string metered = changes +
                              "lookup get_attr read_dir read_link get_xattr list_xattr stat_fs access "
                              "check_within lease get_policy usage bandwidth feed compare objects rollbacks ";
  const std::map<RequestTraits::Flag, std::string> expected = {
      {kCreatesInode, creations},
      {kStored, changes + "announce write_back close_orphans set_policy trash_purge accessed"},
      {kMetered, metered},
      {kGated, metered + "layout set_policy"},
      {kFreesSpace, "unlink rmdir remove_xattr trash_purge"},
      {kDirtiesSubject, "announce lease set_attr set_xattr remove_xattr"},
      {kPipelined, "announce chunk_trouble write_back"},
      {kReturnsLease, "announce chunk_trouble write_back layout release close_orphans sync"},
  };
  for (const auto& [flag, names] : expected) EXPECT_EQ(RequestsWith(flag), RequestsNamed(names));

  proto::Request truncation;
  truncation.mutable_set_attr()->set_size(0);
  EXPECT_TRUE(TraitsOf(truncation).Has(kFreesSpace));
  EXPECT_TRUE(TraitsOf(truncation).Has(kReturnsLease));
}

}  // namespace
}  // namespace cairn::master
