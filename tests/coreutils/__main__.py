#!/usr/bin/env python3
"""Compares cairn's file commands with GNU's, on random trees, as several users and with several umasks.

Each case creates one tree twice, at the same path of the local file system and of a cluster. It runs the GNU
program on one and cairn on the other. Both must succeed or both fail, and the trees must be equal afterwards.
"""

import argparse
import collections
import difflib
import os
import random
import shutil
import subprocess
import sys
from pathlib import Path

import copy_cases
import list_cases
import name_cases
import trees
from cases import Operand
from harness import Cluster, enter_namespaces, run, scratch_directory, skip

GENERATORS = {
    "cp-in": copy_cases.upload,
    "cp-out": copy_cases.download,
    "cp-within": copy_cases.within,
    "mkdir": name_cases.mkdir,
    "mv": name_cases.mv,
    "rm": name_cases.rm,
    "rmdir": name_cases.rmdir,
    "touch": name_cases.touch,
    "ls": list_cases.ls,
    "du": list_cases.du,
    "find": list_cases.find,
    "glob": list_cases.glob,
}
UMASKS = [0o022, 0o022, 0o002, 0o077, 0o027, 0, 0o277]
# Other versions differ from this one, for example in the exit code of `mv -n`.
REFERENCE = "(GNU coreutils) 9.1\n"


class Trial:
    """One case, derived from the generator's name and a seed."""

    def __init__(self, generator: str, seed: int, directory: Path) -> None:
        rng = random.Random(f"{generator} {seed}")
        self.root = f"{directory}/{generator}{seed}"
        self.local_root = f"{self.root}.local"
        self.tree = trees.random_tree(rng)
        self.case = GENERATORS[generator](rng, self.tree)
        self.user = trees.USERS[0] if self.case.needs_root else rng.choice(trees.USERS)
        self.umask = rng.choice(UMASKS)
        self.transcript = [f"--only {generator} --seed {seed}: uid {self.user[0]}, umask {self.umask:03o}"]

    def argument(self, argument: str | Operand, scheme: str) -> str:
        if isinstance(argument, str):
            return argument
        return f"{self.local_root if argument.local else scheme + self.root}/{argument.path}"

    def outcome(self, program: list[str], mountpoint: str) -> list[str]:
        trees.create(self.tree, self.root, mountpoint)
        if self.case.local_tree:
            trees.create(self.case.local_tree, self.local_root)
        if not mountpoint:
            self.before = self.snapshot("")
        arguments = [self.argument(a, "cairn:" if mountpoint else "") for a in self.case.arguments]
        uid, gid, groups = self.user
        result = subprocess.run([*program, *arguments], input=self.case.stdin, capture_output=True,
                                cwd=os.path.dirname(self.root),
                                user=uid, group=gid, extra_groups=groups, umask=self.umask, timeout=120,
                                env={**os.environ, "PATH": "/usr/bin:/bin", "LC_ALL": "C"})
        self.transcript.append(f"{arguments!a}: exit code {result.returncode}, {result.stderr!a}")
        verdict = {0: "succeeded", 1: "failed", 2: "failed"}.get(result.returncode, "ended abnormally")
        output = self.case.output(result.stdout) if self.case.output else []
        lines = [verdict, *self.snapshot(mountpoint), *map(ascii, output)]
        for root in (self.root, self.local_root):
            if os.path.exists(root):
                shutil.rmtree(root)
        return lines

    def snapshot(self, mountpoint: str) -> list[str]:
        local = [f"local {line}" for line in trees.snapshot(self.local_root, self.case.directory_times)]
        return trees.snapshot(mountpoint + self.root, self.case.directory_times) + local


def compare(generator: str, options: argparse.Namespace, directory: Path, cairn: list[str],
            mount: str) -> int:
    counts: collections.Counter[str] = collections.Counter()
    for seed in range(options.seed, options.seed + options.cases):
        trial = Trial(generator, seed, directory)
        shell = ["bash", "-c", "IFS=; exec $@", "bash"] if trial.case.shell_expands else []
        expected, actual = trial.outcome(shell, ""), trial.outcome(cairn, mount)
        counts[expected[0]] += 1
        counts["effective"] += expected[1:] != trial.before
        if expected == actual:
            continue
        counts["different"] += 1
        if counts["different"] <= options.show:
            report = [*trial.transcript, *(trial.before if options.trees else []),
                      *difflib.unified_diff(expected, actual, "GNU", "cairn", n=0, lineterm="")]
            print("\n  ".join(report).replace(trial.root, ""))
    print(f"{generator}: {options.cases} cases ({counts['succeeded']} succeed, {counts['failed']} fail, "
          f"{counts['effective']} change or list something), {counts['different']} differ", flush=True)
    return counts["different"]


def main() -> int:
    parser = argparse.ArgumentParser(prog="tests/with-harness python3 tests/coreutils", description=__doc__)
    parser.add_argument("cairn", type=Path, nargs="?", help="the program, with the daemons beside it",
                        default=os.environ.get("CAIRN_BIN_DIR", "build/release/bin") + "/cairn")
    parser.add_argument("--cases", type=int, default=os.environ.get("CAIRN_COREUTILS_CASES", 25),
                        help="per command (default: %(default)s)")
    parser.add_argument("--seed", type=int, default=1, help="of the first case")
    parser.add_argument("--only", action="append", choices=GENERATORS, help="repeatable")
    parser.add_argument("--show", type=int, default=5, help="differences to print per command")
    parser.add_argument("--trees", action="store_true", help="print the initial tree with each difference")
    options = parser.parse_args()
    if REFERENCE not in run("mv", "--version"):
        skip(f"the reference is {REFERENCE}")
    enter_namespaces()
    os.umask(0o022)
    with scratch_directory("/tmp") as top:
        cluster = Cluster(top / "cluster", options.cairn.parent.resolve())
        mount = str(top / "mount")
        os.mkdir(mount)
        with cluster.running("--chunkservers=1", "--policy=replicas=1,write_quorum=1", "--mount", mount):
            # A copy, because the other users may have no access to the build directory.
            cairn = [shutil.copy(cluster.binaries / "cairn", top), "--master", cluster.masters()]
            for mountpoint in ("", mount):
                os.makedirs(f"{mountpoint}{top}/trees")
            different = sum(compare(generator, options, top / "trees", cairn, mount)
                            for generator in options.only or GENERATORS)
    return 1 if different else 0


if __name__ == "__main__":
    sys.exit(main())
