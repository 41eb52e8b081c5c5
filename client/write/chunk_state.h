// What the write pipeline knows and does about one chunk of an open file. Plain data that its stages hand on; ChunkTable owns it.
// Thread-safety: none; the file lock protects it.
#pragma once

#include <algorithm>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <optional>

#include "client/layout/layout_cache.h"
#include "client/write/by_server.h"
#include "client/write/dirty_extents.h"
#include "client/write/mutation_log.h"
#include "client/write/take_back_pace.h"
#include "common/replication/writer.h"

namespace cairn::client {

struct ChunkState {
  ChunkState(const ChunkLayout& entry, net::BufferPool* pool)
      : index(entry.place.index), layout(entry), place(entry.place), dirty(pool) {}

  const uint64_t index;

  // Owned and changed by the LayoutCache.
  const ChunkLayout& layout;
  const ChunkPlace& place;

  // Writing. Bytes go from `dirty` into `log`, from there through `writer` to the members. The writer exists
  // from the moment that the chunk was announced under the lease and something is to be sent.
  DirtyExtents dirty;
  MutationLog log;
  std::unique_ptr<replication::ChunkWriter> writer;
  // Of what is written here: WrittenTails has everything from there on, without a stamp yet.
  std::optional<uint64_t> tail_from;
  uint64_t length = 0;  // of the chunk once the whole log is applied; valid with a writer or a known place

  // Bytes of it that take space: what the replicas said last, and what was written since counted as new. place.allocated_bytes is
  // what the master counts.
  uint64_t allocated = 0;

  uint64_t last_done_seq = 0;  // of the writer, when it was last looked at
  int64_t last_logged_ns = 0;  // when something was last written to it
  uint32_t reads_since = 0;    // small ones that replicas had to answer
  // Being sealed although the lease stays, since when (0: it is not), and its length at the seal: writes may come meanwhile.
  int64_t sealing_since_ns = 0;
  uint64_t sealed_length = 0;
  // The master activated the configuration: W members hold its base in its epoch. Otherwise nobody does before the first mutation.
  bool activated = false;

  // Calls to the master under way, and when to try again after a failure.
  bool announcing = false;
  bool announce_queued = false;  // behind other announcements of the file
  bool left_sealed = false;      // by an announcement ahead: it is frozen, and only a write opens it
  bool reconfiguring = false;
  int64_t retry_at_ns = 0;
  Status master_status;  // why the last announce or reconfiguration failed

  // When the oldest mutation that is not done last saw progress; 0: nothing is undone.
  int64_t waiting_since_ns = 0;
  // Requests sent up to shortly after asked_ns count towards that mutation. moved_ns: when one of them last
  // advanced on its connection.
  int64_t asked_ns = 0;
  int64_t moved_ns = 0;
  int64_t sent_ns = 0;  // of the latest mutation or seal
  bool time_extended = false;  // for a new configuration, since the last progress
  // Why a member was left out last since there was progress; a new configuration forgets the writer's own list.
  Status last_drop;
  int64_t drops_told_ns = 0;   // when the master was last told who is left out; 0: nobody is
  bool failed = false;         // no progress for the write timeout
  bool failure_told = false;   // counted as a WriteError
  bool stall_logged = false;

  // The send window.
  bool needs_pump = false;     // something was logged that the window has not looked at
  bool blocked = false;        // its next mutation waits for room
  uint64_t urgent_number = 0;  // a direct write waits for the mutations up to this one
  uint64_t submitted_end = 0;  // of the latest mutation
  bool streaming = false;      // it is written sequentially, and past its middle

  // What ChunkTable has entered for this chunk in its indexes and sums.
  struct Indexed {
    bool active = false, buffered = false, open = false, retaining = false, failed = false;
    bool recount = false;
    uint64_t unconfirmed = 0, blocked = 0;  // numbers of mutations; 0: none
    size_t pieces = 0;
    int64_t allocated_change = 0;
  } indexed;

  // Members that were left out are taken back when they answer again (take_back.cc).
  struct LeftOut {
    TakeBackPace pace;
    int64_t probe_at_ns = 0;
    bool probing = false;  // asked, no answer yet
  };
  std::map<ServerId, LeftOut> left_out;
  int64_t taking_back_since_ns = 0;
  bool taking_back = false;  // the master was asked and has not answered: the epoch may end at any moment, so nothing may be sealed in it

  // Members whose connection broke, since when, and the last reason.
  struct Broken {
    int64_t since_ns = 0;
    int64_t retry_at_ns = 0;
    bool retrying = false;  // sent again, no answer yet
    Status status;
  };
  std::map<ServerId, Broken> broken;
  // Members from which nothing was heard although they were asked: time of the last answer (or of the first
  // question).
  ByServer<int64_t> heard_ns;

  // What is to be sent to a member and waits until it is known whether it staged the bytes of the first one, or until they were
  // fetched for it; everything behind that waits, too, since a member takes mutations in order.
  std::map<ServerId, std::deque<replication::ChunkWriter::Send>> held_sends;
  // Counts, for each member, how often what was sent to it was taken back. Of the answers to what was sent before only the good ones count.
  ByServer<uint64_t> sends_taken_back;

  // Durability. Of a sealed chunk: W carriers are known to have the sealed stamp on disk.
  bool sealed_durable = false;
  uint64_t committed_durable_seq = 0;  // already handed to TakeCommit

  bool writable_under(Epoch lease) const { return layout.writable_under(lease); }
  // What W members hold of it at least: the seal, or what an announced chunk continues on.
  Stamp held() const { return place.sealed.epoch ? place.sealed : place.config.base; }
  bool held_durably() const { return !place.chunk || !held().epoch || sealed_durable; }
  int64_t progress_ns() const { return std::max(waiting_since_ns, moved_ns); }
  bool has_unsent() const { return !dirty.empty() || log.not_submitted() != 0; }
  bool clean() const { return dirty.empty() && log.all_done(); }
  // Of a replica that has everything; what is still on its way would be missing in the number.
  void NoteAllocated(uint64_t allocated_bytes) {
    if (clean()) allocated = allocated_bytes;
  }
};

}  // namespace cairn::client
