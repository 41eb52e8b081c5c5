"""Workloads of the crash test that know every version of their files."""

import contextlib
import itertools
import os
import shutil
import time

from crash_load import Syncs, Workload, read, sync_tree
from crash_rules import Version, describe, expectation, explanations, lost_closed_data, on_disk
from harness import run

CHUNK_BYTES = 2 << 20
LINE_BYTES = 61


class Files(Workload):
    """The files in `names` last from cut to cut, so what one cut left must survive the next."""
    names = [f"file{n}" for n in range(8)]

    def __init__(self, *places):
        super().__init__(*places)
        self.serials = itertools.count(1)
        self.found = {name: self.first_text() for name in self.names}
        self.versions = {}
        for name, data in self.found.items():
            (self.top / name).write_bytes(data)
        sync_tree(self.top)

    def first_text(self):
        return self.text()

    def text(self, most_bytes=None):
        most_bytes = most_bytes or self.random.choice([200, 5000, 20_000, 100_000])
        return self.lines(self.random.randint(LINE_BYTES, most_bytes))

    def lines(self, size):
        """Each line tells its version and its place."""
        serial = next(self.serials)
        return b"".join(b"v%06d %52d\n" % (serial, line) for line in range(size // LINE_BYTES))

    def source(self, name, data):
        path = self.local / name
        path.write_bytes(data)
        os.utime(path, (0, 10**9 + next(self.serials)))  # rsync compares whole seconds
        return path

    def pick(self):
        """A name and its present content."""
        name = self.random.choice(self.names)
        return name, self.versions[name][-1].data

    @contextlib.contextmanager
    def writing(self, files, **how):
        for name, data in files.items():
            self.versions.setdefault(name, [on_disk(None)]).append(Version(data, **how))
        yield
        for name in files:
            self.versions[name][-1].closed_at = time.monotonic()

    def prepare(self, load):
        self.versions = {name: [on_disk(self.found[name])] for name in self.names}
        for path in [*self.top.iterdir(), *self.local.iterdir()]:
            if path.name not in self.names:
                (shutil.rmtree if path.is_dir() else os.unlink)(path)

    def judge(self, top, cut, findings):
        found = {name: read(top / name) for name in self.versions}
        for name, versions in self.versions.items():
            if not explanations(found[name], versions, cut):
                findings.expect(False, top / name, expectation(versions, cut), describe(found[name]))
        return found

    def check(self, cut, findings):
        # Before any read, as rsync sees them.
        sizes = {path: path.stat().st_size for path in self.top.rglob("*")}
        self.found = self.judge(self.top, cut, findings)
        for name, data in self.found.items():
            path, versions = self.top / name, self.versions[name]
            if sizes.get(path) != (None if data is None else len(data)):
                findings.expect(False, path, f"the size that stat gave, {sizes.get(path)}", describe(data))
            if lost_closed_data(data, versions, cut):
                findings.losses[path] = f"{describe(data)}\n    of {expectation(versions, cut)}"


class Sed(Files):
    syncs = Syncs.IMPLIED

    def step(self, load):
        name, data = self.pick()
        tag = f"v{next(self.serials):06}"
        with self.writing({name: data.replace(data[:7], tag.encode())}, renamed=True):
            load.run("sed", "-i", f"s/^v[0-9]*/{tag}/", self.top / name)


class Redirect(Files):
    syncs = Syncs.IMPLIED

    def step(self, load):
        name, data = self.random.choice(self.names), self.text()
        with self.writing({name: data}):
            load.run("sh", "-c", 'cat "$0" >"$1"', self.source(name, data), self.top / name)


class Move(Files):
    syncs = Syncs.IMPLIED

    def step(self, load):
        name = self.random.choice(self.names)
        data = self.text(2 * CHUNK_BYTES) if self.random.random() < 0.2 else self.text()
        load.run("cp", self.source(name, data), self.top / "new")
        with self.writing({name: data}, renamed=True):
            load.run("mv", self.top / "new", self.top / name)


class Rsync(Files):
    syncs = Syncs.IMPLIED
    pause_s = 0.2

    def step(self, load):
        replaced = {name: self.text() for name in self.random.sample(self.names, 3)}
        added = {f"new{next(self.serials)}": self.text()}
        sources = [self.source(*file) for file in (replaced | added).items()]
        with self.writing(replaced, renamed=True), self.writing(added):
            load.run("rsync", "-a", *sources, self.top)

    def check(self, cut, findings):
        super().check(cut, findings)
        # A dry run, since a repair would take the files off the list of losses.
        planned = run("rsync", "-an", "--out-format=%i %n", f"{self.local}/", self.top).splitlines()
        copied = {line.split()[1] for line in planned if line.startswith(">")}
        for name, data in self.found.items():
            findings.expect(name in copied or read(self.local / name) in (None, data), self.top / name,
                            "that the next rsync repairs it", f"that it skips {describe(data)}")


class Copy(Files):
    names = []
    pause_s = 0.25

    def step(self, load):
        tree = f"tree{next(self.serials)}"
        (self.local / tree).mkdir()
        files = {f"{tree}/{n}": self.text() for n in range(4)}
        if self.random.random() < 0.2:
            files[f"{tree}/large"] = self.text(2 * CHUNK_BYTES)
        for file in files.items():
            self.source(*file)
        with self.writing(files):
            self.copy(load, tree)

    def copy(self, load, tree):
        load.run("cp", "-a", self.local / tree, self.top)


class Tar(Copy):
    def copy(self, load, tree):
        load.run("sh", "-c", 'tar -cC "$0" "$1" | tar -xC "$2"', self.local, tree, self.top)


class Log(Files):
    """Opens and closes a log for each entry."""

    def step(self, load):
        (name, data), entry = self.pick(), self.text(6000)
        synced = self.syncs == Syncs.EXPLICIT
        with self.writing({name: data + entry}, appended=True, synced=synced):
            load.run("dd", f"if={self.source(name, entry)}", f"of={self.top / name}", "bs=64K",
                     "oflag=append", "conv=notrunc,fsync" if synced else "conv=notrunc")


class SyncedLog(Log):
    syncs = Syncs.EXPLICIT


class OpenLog(Files):
    names = ["log"]
    pause_s = 0.03

    def prepare(self, load):
        super().prepare(load)
        self.versions["log"].append(Version(self.found["log"], appended=True))
        self.writer = load.spawn("sh", "-c", 'exec cat >>"$0"', self.top / "log")

    def step(self, load):
        entry = self.text(500)
        self.versions["log"][-1].data += entry
        self.writer.stdin.write(entry)
