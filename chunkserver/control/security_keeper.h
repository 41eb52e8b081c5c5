// Remembers on every disk that security is enforced, so that a restarted server refuses plaintext before it
// has reached a master. Each disk is written by a thread of its own, since one may hang.
//
// Thread-safety: none.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <thread>
#include <vector>

namespace cairn::chunkserver {

struct KnownSecurity {
  bool operator==(const KnownSecurity&) const = default;

  bool enforced = false;
  std::optional<uint32_t> issuer_uid;  // of the master on this machine that gave the certificate
};

class SecurityKeeper {
 public:
  explicit SecurityKeeper(const std::vector<std::string>& directories);
  ~SecurityKeeper();
  SecurityKeeper(const SecurityKeeper&) = delete;
  SecurityKeeper& operator=(const SecurityKeeper&) = delete;

  // Enforced if any disk says so.
  KnownSecurity Get() const;
  void Set(const KnownSecurity& known);

 private:
  struct Mark {
    std::string path;
    KnownSecurity known;
    std::thread writer;
  };

  std::vector<Mark> marks_;
};

}  // namespace cairn::chunkserver
