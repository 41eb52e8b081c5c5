"""Compares Cairn with MooseFS at `stat` of random files in a large namespace, from a new mount.

The files lie in directories of 1,000. The client is behind a link, as in `bench/compare --link`, without
delay and with a round trip of 1 ms. The systems take turns in each round. Needs root and MooseFS's packages.
"""
# mypy: allow-untyped-calls

import argparse
import multiprocessing
import os
import pathlib
import random
import shutil
import statistics
import time

import link
import remote_cairn
import systems
from harness import bench, scratch_directory

PER_DIRECTORY = 1000
FILL_JOBS = 16


def fill_directory(directory: pathlib.Path, size: int) -> None:
    """The directory gets its name last, so that an interrupted fill can be resumed."""
    partial = directory.with_suffix(".partial")
    shutil.rmtree(partial, ignore_errors=True)
    partial.mkdir()
    for n in range(PER_DIRECTORY):
        if size:
            (partial / f"f{n}").write_bytes(b"s" * size)
        else:
            os.mknod(f"{partial}/f{n}")
    partial.rename(directory)


def fill(system: systems.System, directories: int, size: int) -> None:
    root = system.mount_point / f"files-of-{size}"
    root.mkdir(exist_ok=True)
    missing = [root / f"d{n}" for n in range(directories) if not (root / f"d{n}").exists()]
    if system.name == "moosefs":  # its master copies a directory in milliseconds, with new inodes
        fill_directory(missing[0], size)
        for directory in missing[1:]:
            systems.run(*system.on_client, "mfsmakesnapshot", missing[0], directory)
    else:
        with multiprocessing.Pool(FILL_JOBS) as pool:
            pool.starmap(fill_directory, [(directory, size) for directory in missing], chunksize=1)


def stat_rate(system: systems.System, names: list[str]) -> float:
    system.remount()
    paths = [f"{system.mount_point}/{name}" for name in names]
    start = time.monotonic()
    for path in paths:
        os.stat(path)
    return len(paths) / (time.monotonic() - start)


def compare(label: str, contenders: list[systems.System], arguments: argparse.Namespace) -> None:
    rates: dict[str, list[float]] = {system.name: [] for system in contenders}
    choice = random.Random(label)
    for turn in range(arguments.rounds):
        numbers = (divmod(choice.randrange(arguments.files), PER_DIRECTORY) for _ in range(arguments.sample))
        names = [f"files-of-{arguments.bytes}/d{directory}/f{file}" for directory, file in numbers]
        for system in contenders[::-1] if turn % 2 else contenders:
            rates[system.name].append(stat_rate(system, names))
    cells = [f"{statistics.median(each):,.0f} ({min(each):,.0f}–{max(each):,.0f})" for each in rates.values()]
    ratio = statistics.median(rates["cairn"]) / statistics.median(rates["moosefs"])
    print(f"| {label} | {' | '.join(cells)} | {ratio:.2f}× |", flush=True)


def measure(work: pathlib.Path, arguments: argparse.Namespace) -> None:
    systems.set_up_network()
    wire = link.Link()
    systems.System.on_client = wire.enter  # type: ignore[assignment]
    cairn = remote_cairn.RemoteCairn(work, programs=arguments.bin)
    if arguments.keep:
        cairn.work = arguments.keep
        cairn.work.mkdir(parents=True, exist_ok=True)
        (cairn.work / "master.address").unlink(missing_ok=True)
    contenders = [systems.MooseFs(work), cairn]
    try:
        for system in contenders:
            system.start()
            fill(system, arguments.files // PER_DIRECTORY, arguments.bytes)
        print(f"| stat/s among {arguments.files:,} files | MooseFS | Cairn | ratio |\n|" + " --- |" * 4)
        compare("no delay", contenders, arguments)
        with wire.delayed(0.001):
            compare("1 ms", contenders, arguments)
    finally:
        for system in contenders:
            if os.path.ismount(system.mount_point):
                system.unmount()
            system.stop()


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="bench/random-stat", description=__doc__)
    add = parser.add_argument
    add("--rounds", type=int, default=3, help="default: 3")
    add("--files", type=int, default=1_000_000, help="default: a million")
    add("--bytes", type=int, default=0, help="in each file (default: 0); data makes the fill much slower")
    add("--sample", type=int, default=20_000, help="calls per round (default: 20000)")
    add("--keep", type=pathlib.Path, metavar="DIR", help="keep Cairn's files there for the next run")
    add("--bin", type=pathlib.Path, help="directory with Cairn's programs (default: this version is built)")
    arguments = parser.parse_args()
    if min(arguments.rounds, arguments.sample, arguments.files) < 1 or arguments.bytes < 0:
        parser.error("--rounds, --sample and --files must be positive, and --bytes not negative")
    if arguments.files % PER_DIRECTORY:
        parser.error(f"--files must be a multiple of {PER_DIRECTORY}")
    if arguments.bin and not (arguments.bin / "cairn").is_file():
        parser.error(f"{arguments.bin} has no program `cairn`; give the bin directory of a build")
    if os.geteuid() != 0 or not shutil.which("mfsmaster"):
        parser.error("run it as root, after `scripts/install-packages peers`")
    return arguments


def main() -> None:
    arguments = parse_arguments()
    arguments.bin = bench.begin(arguments.bin)
    with scratch_directory("/var/tmp") as work:
        measure(work, arguments)


if __name__ == "__main__":
    main()
