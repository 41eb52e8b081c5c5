#include "cli/copy/verify.h"

namespace cairn::cli {
namespace {

Result<Comparison> CompareCopy(Tree& from, Tree& to, const CopiedFile& file, Meters meters) {
  CAIRN_ASSIGN_OR_RETURN(const auto source, from.Open(file.source));
  CAIRN_ASSIGN_OR_RETURN(const auto copy, to.Open(file.destination));
  return CompareContent(*source, *copy, meters);
}

}  // namespace

uint64_t VerifyCopies(Context& context, Tree& from, Tree& to, const std::vector<CopiedFile>& files,
                      Progress& progress, Throttle* throttle) {
  uint64_t different = 0;
  for (const CopiedFile& file : files) {
    const auto compared = CompareCopy(from, to, file, {&progress, throttle});
    if (Interrupted()) break;
    progress.AddFile();
    if (compared.ok() && compared->identical) continue;
    ++different;
    progress.Interject([&] {
      if (!compared.ok()) return context.Fail(compared.status().WithContext("verify"));
      context.FailWith(kExitMismatch, "verify: " + to.Name(file.destination) + " differs from " +
                                          from.Name(file.source) + " at offset " +
                                          std::to_string(compared->equal_bytes));
    });
  }
  return different;
}

}  // namespace cairn::cli
