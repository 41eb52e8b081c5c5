// Answers that the master gave before it was told of what was written, and that arrive afterwards.
#include <gtest/gtest.h>

#include "client/cache/lease_cache.h"
#include "common/clock.h"

namespace cairn::client::testing {
namespace {

class StaleAttributes : public ::testing::Test {
 protected:
  StaleAttributes() { Answer(proto::LEASE_WRITE, 7); }

  void Answer(proto::LeaseMode mode, uint64_t number, uint64_t size = 0) {
    proto::Request request;
    request.mutable_lease()->set_inode(2);
    proto::Reply reply;
    proto::Lease* lease = reply.add_leases();
    lease->set_inode(2);
    lease->set_mode(mode);
    lease->set_number(number);
    Fill(reply.mutable_layout()->mutable_attr(), size);
    cache.ApplyReply(request, reply);
  }
  // A listing with attributes, which waits for no lease.
  void Listed(uint64_t size) {
    proto::Request request;
    request.mutable_read_dir()->set_inode(1);
    proto::Reply reply;
    proto::DirEntry* entry = reply.mutable_read_dir()->add_entries();
    entry->set_name("a");
    entry->set_inode(2);
    Fill(entry->mutable_attr(), size);
    cache.ApplyReply(request, reply);
  }
  static void Fill(proto::Attr* attr, uint64_t size) {
    attr->set_inode(2);
    attr->set_type(proto::REGULAR);
    attr->set_size(size);
  }
  uint64_t Size() { return cache.Peek(InodeId(2))->attr.size; }

  ManualClock clock;
  LeaseCache cache{100, &clock, [] { return int64_t{1} << 60; }};
};

TEST_F(StaleAttributes, AListingFromBeforeTheCommitDoesNotShortenTheFile) {
  cache.SetWritten(InodeId(2), 7, 5'000, TimeSpec{9, 0}, 0);
  Listed(0);
  EXPECT_EQ(Size(), 5'000u);
  cache.Lower(InodeId(2), 7);
  EXPECT_EQ(Size(), 5'000u);
}

// The answer to a recall is not answered: nothing says when the last such listing has come.
TEST_F(StaleAttributes, NorDoesOneThatComesAfterTheLeaseWasLowered) {
  cache.SetWritten(InodeId(2), 7, 5'000, TimeSpec{9, 0}, 0);
  cache.Lower(InodeId(2), 7);
  Listed(0);
  EXPECT_EQ(Size(), 5'000u);
  EXPECT_EQ(cache.Peek(InodeId(2))->attr.mtime, (TimeSpec{9, 0}));
}

TEST_F(StaleAttributes, ALoweredLeaseIsRaisedOnlyUnderANewNumber) {
  cache.Lower(InodeId(2), 7);
  Answer(proto::LEASE_WRITE, 7);
  EXPECT_EQ(cache.Lease(InodeId(2)).kind, LeaseKind::kRead);
  Answer(proto::LEASE_WRITE, 8);
  EXPECT_EQ(cache.Lease(InodeId(2)).kind, LeaseKind::kWrite);
}

TEST_F(StaleAttributes, NorDoesALateLayoutShortenAChunk) {
  cache.Lower(InodeId(2), 7);
  proto::Request request;
  request.mutable_lease()->set_inode(2);
  proto::Reply reply;
  for (const uint64_t sealed : {0U, 5U}) {
    proto::ChunkLayout* chunk = reply.mutable_layout()->add_chunks();
    chunk->set_chunk(10 + sealed);
    chunk->mutable_sealed()->set_epoch(sealed);
  }
  cache.ApplyReply(request, reply);
  ASSERT_EQ(cache.Layout(InodeId(2), 7).size(), 1u);
  EXPECT_EQ(cache.Layout(InodeId(2), 7)[0].chunk, ChunkId(15));
}

TEST_F(StaleAttributes, NorDoesItTakeBackTimesThatWereSetUnderTheLease) {
  cache.SetHeld(InodeId(2), {.mtime = TimeSpec{3, 0}, .ctime = TimeSpec{9, 0}});
  cache.Lower(InodeId(2), 7);
  Listed(0);
  EXPECT_EQ(cache.Peek(InodeId(2))->attr.mtime, (TimeSpec{3, 0}));
  Answer(proto::LEASE_READ, 9);
  EXPECT_EQ(cache.Peek(InodeId(2))->attr.mtime, TimeSpec{});
}

TEST_F(StaleAttributes, ALeaseThatWasJustGivenBackStaysSoHoweverManyWereGivenBackSinceTheFirstTime) {
  const auto returned = [this](uint64_t inode, uint64_t number) { cache.MarkRecalled(InodeId(inode), number, LeaseKind::kNone); };
  cache.Lower(InodeId(2), 7);
  (void)cache.Remove(InodeId(2), 7);
  for (uint64_t inode = 10; inode < 10 + 65'535; ++inode) returned(inode, 1);
  returned(2, 8);
  returned(3, 8);
  Answer(proto::LEASE_READ, 8);
  EXPECT_FALSE(cache.Peek(InodeId(2)).has_value());
}

// Lowered for a reader, and wanted back for a writer meanwhile: nothing may be kept beyond the answer to that.
TEST_F(StaleAttributes, ALeaseThatWasRecalledTwiceStaysRecalledWhenItIsLowered) {
  cache.MarkRecalled(InodeId(2), 7, LeaseKind::kRead);
  cache.Lower(InodeId(2), 7);
  EXPECT_GT(cache.Find(InodeId(2))->valid_ns, 0);
  cache.MarkRecalled(InodeId(2), 7, LeaseKind::kRead);
  cache.MarkRecalled(InodeId(2), 7, LeaseKind::kNone);
  cache.Lower(InodeId(2), 7);
  EXPECT_EQ(cache.Find(InodeId(2))->valid_ns, 0);
}

TEST_F(StaleAttributes, ALaterLeaseComesWithTheSizeThatCounts) {
  cache.SetWritten(InodeId(2), 7, 5'000, TimeSpec{9, 0}, 0);
  cache.Lower(InodeId(2), 7);
  Answer(proto::LEASE_READ, 9, 100);
  EXPECT_EQ(Size(), 100u);
}

TEST_F(StaleAttributes, TheLateReturnOfALostLeaseDoesNotShortenTheFile) {
  cache.DropExcept(LeaseCache::Keep::kNothing, {});
  Answer(proto::LEASE_READ, 9, 200'000);
  cache.SetWritten(InodeId(2), 7, 5'000, TimeSpec{9, 0}, 0);
  EXPECT_EQ(Size(), 200'000u);
}

TEST_F(StaleAttributes, WhatThisClientChangesAtTheMasterCounts) {
  cache.SetWritten(InodeId(2), 7, 5'000, TimeSpec{9, 0}, 0);
  proto::Request request;
  request.mutable_set_attr()->set_inode(2);
  request.mutable_set_attr()->set_size(70);
  proto::Reply reply;
  Fill(reply.mutable_entry()->mutable_attr(), 70);
  cache.ApplyReply(request, reply);
  EXPECT_EQ(Size(), 70u);
  Listed(70);
  EXPECT_EQ(Size(), 70u);
}

TEST_F(StaleAttributes, AnAnswerToAChangeOfTheModeSaysNothingNewOfTheSize) {
  cache.SetWritten(InodeId(2), 7, 5'000, TimeSpec{9, 0}, 0);
  proto::Request request;
  request.mutable_set_attr()->set_inode(2);
  request.mutable_set_attr()->set_mode(0600);
  proto::Reply reply;
  Fill(reply.mutable_entry()->mutable_attr(), 0);
  reply.mutable_entry()->mutable_attr()->set_mode(0600);
  cache.ApplyReply(request, reply);
  EXPECT_EQ(Size(), 5'000u);
  EXPECT_EQ(cache.Peek(InodeId(2))->attr.mode, 0600u);
}

TEST_F(StaleAttributes, ARepeatedAnswerToATimeThatWasSetEndsWhatWasWrittenBefore) {
  cache.SetWritten(InodeId(2), 7, 5'000, TimeSpec{9, 0}, 0);
  cache.Lower(InodeId(2), 7);
  proto::Request request;
  request.mutable_set_attr()->set_inode(2);
  request.mutable_set_attr()->mutable_mtime()->set_seconds(3);
  proto::Reply reply;
  reply.set_log_index(5);
  Fill(reply.mutable_entry()->mutable_attr(), 5'000);
  cache.ApplyReply(request, reply, /*sent_again=*/true);
  proto::Request again;
  again.mutable_get_attr()->set_inode(2);
  proto::Reply now;
  Fill(now.mutable_entry()->mutable_attr(), 5'000);
  now.mutable_entry()->mutable_attr()->mutable_mtime()->set_seconds(3);
  cache.ApplyReply(again, now);
  EXPECT_EQ(cache.Peek(InodeId(2))->attr.mtime, (TimeSpec{3, 0}));
}

// Found by the simulator: the unlink was answered on a stream that broke; another client made the name anew, this one got a lease on the
// directory, and then the answer was repeated.
TEST_F(StaleAttributes, ARepeatedAnswerSaysNothingAboutWhatIsThereNow) {
  proto::Request lookup;
  lookup.mutable_lookup()->set_parent(1);
  lookup.mutable_lookup()->set_name("c");
  proto::Reply found;
  for (uint64_t inode : {1, 5}) {
    proto::Lease* lease = found.add_leases();
    lease->set_inode(inode);
    lease->set_mode(proto::LEASE_READ);
    lease->set_number(20 + inode);
  }
  found.mutable_entry()->mutable_attr()->set_inode(5);
  found.mutable_entry()->mutable_parent_attr()->set_inode(1);
  found.mutable_entry()->mutable_parent_attr()->set_type(proto::DIRECTORY);
  cache.ApplyReply(lookup, found);
  InodeId child;
  ASSERT_EQ(cache.FindName(InodeId(1), "c", &child), LeaseCache::Name::kPresent);

  proto::Request unlink;
  unlink.mutable_unlink()->set_parent(1);
  unlink.mutable_unlink()->set_name("c");
  proto::Reply removed;
  removed.set_log_index(3);
  removed.mutable_remove()->mutable_parent_attr()->set_inode(1);
  cache.ApplyReply(unlink, removed, /*sent_again=*/true);
  EXPECT_EQ(cache.FindName(InodeId(1), "c", &child), LeaseCache::Name::kUnknown);
  EXPECT_FALSE(cache.Find(InodeId(1))) << "attributes of the directory as it was";
}

}  // namespace
}  // namespace cairn::client::testing
