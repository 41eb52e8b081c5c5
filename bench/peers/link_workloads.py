"""What `bench/compare --link` measures."""
# mypy: allow-untyped-calls

import concurrent.futures
import contextlib
import dataclasses
import json
import os
import random
import shutil
import signal
import threading
import time
from collections.abc import Callable

import streams
from creates import create_files
from harness import MIB, cpu_seconds, memory_bytes
from link import Link
from remote_cairn import PORTS, RemoteCairn
from remote_gateway import gateway
from remote_masters import RemoteThreeMasters
from systems import System, processes, run
from workloads import Inputs, Recorder, settle

ROUND_TRIP_S = 0.001
SCATTERED_WRITES = 8192
UNLIMITED = ("bulk", "gateway", "parallel")  # groups that lift the link's limit
FEW_STREAMS = ((1, "1 stream, unlimited"), (8, "8 streams, unlimited"))


@dataclasses.dataclass
class LinkWorkloads:
    system: System
    link: Link
    recorder: Recorder
    inputs: Inputs
    mib: int
    files: int
    peak_mib: float = 0

    def measure(self, groups: list[str]) -> None:
        for group in groups:
            with self.link.unlimited() if group in UNLIMITED else contextlib.nullcontext():
                GROUPS[group](self)
            self.remount()
        self.recorder.add("resident at the peak, client", "MiB", self.peak_mib)
        self.system.verify()

    def remount(self) -> None:
        for pid, name, _ in processes():
            if name in self.system.client:
                self.peak_mib = max(self.peak_mib, memory_bytes(pid) / MIB)
        self.system.remount()

    def stream(self, counts: tuple[tuple[int, str], ...] = ((1, "1 stream"), (32, "32 streams"))) -> None:
        directory = self.system.mount_point / "streams"
        for count, label in counts:
            each = max(1, self.mib // count)
            size = count * each * streams.MIB
            rows = {f"write {label} + fsync": streams.write, f"read {label}, cold": streams.read}
            for row, work in rows.items():
                before = self.link.carried_bytes()
                self.recorder.timed(row, "MB/s", lambda: work(directory, count, each), count=size / 1e6,
                                    writes=work is streams.write)
                carried = self.link.carried_bytes() - before
                self.recorder.add(f"{row}: traffic", "bytes/byte", carried / size)
                self.remount()
            shutil.rmtree(directory)

    def bulk(self) -> None:
        self.stream(FEW_STREAMS)

    def gateway(self) -> None:
        if not isinstance(cairn := self.system, RemoteCairn):
            return
        bucket, source = cairn.mount_point / "bucket", cairn.work / "source"
        for count, label in FEW_STREAMS:
            each = max(1, self.mib // count)
            streams.write(source, 1, each)
            bucket.mkdir()
            for method, flag in (("PUT", f"-T{source}/0"), ("GET", "--get")):
                with gateway(cairn) as request:
                    self.recorder.timed(
                        f"S3 {method} {label}", "MB/s",
                        lambda: streams.in_parallel(count, lambda n: request(f"bucket/{n}", flag)),
                        count * each * streams.MIB / 1e6, writes=method == "PUT")
            run("rm", "-r", bucket, source)

    def parallel(self) -> None:
        root, files = self.system.mount_point / "parallel", 4 * self.files
        self.recorder.timed("create 4 KiB, 16 processes, unlimited", "files/s",
                            lambda: create_files(root, files, 4096, 16), files, writes=True)
        self.recorder.timed("unlink, 16 processes, unlimited", "files/s",
                            lambda: streams.in_parallel(16, lambda n: run("rm", "-r", root / f"p{n}")), files)

    def direct(self) -> None:
        directory = self.system.mount_point / "direct"
        streams.write(directory, 1, max(1, self.mib // 2))
        settle(self.system)
        with self.link.delayed(ROUND_TRIP_S):
            for kind in ("read", "write"):
                for depth in (1, 32):
                    self.remount()
                    text = run("fio", "--name=direct", f"--filename={directory}/0", f"--rw=rand{kind}",
                               "--direct=1", "--ioengine=libaio", f"--iodepth={depth}", "--runtime=2",
                               "--bs=4k", "--time_based", "--output-format=json")
                    self.recorder.add(f"random {kind} 4 KiB direct, depth {depth}, 1 ms", "IOPS",
                                      json.loads(text)["jobs"][0][kind]["iops"])
        shutil.rmtree(directory)

    def small(self) -> None:
        root = self.system.mount_point / "small"
        paths = [root / str(n // 100) / str(n) for n in range(self.files)]
        for path in paths[::100]:
            path.parent.mkdir(parents=True)
        timed = self.recorder.timed
        with self.link.delayed(ROUND_TRIP_S):
            self.recorder.add("round trip of the delayed link", "ms", self.link.round_trip_s() * 1000)
            timed("create+write 4 KiB+close, 1 ms", "files/s",
                  lambda: [path.write_bytes(streams.NOISE[:4096]) for path in paths], self.files, writes=True)
            self.remount()
            timed("open+read 4 KiB+close, cold, 1 ms", "files/s",
                  lambda: [path.read_bytes() for path in paths], self.files)

    def changes(self) -> None:
        def measure(row: str, work: Callable[[], object], count: int = self.files) -> None:
            three = self.system if isinstance(self.system, RemoteThreeMasters) else None
            before = three.etcd_requests() if three else 0
            self.recorder.timed(row, "files/s", work, count)
            if three:
                requests = three.etcd_requests() - before
                self.recorder.add(f"etcd per file: {row}", "requests", requests / count)
            settle(self.system)

        one, many, more = self.system.mount_point / "one", self.system.mount_point / "many", 4 * self.files
        measure("create 4 KiB, 1 process", lambda: create_files(one, self.files, 4096, 1))
        measure("create 4 KiB, 16 processes", lambda: create_files(many, more, 4096, 16), more)
        paths = list(one.glob("*/*/*"))
        measure("rename", lambda: [path.rename(f"{path}r") for path in paths])
        measure("rm -rf", lambda: run("rm", "-rf", one))

    def trees(self) -> None:
        with self.link.delayed(ROUND_TRIP_S):
            self.near(", 1 ms")

    def near(self, label: str = ", no delay") -> None:
        """What write_behind is for. Its time to drain the queue counts."""
        def measure(row: str, work: Callable[[], object], count: int | None = None) -> None:
            def drained() -> None:
                work()
                if isinstance(self.system, RemoteThreeMasters):
                    self.system.drain()

            self.recorder.timed(f"tree: {row}{label}", "files/s" if count else "s", drained, count)
            settle(self.system)

        (root := self.system.mount_point / f"trees{label}").mkdir()
        measure("create 4 KiB", lambda: create_files(root / "files", self.files, 4096, 1), self.files)
        paths = list(root.glob("files/*/*/*"))
        measure("rename", lambda: [path.rename(f"{path}r") for path in paths], self.files)
        measure("untar", lambda: run("tar", "-xf", self.inputs.tar, "-C", root))
        measure("cp -a", lambda: run("cp", "-a", self.inputs.tree, root / "copy"))
        clone = ("git", "clone", "-q", "--no-hardlinks", self.inputs.repository, root / "clone")
        measure("git clone", lambda: run(*clone))
        measure("rm -rf", lambda: run("rm", "-rf", root / "files", root / "tree"), 2 * self.files)
        if not isinstance(cairn := self.system, RemoteCairn):
            return
        second = cairn.mount_at(point := cairn.work / "second")
        both = (root, point / root.name)
        measure("two mounts create in one directory", lambda: streams.in_parallel(2, lambda n: [
            (both[n] / f"{n}-{number}").write_bytes(streams.NOISE[:4096]) for number in range(self.files // 4)
        ]), self.files // 4 * 2)
        run("umount", point)
        second.wait(60)

    def commands(self) -> None:
        """Cairn's own commands; for the other systems, coreutils on the mount."""
        prefix: tuple[object, ...] = ()
        target = str(self.system.mount_point / "copy")
        if isinstance(cairn := self.system, RemoteCairn):
            prefix, target = (*cairn.on_client, cairn.binary, *cairn.identity), f"cairn://{cairn.master}/copy"
        with self.link.delayed(ROUND_TRIP_S):
            self.recorder.timed("cp -r (Cairn: its command), 1 ms", "s",
                                lambda: run(*prefix, "cp", "-r", self.inputs.tree, target), writes=True)
            self.recorder.timed("rm -r (Cairn: its command), 1 ms", "s",
                                lambda: run(*prefix, "rm", "-r", target))

    def shared(self) -> None:
        if not isinstance(cairn := self.system, RemoteCairn):
            return
        points, part = [cairn.work / f"mount{number}" for number in range(4)], self.mib * streams.MIB // 4
        mounts = [cairn.mount_at(point) for point in points]

        def write(number: int, name: str) -> None:
            run("dd", "if=/dev/zero", f"of={points[number] / name}", "bs=128K", f"count={part >> 17}",
                f"seek={number * part >> 17}", "conv=notrunc,fsync")

        for label, names in (("four files", "abcd"), ("parts of one file", "eeee")):
            with concurrent.futures.ThreadPoolExecutor(4) as pool:
                self.recorder.timed(f"four mounts write {label}", "MB/s",
                                    lambda: list(pool.map(write, range(4), names)), 4 * part / 1e6, True)
        run("umount", *points)
        for mount in mounts:
            mount.wait(60)

    def names(self) -> None:
        tree = self.system.mount_point / "names"
        run("git", "clone", "-q", "--no-hardlinks", self.inputs.repository, tree)
        settle(self.system)
        self.remount()
        self.recorder.timed("ls -lR, cold", "s", lambda: run("ls", "-lR", tree))
        for row, command in (("ls -lR", ["ls", "-lR", tree]), ("git status", ["git", "-C", tree, "status"])):
            run(*command)
            self.recorder.timed(f"{row}, again", "s", lambda: run(*command))
        run("rm", "-rf", tree)

    def image(self) -> None:
        if not isinstance(self.system, RemoteCairn):
            return
        mount, offsets = self.system.parts["mount"].pid, random.Random(1)
        for size, label in ((1 << 30, "1 GiB"), (2 << 40, "2 TiB")):
            with open(self.system.mount_point / f"image of {label}", "wb") as file:
                file.truncate(size)
                before = cpu_seconds(mount)
                for _ in range(SCATTERED_WRITES):
                    os.pwrite(file.fileno(), streams.NOISE[:4096], offsets.randrange(0, size, 4096))
                os.fsync(file.fileno())
            self.recorder.add(f"mount's CPU per random write, {label} file", "µs",
                              (cpu_seconds(mount) - before) * 1e6 / SCATTERED_WRITES)
            settle(self.system)

    def relay(self) -> None:
        if not isinstance(self.system, RemoteCairn):
            return
        faults = {"healthy": signal.SIGCONT, "frozen": signal.SIGSTOP, "killed": signal.SIGKILL}
        for label, fault in faults.items():
            longest = self.longest_write(self.system, fault)
            self.recorder.add(f"longest write call, relay {label}", "s", longest)
            self.remount()

    def longest_write(self, cairn: RemoteCairn, fault: signal.Signals) -> float:
        """Sends `fault` to the server that is receiving a stream, once the mount's buffer is full."""
        path, waits, half = cairn.mount_point / "relayed", [], 150
        halfway = threading.Event()

        def write() -> None:
            streams.keep_descriptors_private()
            with open(path, "wb") as file:
                for index in range(2 * half):
                    if index == half:
                        halfway.set()
                    start = time.monotonic()
                    file.write(streams.block(0, index))
                    waits.append(time.monotonic() - start)
                os.fsync(file.fileno())

        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            writer = pool.submit(write)
            writer.add_done_callback(lambda _: halfway.set())
            halfway.wait()
            before = {part: self.link.sent_to_port(port) for part, port in PORTS.items()}
            time.sleep(0.03)
            victim = max(PORTS, key=lambda part: self.link.sent_to_port(PORTS[part]) - before[part])
            cairn.parts[victim].send_signal(fault)
            writer.result()
        if fault == signal.SIGKILL:
            cairn.start_part(victim)
        cairn.parts[victim].send_signal(signal.SIGCONT)
        path.unlink()
        settle(cairn)
        return max(waits[half:])


LIMITED = "stream direct small changes trees near commands shared names relay image".split()
GROUPS = {name: getattr(LinkWorkloads, name) for name in (*LIMITED, *UNLIMITED)}
