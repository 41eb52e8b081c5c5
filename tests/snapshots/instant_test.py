#!/usr/bin/env python3
"""A snapshot is one instant, across mounts and under a database. Usage: instant_test.py FOLDER-OF-PROGRAMS

CAIRN_LONG_TESTS=1 takes twenty snapshots of the database instead of two.
"""

import itertools
import os
import shutil
import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from harness import as_uid, main, require, run, wait_until

DATABASE_SNAPSHOTS = 20 if os.environ.get("CAIRN_LONG_TESTS") else 2
BALANCES = """select
    (select sum(abalance) from pgbench_accounts), (select sum(tbalance) from pgbench_tellers),
    (select sum(bbalance) from pgbench_branches), (select sum(delta) from pgbench_history)"""


def start(cluster):
    cluster.cairn("up", "--no-mount")
    cluster.directory.chmod(0o755)
    cluster.tops = [cluster.mount(name, "-o", "allow_other") for name in ("one", "two")]


def buffered_writes_of_two_mounts_keep_their_order(cluster):
    cluster.cairn("volume", "create", "order")
    one, two = (top / "order" for top in cluster.tops)
    stop, done, bounds = threading.Event(), [0], []

    def count():
        with open(one / "first", "wb", 0) as first, open(two / "second", "wb", 0) as second:
            (one / "third").touch()
            for number in itertools.takewhile(lambda _: not stop.is_set(), itertools.count(1)):
                os.pwrite(first.fileno(), b"%10d" % number, 0)
                second.write(b"x")
                os.setxattr(one / "third", "user.count", b"%d" % number)
                done[0] = number
                time.sleep(0.001)

    with ThreadPoolExecutor(1) as pool:
        counter = pool.submit(count)
        try:
            for number in range(10):
                last = done[0]
                require(wait_until(lambda: done[0] > last or counter.done()), "the writers are stuck")
                before = done[0]
                cluster.cairn("snapshot", "create", "/order", f"s{number}")
                bounds.append((before, done[0] + 1))
        finally:
            stop.set()
        counter.result()
    for number, (least, most) in enumerate(bounds):
        top = two / ".snapshots" / f"s{number}"
        first, second = int((top / "first").read_bytes()), (top / "second").read_bytes().count(b"x")
        third = int(os.getxattr(top / "third", "user.count"))
        require(least <= third <= second <= first <= min(most, third + 1),
                f"{top} has {first}, {second}, {third}; it was taken between {least} and {most}")


class Postgres:
    def __init__(self, cluster):
        self.programs = max(Path("/usr/lib/postgresql").glob("*/bin"))
        self.sockets = cluster.scratch / "postgres"
        self.sockets.mkdir()
        shutil.chown(self.sockets, "postgres")

    def command(self, program, *arguments):
        return [*as_uid("postgres"), "env", "-i", "-C", "/", f"PGHOST={self.sockets}",
                self.programs / program, *arguments]

    def run(self, *command):
        return run(*self.command(*command))

    def start(self, data):
        (data / "postmaster.pid").unlink(missing_ok=True)
        self.run("pg_ctl", "start", "-D", data, "-t", "150", "-l", self.sockets / "log", "-o",
                 f"-k {self.sockets} -c listen_addresses='' -c shared_buffers=2MB -c max_wal_size=32MB "
                 "-c recovery_init_sync_method=syncfs")

    def stop(self, data):
        self.run("pg_ctl", "stop", "-D", data, "-m", "immediate")

    def transactions(self):
        return int(self.run("psql", "-Atc", "select count(*) from pgbench_history"))


def clones_of_a_running_database_recover(cluster):
    cluster.cairn("volume", "create", "db")
    postgres, data, committed = Postgres(cluster), cluster.tops[0] / "db/live", [0]
    data.mkdir(0o700)
    shutil.chown(data, "postgres")
    postgres.run("initdb", "-D", data, "-A", "trust", "--data-checksums", "--no-sync")
    postgres.start(data)
    postgres.run("pgbench", "-iq")
    with subprocess.Popen(postgres.command("pgbench", "-n", "-c4", "-T3600")) as load:
        try:
            for number in range(DATABASE_SNAPSHOTS):
                require(wait_until(lambda: postgres.transactions() > committed[-1] + 100), "pgbench is stuck")
                committed.append(postgres.transactions())
                cluster.cairn("snapshot", "create", "/db", f"s{number}")
            require(load.poll() is None, "pgbench failed")
        finally:
            load.terminate()
    postgres.stop(data)
    for number, least in enumerate(committed[1:]):
        cluster.cairn("clone", f"/db/.snapshots/s{number}/live", f"/db/clone{number}")
        data = cluster.tops[1] / f"db/clone{number}"
        postgres.start(data)
        balances = postgres.run("psql", "-Atc", BALANCES)
        require(len(set(map(int, balances.split("|")))) == 1, f"the balances of s{number} differ: {balances}")
        require(postgres.transactions() >= least, f"s{number} lacks committed transactions")
        postgres.stop(data)
    cluster.cairn("fsck", "--metadata-only")


if __name__ == "__main__":
    main(start, buffered_writes_of_two_mounts_keep_their_order, clones_of_a_running_database_recover)
