"""Compares Cairn's rebalancing of small files with its drain, and with MooseFS's rebalancing.

Three servers hold files of 4 KiB, and three empty ones join. Both systems keep their default speeds.
MooseFS is watched for a limited time from its first move. Needs root, loop devices and MooseFS's packages.
"""
# mypy: allow-untyped-calls

import argparse
import os
import pathlib
import shutil
import sys
import time
from collections.abc import Callable

import systems
from harness import bench, scratch_directory

FILE_BYTES = 4096


def fill(system: systems.System, files: int) -> None:
    for n in range(files):
        directory = system.mount_point / f"d{n // 1000}"
        if n % 1000 == 0:
            directory.mkdir()
        (directory / f"f{n}").write_bytes(os.urandom(FILE_BYTES))
    system.unmount()


def watch(label: str, moved: Callable[[], int], first: int, goal: int, seconds: float) -> float:
    """Moves per second, until all but a hundredth of `goal` are made or the time is over."""
    began = time.monotonic()
    while (count := moved() - first) < goal * 0.99 and time.monotonic() - began < seconds:
        time.sleep(0.5)
    took = time.monotonic() - began
    print(f"{label}: {count:,} of {goal:,} moves in {took:.1f} s, {count / took:,.0f} a second", flush=True)
    return count / took


def measure_cairn(work: pathlib.Path, arguments: argparse.Namespace) -> tuple[float, float]:
    cairn = systems.Cairn(work, programs=arguments.bin)
    patience = 60 + arguments.files / 50

    def moved() -> int:
        return int(cairn.ask("status")["moved_chunks"])

    def settled() -> bool:
        status = cairn.ask("status")
        replicas = sum(int(server["chunks"]) for server in status["servers"])
        return bool(status["health"] == "healthy" and replicas == 3 * arguments.files)

    cairn.start()
    try:
        cairn.ask("rebalance", "auto", "off")
        fill(cairn, arguments.files)
        systems.run(cairn.binary, "up", "--dir", cairn.directory, "--chunkservers", 6)
        systems.wait_for("the new servers are up", settled, patience)
        plan = cairn.ask("rebalance", "apply", "--threshold", 0)["plan"]
        label = f"Cairn, rebalancing (planned: {plan['eta_seconds']} s)"
        rebalancing = watch(label, moved, 0, int(plan["moves"]), patience)
        cairn.ask("rebalance", "pause")
        systems.wait_for("the moved replicas are erased", settled, patience)
        first, chunks = moved(), int(cairn.ask("status")["servers"][0]["chunks"])
        cairn.ask("server", "drain", "cs1")
        return rebalancing, watch("Cairn, drain", moved, first, chunks, patience)
    finally:
        cairn.stop()


def mount_image(directory: pathlib.Path, files: int) -> None:
    """MooseFS compares how full file systems are, so each of its servers needs its own."""
    directory.mkdir()
    image = directory.with_suffix(".img")
    systems.run("truncate", "-s", (1 << 30) + files * (100 << 10), image)
    systems.run("mkfs.ext4", "-q", image)
    systems.run("mount", "-o", "loop", image, directory)


def measure_moosefs(work: pathlib.Path, arguments: argparse.Namespace) -> float:
    moosefs = systems.MooseFs(work)
    servers = [moosefs.work / f"cs{n}" for n in range(1, 7)]

    def moved() -> int:
        return sum(1 for server in servers[3:] for _ in server.glob("disk/*/chunk_*"))

    try:
        for server in servers:
            mount_image(server, arguments.files)
        moosefs.start()
        fill(moosefs, arguments.files)
        for n in (4, 5, 6):
            moosefs.start_chunkserver(n)
        systems.wait_for("MooseFS begins to rebalance", moved, 900)
        return watch("MooseFS, rebalancing", moved, moved(), arguments.files * 3 // 2, arguments.seconds)
    finally:
        for path in filter(os.path.ismount, [moosefs.mount_point, *servers]):
            systems.run("umount", "-l", path)
        moosefs.stop()


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="bench/rebalance", description=__doc__)
    add = parser.add_argument
    add("--files", type=int, default=100_000, help="default: 100000")
    add("--seconds", type=int, default=120, help="for which MooseFS is watched (default: 120)")
    add("--bin", type=pathlib.Path, default=systems.REPOSITORY / "build/release/bin", help="Cairn's programs")
    arguments = parser.parse_args()
    if arguments.files < 5000 or arguments.seconds < 1:
        parser.error("--files must be at least 5000, and --seconds positive")
    if not (arguments.bin / "cairn").is_file():
        parser.error(f"{arguments.bin} has no program `cairn`; run `scripts/build release`")
    if os.geteuid() != 0 or not shutil.which("mfsmaster"):
        parser.error("run it as root, after `scripts/install-packages peers`")
    return arguments


def main() -> None:
    arguments = parse_arguments()
    bench.begin()
    systems.set_up_network()
    with scratch_directory("/var/tmp") as work:
        rebalancing, drain = measure_cairn(work, arguments)
        moosefs = measure_moosefs(work, arguments)
    if not drain or not moosefs:
        sys.exit("the drain or MooseFS moved nothing, so there is no ratio")
    print(f"Rebalancing is {rebalancing / drain:.2f}× a drain, and {rebalancing / moosefs:.1f}× MooseFS")


if __name__ == "__main__":
    main()
