"""SQLite with a rollback journal on three mounts, while its programs and their mounts are killed."""

import fcntl
import itertools
import multiprocessing
import os
import random
import signal
import sqlite3
import subprocess
import time
from contextlib import closing

import pytest
from harness import VolumeCluster, run, wait_until

KILLS = 120 if os.environ.get("CAIRN_UNSAMPLED") else 18
ACCOUNTS = 200


def connect(top):
    return closing(sqlite3.connect(top / "bank.db", timeout=120, isolation_level=None))


def require_balance(database):
    [(money, transfers)] = database.execute("select sum(balance), sum(transfers) from accounts")
    [(booked,)] = database.execute("select count(*) from ledger")
    assert (money, transfers) == (0, 2 * booked)


def transfer(top, confirmed, unbalanced):
    choice = random.Random(os.getpid())
    with connect(top) as database:
        # The cache spills before the commit, so most kills leave a journal to roll back.
        database.execute("pragma cache_size=1")
        while True:
            database.execute("begin immediate")
            try:
                require_balance(database)
            except AssertionError:
                unbalanced.value = True
            for amount in (7, -7):
                database.execute("update accounts set balance = balance + ?, transfers = transfers + 1, "
                                 "padding = randomblob(9000) where rowid = ?",
                                 (amount, 1 + choice.randrange(ACCOUNTS)))
            database.execute("insert into ledger values (?)", (os.getpid(),))
            database.execute("commit")
            confirmed.value += 1
            time.sleep(0.02)


class Teller:
    def __init__(self, top, unbalanced):
        self.top, self.confirmed = top, multiprocessing.RawValue("q", 0)
        self.process = multiprocessing.Process(target=transfer, args=(top, self.confirmed, unbalanced),
                                               daemon=True)
        self.process.start()


def test_no_confirmed_transaction_is_lost_and_none_is_half_done(namespaces, binaries, tmp_path):
    choice, names = random.Random(1), (f"mount{number}" for number in itertools.count())
    unbalanced = multiprocessing.RawValue("b", False)
    with VolumeCluster.started(tmp_path, binaries, "--master-flag=--session-lease-ms=3000") as cluster:
        with connect(cluster.top) as database:
            database.executescript("create table ledger (teller); "
                                   "create table accounts (balance, transfers, padding)")
            database.execute(f"with n(i) as (values (1) union select i + 1 from n where i < {ACCOUNTS}) "
                             "insert into accounts select 0, 0, randomblob(9000) from n")
        working, ended = [Teller(cluster.mount(next(names)) / "v", unbalanced) for _ in range(3)], []
        for kill in range(KILLS):
            teller = working.pop(0)
            assert wait_until(lambda: teller.confirmed.value > 0 or not teller.process.is_alive())
            time.sleep(choice.uniform(0, 0.3))
            assert teller.process.is_alive()
            top = teller.top
            if kill % 4 == 3:
                os.kill(cluster.json("mount", "status", top)[0]["pid"], signal.SIGKILL)
                run("umount", "-lci", top.parent)
                top = cluster.mount(next(names)) / "v"
            teller.process.kill()
            teller.process.join()
            ended.append(teller)
            working.append(Teller(top, unbalanced))
        for teller in working:
            assert teller.process.is_alive()
            teller.process.kill()
            teller.process.join()
        assert not unbalanced.value
        with connect(cluster.top) as database:
            assert database.execute("pragma integrity_check").fetchall() == [("ok",)]
            require_balance(database)
            booked = dict(database.execute("select teller, count(*) from ledger group by teller"))
        for teller in ended + working:
            assert booked.get(teller.process.pid, 0) - teller.confirmed.value in (0, 1)


@pytest.mark.parametrize("change", ["rm journal", "mv journal old"])
def test_a_killed_programs_change_comes_before_the_next_holder_of_its_lock(change, namespaces, binaries,
                                                                           tmp_path):
    with VolumeCluster.started(tmp_path, binaries, "--master-flag=--session-lease-ms=3000") as cluster:
        top, other = cluster.top, cluster.mount("other") / "v"
        for name in ("lock", "journal"):
            (top / name).touch()
        silent = cluster.json("mount", "status", other)[0]["pid"]
        with open(top / "lock") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            assert (other / "journal").exists() and (top / "journal").exists()
            with cluster.paused(silent):  # the change waits for the end of its lease on the directory
                program = subprocess.Popen(change.split(), cwd=top)
                assert wait_until(lambda: cluster.json("mount", "status", top)[0]["waiting"])
                program.kill()
                program.wait()
                assert not (top / "journal").exists()
