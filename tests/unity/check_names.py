#!/usr/bin/env python3
"""check_names.py SOURCE_DIR BUILD_DIR: fails if compiling a target in batches could change what a name means.

In a batch a file sees the unnamed namespaces of the files before it. Two equal definitions are an error of the compiler, but a helper that
hides or overloads a function of a header, or of another file, is called in its place without a word (docs/development/building.md).
Whole targets are looked at, since a new source shifts the batches. Declarations of a namespace begin in the first column here.
"""

import functools
import pathlib
import re
import sys

DECLARES = re.compile(r"(?:class|struct|enum(?: class)?|using|#define) (\w+)\b(?!::)|(?:[\w\[].*?[ *&])??(\w+)(?:\(| =|\{|\[|;)")
NO_DECLARATION = re.compile(r"TEST|TYPED_|INSTANTIATE|BENCHMARK|template|namespace|static_assert|using (namespace|\w*::)|[^(]*::~?\w+\(")


@functools.cache
def code(path):
    return re.sub(r'"(?:[^"\\\n]|\\.)*"|//.*', "", path.read_text().replace("}  // namespace\n", "}unnamed\n"))


@functools.cache
def declared(path):
    """(names of this file alone, all names that it declares in a namespace)"""
    own, every, unnamed = set(), set(), False
    for line in code(path).splitlines():
        unnamed = line.startswith("namespace {") or (unnamed and line != "}unnamed")
        match = not NO_DECLARATION.match(line) and DECLARES.match(line)
        if match:
            every.add(match[1] or match[2])
            if unnamed or line.startswith(("static ", "constexpr ", "#define ")):
                own.add(match[1] or match[2])
    return own, every


@functools.cache
def visible(root, path):
    """What the file and the project's headers that it includes declare."""
    headers = [root / name for name in re.findall(r'#include "(.*)"', path.read_text())]
    return declared(path)[1].union(*(visible(root, header) for header in headers if header.exists()))


def captures(root, sources):
    for user in sources:
        used = set(re.findall(r"(?<![\w.])(?<!->)(?<!::)\w+", code(user))) & visible(root, user)
        used -= set(re.findall(r"^using (\w+) =", code(user), re.M))  # the same alias again, or an error of the compiler
        for owner in sources:
            for name in sorted(declared(owner)[0] & used) if owner != user else ():
                yield f"{owner.relative_to(root)}: rename {name}; {user.relative_to(root)} means something else by it"


def main(root, build):
    found = []
    for target in sorted(build.glob("**/Unity")):
        names = {name for batch in target.glob("*.cxx") for name in re.findall(r'#include "(.*)"', batch.read_text())}
        found += captures(root, [path for path in map(pathlib.Path, sorted(names)) if path.exists() and build not in path.parents])
    print("\n".join(found) or "no name changes its meaning")
    return 1 if found else 0


if __name__ == "__main__":
    sys.exit(main(*map(pathlib.Path, sys.argv[1:3])))
