#include "client/ops/attribute_reader.h"

#include <algorithm>
#include <utility>

#include "client/files/open_file.h"
#include "client/permission.h"
#include "client/session/convert.h"
#include "common/mutex.h"

namespace cairn::client {
namespace {

// How often to fetch attributes again while this client keeps returning write leases.
constexpr int kFetches = 16;

// How long the kernel may keep what the lease covers for `covered_ns`. Without the rule: the fixed second
// that is usual with FUSE.
int64_t KernelTimeout(ClientRules rules, ClientRule rule, int64_t covered_ns) {
  return rules.Hold(rule) || covered_ns == 0 ? covered_ns : kNanosPerSecond;
}

// What was written here and is not in the cache's attributes. Precondition: a write lease is attached.
void AddBuffered(OpenFile& file, Attributes* attr) CAIRN_REQUIRES(file.mu) {
  const int64_t blocks = static_cast<int64_t>(attr->blocks_512) + file.data->AllocatedChange() / 512;
  attr->blocks_512 = static_cast<uint64_t>(std::max<int64_t>(blocks, 0));
  attr->size = file.data->Size();
  const TimeSpec mtime = file.data->Mtime();
  if (mtime != TimeSpec{} && file.ignored_mtime != mtime) {
    if (attr->mtime < mtime || file.written) attr->mtime = mtime;
    if (attr->ctime < mtime) attr->ctime = mtime;
  }
}

}  // namespace

AttributeReader::AttributeReader(Session* session, LeaseCache* cache, MasterCalls* master,
                                 OpenFileTable* files, LeaseGate* gate, CommitSender* commits,
                                 RemovedInodes* removed, ClientRules rules)
    : session_(session),
      cache_(cache),
      master_(master),
      files_(files),
      gate_(gate),
      commits_(commits),
      removed_(removed),
      rules_(rules) {}

Result<Entry> AttributeReader::GetAttr(const Caller& caller, InodeId inode) {
  auto entry = CachedOrFetched(caller, inode);
  if (entry.code() == StatusCode::kStaleHandle) {
    if (const auto gone = removed_->Find(inode)) return Entry{.attr = *gone};
  }
  return entry;
}

Status AttributeReader::Access(const Caller& caller, InodeId inode, uint32_t mask) {
  CAIRN_ASSIGN_OR_RETURN(const Entry entry, CachedOrFetched(caller, inode));
  switch (session_->rights().Check(entry.attr, caller, mask)) {
    case Verdict::kAllowed:
      return Status::Ok();
    case Verdict::kDenied:
      return Status(StatusCode::kAccessDenied, "permission denied");
    case Verdict::kAskMaster:
      break;
  }
  CAIRN_RETURN_IF_ERROR(commits_->TellRights(inode));
  proto::Request request;
  request.mutable_access()->set_inode(inode.value());
  request.mutable_access()->set_mask(mask);
  return master_->CallAs(caller, std::move(request)).status();
}

int64_t AttributeReader::NegativeValidNanos(InodeId parent) {
  return KernelTimeout(rules_, ClientRule::kAbsenceEndsWithLease, cache_->ExposeAbsence(parent));
}

Result<Entry> AttributeReader::CachedOrFetched(const Caller& caller, InodeId inode) {
  if (cache_->Find(inode)) {
    Entry entry = EntryOf(inode, nullptr);
    if (entry.attr.inode == inode) return entry;
  }
  if (gate_->TakenForWriting(caller, inode, false)) {
    Entry entry = EntryOf(inode, nullptr);
    if (entry.attr.inode == inode) return entry;
  }
  for (int attempt = 1;; ++attempt) {
    if (const FilePtr file = files_->Find(inode)) AwaitReturned(*file);
    const uint64_t before = files_->lease_ends();
    proto::Request request;
    proto::GetAttrOp* op = request.mutable_get_attr();
    op->set_inode(inode.value());
    op->set_want_lease(true);
    op->set_want_layout(true);
    CAIRN_ASSIGN_OR_RETURN(const proto::Reply reply, master_->CallAs(caller, std::move(request)));
    const bool sure = MayBelieve(reply.entry().attr(), before) || attempt == kFetches;
    Entry entry = EntryOf(inode, sure ? &reply.entry().attr() : nullptr);
    if (entry.attr.inode == inode) return entry;
  }
}

Entry AttributeReader::EntryOf(InodeId inode, const proto::Attr* fallback) {
  const FilePtr file = files_->Find(inode);
  if (!file) return UnbufferedEntry(inode, fallback);
  // When the lease ends, size and times move from the file's data to the cache. The lock makes sure that they
  // are seen in one of the two.
  MutexLock lock(file->mu);
  Entry entry = UnbufferedEntry(inode, fallback);
  if (file->lease.writing() && entry.attr.type == FileType::kRegular) AddBuffered(*file, &entry.attr);
  return entry;
}

Entry AttributeReader::NamedEntry(InodeId parent, const std::string& name, InodeId inode,
                                  const proto::Attr* fallback) {
  Entry entry = EntryOf(inode, fallback);
  entry.entry_valid_ns = ExposeName(parent, name, inode);
  return entry;
}

Entry AttributeReader::EntryAfter(const Caller& caller, InodeId inode, const proto::Attr& told,
                                  uint64_t detached_before) {
  Entry entry = EntryOf(inode, MayBelieve(told, detached_before) ? &told : nullptr);
  if (entry.attr.inode == inode) return entry;
  auto fetched = CachedOrFetched(caller, inode);
  return fetched.ok() ? *std::move(fetched) : EntryOf(inode, &told);  // removed in the meantime
}

int64_t AttributeReader::ExposeName(InodeId parent, const std::string& name, InodeId inode) {
  return KernelTimeout(rules_, ClientRule::kNamesEndWithLease, cache_->ExposeName(parent, name, inode));
}

Entry AttributeReader::UnbufferedEntry(InodeId inode, const proto::Attr* fallback) {
  Entry entry;
  if (const auto view = cache_->Find(inode)) {
    entry.attr = view->attr;
    entry.valid_ns = KernelTimeout(rules_, ClientRule::kAttributesEndWithLease, view->valid_ns);
  } else if (fallback != nullptr) {
    entry.attr = FromProto(*fallback);
  }
  return entry;
}

// The master's attributes lack this client's uncommitted writes, which are added while the lease is held. If
// a lease was returned while the request was in flight, the reply may predate its commit.
bool AttributeReader::MayBelieve(const proto::Attr& told, uint64_t detached_before) const {
  if (told.type() != proto::REGULAR) return true;
  if (const FilePtr file = files_->Find(InodeId(told.inode()))) {
    MutexLock lock(file->mu);
    if (file->lease.returning()) return false;
  }
  return detached_before != kNotSure && files_->lease_ends() == detached_before;
}

}  // namespace cairn::client
