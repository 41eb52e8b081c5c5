#include "common/identity/join.h"

#include <fcntl.h>
#include <pwd.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <filesystem>

#include "common/checksum.h"
#include "common/durable_files.h"
#include "common/identity/held_identity.h"
#include "common/identity/join_client.h"
#include "common/input_text.h"
#include "common/net/tls_context.h"
#include "common/net/unique_fd.h"

namespace cairn::identity {
namespace {

// The packaged daemons run as this user.
std::optional<FileOwner> ServiceOwner(security::Role role) {
  if (geteuid() != 0 || (role != security::Role::kChunkserver && role != security::Role::kMaster &&
                         role != security::Role::kGateway))
    return {};
  passwd entry{};
  passwd* found = nullptr;
  std::array<char, 4096> buffer{};
  if (getpwnam_r("cairn", &entry, buffer.data(), buffer.size(), &found) != 0 || found == nullptr) return {};
  return FileOwner{entry.pw_uid, entry.pw_gid};
}

Result<std::string> UsualDirectory(const security::Principal& principal) {
  const bool master = principal.role == security::Role::kMaster;
  if (master && geteuid() == 0) return std::string(kPackagedState);
  const std::string place = geteuid() == 0 ? kMachineIdentities : UserIdentities();
  if (master || place.empty()) {
    return Status(StatusCode::kInvalidArgument,
                  master ? "name the master's data directory with --identity"
                         : "HOME is not set; name a directory for the identity with --identity");
  }
  return place + "/" + principal.cluster.ToString() + "-" + std::string(security::RoleName(principal.role));
}

// Ignores the umask: the service user must be able to pass through the directories above its own.
Status MakeWithParents(std::filesystem::path directory, mode_t mode, std::vector<std::string>* made) {
  if (!directory.has_filename()) directory = directory.parent_path();
  if (directory.empty() || access(directory.c_str(), F_OK) == 0) return Status::Ok();
  CAIRN_RETURN_IF_ERROR(MakeWithParents(directory.parent_path(), geteuid() == 0 ? 0755 : 0700, made));
  if (mkdir(directory.c_str(), mode) != 0 || chmod(directory.c_str(), mode) != 0)
    return errno == EEXIST ? Status::Ok() : ErrnoStatus(errno, "create directory " + directory.string());
  made->insert(made->begin(), directory);
  return SyncDirectory(directory.parent_path());
}

std::string AsciiHostName() {
  std::array<char, 256> buffer{};
  std::string name = gethostname(buffer.data(), buffer.size() - 1) == 0 ? buffer.data() : "";
  std::erase_if(name, [](char c) { return c <= ' ' || c > '~'; });
  return name;
}

// Root copies this key within a directory of the user cairn, so a link must not make it read another file.
Result<std::string> ReadKeyWithoutLink(const std::string& path) {
  const UniqueFd file(open(path.c_str(), O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC));
  std::array<char, 16384> buffer{};
  const ssize_t length = file ? read(file.fd(), buffer.data(), buffer.size()) : -1;
  if (length < 0) return ErrnoStatus(errno, "read " + path);
  return DecodeText(std::string(buffer.data(), static_cast<size_t>(length)));
}

class Joiner {
 public:
  Joiner(const proto::JoinToken& token, const JoinOptions& options) : token_(token), options_(options) {
    Uuid::Parse(token.cluster_id(), &identity_.facts.principal.cluster);
    identity_.facts.principal.role = static_cast<security::Role>(token.role());
    identity_.token_id = std::to_string(Crc32c(std::as_bytes(std::span(token.secret()))));
    identity_.directory = options.directory;
    owner_ = ServiceOwner(identity_.facts.principal.role);
  }

  Result<Identity> Run() {
    if (identity_.directory.empty()) {
      CAIRN_ASSIGN_OR_RETURN(identity_.directory, UsualDirectory(identity_.facts.principal));
    }
    CAIRN_RETURN_IF_ERROR(ClaimDirectory());
    CAIRN_RETURN_IF_ERROR(PrepareKey());
    if (moved_) {
      options_.on_moved();
      return LoadIdentity(identity_.directory);
    }
    const auto reply = Ask();
    if (reply.code() == StatusCode::kAccessDenied) {
      unlink(PendingKey().c_str());
      for (const std::string& directory : made_) rmdir(directory.c_str());
    }
    CAIRN_RETURN_IF_ERROR(reply.status());
    identity_.name = reply->name();
    CAIRN_RETURN_IF_ERROR(for_master() ? StoreClusterKey(*reply) : StoreCertificate(*reply));
    unlink(PendingKey().c_str());
    return identity_;
  }

 private:
  bool for_master() const { return token_.role() == proto::ROLE_MASTER; }
  std::string PendingKey() const { return identity_.directory + "/joining-" + identity_.token_id + ".pem"; }
  std::string ClusterKeyFile() const { return identity_.directory + "/cluster-key"; }

  Status ClaimDirectory() {
    const std::string& path = identity_.directory;
    CAIRN_RETURN_IF_ERROR(MakeWithParents(path, 0700, &made_));
    lock_ = UniqueFd(open(path.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
    struct stat found{};
    if (!lock_ || fstat(lock_.fd(), &found) != 0) return ErrnoStatus(errno, "open directory " + path);
    const bool ours =
        found.st_uid == geteuid() || found.st_uid == 0 || (owner_ && found.st_uid == owner_->uid);
    if (!ours || (found.st_mode & S_IWOTH) != 0) {
      return {
          StatusCode::kAccessDenied,
          "another user can write to " + path + "; join as its owner, or name a private directory" +
              (owner_ && !ours ? "; if it is from a former system, give it to the user cairn with chown -R"
                               : "")};
    }
    if (flock(lock_.fd(), LOCK_EX | LOCK_NB) != 0 && errno == EWOULDBLOCK)
      return {StatusCode::kBusy, "another process is using " + path + "; try again when it has ended"};
    std::error_code error;
    if (owner_ && std::filesystem::is_empty(path, error) && fchown(lock_.fd(), owner_->uid, owner_->gid) != 0)
      return ErrnoStatus(errno, "give " + path + " to the user cairn");
    return Status::Ok();
  }

  // Only an identity of the same cluster and role is replaced.
  Status CheckReplaceable(const Result<Identity>& present) const {
    const auto exists = [this](const char* name) {
      return access((identity_.directory + name).c_str(), F_OK) == 0;
    };
    const security::Principal& wanted = identity_.facts.principal;
    const bool free = present.ok() ? present->facts.principal.cluster == wanted.cluster &&
                                         present->facts.principal.role == wanted.role
                                   : !exists("/key.pem") && !exists("/ca.pem");
    if (free || for_master()) return Status::Ok();
    return {StatusCode::kAlreadyExists,
            identity_.directory +
                " holds the keys of another cluster, role or program; name another "
                "directory with --identity. The token was not used"};
  }

  std::vector<std::string> Masters() const {
    if (!options_.masters.empty()) return options_.masters;
    return {token_.masters().begin(), token_.masters().end()};
  }

  // Programs may depend on an identity that the cluster still accepts. Sets moved_ if it only lacks the
  // address.
  Status CheckObsolete(const Identity& present) {
    const auto held = HeldIdentity::FromDisk(present);
    if (!held.ok()) return Status::Ok();
    const auto ask = [&](const std::vector<std::string>& masters) {
      return AskAnyMaster(masters, (*held)->context, (*held)->RenewalRequest(), options_.give_up);
    };
    const auto answer = ask(Masters());
    if (!answer.ok()) return Status::Ok();
    if (options_.on_moved && std::ranges::count(present.masters, answer->address) == 0 &&
        !ask(present.masters).ok() && !(options_.give_up && options_.give_up())) {
      std::vector<std::string> masters{answer->address};
      AddMasters({answer->reply.masters().begin(), answer->reply.masters().end()}, &masters);
      moved_ = true;
      return StoreMasters(present.directory, masters).status();
    }
    return {StatusCode::kAlreadyExists,
            present.directory + " holds the valid identity " + present.name +
                "; add volumes to it with `cairn volume grant`, name another directory with --identity, or "
                "revoke it first. The token was not used"};
  }

  Status PrepareKey() {
    Result<std::string> key = ReadKeyWithoutLink(PendingKey());
    const auto present = LoadIdentity(identity_.directory);
    if (!key.ok()) {
      CAIRN_RETURN_IF_ERROR(CheckReplaceable(present));
      // Another token gets another key, since the old one may have been stolen.
      const bool repeated = present.ok() && present->token_id == identity_.token_id;
      key = repeated ? ReadKeyWithoutLink(identity_.directory + "/key.pem") : security::NewPrivateKey();
      if (!key.ok() || !security::PublicKeyOf(*key).ok()) key = security::NewPrivateKey();
    }
    CAIRN_ASSIGN_OR_RETURN(identity_.own.key, std::move(key));
    if (present.ok() && !for_master() && present->own.key != identity_.own.key)
      CAIRN_RETURN_IF_ERROR(CheckObsolete(*present));
    return moved_ ? Status::Ok() : WritePrivateFile(PendingKey(), identity_.own.key, owner_);
  }

  Result<proto::JoinReply> Ask() {
    proto::JoinRequest request;
    request.set_secret(token_.secret());
    request.set_host_name(AsciiHostName());
    CAIRN_ASSIGN_OR_RETURN(*request.mutable_public_key(), security::PublicKeyOf(identity_.own.key));
    CAIRN_ASSIGN_OR_RETURN(const auto pinned, net::TlsContext::Pinned(token_.authority_fingerprint()));
    const auto answer = AskAnyMaster(Masters(), pinned, request, options_.give_up);
    if (answer.code() == StatusCode::kUnavailable || answer.code() == StatusCode::kWrongCluster) {
      return Status(answer.code(),
                    "no master of the token's cluster answered (" + answer.status().message() +
                        "); repeat the command, with --master HOST:PORT if it has another address");
    }
    CAIRN_RETURN_IF_ERROR(answer.status());
    identity_.masters = {answer->address};
    AddMasters({answer->reply.masters().begin(), answer->reply.masters().end()}, &identity_.masters);
    return answer->reply;
  }

  Status StoreCertificate(const proto::JoinReply& reply) {
    identity_.authority = reply.authority();
    identity_.own.certificate = reply.certificate();
    CAIRN_ASSIGN_OR_RETURN(identity_.facts, security::ReadCertificate(reply.certificate()));
    CAIRN_RETURN_IF_ERROR(net::TlsContext::Create(identity_.authority, identity_.own).status());
    return SaveIdentity(identity_, owner_);
  }

  Status StoreClusterKey(const proto::JoinReply& reply) const {
    if (reply.cluster_key().empty()) return {StatusCode::kMalformed, "the master sent no cluster key"};
    const auto present = ReadTextFile(ClusterKeyFile());
    if (present.code() != StatusCode::kNotFound &&
        (!present.ok() || *present != DecodeText(reply.cluster_key()))) {
      return {StatusCode::kAlreadyExists, ClusterKeyFile() +
                                              " holds another key, which its cluster and backups need; move "
                                              "it away and repeat the command"};
    }
    // First, because a master that finds only the key would found a new cluster with it.
    CAIRN_RETURN_IF_ERROR(WritePrivateFile(ClusterKeyFile() + kClusterMarkSuffix,
                                           identity_.facts.principal.cluster.ToString() + "\n", owner_));
    return WritePrivateFile(ClusterKeyFile(), reply.cluster_key(), owner_);
  }

  const proto::JoinToken& token_;
  const JoinOptions& options_;
  Identity identity_;
  std::optional<FileOwner> owner_;
  std::vector<std::string> made_;  // directories, innermost first
  UniqueFd lock_;
  bool moved_ = false;
};

}  // namespace

Result<Identity> Join(const proto::JoinToken& token, const JoinOptions& options) {
  return Joiner(token, options).Run();
}

}  // namespace cairn::identity
