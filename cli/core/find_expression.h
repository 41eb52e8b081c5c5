// The expressions of find(1): `-type f ( -name '*.o' -o -size +1M ) -print0`. Knows no cluster: files and the
// time come from the caller.
//
// Thread-safety: parse from one thread (it looks up user names); a parsed expression is immutable.
#pragma once

#include <cstdint>
#include <functional>
#include <span>
#include <string>
#include <string_view>

#include "client/types.h"

namespace cairn::cli {

enum class FindAction : uint8_t { kPrint, kPrint0, kList, kDelete, kPrune, kQuit };

// The file that an expression is applied to.
class FindCandidate {
 public:
  virtual ~FindCandidate() = default;
  virtual const std::string& path() const = 0;
  virtual const std::string& name() const = 0;
  virtual client::FileType type() const = 0;
  // Called only when the result depends on it, because it takes the lease from a writer. Null on failure.
  virtual const client::Attributes* Stat() = 0;
  virtual bool IsEmpty() = 0;
  virtual bool Perform(FindAction action) = 0;
};

using FindTest = std::function<bool(FindCandidate&)>;

struct FindExpression {
  FindTest evaluate;
  uint64_t min_depth = 0;
  uint64_t max_depth = UINT64_MAX;
  bool contents_first = false;
  bool has_action = false;  // if not, the caller prints what matches
  bool deletes = false;
  bool deletes_last = false;  // nothing depends on whether a deletion worked
  bool may_stat = false;
};

struct FindEnvironment {
  client::TimeSpec now;
  std::function<Result<client::TimeSpec>(const std::string& path)> modification_time;  // for -newer
};

// kInvalidArgument, or an error of `modification_time`.
Result<FindExpression> ParseFindExpression(std::span<const std::string> words,
                                           const FindEnvironment& environment);

// Whether the word after this one is its value, whatever that looks like.
bool FindWordTakesValue(std::string_view word);

}  // namespace cairn::cli
