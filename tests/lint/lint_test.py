#!/usr/bin/env python3
"""Runs scripts/lint, with the project's configuration, on a small project that has no git repository."""

import re
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
COPIED = ["scripts/lint", ".clang-format", ".clang-tidy", ".flake8", "CMakePresets.json",
          "cmake/CairnBuild.cmake", "cmake/CairnCodeKinds.cmake", "common/mutex.h",
          "scripts/jobs", "scripts/eslint/config.cjs"]
PROJECT = """cmake_minimum_required(VERSION 4.4)
project(sample LANGUAGES CXX)
set(CMAKE_CXX_STANDARD 23)
set(CMAKE_EXPORT_COMPILE_COMMANDS ON)
include(cmake/CairnBuild.cmake)
include(cmake/CairnCodeKinds.cmake)
file(GLOB sources src/*.cc tests/*.cc)
cairn_library(sample SOURCES ${sources})
"""
COUNTER = """#include "common/mutex.h"

struct Counter {
  void Add() {
    %s
    ++count;
  }
  cairn::Mutex mu;
  int count CAIRN_GUARDED_BY(mu) = 0;
};
"""
UNTIDY = "inline int* %s() { return 0; }\n"

# path: (content, what follows the path in the finding)
BAD = {
    "src/format.cc": ("int  Format( );\n", ": not formatted"),
    "src/tidy.cc": (UNTIDY % "Tidy", ":1:.*modernize-use-nullptr"),
    "src/never_included.h": (UNTIDY % "Header", ":1:.*modernize-use-nullptr"),
    "src/warning.cc": ("void Warning() { int unused; }\n", ":1:.*unused-variable"),
    "src/main_file.cc": ("constexpr int kUnused = 1;\n", ":1:.*unused-const-variable"),
    "src/race.cc": (COUNTER % "// no lock", ":6:.*thread-safety-analysis"),
    "src/lock.cc": ("#include <mutex>\nstd::mutex plain;\n", ":2: .*common/mutex.h"),
    "unbuilt/tidy.cc": (UNTIDY % "Unbuilt", ":1:.*modernize-use-nullptr"),
    "unbuilt/error.cc": ("int Error() { return missing; }\n", ":1:.*undeclared"),
    "scripts/quote": ("#!/bin/sh\nls $1\n", ":2:.*SC2086"),
    "scripts/types": ("#!/usr/bin/env python3\nnumber: int = ''\n", ":2: .*Incompatible types"),
    "tests/tidy_test.cc": (UNTIDY % "Test", ":1:.*modernize-use-nullptr"),
    "src/page.js": ("export const title = missing?.title;\n", ":1:.*no-undef"),
    "tests/imports.py": ("import os\n", ":1:.*F401"),
    "tests/negation.cc": ('auto negation = "ls; ! touch f; ls";\n', ":1: set -e ignores"),
    "tests/empty.cc": ('auto empty = R"sh(test -z "$(git status)")sh";\n', ":1: .*the command fails"),
    "tests/both.cc": ('auto both = "diff <(ls a) <(ls b)";\n', ":1: .*both commands fail"),
}


def lint(files: dict[str, str], exempt: list[str], *arguments: str) -> subprocess.CompletedProcess[str]:
    with tempfile.TemporaryDirectory() as folder:
        root = Path(folder)
        files = {**files, **{name: (ROOT / name).read_text() for name in COPIED}, "CMakeLists.txt": PROJECT,
                 "scripts/lint-exempt.txt": "\n".join(exempt + ["scripts/lint", "scripts/jobs",
                                                                "common/mutex.h"])}
        for name, text in files.items():
            (root / name).parent.mkdir(parents=True, exist_ok=True)
            (root / name).write_text(text)
        (root / "build").mkdir()
        (root / "build/eslint").symlink_to(ROOT / "build/eslint")
        shutil.copymode(ROOT / "scripts/lint", root / "scripts/lint")
        return subprocess.run(["scripts/lint", *arguments], cwd=root, text=True,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT)


class LintTest(unittest.TestCase):
    def expect(self, result: subprocess.CompletedProcess[str], exit_code: int, text: str) -> None:
        self.assertEqual(result.returncode, exit_code, result.stdout)
        self.assertRegex(result.stdout, text)

    def test_each_guard_rejects_its_sample(self) -> None:
        result = lint({path: text for path, (text, _) in BAD.items()}, [])
        for path, (_, finding) in BAD.items():
            with self.subTest(path):
                self.expect(result, 1, re.escape(path) + finding)

    def test_clean_files_pass_beside_old_ones_moved_or_not(self) -> None:
        files = {"src/counter.cc": COUNTER % "cairn::MutexLock lock(mu);",
                 "src/user.cc": '#include "src/old.h"\n',
                 "tests/sound.cc": 'auto sound = "! touch f || exit 1; if ! ls; then exit 1; fi";\n',
                 "src/old.h": UNTIDY % " Old",
                 "src/moved.cc": UNTIDY % " Moved"}
        self.expect(lint(files, ["src/old.h", "before/moved.cc"]), 0, "3 files checked")

    def test_a_clash_between_units_is_no_finding_and_hides_none(self) -> None:
        files = {"src/built.cc": "", "src/also_built.cc": "", "unbuilt/a.cc": "enum { kSame };\n",
                 "unbuilt/b.cc": "enum { kSame };\n", "unbuilt/c.cc": "constexpr int kUnused = 1;\n"}
        self.expect(lint(files, []), 1, r"(?s)units alone.*unbuilt/c.cc:1:.*unused-const.* 1 findings")

    def test_a_new_file_with_the_name_of_an_old_one_is_checked(self) -> None:
        self.expect(lint({"old/a.sh": "ls $1\n", "new/a.sh": "ls $1\n"}, ["old/a.sh"]), 1, "new/a.sh:1")

    def test_an_exemption_ends_with_its_file(self) -> None:
        self.expect(lint({}, ["src/gone.cc"]), 1, "src/gone.cc does not exist")

    def test_old_tests_may_not_have_assertions_that_cannot_fail(self) -> None:
        self.expect(lint({"tests/old.cc": "  ! touch f\n"}, ["tests/old.cc"]), 1, "set -e ignores")

    def test_arguments_choose_files(self) -> None:
        files = {"good.sh": "#!/bin/sh\nls\n", "bad.sh": "#!/bin/sh\nls $1\n"}
        self.expect(lint(files, [], "good.sh"), 0, "1 files checked")
        self.expect(lint(files, [], "bad.sh"), 1, "SC2086")
        self.expect(lint(files, [], "typo.sh"), 2, "typo.sh is not a file")


if __name__ == "__main__":
    unittest.main()
