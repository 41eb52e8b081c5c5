#include "master/state/transactions/object_lister.h"

#include <algorithm>
#include <string>
#include <vector>

#include "common/escape.h"
#include "common/object_names.h"
#include "master/state/chunk_queries.h"
#include "master/state/keys.h"
#include "master/state/permissions.h"
#include "master/state/queries.h"
#include "master/state/records.h"
#include "master/state/tenants/volumes.h"
#include "master/state/transactions/objects.h"

namespace cairn::master {
namespace {

constexpr uint32_t kMaxListedObjects = 1001;
constexpr int kNamesScannedPerPage = 4096;  // the master answers nobody else meanwhile

class ObjectLister {
 public:
  ObjectLister(const MetaReader& reader, const proto::ListObjects& op, const proto::Credentials& caller)
      : reader_(reader), op_(op), caller_(caller), from_(std::max(op.from(), op.prefix())) {}

  Result<proto::ObjectReply> Run(InodeId bucket) {
    ScanDirectory(bucket, "");
    CAIRN_RETURN_IF_ERROR(failure_);
    return std::move(reply_);
  }

 private:
  struct Deferred {
    std::string key;  // ends in '/'
    InodeId inode;
  };

  // Whether nothing that begins with `path` is wanted any more.
  bool Passed(const std::string& path) const { return done_ || (from_ > path && !from_.starts_with(path)); }
  std::string FromWithin(const std::string& path) const {
    return from_.starts_with(path) ? from_.substr(path.size()) : "";
  }

  static bool Shown(const std::string& key) {
    return key.size() <= kMaxObjectKeyBytes && key != kUploadsDirectory && !IsPartsDirectory(key) &&
           IsUtf8(key);
  }

  // Those whose names lie before the start of the scan, while their keys do not.
  std::vector<Deferred> DirectoriesBehind(InodeId directory, const std::string& path) const {
    std::vector<Deferred> deferred;
    const std::string rest = FromWithin(path);
    for (size_t length = 1; length < rest.size() && rest[length - 1] != '/'; ++length) {
      if (static_cast<unsigned char>(rest[length]) > '/') continue;
      const std::string name = rest.substr(0, length);
      const auto dentry = LoadDentry(reader_, directory, name);
      if (dentry && dentry->type() == proto::DIRECTORY && Shown(path + name))
        deferred.push_back({path + name + "/", InodeId(dentry->inode())});
    }
    return deferred;
  }

  // NOLINTBEGIN(misc-no-recursion): the length of a key bounds the depth
  void ScanDirectory(InodeId directory, const std::string& path) {
    std::vector<Deferred> deferred = DirectoriesBehind(directory, path);
    const std::string prefix = keys::Inode(directory);
    const auto seek = [&] {
      return reader_.Scan(Family::kDentries, prefix + FromWithin(path), keys::After(prefix));
    };
    for (auto it = seek(); !Passed(path) && (it->Valid() || !deferred.empty());) {
      const std::string key = it->Valid() ? path + std::string(it->key().substr(prefix.size())) : "";
      if (!deferred.empty() && (key.empty() || deferred.back().key < key)) {
        VisitDirectory(deferred.back());
        deferred.pop_back();
      } else if (key < from_) {  // within a common prefix
        it = seek();
      } else if (GoesOnAt(key)) {
        const proto::DentryRecord dentry = ParseDentry(it->value());
        if (dentry.type() == proto::DIRECTORY && Shown(key))
          deferred.push_back({key + "/", InodeId(dentry.inode())});
        if (dentry.type() == proto::REGULAR && Shown(key)) Add(key, InodeId(dentry.inode()));
        it->Next();
      }
    }
  }

  void VisitDirectory(const Deferred& directory) {
    const bool whole = directory.key >= from_;
    if (Passed(directory.key) || (whole && !GoesOnAt(directory.key))) return;
    const auto record = InodeRecordOf(reader_, directory.inode);
    if (!record || IsVolumeRoot(directory.inode, *record) || !Shown(directory.key)) return;
    if (whole && (CommonPrefixBytes(directory.key) != 0 || record->size() == 0 ||
                  HasDirectoryMark(reader_, directory.inode, *record, kExplicitDirectory)))
      Add(directory.key, directory.inode);
    if (record->size() == 0 || Passed(directory.key)) return;
    const bool only_crossed = op_.prefix().find('/', directory.key.size()) != std::string::npos;
    if (const Status allowed =
            CheckMode(*record, caller_, only_crossed ? kMayExecute : kMayRead | kMayExecute);
        !allowed.ok()) {
      if (op_.quietly()) return reply_.set_skipped(directory.key);
      failure_ = allowed.WithContext("directory " + directory.key);
      done_ = true;
      return;
    }
    ScanDirectory(directory.inode, directory.key);
  }
  // NOLINTEND(misc-no-recursion)

  // Precondition: every key below `key` was dealt with.
  bool GoesOnAt(const std::string& key) {
    const bool wanted = key.starts_with(op_.prefix());
    const bool full =
        ++scanned_ > kNamesScannedPerPage ||
        std::cmp_greater_equal(reply_.entries_size(), std::clamp(op_.max_entries(), 1U, kMaxListedObjects));
    // The next page takes a common prefix below its start for reported.
    const std::string common = wanted && full ? key.substr(0, CommonPrefixBytes(key)) : "";
    if (wanted && full) reply_.set_next(common > op_.from() ? common : key);
    done_ = !wanted || full;
    return !done_;
  }

  size_t CommonPrefixBytes(const std::string& key) const {
    const size_t at =
        op_.delimiter().empty() ? std::string::npos : key.find(op_.delimiter(), op_.prefix().size());
    return at == std::string::npos ? 0 : at + op_.delimiter().size();
  }

  void Add(const std::string& key, InodeId inode) {
    if (const size_t length = CommonPrefixBytes(key); length != 0) {
      const std::string common = key.substr(0, length);
      if (common >= op_.from()) reply_.add_entries()->set_name(common);
      from_ = keys::After(common);
    } else if (const auto record = InodeRecordOf(reader_, inode)) {
      if (op_.quietly() && WriteLeaseOf(reader_, inode)) return;
      proto::ObjectEntry* entry = reply_.add_entries();
      entry->set_name(key);
      DescribeObject(inode, *record, caller_, entry);
    }
  }

  const MetaReader& reader_;
  const proto::ListObjects& op_;
  const proto::Credentials& caller_;
  std::string from_;
  int scanned_ = 0;
  bool done_ = false;
  Status failure_;
  proto::ObjectReply reply_;
};

}  // namespace

proto::DentryRecord ParseDentry(std::string_view stored) {
  proto::DentryRecord dentry;
  const bool parsed = dentry.ParseFromArray(stored.data(), static_cast<int>(stored.size()));
  CAIRN_CHECK(parsed, "an entry cannot be parsed");
  return dentry;
}

Result<proto::ObjectReply> ListObjectsBelow(const MetaReader& reader, InodeId bucket,
                                            const proto::ListObjects& op, const proto::Credentials& caller) {
  return ObjectLister(reader, op, caller).Run(bucket);
}

}  // namespace cairn::master
