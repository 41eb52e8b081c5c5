"""Compares libcairn with Cairn's mount at 4 KiB files, and 100-byte records from four processes with locked
appends from four MooseFS mounts. The two sides alternate; the table has medians. Takes about two minutes."""

import argparse
import os
import pathlib
import shutil
import statistics
import time
from typing import Any

import systems as untyped_systems
from harness import bench, scratch_directory

systems: Any = untyped_systems
TARGETS = ("cairn", "cairn-master", "cairn-chunkserver", "cairn-mount", "library_bench")


def rate(arguments: argparse.Namespace, *words: object) -> float:
    return float(systems.run(arguments.bin / "library_bench", *words))


def print_row(name: str, ours: list[float], theirs: list[float]) -> None:
    ratios = [a / b for a, b in zip(ours, theirs)]
    print(f"| {name} | {statistics.median(ours):,.0f} | {statistics.median(theirs):,.0f} | "
          f"{statistics.median(ratios):.2f} ({min(ratios):.2f} to {max(ratios):.2f}) |", flush=True)


def small_files(cairn: Any, arguments: argparse.Namespace) -> None:
    rates: dict[tuple[str, str], list[float]] = {}
    for turn in range(arguments.rounds):
        for way in ("library", "posix")[::1 if turn % 2 else -1]:
            name = f"{way}{turn}"
            systems.run(cairn.binary, "mkdir", f"/{name}")
            directory = f"/{name}" if way == "library" else cairn.mount_point / name
            for action in ("write", "read"):
                measured = rate(arguments, "files", way, directory, arguments.files, action)
                rates.setdefault((way, action), []).append(measured)
                if way == "posix":
                    cairn.remount()  # the library starts with empty caches too
    print_row("create 4 KiB files; the mount", rates["library", "write"], rates["posix", "write"])
    print_row("read them, cold client; the mount", rates["library", "read"], rates["posix", "read"])


def records(moose: Any, arguments: argparse.Namespace) -> None:
    mounts = [moose.mount_point, *(moose.work / f"mnt{n}" for n in (2, 3, 4))]
    try:
        moose.start()
        for mount in mounts[1:]:
            mount.mkdir()
            systems.run("mfsmount", mount, "-H", systems.ADDRESS)
        single, locked, batched = [], [], []
        for turn in range(arguments.rounds):
            single.append(rate(arguments, "records", f"/single{turn}", arguments.seconds, 1))
            locked.append(rate(arguments, "locked", arguments.seconds, *(m / f"log{turn}" for m in mounts)))
            batched.append(rate(arguments, "records", f"/batched{turn}", arguments.seconds, 100))
            systems.run(arguments.bin / "cairn", "rm", f"/batched{turn}")
            time.sleep(2)  # the chunkservers free its space
        print_row("records, one per call; MooseFS", single, locked)
        print_row("records, 100 per call; MooseFS, one per lock", batched, locked)
    finally:
        for mount in filter(os.path.ismount, mounts):
            systems.run("umount", mount)
        moose.stop()


def measure(work: pathlib.Path, arguments: argparse.Namespace) -> None:
    systems.set_up_network()
    cairn = systems.Cairn(work, programs=arguments.bin)
    cairn.up_flags = ("--open",) if arguments.open else ()
    try:
        cairn.start()
        os.environ["CAIRN_MASTER"] = (cairn.directory / "run/master.address").read_text().strip()
        print("| per second; compared with | libcairn | other | ratio (range) |\n|" + " --- |" * 4)
        if arguments.only != "records":
            small_files(cairn, arguments)
        if arguments.only != "files":
            records(systems.MooseFs(work), arguments)
    finally:
        cairn.stop()


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="bench/library", description=__doc__)
    add = parser.add_argument
    add("--rounds", type=int, default=5, help="default: 5")
    add("--files", type=int, default=3000, help="per round (default: 3000)")
    add("--seconds", type=int, default=2, help="of appending, per round (default: 2)")
    add("--only", choices=("files", "records"))
    add("--open", action="store_true", help="without TLS and capabilities, like MooseFS")
    add("--bin", type=pathlib.Path, help="directory with Cairn's programs (default: this version is built)")
    arguments = parser.parse_args()
    if min(arguments.rounds, arguments.files, arguments.seconds) < 1:
        parser.error("--rounds, --files and --seconds must be positive")
    if arguments.bin and not all((arguments.bin / target).is_file() for target in TARGETS):
        parser.error(f"{arguments.bin} must hold {', '.join(TARGETS)}")
    if os.geteuid() != 0 or (arguments.only != "files" and not shutil.which("mfsmaster")):
        parser.error("run it as root, after `scripts/install-packages peers`")
    return arguments


def main() -> None:
    arguments = parse_arguments()
    arguments.bin = bench.begin(arguments.bin, "library_bench")
    with scratch_directory("/var/tmp") as work:
        measure(work, arguments)


if __name__ == "__main__":
    main()
