"""What `bench/compare --only apps` measures: Debian's programs, with what they cost Cairn's servers."""
# mypy: allow-untyped-calls

import contextlib
import mailbox
import os
import random
import shutil
import sqlite3
import subprocess
import zipfile
from collections.abc import Callable, Iterator
from pathlib import Path

from harness import MIB, mount_statistic
from systems import System, run
from workloads import Inputs, Recorder

PYTHON = "/usr/bin/python3"  # Debian's, which has h5py
COUNTERS = {"to the master": ("master_requests",), "to chunkservers": ("data_requests", "local_reads")}
IMPORTS = ("argparse, asyncio, concurrent.futures, csv, decimal, email.mime.multipart, http.server, json, "
           "logging.handlers, multiprocessing.pool, pydoc, sqlite3, tarfile, unittest.mock, xml.dom.minidom")
HDF5 = """import h5py, numpy, sys
for step in range(200):
    with h5py.File(sys.argv[1], "a") as file:
        file[f"step{step}"] = numpy.zeros(16384)
    with h5py.File(sys.argv[1]) as file:
        file[f"step{step // 2}"][:]"""


class AppWorkloads:
    def __init__(self, system: System, recorder: Recorder, inputs: Inputs) -> None:
        self.system, self.recorder, self.inputs = system, recorder, inputs
        self.top = system.mount_point / "apps"

    def measure(self) -> None:
        self.top.mkdir()
        for group in (self.sqlite, self.postgresql, self.image, self.hdf5, self.imports, self.zip, self.tree,
                      self.compile, self.maildir):
            group()
        self.system.verify()
        shutil.rmtree(self.top)

    def row(self, name: str, work: Callable[[], object], count: int | None = None, cold: bool = False,
            writes: bool = False) -> None:
        if cold:
            self.system.remount()
        before = self.counters()
        self.recorder.timed(name, "s" if count is None else "per s", work, count, writes)
        for (counter, unit), value in self.counters().items():
            self.recorder.add(f"{name}: {counter}", unit, value - before[counter, unit])

    def counters(self) -> dict[tuple[str, str], float]:
        if "cairn-mount" not in self.system.client:
            return {}
        point = self.system.mount_point
        found: dict[tuple[str, str], float] = {
            (label, "requests"): sum(mount_statistic(point, name) for name in names)
            for label, names in COUNTERS.items()}
        return found | {("fetched", "MiB"): mount_statistic(point, "bytes_read") / MIB}

    def sqlite(self) -> None:
        for mode, label in (("delete", "rollback journal"), ("wal", "WAL")):
            with contextlib.closing(sqlite3.connect(self.top / mode, isolation_level=None)) as database:
                database.executescript(f"pragma journal_mode={mode}; create table t(v)")

                def insert() -> None:
                    for number in range(500):
                        database.execute("insert into t values (?)", (number,))

                def query() -> None:
                    for number in range(20_000):
                        database.execute("select v from t where rowid = ?", (1 + number % 500,)).fetchall()

                self.row(f"SQLite, {label}: commits", insert, 500)
                self.row(f"SQLite, {label}: cached queries", query, 20_000)

    @contextlib.contextmanager
    def as_postgres(self) -> Iterator[Callable[..., object]]:
        programs, data = max(Path("/usr/lib/postgresql").glob("*/bin")), self.top / "postgresql"
        for above in self.system.mount_point.parents:
            if above.stat().st_mode & 1 == 0:
                above.chmod(0o711)
        run("install", "-d", "-o", "postgres", "-m", "700", data)

        def call(program: str, *arguments: str) -> object:
            return run("runuser", "-u", "postgres", "--", "env", f"PGDATA={data}", "PGHOST=127.0.0.1",
                       programs / program, *arguments, cwd="/")

        self.row("PostgreSQL: initdb", lambda: call("initdb"), writes=True)
        call("pg_ctl", "start", "--wait", "-l", str(data / "log"), "-o", "-k ''")
        try:
            yield call
        finally:
            call("pg_ctl", "stop", "--wait")

    def postgresql(self) -> None:
        with self.as_postgres() as call:
            self.row("PostgreSQL: load", lambda: call("pgbench", "-iq", "-s5"))
            self.row("PostgreSQL: pgbench, 4 clients", lambda: call("pgbench", "-c4", "-t500"), 2000)

    def image(self) -> None:
        with open(self.top / "thin.raw", "wb") as image:
            for extent in range(250):
                os.pwrite(image.fileno(), os.urandom(65536), extent << 22)
        self.row("qemu-img convert, thin image", lambda: run(
            "qemu-img", "convert", "-O", "qcow2", self.top / "thin.raw", self.top / "thin.qcow2"),
            cold=True, writes=True)

    def hdf5(self) -> None:
        self.row("h5py: open, add, close, reread", lambda: run(PYTHON, "-c", HDF5, self.top / "run.h5"),
                 writes=True)

    def imports(self) -> None:
        library = Path(run(PYTHON, "-c", "import os; print(os.__file__)").strip()).parent
        shutil.copytree(library, self.top / "home/lib" / library.name, ignore_dangling_symlinks=True,
                        ignore=shutil.ignore_patterns("test", "config-*"))

        def start() -> None:
            run("env", f"PYTHONHOME={self.top}/home", PYTHON, "-S", "-c", f"import {IMPORTS}")

        start()  # writes the compiled files
        self.row("Python start with imports, cold", start, cold=True)
        self.row("Python start with imports, again", start)

    def zip(self) -> None:
        with zipfile.ZipFile(self.top / "set.zip", "w") as archive:
            for number in range(20_000):
                archive.writestr(str(number), b"%08d" % number * 1000)

        def read() -> None:
            with zipfile.ZipFile(self.top / "set.zip") as archive:
                for number in random.Random(1).sample(range(20_000), 1000):
                    archive.read(str(number))

        self.row("zip: 1,000 members of 8 KB, cold", read, cold=True)

    def tree(self) -> None:
        tree = self.top / "tree"
        self.row("cp -a", lambda: run("cp", "-a", self.inputs.tree, tree), writes=True)
        self.row("du, cold", lambda: run("du", "-s", tree), cold=True)
        # tar reads nothing for /dev/null.
        self.row("tar -c, cold", lambda: run("tar", "-cf", "/dev/zero", "-C", tree, "."), cold=True)

    def compile(self) -> None:
        source = self.top / "source"
        source.mkdir()
        for number in range(100):
            (source / f"h{number}.h").write_text(f"int f{number}(int);\n")
        includes = "".join(f'#include "h{number}.h"\n' for number in range(100))
        for number in range(200):
            (source / f"c{number}.c").write_text(f"{includes}int g{number}(int x) {{ return f1(x); }}\n")
        (source / "Makefile").write_text(
            "all.a: $(patsubst %.c,%.o,$(wildcard *.c))\n\tar rc $@ $^\nCFLAGS = -MMD\n")
        self.row("make -j4", lambda: subprocess.run(["make", "-sj4", "-C", source], check=True), cold=True,
                 writes=True)

    def maildir(self) -> None:
        def deliver() -> None:
            box = mailbox.Maildir(self.top / "Maildir")
            for number in range(1000):
                box.add(b"Subject: %d\n\n" % number + b"text " * 800)

        def read() -> None:
            for path in list((self.top / "Maildir/new").iterdir()):
                path.read_bytes()
                path.rename(self.top / f"Maildir/cur/{path.name}:2,S")

        self.row("Maildir: deliver with fsync", deliver, 1000, writes=True)
        self.row("Maildir: read and mark as seen, cold", read, 1000, cold=True)
