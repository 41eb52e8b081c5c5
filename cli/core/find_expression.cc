#include "cli/core/find_expression.h"

#include <algorithm>
#include <charconv>
#include <vector>

#include "cli/core/format.h"
#include "cli/core/pattern.h"
#include "common/input_text.h"
#include "common/quantity.h"

namespace cairn::cli {
namespace {

using client::Attributes;
using AttributeTest = std::function<bool(const Attributes&)>;

constexpr int kMaxFindNesting = 100;
constexpr std::string_view kFindWordsWithValue[] = {
    "-name",  "-iname", "-path", "-ipath", "-wholename", "-type",     "-size",    "-mtime",
    "-atime", "-ctime", "-mmin", "-amin",  "-cmin",      "-newer",    "-user",    "-group",
    "-uid",   "-gid",   "-perm", "-links", "-inum",      "-maxdepth", "-mindepth"};
constexpr std::pair<std::string_view, FindAction> kFindActions[] = {
    {"-print", FindAction::kPrint},   {"-print0", FindAction::kPrint0}, {"-ls", FindAction::kList},
    {"-delete", FindAction::kDelete}, {"-prune", FindAction::kPrune},   {"-quit", FindAction::kQuit}};

Status BadExpression(std::string message) { return {StatusCode::kInvalidArgument, std::move(message)}; }

Status UnknownFindWord(const std::string& word) {
  if (!word.starts_with('-')) {
    return BadExpression("unexpected " + QuoteInput(word) + "; paths come first, and patterns need quotes");
  }
  if (word == "-exec" || word == "-execdir" || word == "-ok") {
    return BadExpression(word + " is not supported; use -print0 with `xargs -0`");
  }
  if (word == "-printf") return BadExpression("-printf is not supported; use --json or -ls");
  std::vector<std::string> known = {"-empty", "-depth", "-xdev", "-true", "-false",
                                    "-not",   "-and",   "-or",   "--json"};
  for (const std::string_view name : kFindWordsWithValue) known.emplace_back(name);
  for (const auto& action : kFindActions) known.emplace_back(action.first);
  return BadExpression("unknown test or action " + QuoteInput(word) + DidYouMean(word, known));
}

FindTest ConstantTest(bool result) {
  return [result](FindCandidate&) { return result; };
}

Result<uint64_t> ParseWholeNumber(std::string_view text) {
  uint64_t number = 0;
  const auto [end, error] = std::from_chars(text.begin(), text.end(), number);
  if (error != std::errc() || end != text.end())
    return BadExpression(QuoteInput(text) + " is not a whole number");
  return number;
}

// Removes the sign of "+N" (more than) or "-N" (less than) and returns it; '=' without one.
char TakeComparison(std::string_view& text) {
  if (!text.starts_with('+') && !text.starts_with('-')) return '=';
  const char sign = text.front();
  text.remove_prefix(1);
  return sign;
}

bool ComparisonHolds(char sign, uint64_t value, uint64_t bound) {
  if (sign == '=') return value == bound;
  return sign == '+' ? value > bound : value < bound;
}

Result<AttributeTest> NumberTest(std::string_view text, uint64_t (*field)(const Attributes&)) {
  const char sign = TakeComparison(text);
  CAIRN_ASSIGN_OR_RETURN(const uint64_t bound, ParseWholeNumber(text));
  return AttributeTest([=](const Attributes& attr) { return ComparisonHolds(sign, field(attr), bound); });
}

// With a unit of find(1), a file's size is rounded up to that unit. Other sizes (1.5GiB) compare exactly.
Result<AttributeTest> SizeTest(std::string_view text) {
  constexpr std::pair<std::string_view, uint64_t> kUnits[] = {
      {"", 512}, {"b", 512}, {"c", 1}, {"w", 2}, {"k", 1 << 10}, {"M", 1 << 20}, {"G", 1 << 30}};
  const char sign = TakeComparison(text);
  const size_t digits = std::min(text.find_first_not_of("0123456789"), text.size());
  const auto* known =
      std::ranges::find_if(kUnits, [&](const auto& row) { return row.first == text.substr(digits); });
  const bool rounded = digits > 0 && known != std::end(kUnits);
  const uint64_t unit = rounded ? known->second : 1;
  CAIRN_ASSIGN_OR_RETURN(const uint64_t bound,
                         rounded ? ParseWholeNumber(text.substr(0, digits)) : ParseSize(text));
  return AttributeTest(
      [=](const Attributes& attr) { return ComparisonHolds(sign, (attr.size + unit - 1) / unit, bound); });
}

// find(1) rounds an age down to days, but up to minutes. A duration with a unit (2h) compares exactly.
Result<AttributeTest> AgeTest(std::string_view word, std::string_view text, client::TimeSpec now) {
  auto field = &Attributes::mtime;
  if (word.starts_with("-a")) field = &Attributes::atime;
  if (word.starts_with("-c")) field = &Attributes::ctime;
  const bool days = word.ends_with("time");
  const uint64_t unit_ms = days ? kMillisPerDay : kMillisPerMinute;
  const char sign = TakeComparison(text);
  CAIRN_ASSIGN_OR_RETURN(const uint64_t bound_ms, ParseMilliseconds(text, {.bare_unit = unit_ms}));
  const bool bare = text.find_first_not_of("0123456789.") == std::string_view::npos;
  if (!bare && sign == '=') return BadExpression("write + (older) or - (newer) before " + QuoteInput(text));
  const double bound_s = static_cast<double>(bound_ms) / 1e3;
  const double unit_s = static_cast<double>(unit_ms) / 1e3;
  const double oldest_s = bare && days ? bound_s + unit_s : bound_s;
  return AttributeTest([=](const Attributes& attr) {
    const client::TimeSpec& time = attr.*field;
    const double age_s = static_cast<double>(now.seconds) - static_cast<double>(time.seconds) +
                         (static_cast<double>(now.nanos) - time.nanos) / 1e9;
    if (sign == '=') return age_s >= oldest_s - unit_s && age_s < oldest_s;
    return sign == '+' ? age_s >= oldest_s : age_s < bound_s;
  });
}

// MODE: exactly these bits; -MODE: all of them; /MODE: any of them.
Result<AttributeTest> PermissionTest(const std::string& text) {
  const bool all = text.starts_with('-');
  const bool any = text.starts_with('/');
  const std::string mode = text.substr(all || any ? 1 : 0);
  CAIRN_ASSIGN_OR_RETURN(const uint32_t of_file, ParseMode(mode, 0, false, 0));
  CAIRN_ASSIGN_OR_RETURN(const uint32_t of_directory, ParseMode(mode, 0, true, 0));
  return AttributeTest([=](const Attributes& attr) {
    const uint32_t bits = attr.type == client::FileType::kDirectory ? of_directory : of_file;
    if (any) return bits == 0 || (attr.mode & bits) != 0;
    return (all ? attr.mode & bits : attr.mode) == bits;
  });
}

Result<AttributeTest> OwnerTest(const std::string& text) {
  CAIRN_ASSIGN_OR_RETURN(const Ownership owner, ParseOwnership(text));
  return AttributeTest([owner](const Attributes& attr) {
    return (!owner.has_uid || attr.uid == owner.uid) && (!owner.has_gid || attr.gid == owner.gid);
  });
}

Result<AttributeTest> ParseAttributeTest(const std::string& word, const std::string& value,
                                         const FindEnvironment& environment) {
  if (word == "-size") return SizeTest(value);
  if (word == "-perm") return PermissionTest(value);
  if (word == "-user") return OwnerTest(value);
  if (word == "-group") return OwnerTest(":" + value);
  if (word == "-uid") return NumberTest(value, [](const Attributes& a) -> uint64_t { return a.uid; });
  if (word == "-gid") return NumberTest(value, [](const Attributes& a) -> uint64_t { return a.gid; });
  if (word == "-links") return NumberTest(value, [](const Attributes& a) -> uint64_t { return a.nlink; });
  if (word == "-inum") return NumberTest(value, [](const Attributes& a) { return a.inode.value(); });
  if (word != "-newer") return AgeTest(word, value, environment.now);
  CAIRN_ASSIGN_OR_RETURN(const client::TimeSpec reference, environment.modification_time(value));
  return AttributeTest([reference](const Attributes& attr) { return attr.mtime > reference; });
}

Result<FindTest> TypeTest(const std::string& letters) {
  bool valid = letters.size() % 2 == 1;
  for (size_t i = 0; i < letters.size(); ++i) {
    valid &= std::string_view(i % 2 == 0 ? "fdlpsbc" : ",").find(letters[i]) != std::string_view::npos;
  }
  if (!valid) return BadExpression(QuoteInput(letters) + " is not f, d, l, p, s, b, c or a list such as f,l");
  return FindTest([letters](FindCandidate& file) {
    const char letter = ModeString(file.type(), 0).front();
    return letters.find(letter == '-' ? 'f' : letter) != std::string::npos;
  });
}

//   alternatives = conjunction { "-o" conjunction }
//   conjunction  = factor { ["-a"] factor }
//   factor       = "!" factor | "(" alternatives ")" | primary
class FindParser {
 public:
  FindParser(std::span<const std::string> words, const FindEnvironment& environment)
      : rest_(words), environment_(environment) {}

  Result<FindExpression> Parse() {
    CAIRN_ASSIGN_OR_RETURN(result_.evaluate, rest_.empty() ? ConstantTest(true) : Alternatives(0));
    if (!rest_.empty()) return BadExpression("')' has no matching '('");
    if (result_.deletes && prunes_ && !result_.contents_first) {
      return BadExpression("-delete visits contents first, so -prune would protect nothing; use ! -path");
    }
    result_.contents_first |= result_.deletes;
    return result_;
  }

 private:
  bool At(std::string_view word) const { return !rest_.empty() && rest_.front() == word; }
  bool AtEndOfConjunction() const { return rest_.empty() || At(")") || At("-o") || At("-or"); }
  const std::string& Next() {
    const std::string& word = rest_.front();
    rest_ = rest_.subspan(1);
    return word;
  }
  bool Take(std::string_view word) {
    if (!At(word)) return false;
    Next();
    return true;
  }

  Result<FindTest> Alternatives(int nesting) {
    std::vector<FindTest> tests;
    do {
      CAIRN_ASSIGN_OR_RETURN(tests.emplace_back(), Conjunction(nesting));
    } while (Take("-o") || Take("-or"));
    return FindTest([tests = std::move(tests)](FindCandidate& file) {
      return std::ranges::any_of(tests, [&](const FindTest& test) { return test(file); });
    });
  }

  Result<FindTest> Conjunction(int nesting) {
    std::vector<FindTest> tests;
    do {
      CAIRN_ASSIGN_OR_RETURN(tests.emplace_back(), Factor(nesting));
    } while (Take("-a") || Take("-and") || !AtEndOfConjunction());
    return FindTest([tests = std::move(tests)](FindCandidate& file) {
      return std::ranges::all_of(tests, [&](const FindTest& test) { return test(file); });
    });
  }

  Result<FindTest> Factor(int nesting) {
    if (nesting > kMaxFindNesting) return BadExpression("the expression is nested too deeply");
    if (AtEndOfConjunction() || At("-a") || At("-and")) {
      return BadExpression("a test is missing " +
                           (rest_.empty() ? "at the end" : "before " + QuoteInput(Next())));
    }
    if (Take("!") || Take("-not")) {
      CAIRN_ASSIGN_OR_RETURN(FindTest test, Factor(nesting + 1));
      return FindTest([test = std::move(test)](FindCandidate& file) { return !test(file); });
    }
    if (Take("(")) {
      CAIRN_ASSIGN_OR_RETURN(FindTest test, Alternatives(nesting + 1));
      if (!Take(")")) return BadExpression("'(' has no matching ')'");
      return test;
    }
    const std::string& word = Next();
    if (!FindWordTakesValue(word)) return Primary(word);
    if (rest_.empty()) return BadExpression(word + " needs a value");
    auto test = Primary(word, Next());
    if (!test.ok()) return test.status().WithContext(word);
    return test;
  }

  Result<FindTest> Primary(const std::string& word) {
    for (const auto& known : kFindActions) {
      if (word != known.first) continue;
      const FindAction action = known.second;
      prunes_ |= action == FindAction::kPrune;
      result_.deletes_last = action == FindAction::kDelete && !result_.deletes && rest_.empty();
      result_.deletes |= action == FindAction::kDelete;
      result_.may_stat |= action == FindAction::kList;
      result_.has_action |= action != FindAction::kPrune && action != FindAction::kQuit;
      return FindTest([action](FindCandidate& file) { return file.Perform(action); });
    }
    if (word == "-empty") {
      result_.may_stat = true;
      return FindTest(&FindCandidate::IsEmpty);
    }
    if (word == "-false") return ConstantTest(false);
    result_.contents_first |= word == "-depth";
    if (word == "-true" || word == "-depth" || word == "-xdev" || word == "-mount") return ConstantTest(true);
    return UnknownFindWord(word);
  }

  Result<FindTest> Primary(const std::string& word, const std::string& value) {
    if (word == "-maxdepth" || word == "-mindepth") {
      uint64_t& depth = word == "-maxdepth" ? result_.max_depth : result_.min_depth;
      CAIRN_ASSIGN_OR_RETURN(depth, ParseWholeNumber(value));
      return ConstantTest(true);
    }
    if (word == "-type") return TypeTest(value);
    if (word.ends_with("name") || word.ends_with("path")) {
      const bool whole = word != "-name" && word != "-iname";
      const int flags = word.starts_with("-i") ? FNM_CASEFOLD : 0;
      return FindTest([=](FindCandidate& file) {
        return MatchesPattern(value, whole ? file.path() : file.name(), flags);
      });
    }
    CAIRN_ASSIGN_OR_RETURN(AttributeTest test, ParseAttributeTest(word, value, environment_));
    result_.may_stat = true;
    return FindTest([test = std::move(test)](FindCandidate& file) {
      const Attributes* attr = file.Stat();
      return attr != nullptr && test(*attr);
    });
  }

  std::span<const std::string> rest_;
  const FindEnvironment& environment_;
  FindExpression result_;
  bool prunes_ = false;
};

}  // namespace

Result<FindExpression> ParseFindExpression(std::span<const std::string> words,
                                           const FindEnvironment& environment) {
  return FindParser(words, environment).Parse();
}

bool FindWordTakesValue(std::string_view word) {
  return std::ranges::find(kFindWordsWithValue, word) != std::end(kFindWordsWithValue);
}

}  // namespace cairn::cli
