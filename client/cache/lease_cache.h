// What this client knows of the namespace, and for how long it may use it: attributes, names (also absent
// ones), symlink targets, listings and the layout of small files, each under the lease of the inode it
// belongs to. A name belongs to its directory.
//
// Filled by the session's reader from every reply, in the order of the stream (ApplyReply); asked by
// the threads of callers; emptied by recalls, evictions and the loss of the session. Nothing is ever answered
// after the leases' time is over on the client's own clock.
//
// The kernel may be given attributes and names until the leases' time is over: their invalidation waits for no request. It costs the kernel
// all its names, though, so a directory whose lease was recalled a moment ago exposes none for a while.
//
// The inodes of a snapshot are *covered* by the lease on its root. Callers see a read lease on each, but the master knows nothing of those:
// they are neither claimed nor returned, and all end with the root's.
//
// Thread-safety: all methods may be called from any thread; none blocks or calls out.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <unordered_map>
#include <unordered_set>
#include <vector>
#include <set>

#include "client/cache/absent_xattrs.h"
#include "client/cache/directory_scan.h"
#include "client/cache/held_lease.h"
#include "client/cache/prefetch_budget.h"
#include "client/data/file_data.h"
#include "client/session/session.h"
#include "client/types.h"
#include "common/clock.h"
#include "common/lru.h"
#include "common/service_rules.h"

namespace cairn::proto {
class ClientHandover;
}

namespace cairn::client {

// A copy of what is cached of one inode.
struct NodeView {
  HeldLease lease;
  Attributes attr;
  bool has_xattrs = true;
  int64_t valid_ns = 0;  // how long the kernel may keep attr
  AbsentXattrs absent_xattrs;
  std::optional<uint64_t> credit_bytes;  // that came with the write lease; absent: no quota
};

// What the kernel may have seen of an inode whose lease ends.
struct Exposure {
  InodeId inode;
  FileType type = FileType::kRegular;
  bool names = false;  // of a directory, present or absent, may still be valid in the kernel
  bool pages = true;  // it may have pages; otherwise only attributes
  bool covered = false;  // there is nothing to return to the master
  std::optional<TimeSpec> accessed;  // the master was not told yet
};

struct ListingPage {
  std::vector<DirectoryEntry> entries;
  bool end = false;  // nothing comes after them
};

class LeaseCache {
 public:
  // valid_until_ns: the end of all leases on `clock` (Session::ValidUntilNanos).
  LeaseCache(size_t max_leases, const Clock* clock, std::function<int64_t()> valid_until_ns,
             ServiceRules rules = {});

  // Attributes under a lease that may be used now.
  std::optional<NodeView> Find(InodeId inode);
  // The same, whatever the clock says and also when a change of extended attributes made it doubtful: for
  // sizes.
  std::optional<NodeView> Peek(InodeId inode);
  // The lease itself, whatever the clock says. kNone: not held.
  HeldLease Lease(InodeId inode);
  enum class Name { kUnknown, kAbsent, kPresent };
  Name FindName(InodeId parent, const std::string& name, InodeId* child);
  // While this client changes a name, the cache knows neither it nor its directory's listing. The master recalls
  // nothing from the sender, so other clients may see the change before the reply is here.
  void BeginChange(InodeId parent, const std::string& name);
  void EndChange(InodeId parent, const std::string& name);
  // Zero if unknown, and while this client changes a name in that parent: the directory may be what moves.
  InodeId ParentOf(InodeId directory);
  std::optional<std::string> SymlinkTarget(InodeId inode);
  // The layout that came with the lease `number`; empty when none did.
  std::vector<ChunkPlace> Layout(InodeId inode, uint64_t number);
  // Files of one chunk among the inodes in (after, through], that were not read here. For guesses: whatever the clock says.
  std::vector<SmallFile> UnreadSmallFiles(InodeId after, InodeId through);
  // A name of the directory was asked for, and it or its attributes are not known. A part of the directory that is worth fetching before the
  // master is asked for the name alone (directory_scan.h). The caller fetches it and calls EndAhead.
  struct Ahead {
    uint64_t cursor = 0;
    uint32_t max_entries = 0;
  };
  std::optional<Ahead> BeginAhead(InodeId directory, const std::string& name);
  // `unused`: by how many entries the answer fell short of max_entries. `next`: its last cursor, or 0 at the directory's end.
  void EndAhead(InodeId directory, uint32_t unused, uint64_t next);
  // Up to `max` entries after `cursor`; nullopt: not cached, ask the master from `cursor`.
  std::optional<ListingPage> List(InodeId directory, uint64_t cursor, size_t max);

  // How long the kernel may keep the name that it is being given now; 0 when it does not stand for `child`
  // any more.
  int64_t ExposeName(InodeId parent, const std::string& name, InodeId child);
  // The same for an absent name, whichever: a directory whose names are all known answers without a record of it.
  int64_t ExposeAbsence(InodeId parent);

  // The kernel was given names in a directory before its lease came.
  void NoteNamesExposed(InodeId directory);
  // Those with a write lease, and its number.
  std::vector<std::pair<InodeId, uint64_t>> WrittenDirectories();

  // From the stream, in order.
  // `sent_again`: the master may have answered the request before, on a stream that broke, and says now what was true then. Others may
  // have changed it since, and a lease that came meanwhile covers only what is true now.
  void ApplyReply(const proto::Request& request, const proto::Reply& reply, bool sent_again = false);

  // The holder of the write lease changed the file locally, or told the master about it.
  // allocated_change: bytes that its space grows by.
  // Ignored unless `lease` is still the one held: others may have written before a later one was granted.
  void SetWritten(InodeId inode, uint64_t lease, uint64_t size, std::optional<TimeSpec> mtime, int64_t allocated_change);
  // A program here read the inode. Its time of last access moves under its lease: at once for whoever asks here; the master is told
  // by TakeAccessed, TakeAccess or Exposure.accessed (the caller sends that before the lease goes). `written`: the time of
  // buffered writes. False: nothing to do, which stays so for a day unless the inode changes.
  bool NoteAccess(InodeId inode, TimeSpec now, TimeSpec written, AccessTimes mode);
  // Data went through here, so that the kernel may have pages of the inode while the lease lasts.
  void NoteData(InodeId inode);
  bool MayHavePages(InodeId inode);
  // Names the content of which the kernel may have pages. 0: it has none, or what is cached cannot tell this content from another.
  uint64_t PagesVersion(InodeId inode);
  // Puts pages from an earlier lease under the present one. False: they may be outdated.
  bool AdoptPages(InodeId inode, uint64_t version);
  // At most `max` that the master was not told yet; they are shown here until it answers, whatever older replies say.
  std::vector<std::pair<InodeId, TimeSpec>> TakeAccessed(size_t max);
  // The same for one inode, before its times are changed by something else.
  std::optional<TimeSpec> TakeAccess(InodeId inode);
  // The master, or a program elsewhere that it told us about.
  void ApplyAccessed(const proto::AccessedOp& accessed);
  // The holder of the write lease set attributes locally. Until it has told the master (HeldTold), what the master says of them is
  // older.
  void SetHeld(InodeId inode, const HeldAttributes& held);
  void HeldTold(InodeId inode);
  // The lease `number` goes on as a read lease. `layout`: what its holder knows of where the file lies now.
  void Lower(InodeId inode, uint64_t number, std::vector<ChunkPlace> layout = {});

  // A recall of `number` (or of an older one) was received, which leaves `keep` of it: from now on the kernel is given nothing that
  // outlives the answer. False: that lease is not held.
  bool MarkRecalled(InodeId inode, uint64_t number, LeaseKind keep = LeaseKind::kNone);
  // Was the lease among those that were named last (Claims)?
  bool Claimed(InodeId inode);
  // Somebody else changes the file.
  void NoteContended(InodeId inode);
  bool Contended(InodeId inode);  // in the last seconds
  // The lease `number` ends; a later one is not touched. Grants of it that are still under way are ignored
  // afterwards.
  Exposure Remove(InodeId inode, uint64_t number);
  // The inodes that have gone with the lease on their snapshot's root. Call it after removing a directory's lease.
  std::vector<Exposure> TakeUncovered();
  // What the kernel may have seen of it; without ending it.
  Exposure ExposureOf(InodeId inode);
  // The inode is gone.
  void Forget(InodeId inode);
  // The kernel forgot it: first to be evicted.
  void MakeCold(InodeId inode);

  // From each greeting, before DropExcept.
  void SetMaster(const proto::HelloReply& greeting);
  // More leases or names than the bound: the coldest `max` inodes that may go (`keep` says which may not).
  bool OverBound();
  std::vector<std::pair<InodeId, uint64_t>> Coldest(size_t max, const std::function<bool(InodeId)>& keep);
  // Up to `max` read leases that are not being recalled, with their numbers.
  std::vector<std::pair<InodeId, uint64_t>> ReadLeases(size_t max);

  // For resuming the session: all write leases, those that cover others, and the most recently used of the others, at most `max` of
  // them.
  std::vector<proto::LeaseClaim> Claims(size_t max);
  // The session was resumed at a master that has restarted, or was lost: leases that did not survive are
  // dropped.
  enum class Keep { kClaimed, kClaimedWrite, kNothing };
  std::vector<Exposure> DropExcept(Keep keep, const std::unordered_set<uint64_t>& rejected);

  size_t leases();

  // For a handover: the leases and attributes, and what the kernel may have. Names and layouts are fetched again.
  void Export(proto::ClientHandover* record);
  void Import(const proto::ClientHandover& record);

 private:
  struct Named {
    InodeId inode;        // zero: known to be absent
    uint64_t cursor = 0;  // if it came in a listing
    bool unused = false;  // it or its attributes came with others, and it was not looked up since
  };
  struct Directory {
    std::unordered_map<std::string, Named> names;
    std::vector<DirectoryEntry> listing;            // contiguous from the start
    std::unordered_map<uint64_t, size_t> position;  // cursor -> index of the entry after it
    bool listing_end = false;
    bool complete = false;  // every name there is, is in `names`: what is not there does not exist
    uint64_t known_through =
        0;  // names with a cursor up to here are in `names`, whatever was changed here since
    DirectoryScan scan;
    bool fetching_ahead = false;
    int64_t quiet_from_ns = 0;  // exposes no names before
    int64_t kernel_until_ns = 0;  // of all names that the kernel was given, also as absent
  };
  struct Node {
    HeldLease lease;
    std::optional<uint64_t> credit_bytes;
    InodeId cover;  // set in covered_
    bool recalled = false;
    bool recalled_whole = false;  // not only to be lowered
    bool claimed = false;
    bool has_attr = false;
    bool doubtful = false;  // attr has to be asked for again
    // What this client told the master under this lease: attributes from before that may still arrive.
    struct Written {
      uint64_t size = 0;
      std::optional<TimeSpec> mtime;
    };
    std::optional<Written> written;
    bool has_xattrs = true;
    AbsentXattrs absent_xattrs;
    InodeId parent;
    Attributes attr;
    std::optional<HeldAttributes> held;
    std::optional<std::string> symlink;
    std::vector<ChunkPlace> layout;
    uint64_t layout_lease = 0;
    std::unique_ptr<Directory> directory;
    bool may_have_pages = false;
    bool was_read = false;  // under a read lease
    // Read here last, as far as the master has not confirmed that it knows; told: it is on its way.
    std::optional<TimeSpec> accessed;
    bool accessed_told = false;
  };

  bool ValidLocked() const { return clock_->NowNanos() < valid_until_ns_(); }
  bool ChangingLocked(InodeId directory) const;
  NodeView ViewLocked(const Node& node) const;
  Node* UsableLocked(InodeId inode);  // valid now; becomes the youngest
  Node* HeldLocked(InodeId inode);    // whatever the clock says
  void GrantLocked(const proto::Lease& lease);
  void GrantCoveredLocked(const proto::Lease& lease);
  void EraseCoveredLocked(InodeId inode, InodeId cover);
  // Drops the inodes whose cover is not held any more.
  void DropUncoveredLocked(std::vector<Exposure>* dropped);
  static uint64_t VersionOf(const Node& node);
  size_t MaxNamesLocked() const;
  void StoreAttrLocked(const proto::Attr& attr);
  void StoreLayoutLocked(uint64_t inode,
                         const google::protobuf::RepeatedPtrField<proto::ChunkLayout>& layout);
  // Null without the parent's lease.
  Named* StoreNameLocked(uint64_t parent, const std::string& name, InodeId child);
  void ChangedNameLocked(uint64_t parent, const std::string& name, InodeId child);
  void ApplyEntryLocked(const proto::Request& request, const proto::EntryResult& entry);
  void ApplyRemoveLocked(const proto::Request& request, const proto::RemoveResult& result);
  void ApplyListingLocked(const proto::ReadDirOp& op, const proto::ReadDirResult& result);
  void ApplyXattrLocked(const proto::Request& request, StatusCode code);
  void DoubtLocked(const proto::Request& request, const proto::Reply& reply);
  void ForgetNameLocked(uint64_t parent, const std::string& name);
  void DropListingLocked(Directory& directory);
  int64_t ExposeLocked(Directory& directory) const;
  Exposure ExposureLocked(InodeId inode, const Node& node) const;
  std::optional<TimeSpec> TakeAccessLocked(InodeId inode, Node& node);
  void EraseLocked(InodeId inode);
  void RememberReturnedLocked(InodeId inode, uint64_t number);

  // Constant after construction.
  const size_t max_leases_;
  const Clock* const clock_;
  const std::function<int64_t()> valid_until_ns_;
  const ServiceRules rules_;

  std::mutex mu_;
  // Guarded by mu_:
  Lru<InodeId, Node> nodes_;  // with a lease of their own
  Lru<InodeId, Node> covered_;
  std::unordered_map<InodeId, size_t> covers_;  // how many of covered_ rest on each; never 0
  std::vector<Exposure> uncovered_;
  std::set<InodeId> written_directories_;  // and some whose write lease has ended
  size_t max_own_leases_;  // of nodes_; max_leases_ bounds both together
  bool master_covers_ = true;
  uint64_t next_tenure_ = 1;
  std::multiset<std::pair<InodeId, std::string>> changing_;
  PrefetchBudget prefetch_;
  Lru<InodeId, DirectoryScan> interrupted_scans_;  // of directories whose lease has ended; bounded
  size_t names_ = 0;  // of all directories, with listings
  std::unordered_set<InodeId> accessed_;  // to be told to the master
  // Leases given back: a grant of the same number that was sent before the master knew must not come to life
  // again. Bounded.
  Lru<InodeId, uint64_t> returned_;
  // Recalled lately: directories expose no names, files are read past the kernel's pages (bounded with returned_).
  std::unordered_map<InodeId, int64_t> contended_until_ns_;
};

}  // namespace cairn::client
