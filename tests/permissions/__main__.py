#!/usr/bin/env python3
"""Compares a mount with a local directory, for callers with capabilities and in user namespaces.

Each caller makes each call on files with random owners, modes and ACLs. The result or error must be the same
on both sides, and so must the files afterwards.
"""

import argparse
import os
import random
import stat
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import calls
import guards
from harness import (Cluster, attempt, enter_namespaces, find_binaries, require, run, scratch_directory, skip,
                     wait_until)
from identities import ALICE, ALL, BOB, Identity

CONTAINER_ROOT = Identity(0, ALL, container=True)
MEMBER = Identity(ALICE, groups=(BOB,))


@dataclass(frozen=True)
class Trial:
    """`setting` is one of:

    plain    the caller and the files' creator share a mount
    changed  another mount has set the owners and modes after the caller's kernel saw the files
    hidden   the caller is outside the mount's PID namespace
    overlay  the files are the lower layer of an overlayfs, whose upper layer is beside them
    """

    setting: str
    who: Identity

    def limited_bits(self, call: str) -> int:
        """The mode bits for which docs/reference/permissions.md states a difference. guards.py tests them."""
        if self.setting == "overlay" or (call in ("chown", "chgrp") and self.who.capabilities == ("chown",)):
            return stat.S_ISUID | stat.S_ISGID
        if self.setting == "hidden":
            return stat.S_ISGID if call in ("set-acl", "create-setgid") else stat.S_ISVTX
        return 0

    def results(self, root: Path, other_view: Path, seed: int) -> dict[str, Any]:
        """Maps each call to the files before it, its outcome and the files after it."""
        overlay = self.setting == "overlay"
        for name in ("files", "upper", "work", "merged"):
            (root / name).mkdir(parents=True)
            os.chown(root / name, ALICE, ALICE)
        before = {}
        for name in calls.CALLS:
            calls.create(root / "files" / name, name)
            view = other_view if self.setting == "changed" else root
            rng = random.Random(f"{self} {name} {seed}")
            calls.randomize(view / "files" / name, name, rng, without=self.limited_bits(name))
            before[name] = calls.snapshot(root / "files" / name)

        def mount_overlay() -> None:
            calls.mount_overlay(root, rootless=self.who.container)

        def make_calls() -> dict[str, Any]:
            at = root / ("merged" if overlay else "files")
            return {name: calls.outcome(call, at / name) for name, call in calls.CALLS.items()}

        outcomes = self.who.run(make_calls, mount_overlay) if overlay else self.who.run(make_calls)
        after = root / ("upper" if overlay else "files")
        return {name: (before[name], outcomes[name], calls.snapshot(after / name)) for name in calls.CALLS}


TRIALS = [
    *(Trial("plain", Identity(ALICE, (capability,))) for capability in ALL),
    *(Trial("plain", who) for who in (
        MEMBER, Identity(ALICE, ALL), Identity(0), Identity(0, ALL), Identity(BOB, fsuid_only=True),
        CONTAINER_ROOT, Identity(BOB, container=True))),
    *(Trial("changed", who) for who in (Identity(ALICE, ALL), CONTAINER_ROOT)),
    *(Trial("hidden", who) for who in (MEMBER, CONTAINER_ROOT)),
    *(Trial("overlay", who) for who in (Identity(BOB), CONTAINER_ROOT, Identity(BOB, container=True))),
]


def add_mount(cluster: Cluster, name: str, *options: str, hidden: bool = False) -> Path:
    mountpoint = cluster.directory / name
    mountpoint.mkdir()
    command = [cluster.binaries / "cairn-mount", cluster.masters(), mountpoint, "--log-file",
               cluster.directory / "log" / name, "-o", ",".join(["allow_other", *options])]
    if hidden:
        subprocess.Popen(["unshare", "--pid", "--fork", *command, "-f"])
        require(wait_until(mountpoint.is_mount), f"{mountpoint} was not mounted")
    else:
        run(*command)
    return mountpoint


def compare(cluster: Cluster, here: Path, there: Path, seeds: range, only: str | None) -> int:
    hidden = add_mount(cluster, "hidden", hidden=True)
    total = refused = different = 0
    for seed in seeds:
        for number, trial in enumerate(TRIALS):
            if only not in (None, trial.setting):
                continue
            name = f"{seed}-{number}"
            local = cluster.directory / "local" / name
            wanted = trial.results(local, local, seed)
            got = trial.results((hidden if trial.setting == "hidden" else here) / name, there / name, seed)
            for call, result in wanted.items():
                total += 1
                refused += result[1] in ("EACCES", "EPERM")
                if got[call] != result:
                    different += 1
                    print(f"--seed {seed}: {call}, {trial}\n  before {result[0]}\n"
                          f"  local  {result[1:]}\n  Cairn  {got[call][1:]}", flush=True)
    print(f"{total} calls, of which the local file system refused {refused}; {different} differ", flush=True)
    return different


def check_guards(cluster: Cluster, here: Path, there: Path) -> None:
    here.chmod(0o777)
    guards.execute_only_programs_stay_unreadable(here)
    guards.every_chown_clears_privileges(here / "chown")
    guards.hidden_callers_get_the_safe_result(here, cluster.directory / "hidden")
    guards.another_users_file_is_no_copy_up(here / "look-alike")
    guards.former_owner_has_no_rights(here, there)
    guards.displayed_owner_has_no_rights(here, add_mount(cluster, "shown", f"uid={ALICE}"))
    maps = [f"uidmap={ALICE}:5000:2", f"gidmap={ALICE}:5000:2"]
    guards.capabilities_end_at_the_id_map(here, add_mount(cluster, "with-root", *maps, "uidmap=0:0"),
                                          add_mount(cluster, "without-root", *maps))
    guards.command_uses_its_capabilities(cluster, here)
    cluster.kill("master")
    cluster.cairn("up", "--master-flag=--root-squash")
    squashed = add_mount(cluster, "squashed") / "squashed"
    Identity(BOB).run(squashed.mkdir)
    guards.root_squash_removes_capabilities(squashed)
    guards.execute_only_programs_stay_unreadable(squashed)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("cairn", nargs="?", type=Path, default=Path("build/release/bin/cairn"))
    parser.add_argument("--seed", type=int, default=1, help="of the first round")
    parser.add_argument("--rounds", type=int, default=1)
    parser.add_argument("--only", choices=sorted({trial.setting for trial in TRIALS}))
    arguments = parser.parse_args()
    enter_namespaces()
    if attempt("unshare", "--user", "true").returncode != 0:
        skip("this needs user namespaces")
    os.umask(0o022)
    with scratch_directory() as directory:
        cluster = Cluster(directory, find_binaries(arguments.cairn))
        with cluster.running("--chunkservers", "1", "--policy", "replicas=1,write_quorum=1"):
            os.chmod(directory, 0o755)
            here, there = add_mount(cluster, "here"), add_mount(cluster, "there")
            seeds = range(arguments.seed, arguments.seed + arguments.rounds)
            different = compare(cluster, here, there, seeds, arguments.only)
            check_guards(cluster, here, there)
    return 1 if different else 0


if __name__ == "__main__":
    sys.exit(main())
