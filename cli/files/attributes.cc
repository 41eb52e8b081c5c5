// touch, chmod, chown, xattr: what changes attributes.
#include <CLI/CLI.hpp>
#include <memory>
#include <nlohmann/json.hpp>
#include <ostream>

#include "cli/core/format.h"
#include "cli/core/json_text.h"
#include "cli/files/files.h"
#include "cli/files/location.h"
#include "cli/files/operands.h"
#include "cli/files/overlapped_calls.h"
#include "cli/files/walk.h"

namespace cairn::cli {
namespace {

using client::Attributes;
using client::Entry;
using client::FileType;
using client::SetAttributes;

using Change = std::function<Result<SetAttributes>(const Attributes&)>;

// Applies a change to a path and, with recursive, to everything below it. Symlinks below are not followed, and have no mode.
class TreeChanger final : public TreeVisitor {
 public:
  TreeChanger(Context& context, const char* command, bool recursive, const ClusterPath& where, const Change& change)
      : context_(context), command_(command), recursive_(recursive), where_(where), change_(change) {}

  Status Finish() { return calls_.Drain(); }

 private:
  Result<bool> Enter(const Visited& at) override {
    if (at.depth > 0 && at.attr.type == FileType::kSymlink && command_ == std::string_view("chmod")) return false;
    const auto apply = [this, path = at.path, inode = at.attr.inode, set = change_(at.attr)] {
      return set.ok() ? where_.client->SetAttr(where_.caller, inode, *set).status().WithContext(path) : set.status();
    };
    CAIRN_RETURN_IF_ERROR(calls_.Start(apply, std::bind_front(&TreeChanger::Report, this)));
    // A directory's new mode decides whether it can be listed.
    if (at.attr.type == FileType::kDirectory) CAIRN_RETURN_IF_ERROR(calls_.Drain());
    return recursive_;
  }
  Status Leave(const Visited& at, const Status& listed) override {
    if (!listed.ok()) context_.Fail(listed.WithContext(at.path).WithContext(command_));
    return Status::Ok();
  }
  Status Report(const Status& status) {
    if (status.code() == StatusCode::kInterrupted) return status;
    if (!status.ok()) context_.Fail(status.WithContext(command_));
    return Status::Ok();
  }

  Context& context_;
  const char* const command_;
  const bool recursive_;
  const ClusterPath& where_;
  const Change& change_;
  OverlappedCalls calls_;
};

void ApplyToTree(Context& context, const char* command, const Operands& operands, bool recursive, const Change& change) {
  ForEachPath(context, command, operands, [&](const ClusterPath& where) -> Status {
    CAIRN_ASSIGN_OR_RETURN(const Entry entry, where.Resolve(true));
    TreeChanger changer(context, command, recursive, where, change);
    const Status walked = WalkTree(where, InodeId(), BaseName(where.path), entry.attr, changer);
    const Status finished = changer.Finish();
    return walked.ok() ? finished : walked;
  });
}

// Where open(2) creates a missing file: at the end of a chain of dangling symbolic links.
Result<client::ParentAndName> PlaceOfNewFile(ClusterPath where) {
  constexpr int kMaxLinks = 40;
  for (int links = 0; links <= kMaxLinks; ++links) {
    if (where.path.ends_with('/')) return Status(StatusCode::kNotFound, where.path + ": no such directory");
    const auto entry = where.Resolve(false);
    if (!entry.ok() || entry->attr.type != FileType::kSymlink) return where.Parent();
    CAIRN_ASSIGN_OR_RETURN(const std::string target, where.client->ReadLink(where.caller, entry->attr.inode));
    where.path = target.starts_with('/') ? target : where.path.substr(0, where.path.rfind('/') + 1) + target;
  }
  return Status(StatusCode::kLoop, where.path + ": too many symbolic links");
}

Status Touch(ClusterPath where, bool no_create) {
  auto entry = client::ResolvePath(*where.client, where.caller, where.path, true);
  if (entry.code() == StatusCode::kNotFound) {
    if (no_create) return Status::Ok();
    CAIRN_ASSIGN_OR_RETURN(const auto parent, PlaceOfNewFile(where));
    where.caller.umask = ProcessUmask();
    auto created =
        where.client->Create(where.caller, parent.parent, parent.name, {.mode = 0666}, {.write = true});
    if (!created.ok()) return created.status().WithContext(where.path);
    return where.client->Close(created->handle).WithContext(where.path);
  }
  if (!entry.ok()) return entry.status().WithContext(where.path);
  SetAttributes now;
  now.atime_now = now.mtime_now = true;
  return where.client->SetAttr(where.caller, entry->attr.inode, now).status().WithContext(where.path);
}

struct XattrOptions {
  std::string action, path, name, value;
  bool with_values = false;
};

Status ListXattrValues(Context& context, const ClusterPath& where, InodeId inode, const std::vector<std::string>& names) {
  nlohmann::json rows = nlohmann::json::array();
  for (const std::string& name : names) {
    const auto value = where.client->GetXattr(where.caller, inode, name);
    if (value.code() == StatusCode::kNoAttribute) continue;  // removed meanwhile
    if (!value.ok()) return value.status().WithContext(name);
    if (context.json) {
      rows.push_back({{"name", name}, {"value", *value}});
    } else {
      *context.out << Printable(name) << "=" << Printable(*value) << "\n";
    }
  }
  if (context.json) *context.out << JsonText(rows) << "\n";
  return Status::Ok();
}

void RunXattr(Context& context, const XattrOptions& options) {
  Sessions sessions(context);
  auto work = [&]() -> Status {
    const auto opened = OpenOperands(context, "xattr", sessions, {.arguments = {options.path}, .literal = true});
    if (opened.empty()) return Status::Ok();  // reported
    const ClusterPath& where = opened.front();
    CAIRN_ASSIGN_OR_RETURN(const Entry entry, where.Resolve(true));
    const InodeId inode = entry.attr.inode;
    if (options.action == "list") {
      CAIRN_ASSIGN_OR_RETURN(const auto names, where.client->ListXattr(where.caller, inode));
      if (options.with_values) return ListXattrValues(context, where, inode, names);
      if (context.json) {
        *context.out << JsonText(nlohmann::json(names))
                     << "\n";
      } else {
        for (const std::string& name : names) *context.out << Printable(name) << "\n";
      }
      return Status::Ok();
    }
    if (options.action == "get") {
      CAIRN_ASSIGN_OR_RETURN(const std::string value,
                             where.client->GetXattr(where.caller, inode, options.name));
      *context.out << (context.out_is_terminal ? Printable(value) : value) << "\n";
      return Status::Ok();
    }
    if (options.action == "set")
      return where.client->SetXattr(where.caller, inode, options.name, options.value, 0);
    return where.client->RemoveXattr(where.caller, inode, options.name);
  };
  const Status status = work();
  if (!status.ok()) context.Fail(status.WithContext("xattr " + options.action + " " + options.path));
}

}  // namespace

void RegisterAttributeCommands(CLI::App& app, Context& context) {
  auto touch_paths = std::make_shared<Operands>(Operands{.literal = true});
  auto no_create = std::make_shared<bool>(false);
  CLI::App* touch = app.add_subcommand("touch", "Set times to now; make missing files");
  touch->add_option("paths", touch_paths->arguments, "Paths of the cluster")->required();
  touch->add_flag("-c,--no-create", *no_create, "Do not create missing files");
  touch->callback([&context, touch_paths, no_create] {
    ForEachPath(context, "touch", *touch_paths, [&](const ClusterPath& where) { return Touch(where, *no_create); });
  });

  auto chmod_mode = std::make_shared<std::string>();
  auto chmod_paths = std::make_shared<Operands>();
  auto chmod_recursive = std::make_shared<bool>(false);
  CLI::App* chmod = app.add_subcommand("chmod", "Change permissions");
  chmod->add_option("mode", *chmod_mode, "Octal, or like u+rw,go-w")->required();
  AddPathsToChange(*chmod, *chmod_paths)->required();
  chmod->add_flag("-R,--recursive", *chmod_recursive, "Recurse into directories");
  chmod->callback([&context, chmod_mode, chmod_paths, chmod_recursive] {
    const uint32_t mask = ProcessUmask();
    if (auto valid = ParseMode(*chmod_mode, 0, false, mask); !valid.ok()) {
      return context.FailWith(kExitUsage, "chmod: " + valid.status().message());
    }
    ApplyToTree(context, "chmod", *chmod_paths, *chmod_recursive,
                [&](const Attributes& attr) -> Result<SetAttributes> {
                  CAIRN_ASSIGN_OR_RETURN(
                      const uint32_t mode,
                      ParseMode(*chmod_mode, attr.mode, attr.type == FileType::kDirectory, mask));
                  SetAttributes set;
                  set.mode = mode;
                  return set;
                });
  });

  auto owner = std::make_shared<std::string>();
  auto chown_paths = std::make_shared<Operands>();
  auto chown_recursive = std::make_shared<bool>(false);
  CLI::App* chown = app.add_subcommand("chown", "Change owner and group");
  chown->add_option("owner", *owner, "USER, USER:GROUP or :GROUP; names or numbers")->required();
  AddPathsToChange(*chown, *chown_paths)->required();
  chown->add_flag("-R,--recursive", *chown_recursive, "Recurse into directories");
  chown->callback([&context, owner, chown_paths, chown_recursive] {
    const auto ownership = ParseOwnership(*owner);
    if (!ownership.ok()) return context.FailWith(kExitUsage, "chown: " + ownership.status().message());
    ApplyToTree(context, "chown", *chown_paths, *chown_recursive,
                [&](const Attributes&) -> Result<SetAttributes> {
                  SetAttributes set;
                  if (ownership->has_uid) set.uid = ownership->uid;
                  if (ownership->has_gid) set.gid = ownership->gid;
                  return set;
                });
  });

  CLI::App* xattr = app.add_subcommand("xattr", "Extended attributes");
  xattr->require_subcommand(1);
  for (const char* action : {"list", "get", "set", "remove"}) {
    auto options = std::make_shared<XattrOptions>();
    options->action = action;
    CLI::App* command = xattr->add_subcommand(action);
    command->add_option("path", options->path, "Path of the cluster")->required();
    if (options->action != "list")
      command->add_option("name", options->name, "For example user.comment")->required();
    if (options->action == "set") command->add_option("value", options->value, "Its value")->required();
    if (options->action == "list") command->add_flag("--json", context.json, "Print JSON");
    if (options->action == "list") command->add_flag("-l,--long", options->with_values, "Values too");
    command->callback([&context, options] { RunXattr(context, *options); });
  }
}

}  // namespace cairn::cli
