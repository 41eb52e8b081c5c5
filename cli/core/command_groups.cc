#include "cli/core/command_groups.h"

#include <CLI/CLI.hpp>
#include <algorithm>
#include <memory>
#include <string>
#include <utility>
#include <vector>

namespace cairn::cli {
namespace {

constexpr std::pair<const char*, const char*> kCommandsByTask[] = {
    {"Local cluster and mounts", "up down mount umount"},
    {"Files", "ls stat find du df cat mkdir rmdir rm mv ln touch chmod chown xattr sync"},
    {"Copying", "cp rsync clone"},
    {"Snapshots, mirrors and trash", "snapshot mirror trash undelete"},
    {"Transactions, records and changes", "transaction swap version-of record feed watch"},
    {"Volumes and policies", "volume policy quota"},
    {"Health and load", "status doctor alarm events top bench console"},
    {"Servers and settings", "machine server disk rebalance whatif master config feature-level"},
    {"Access", "join token identity security s3"},
    {"Troubleshooting and recovery",
     "file locate chunk session lock fsck loss quarantine log-level support-bundle"},
};

class TaskFormatter : public CLI::Formatter {
 public:
  std::string make_subcommands(const CLI::App* app, CLI::AppFormatMode /*mode*/) const override {
    std::vector<const CLI::App*> rest = app->get_subcommands({});
    // Scripts read the commands from this heading to the next empty line, so the gaps have a space.
    std::string text = "\nSubcommands:\n";
    for (const auto& [task, names] : kCommandsByTask) {
      text += std::string(" \n") + task + ":\n";
      for (const std::string& name : CLI::detail::split(names, ' ')) {
        const auto command = std::ranges::find(rest, name, &CLI::App::get_name);
        if (command == rest.end()) continue;
        text += make_subcommand(*command);
        rest.erase(command);
      }
    }
    text += " \nOther:\n";
    for (const CLI::App* command : rest) text += make_subcommand(command);
    return text;
  }
};

}  // namespace

void GroupCommandsByTask(CLI::App& app) { app.formatter(std::make_shared<TaskFormatter>()); }

}  // namespace cairn::cli
