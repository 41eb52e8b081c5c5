#include "cli/copy/batch.h"

#include <fmt/format.h>

#include <algorithm>
#include <ostream>

#include "cli/copy/exclude.h"
#include "cli/copy/streams.h"

namespace cairn::cli {

CopyBatch::CopyBatch(Context& context, const CopyOptions& options, const CopyOperand& to, bool quiet)
    : context_(context),
      options_(options),
      to_(to),
      quiet_(quiet),
      throttle_(options.bytes_per_second),
      progress_(context, quiet || options.dry_run || to.is_stream(), "copied"),
      reporter_(context, progress_) {}

void CopyBatch::Run(const std::vector<CopyOperand>& sources, bool several) {
  const auto present = to_.tree->Stat(to_.location.path, true);
  // A symbolic link that cannot be followed may still be replaced.
  if (!present.ok() && present.code() != StatusCode::kNotFound &&
      (!LeadsNowhere(present.code()) || !to_.tree->Stat(to_.location.path, false).ok()))
    return reporter_.Report(present.status());
  into_directory_ = options_.target != TargetKind::kName && present.ok() &&
                    present->attr.type == client::FileType::kDirectory;
  if (several && options_.target == TargetKind::kName)
    return reporter_.Report({StatusCode::kInvalidArgument, "-T takes one source"});
  if (!into_directory_ && options_.target == TargetKind::kDirectory)
    return reporter_.Report({StatusCode::kNotDirectory, to_.Name() + " is not a directory"});
  if (several && !into_directory_)
    return reporter_.Report(
        {StatusCode::kNotDirectory, to_.Name() + " is not a directory, and there are several sources"});
  if (!present.ok() && to_.location.cluster && BaseName(to_.location.path).find('*') != std::string::npos)
    reporter_.Warn(to_.Name() + ": taken literally; only sources are patterns");
  if (options_.dry_run && !present.ok()) {
    const auto parent = to_.tree->Stat(DirectoryPrefix(to_.location.path), true);
    if (!parent.ok()) return reporter_.Report(parent.status());
  }
  for (const CopyOperand& from : sources) {
    if (stopped()) break;
    if (from.is_stream()) {
      CopyStandardInput(from);
    } else {
      reporter_.Report(CopySource(from, several));
    }
  }
  if (!created_.empty() && !options_.dry_run && !stopped()) {
    const std::string& first = created_.begin()->first;
    RemoveAbandoned(*to_.tree, DirectoryPrefix(first), kNamesSearchedForOneFile,
                    [&](const std::string& name) {
                      return created_.contains(first.substr(0, first.rfind('/') + 1) + name);
                    });
  }
  progress_.Finish();
}

bool CopyBatch::stopped() const {
  return Interrupted() ||
         std::ranges::any_of(copiers_, [](const auto& each) { return each.second.stopped(); });
}

void CopyBatch::RunToStandardOutput(const std::vector<CopyOperand>& sources) {
  for (const CopyOperand& from : sources) {
    if (!Interrupted()) reporter_.Report(CopyToStandardOutput(from));
  }
}

Status CopyBatch::CopyToStandardOutput(const CopyOperand& from) {
  const std::string& source = from.location.path;
  CAIRN_ASSIGN_OR_RETURN(const Info info, from.tree->Stat(source, true));
  if (IsExcluded(options_.excludes, BaseName(source), info.attr.type)) return Status::Ok();
  if (info.attr.type == client::FileType::kDirectory)
    return {StatusCode::kIsDirectory, from.Name() + ": is a directory"};
  if (options_.dry_run) {
    reporter_.List(from.Name(), to_.Name());
    return Status::Ok();
  }
  CAIRN_ASSIGN_OR_RETURN(const auto reader, from.tree->Open(source));
  StandardOutput output;
  return FileCopier(options_, *from.tree, *to_.tree, {.throttle = &throttle_}, reporter_)
      .Pour(source, *reader, output);
}

void CopyBatch::CopyStandardInput(const CopyOperand& from) {
  CopyOptions options = options_;
  options.recursive = options.update = false;
  options.preserve = {};
  StandardInput input;
  Copier(context_, options, *from.tree, *to_.tree, progress_, &throttle_).RunStream(input, to_.location.path);
}

Status CopyBatch::CopySource(const CopyOperand& from, bool several) {
  const std::string& source = from.location.path;
  CAIRN_ASSIGN_OR_RETURN(const Info info, from.tree->Stat(source, !options_.recursive));
  const bool is_directory = info.attr.type == client::FileType::kDirectory;
  std::string target = to_.location.path;
  if (into_directory_) {
    CAIRN_RETURN_IF_ERROR(to_.tree->Stat(JoinPath(target, "."), true).status());  // it must be searchable
    // With a final slash, a symbolic link to the directory is followed.
    target = JoinPath(target, NamesItsCopy(source) ? BaseName(source) : "");
  } else if (!is_directory && target.ends_with('/') && !to_.tree->Stat(target, true).ok()) {
    return {StatusCode::kNotDirectory, to_.Name() + ": no such directory"};
  }
  // Nothing tells whether an earlier `cp -r A B` made B, or B existed and is to get A.
  if (options_.resume && options_.recursive && is_directory && into_directory_ && !several &&
      to_.tree->Stat(target, false).code() == StatusCode::kNotFound) {
    progress_.Finish();
    context_.FailWith(
        kExitUsage,
        fmt::format("cp: {0} exists, and {1} does not. To go on with a copy that made {0}, name the "
                    "source {2}; to copy into {0}, make {1} first or leave --resume off",
                    to_.Name(), to_.tree->Name(target), JoinPath(from.text, ".")));
    return Status::Ok();
  }
  CAIRN_ASSIGN_OR_RETURN(const Info parent,
                         from.tree->Stat(is_directory ? source : DirectoryPrefix(source), true));
  if (!is_directory && created_.contains(target)) {
    if (!SameFile(created_.at(target), parent)) return RefuseSecondCopy(from, {source, target, info});
    reporter_.Warn(from.Name() + ": named more than once");
    return Status::Ok();
  }
  Copier& copier =
      copiers_.try_emplace(from.tree, context_, options_, *from.tree, *to_.tree, progress_, &throttle_)
          .first->second;
  if (copier.Run(source, target) && !is_directory) created_.emplace(target, parent);
  operand_of_.try_emplace(from.tree, from.text);
  for (CopiedFile& file : copier.TakeCopied())
    copied_[std::move(file.destination)] = {from.tree, std::move(file.source)};
  return Status::Ok();
}

Status CopyBatch::RefuseSecondCopy(const CopyOperand& from, const CopyTask& task) {
  CAIRN_ASSIGN_OR_RETURN(const Destination destination,
                         ExamineDestination(options_, *from.tree, *to_.tree, task));
  if (options_.no_clobber || destination.action == Destination::kSkip) return Status::Ok();
  return {StatusCode::kAlreadyExists, "will not replace " + to_.tree->Name(task.destination) +
                                          ", which was just copied, by " + from.Name()};
}

size_t CopyBatch::AddOverwritten(Tree& to) {
  std::set<std::pair<uint64_t, InodeId>> written;
  for (const auto& [destination, origin] : copied_) {
    if (!options_.update && !options_.no_clobber) break;
    if (const auto file = to.Stat(destination, true); file.ok())
      written.emplace(file->device, file->attr.inode);
  }
  size_t others = 0;
  for (auto& [tree, copier] : copiers_) {
    for (const CopiedFile& file : copier.TakePassedOver()) {
      const auto found = written.empty() ? Result<Info>(Info()) : to.Stat(file.destination, false);
      const bool overwritten = found.ok() && written.contains({found->device, found->attr.inode});
      if (!overwritten || !copied_.try_emplace(file.destination, Origin{tree, file.source}).second) ++others;
    }
  }
  return others;
}

void CopyBatch::Verify() {
  CopyOperands fresh(context_, false);  // new sessions, so that nothing is answered from the copy's cache
  const auto to = fresh.Open(to_.text);
  if (!to.ok()) return context_.Fail(to.status().WithContext("verify"));
  const size_t left_out = AddOverwritten(*to->tree);
  Progress progress(context_, quiet_, "verified");
  for (const auto& [tree, text] : operand_of_) {
    std::vector<CopiedFile> files;
    for (const auto& [destination, origin] : copied_) {
      if (origin.tree == tree) files.push_back({origin.path, destination});
    }
    if (const auto from = fresh.OpenSource(text); from.ok()) {
      VerifyCopies(context_, *from->tree, *to->tree, files, progress, &throttle_);
    } else {
      progress.Interject([&] { context_.Fail(from.status().WithContext("verify")); });
    }
  }
  progress.Finish();
  if (context_.exit_code != kExitOk || quiet_ || Interrupted()) return;
  *context_.err << "verified: " << copied_.size() << " files equal their sources\n";
  if (left_out != 0)
    *context_.err << "not compared: " << left_out << " skipped files, links and special files\n";
}

}  // namespace cairn::cli
