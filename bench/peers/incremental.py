"""Times a pass over a tree of which 1 % has changed, from a new mount or session, at a round trip of 1 ms.

The files lie in directories of 100. Changed ones have 4 KiB, and the others, which no pass reads, are empty.
Needs root, rclone, MooseFS's packages and a release build.
"""
# mypy: allow-untyped-calls

import argparse
import os
import pathlib
import time

import link
import remote_cairn
import systems
from harness import bench, scratch_directory

PER_DIRECTORY = 100


def measure(work: pathlib.Path, files: int) -> None:
    systems.set_up_network()
    wire = link.Link()
    systems.System.on_client = wire.enter  # type: ignore[assignment]
    folders = [work / f"source/d{number}" for number in range(files // PER_DIRECTORY)]
    for folder in folders:
        folder.mkdir(parents=True)
        for number in range(PER_DIRECTORY):
            os.mknod(folder / f"f{number}")
    source = f"{work}/source/"
    cairn, moose = remote_cairn.RemoteCairn(work), systems.MooseFs(work)
    try:
        cairn.start()
        moose.start()
        own = *wire.enter, cairn.binary, *cairn.identity, "rsync", "--delete", source, "cairn:/copy"
        rsync = "rsync", "-aHAX", "--delete", source
        systems.run(*own)
        systems.run("cp", "-a", source, moose.mount_point / "copy")
        with wire.delayed(0.001):
            for name, system, command in (
                    ("cairn rsync", cairn, own),
                    ("rsync onto Cairn", cairn, (*rsync, cairn.mount_point / "copy")),
                    ("rclone onto Cairn", cairn, ("rclone", "sync", source, cairn.mount_point / "copy")),
                    ("rsync onto MooseFS", moose, (*rsync, moose.mount_point / "copy"))):
                time.sleep(1)  # rsync compares whole seconds
                for folder in folders:
                    (folder / "f0").write_bytes(os.urandom(4096))
                system.remount()
                start = time.monotonic()
                systems.run(*command)
                print(f"{name:20}{time.monotonic() - start:8.1f} s", flush=True)
    finally:
        for system in (cairn, moose):
            if os.path.ismount(system.mount_point):
                system.unmount()
            system.stop()


def main() -> None:
    parser = argparse.ArgumentParser(prog="bench/incremental", description=__doc__)
    parser.add_argument("--files", type=int, default=100_000, help="default: 100000")
    files = parser.parse_args().files
    bench.begin()
    with scratch_directory("/var/tmp") as work:
        measure(work, files)


if __name__ == "__main__":
    main()
