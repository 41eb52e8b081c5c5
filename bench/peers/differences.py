"""Updates a large file in which 100 blocks of 4 KiB changed, and resumes a copy that lacks its last 32 MiB.

The link has 100 Mbit/s. The peer is rsync with its daemon. Needs root, rsync and a release build.
"""
# mypy: allow-untyped-calls

import argparse
import os
import pathlib
import random
import time

import link
import remote_cairn
import systems
from harness import MIB, bench, scratch_directory
from harness.files import write_at

MISSING_BYTES = 32 * MIB


def measure(work: pathlib.Path, size: int) -> None:
    systems.set_up_network()
    wire = link.Link()
    systems.System.on_client = wire.enter  # type: ignore[assignment]
    cairn = remote_cairn.RemoteCairn(work)
    image, back, served = work / "image", work / "back", work / "served"
    served.mkdir()
    (work / "rsyncd.conf").write_text(f"use chroot = no\nuid = 0\n[m]\npath = {served}\nread only = no\n")

    def show(name: str, base: int, *command: object) -> None:
        wire.shape(100)
        before, start = wire.carried_bytes(), time.monotonic()
        systems.run("/usr/bin/time", "-f%M", "-o", work / "memory", *command)
        seconds, sent = time.monotonic() - start, wire.carried_bytes() - before
        wire.shape(0)
        memory = int((work / "memory").read_text()) >> 10
        print(f"{name:28}{seconds:7.1f} s {sent / MIB:8.1f} MiB {sent / base:8.2%} {memory:5} MiB of memory")

    def stored() -> int:
        time.sleep(4)
        servers = cairn.ask("status")["servers"]
        return sum(int(disk["used_bytes"]) for each in servers for disk in each["disks"])

    try:
        cairn.start()
        cairn.spawn("rsync", "--daemon", "--no-detach", "--address", systems.ADDRESS, "--config",
                    work / "rsyncd.conf", log="rsyncd.log")
        own = *wire.enter, cairn.binary, *cairn.identity
        systems.run("dd", "if=/dev/urandom", f"of={image}", "bs=1M", f"count={size // MIB}")
        systems.run(*own, "rsync", image, "cairn:/")
        for copy in back, served / "image":
            systems.run("cp", "-p", image, copy)
        systems.run(cairn.binary, "snapshot", "create", "/", "before", "--master", cairn.master)
        before = stored()
        for block in random.sample(range(size // 4096), 100):
            write_at(image, block * 4096, os.urandom(4096))
        show("rsync to its daemon", size, *wire.enter, "rsync", "-a", image, f"rsync://{systems.ADDRESS}/m/")
        show("cairn rsync, upload", size, *own, "rsync", image, "cairn:/")
        print(f"stored beside the snapshot: {(stored() - before) / before:.2%}")
        show("cairn rsync, download", size, *own, "rsync", "cairn:/image", back)
        systems.run("cmp", image, back)
        os.truncate(back, size - MISSING_BYTES)
        back.rename(work / ".back.cairn-part")
        show("resumed download", MISSING_BYTES, *own, "cp", "--resume", "cairn:/image", back)
        part = cairn.mount_point / ".image.cairn-part"
        (cairn.mount_point / "image").rename(part)
        os.truncate(part, size - MISSING_BYTES)
        show("resumed upload", MISSING_BYTES, *own, "cp", "--resume", image, "cairn:/image")
        systems.run("cmp", back, cairn.mount_point / "image")
    finally:
        if os.path.ismount(cairn.mount_point):
            cairn.unmount()
        cairn.stop()


def main() -> None:
    parser = argparse.ArgumentParser(prog="bench/differences", description=__doc__)
    parser.add_argument("--mib", type=int, default=1024, help="the size of the file; default: 1024")
    size = parser.parse_args().mib * MIB
    bench.begin()
    with scratch_directory("/var/tmp") as work:
        measure(work, size)


if __name__ == "__main__":
    main()
