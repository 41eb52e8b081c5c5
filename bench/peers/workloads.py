"""What is measured on each system: the file system calls of mount_bench, and a few real programs."""

import json
import os
import pathlib
import random
import shutil
import sqlite3
import subprocess
import tarfile
import threading
import time

from creates import create_files
from systems import REPOSITORY, processes, wait_for
from thread_times import ThreadTimes

TICK = os.sysconf("SC_CLK_TCK")
REST_S = 1.5  # about what the others take to say that all copies are there


def cpu_seconds():
    """User and system time of everything in the namespace, this process and its ended children included."""
    own = os.times()
    total = own.user + own.system + own.children_user + own.children_system
    for pid, _, _ in processes():
        try:
            fields = pathlib.Path(f"/proc/{pid}/stat").read_text().rsplit(")", 1)[1].split()
        except OSError:
            continue
        total += (int(fields[11]) + int(fields[12])) / TICK
    return total


def make_tree(directory, files, megabytes):
    """A source tree's shape: files of 1 to ~40 KiB in directories of about 30; the same bytes in every run."""
    source = random.Random(20)
    mean = megabytes * 1_000_000 / files
    words = [bytes(source.choice(b"abcdefghijklmnopqrstuvwxyz_(){};") for _ in range(source.randint(2, 9))) for _ in range(4000)]
    for n in range(files):
        folder = directory / f"d{n // 300}" / f"e{n // 30 % 10}"
        folder.mkdir(parents=True, exist_ok=True)
        size = max(100, int(source.expovariate(1 / mean)))
        text = b" ".join(source.choices(words, k=size // 6 + 1))[:size]
        (folder / f"file{n}.txt").write_bytes(text)


class Inputs:
    """What every system gets: made once, on the local file system."""

    def __init__(self, work, files):
        self.tree = work / "input" / "tree"
        self.tree.mkdir(parents=True)
        make_tree(self.tree, files, 65 * files / 6000)
        self.tar = work / "input" / "tree.tar"
        with tarfile.open(self.tar, "w") as archive:
            archive.add(self.tree, "tree")
        self.repository = work / "input" / "repository"
        shutil.copytree(self.tree, self.repository)
        git = ["git", "-C", str(self.repository), "-c", "user.name=bench", "-c", "user.email=bench@example.org"]
        for command in (["init", "-q"], ["add", "-A"], ["commit", "-q", "-m", "the tree"]):
            subprocess.run(git + command, check=True)


class Recorder:
    def __init__(self, system, rows):
        self.system, self.rows = system, rows

    def add(self, workload, unit, value, **more):
        if not self.system.counts(workload):
            return
        self.rows.append({"system": self.system.name, "workload": workload, "unit": unit, "value": value, **more})
        print(f"    {self.system.name:10} {workload:36} {value:12.2f} {unit}", flush=True)

    def timed(self, workload, unit, work, count=None, writes=False):
        """Seconds of `work`, or `count` per second."""
        with ThreadTimes() as threads:
            cpu, start = cpu_seconds(), time.monotonic()
            work()
            took = time.monotonic() - start
            used = cpu_seconds() - cpu
        # A client mount that ended within the work took its own seconds along: then there is no figure.
        more = {"cpu_s": used} if used >= 0 else {}
        cost_unit, scale = ("s", 1) if count is None else ("s/GiB", 2**30 / 1e6 / count) if unit == "MB/s" else ("µs each", 1e6 / count)
        more["costs"] = {"unit": cost_unit, "elapsed": took * scale, "roles": threads.by_role(scale)}
        if writes:
            settle(self.system)
            if self.system.tells_replication:
                more["replicated_s"] = time.monotonic() - start - took
        self.add(workload, unit, took if count is None else count / took, **more)


def settle(system):
    """Returns when all copies are there; a system that does not tell gets a rest instead."""
    if system.tells_replication:
        wait_for(f"{system.name} has all copies", system.fully_replicated)
    else:
        time.sleep(REST_S)


def three_copies(system, recorder, mib):
    """What the disk bears when everything is written three times, as the systems with three copies on this one machine have to."""
    buffer = os.urandom(1 << 20)

    def write(path):
        with open(path, "wb", buffering=0) as file:
            for _ in range(mib):
                file.write(buffer)
            os.fsync(file.fileno())

    paths = [system.mount_point / f"copy{n}" for n in range(3)]
    writers = [threading.Thread(target=write, args=(path,)) for path in paths]
    start = time.monotonic()
    for writer in writers:
        writer.start()
    for writer in writers:
        writer.join()
    recorder.add("the same stream, three copies at once", "MB/s", mib * 1.048576 / (time.monotonic() - start))
    for path in paths:
        path.unlink()


def calls(system, recorder, mib, files, report, groups=("stream", "random", "append", "small")):
    """The rows of mount_bench, by group."""
    # It asks for these by making a file, and goes on when that is gone.
    hooks = {report.parent / "drop-cache": system.remount, report.parent / "settle": lambda: settle(system)}
    for group in groups:
        if group == "stream" and not system.counts("write stream"):
            continue
        command = [REPOSITORY / "build/release/bin/mount_bench", "--dir", f"{system.name}={system.mount_point}",
                   "--only", group, "--mib", mib, "--files", files, "--rounds", 1, "--json", report, "--cpu-of-all"]
        for file in hooks:
            command += [f"--{file.name}", f"{system.name}=touch '{file}' && while [ -e '{file}' ]; do sleep 0.02; done"]
        bench = subprocess.Popen([str(part) for part in command], stdout=subprocess.DEVNULL)
        while bench.poll() is None:
            for file, action in hooks.items():
                if file.exists():
                    action()
                    file.unlink()
            time.sleep(0.02)
        if bench.returncode != 0:
            raise RuntimeError(f"mount_bench on {system.name}: exit {bench.returncode}")
        for row in json.loads(report.read_text()):
            more = {"p99_ms": row["p99_ms"]} if "p99_ms" in row else {}
            if system.tells_replication and "settle_s" in row:
                more["replicated_s"] = row["settle_s"]
            recorder.add(row["workload"], row["unit"], row["median"], cpu_s=row["cpu_s"], **more)
        if group == "stream" and not system.client:
            three_copies(system, recorder, mib)


def creates_and_reads(system, recorder, files):
    """What a replicated metadata log may slow down, and what it must not."""
    for count, who in ((1, "1 process"), (16, "16 processes")):
        root = system.mount_point / f"by{count}"
        recorder.timed(f"create+write 4 KiB+close, {who}", "files/s", lambda: create_files(root, files, 4096, count), count=files, writes=True)
    paths = sorted(root.glob("*/*/*"))
    for workload, read in (("stat, cold", os.stat), ("open+read 4 KiB+close, cold", pathlib.Path.read_bytes)):
        system.remount()
        recorder.timed(workload, "files/s", lambda: [read(path) for path in paths], count=len(paths))
    system.verify()


def sqlite_inserts(path, count):
    database = sqlite3.connect(path, isolation_level=None)
    database.execute("create table t (id integer primary key, text text)")
    for n in range(count):
        database.execute("insert into t (text) values (?)", (f"row {n}",))
    database.close()


def programs(system, recorder, inputs):
    """Programs that people run, on the tree of small files."""
    root = system.mount_point / "programs"
    root.mkdir()

    def sh(*command):
        subprocess.run([str(part) for part in command], check=True, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)

    recorder.timed("untar", "s", lambda: sh("tar", "-xf", inputs.tar, "-C", root), writes=True)
    recorder.timed("cp -r", "s", lambda: sh("cp", "-r", root / "tree", root / "copy"), writes=True)
    system.remount()
    # The pattern is nowhere: grep reads everything and exits with 1.
    recorder.timed("grep -r, cold", "s", lambda: subprocess.run(["grep", "-rq", "no such words", str(root / "tree")], check=False))
    client, servers = system.resident_mib()
    recorder.add("resident after the tree, client", "MiB", client)
    recorder.add("resident after the tree, servers", "MiB", servers)
    recorder.timed("rm -rf", "s", lambda: sh("rm", "-rf", root / "copy"))
    recorder.timed("git clone", "s", lambda: sh("git", "clone", "-q", "--no-hardlinks", inputs.repository, root / "clone"), writes=True)
    recorder.timed("git status", "s", lambda: sh("git", "-C", root / "clone", "status"))
    recorder.timed("sqlite, one insert a transaction", "per s", lambda: sqlite_inserts(root / "db", 200), count=200, writes=True)
    system.verify()
    shutil.rmtree(root)
